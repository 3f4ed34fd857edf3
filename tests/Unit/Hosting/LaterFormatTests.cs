using System.Buffers.Binary;
using System.Text;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Transport;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Architecture;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Data directories with files of a later format version.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class LaterFormatTests : IDisposable
{
    private readonly string _home = Directory.CreateTempSubdirectory("raftkv-formats-").FullName;

    public void Dispose() => Directory.Delete(_home, recursive: true);

    [Fact]
    public async Task A_file_with_a_later_format_version_is_named_in_the_refusal_and_no_file_changes()
    {
        var options = await WriteDirectoryAsync();
        var before = ReadAll(options.DataDirectory);
        var formats = new HashSet<FileFormat>();
        foreach (var (path, content) in before)
        {
            if (DataFormats.All.FirstOrDefault(f => f.IsOf(Path.GetFileName(path))) is not { } format)
                continue;
            formats.Add(format);
            File.WriteAllBytes(path, WithVersion(content, format, 99));
            var later = ReadAll(options.DataDirectory);
            var refusal = await Assert.ThrowsAsync<RaftKvStartException>(() => RaftKvNode.StartAsync(options));
            Assert.Equal(
                $"{path} has format version 99; this program reads {format.Versions}: "
                + "start the version of RaftKv that wrote the file, or a later one",
                refusal.Message);
            AssertSame(later, ReadAll(options.DataDirectory));
            File.WriteAllBytes(path, content);
        }

        Assert.Equal(DataFormats.All.Count, formats.Count);
        await using var node = await RaftKvNode.StartAsync(options);
        Assert.Equal("v", (await node.DefaultTenant.GetAsync("k"))?.Text);
    }

    [Fact]
    public async Task Every_file_of_a_data_directory_has_a_format_or_is_expendable()
    {
        var options = await WriteDirectoryAsync();
        Assert.All(ReadAll(options.DataDirectory).Keys.Select(path => Path.GetFileName(path)), name =>
            Assert.True(
                DataFormats.All.Any(f => f.IsOf(name))
                    || name is "lock" or "reserve" or "clocks" or "wal-groups" or "history"
                    || name.StartsWith("log.", StringComparison.Ordinal)
                    || name.EndsWith(".new", StringComparison.Ordinal),
                name));
    }

    [Fact]
    public void The_documentation_lists_the_versions_that_this_program_reads()
    {
        var formats = SourceTree.Read("docs/inside/formats.md");
        Assert.All(
            DataFormats.All,
            f =>
                Assert.Contains(
                    $"| `{f.Name}` | `{Encoding.ASCII.GetString(f.Head(0)[..8])}` | {f.Versions.Split(' ', 2)[1]} |",
                    formats,
                    StringComparison.Ordinal));
    }

    [Fact]
    public async Task A_damaged_file_is_not_reported_as_a_later_version()
    {
        var options = await WriteDirectoryAsync();
        var path = Path.Combine(options.DataDirectory, "members");
        var content = File.ReadAllBytes(path);
        content[8] = 99;
        File.WriteAllBytes(path, content);
        Assert.Contains(
            "is damaged", (await Assert.ThrowsAsync<RaftKvStartException>(() => RaftKvNode.StartAsync(options))).Message, StringComparison.Ordinal);
    }

    /// <summary>Creates a data directory with a file of each format.</summary>
    private async Task<RaftKvOptions> WriteDirectoryAsync()
    {
        var options = SmallNode.Options(_home);
        options.MasterKey = MasterKey.CreateText();
        await using (var node = await RaftKvNode.StartAsync(options))
        {
            await node.DefaultTenant.PutAsync("k", "v");
            await node.Groups.SetWeightAsync(1, 2);
            await Wait.UntilAsync(() => File.Exists(Path.Combine(options.DataDirectory, "groups")));
        }

        PeerRegistry.Open(new PhysicalFileSystem(), Path.Combine(options.DataDirectory, "peers")).Check(2, "n2", 5);
        return options;
    }

    private static SortedDictionary<string, byte[]> ReadAll(string directory) =>
        new(Directory.GetFiles(directory, "*", SearchOption.AllDirectories).ToDictionary(path => path, File.ReadAllBytes), StringComparer.Ordinal);

    private static void AssertSame(SortedDictionary<string, byte[]> expected, SortedDictionary<string, byte[]> found)
    {
        Assert.Equal(expected.Keys, found.Keys);
        Assert.DoesNotContain(expected, file => !file.Value.AsSpan().SequenceEqual(found[file.Key]));
    }

    /// <summary>Returns a file's content with another format version and the checksum for it.</summary>
    private static byte[] WithVersion(byte[] content, FileFormat format, uint version)
    {
        var changed = content.ToArray();
        BinaryPrimitives.WriteUInt32LittleEndian(changed.AsSpan(8), version);
        var end = (format.HeaderBytes == 0 ? changed.Length : format.HeaderBytes) - sizeof(uint);
        BinaryPrimitives.WriteUInt32LittleEndian(changed.AsSpan(end), Crc32C.Compute(changed.AsSpan(0, end)));
        return changed;
    }
}
