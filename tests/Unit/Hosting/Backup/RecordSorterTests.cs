using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Hosting.Backup;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting.Backup;

public sealed class RecordSorterTests : IDisposable
{
    private readonly string _home = Directory.CreateTempSubdirectory("raftkv-sorter-").FullName;

    public void Dispose() => Directory.Delete(_home, recursive: true);

    [Theory]
    [InlineData(false, 2_000)]
    [InlineData(true, 2_000)]
    [InlineData(false, 100_000)]
    [InlineData(true, 4 << 20)]
    public void Entries_come_back_by_key_and_falling_version(bool keepsAll, int tableBytes)
    {
        var (random, added) = (new Random(tableBytes), new List<(string Key, int Version, byte[] Value)>());
        using var sorter = new RecordSorter(new(() => new TemporaryFile([_home]), null, tableBytes), keepsAll);
        for (var version = 1_000; version > 0; version--)
        {
            var (key, value) = ($"{random.Next(400)}".PadRight(version % 300 == 0 ? 65_536 : 0), new byte[version % 99 == 0 ? 300_000 : version - 1]);
            random.NextBytes(value.AsSpan(0, value.Length / random.Next(1, 3)));
            added.Add((key, version, value));
            sorter.Add(Encoding.ASCII.GetBytes(key), version, value);
        }

        foreach (var (key, version, value) in (keepsAll ? added : added.DistinctBy(e => e.Key)).OrderBy(e => e.Key, StringComparer.Ordinal))
        {
            using var found = new PooledBuffer();
            Assert.True(sorter.MoveNext(default));
            sorter.CopyValueTo(found);
            Assert.Equal((key, version, true), (Encoding.ASCII.GetString(sorter.Key), sorter.Version, found.Span.SequenceEqual(value)));
        }

        Assert.False(sorter.MoveNext(default));
    }

    [Fact]
    public void The_file_has_one_version_of_a_long_value_and_no_plain_text()
    {
        var (file, secret) = (new MemoryStream(), new byte[20_000]);
        new Random(1).NextBytes(secret);
        using var sorter = new RecordSorter(new(() => file, null, 5_000), keepsAllVersions: false);
        for (var version = 100; version > 0; version--)
            sorter.Add(secret.AsSpan(0, 1_000), version, secret);
        Assert.True(sorter.MoveNext(default));
        Assert.InRange(file.Length, 21_000, 22_000);
        Assert.Equal(-1, file.ToArray().AsSpan().IndexOf(secret.AsSpan(100, 16)));
        file.GetBuffer()[100] ^= 1;
        using var value = new PooledBuffer();
        Assert.False(StoredBackup.IsProblemOfFile(Assert.Throws<TemporaryFileException>(() => sorter.CopyValueTo(value))));
    }

    [Fact]
    public void A_failed_read_of_the_file_is_no_problem_of_a_backup()
    {
        var file = new MemoryStream();
        using var spool = new BlockSpool(0, () => file);
        using var block = new PooledBuffer();
        spool.Add(new byte[100]);
        file.SetLength(file.Length - 1);
        var position = 0L;
        Assert.False(StoredBackup.IsProblemOfFile(Assert.Throws<TemporaryFileException>(() => spool.Read(ref position, block))));
    }

    [Fact]
    public void A_temporary_file_leaves_half_of_a_small_disk_that_has_all_its_directories()
    {
        var (free, block) = (40L << 20, new byte[2 << 20]);
        using var file = new TemporaryFile([_home, Directory.CreateDirectory(Path.Combine(_home, "tmp")).FullName], _ => free);
        for (; free > 20L << 20; free -= block.Length)
            file.Write(block);
        Assert.Throws<TemporaryFileException>(() => file.Write(block));
    }

    [Fact]
    public void A_temporary_file_continues_in_the_next_directory_with_room()
    {
        string[] directories = [Path.Combine(_home, "missing"), Directory.CreateDirectory(Path.Combine(_home, "small")).FullName, _home];
        var (free, content) = (directories.ToDictionary(d => d, _ => 1L << 30), new byte[6 << 20]);
        new Random(1).NextBytes(content);
        using var file = new TemporaryFile(directories, directory => free[directory]);
        file.Write(content, 0, 2 << 20);
        free[directories[1]] = 100 << 20;
        file.Write(content, 2 << 20, 2 << 20);
        free[_home] = 0;
        file.Write(content, 4 << 20, 2 << 20);
        free[directories[1]] = 17 << 20;
        Assert.Matches("tried: .*small.*; set TMP", Assert.Throws<TemporaryFileException>(() => file.Write(content)).Message);
        var read = new byte[file.Length];
        file.Position = 0;
        file.ReadExactly(read);
        Assert.True(read.AsSpan().SequenceEqual(content));
    }
}
