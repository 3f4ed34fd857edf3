using System.Runtime.Versioning;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Backup;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Backup;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Hosting.Backup;

/// <summary>Directories as people leave them.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class BackupDirectoryTests : IDisposable
{
    private readonly string _home = Directory.CreateTempSubdirectory("raftkv-backups-").FullName;
    private readonly SteppedTime _clock = new(DateTimeOffset.UnixEpoch.AddYears(56));

    [SkippableFact]
    [SupportedOSPlatform("linux"), SupportedOSPlatform("macos")]
    public async Task Renamed_copied_and_linked_files_are_found_by_their_content()
    {
        var first = await WriteAsync(1);
        _clock.Advance(TimeSpan.FromMinutes(1));
        var second = await WriteAsync(2);
        File.Move(first, Path.Combine(_home, "MONDAY.RAFTKV"));
        File.Copy(second, Path.Combine(_home, "Copy of tuesday"));
        File.Copy(second, $"{second}.bak");
        File.WriteAllText(Path.Combine(_home, "README.txt"), "backups of the shop");
        File.WriteAllText(Path.Combine(_home, "empty"), "");
        File.WriteAllText(Path.Combine(_home, $"left{BackupFormat.Extension}.tmp"), "RAFTKVBK");
        Directory.CreateDirectory(Path.Combine(_home, "sub.raftkv"));
        var elsewhere = Directory.CreateTempSubdirectory("raftkv-linked-").FullName;
        var linked = Path.Combine(elsewhere, "linked.raftkv");
        File.Move(second, linked);
        File.CreateSymbolicLink(Path.Combine(_home, "link.raftkv"), linked);
        try
        {
            var directory = await OpenAsync(_home);
            Assert.Equal(4, directory.Backups.Count);
            Assert.Equal(["0000000000000001", "0000000000000002"], directory.Moments.Select(m => m.Header.Cluster));
            Assert.All(directory.Moments, m => Assert.Null(m.Problem));
            Assert.Single((await OpenAsync(Path.Combine(_home, "MONDAY.RAFTKV"))).Moments);
        }
        finally
        {
            Directory.Delete(elsewhere, recursive: true);
        }
    }

    [Fact]
    public async Task A_damaged_file_is_named_with_the_reason_and_a_sound_copy_takes_its_place()
    {
        var path = await WriteAsync(1);
        var copy = Path.Combine(_home, "zcopy.raftkv");
        File.Copy(path, copy);
        var bytes = File.ReadAllBytes(path);
        bytes[^40] ^= 1;
        File.WriteAllBytes(path, bytes);
        File.WriteAllText(Path.Combine(_home, "text.raftkv"), "this is no backup at all");
        File.WriteAllBytes(Path.Combine(_home, "zshort.raftkv"), bytes[..100]);
        var directory = await OpenAsync(_home);
        var verified = new List<StoredBackup>();
        foreach (var backup in directory.Backups)
            verified.Add(await directory.VerifyAsync(backup, null, null, CancellationToken.None));
        Assert.Equal(
            [
                $"{Path.GetFileName(path)} is damaged at piece 2", "text.raftkv is no backup of RaftKv", null,
                "zshort.raftkv is incomplete: it ends in its header",
            ],
            verified.Select(b => b.Problem));
        var moment = Assert.Single(directory.With(verified).Moments);
        Assert.Equal((copy, null), (moment.Backup.Path, moment.Problem));
    }

    /// <summary>
    /// The changes of an increment begin at a later moment than its predecessor, so a key is missing. Each file is sound: only the digest of the
    /// cluster's keys shows it. The moment after it has the key again.
    /// </summary>
    [Fact]
    public async Task A_moment_that_lacks_keys_of_the_cluster_is_found()
    {
        var cuts = new MemoryCuts(_clock);
        cuts.Put(0, "a"u8.ToArray(), [1]);
        var (full, _) = await AddAsync(cuts, null, null);
        cuts.Put(0, "b"u8.ToArray(), [1]);
        var (_, second) = await AddAsync(cuts, null, null);
        cuts.Put(0, "c"u8.ToArray(), [1]);
        var (wrong, third) = await AddAsync(cuts, full, second);
        cuts.Put(0, "b"u8.ToArray(), [2]);
        await AddAsync(cuts, wrong, third);
        var directory = await OpenAsync(_home);
        var verified = new List<StoredBackup>();
        foreach (var backup in directory.Backups)
            verified.Add(await directory.VerifyAsync(backup, null, null, default));
        Assert.All(verified, b => Assert.Null(b.Problem));
        var moments = (await directory.With(verified).CompareAsync(null, default)).Moments;
        var problem = $"{moments[2].Backup.Name} has 2 keys of tenant default where the cluster had 3";
        Assert.Equal([null, null, problem, null], moments.Select(m => m.Problem));
        using var chain = await directory.OpenAsync(moments[2], null, default);
        Assert.Equal(problem, (await Assert.ThrowsAsync<InvalidDataException>(() => chain.CopyToAsync(Stream.Null, [], null, default))).Message);
    }

    /// <summary>An archive removes its oldest chain, the newest file first, while the directory is verified.</summary>
    [Fact]
    public async Task Backups_that_an_archive_removes_during_the_comparison_are_left_out()
    {
        var cuts = new MemoryCuts(_clock);
        var (id, cut) = await AddAsync(cuts, null, null);
        for (var i = 0; i < 3; i++)
        {
            cuts.Put(0, "a"u8.ToArray(), [(byte)i]);
            (id, cut) = await AddAsync(cuts, id, cut);
        }

        var directory = await OpenAsync(_home);
        foreach (var removed in directory.Moments.Skip(2))
            File.Delete(removed.Backup.Path);
        Assert.Equal([null, null], (await directory.CompareAsync(null, default)).Moments.Select(m => m.Problem));
    }

    /// <summary>Earlier programs wrote no digests, and only the changes of a new partition that was being filled at the moment before.</summary>
    [Fact]
    public async Task An_increment_of_an_earlier_program_that_lacks_a_divided_partition_is_found()
    {
        var cuts = new MemoryCuts(_clock) { HasDigests = false };
        cuts.Put(0, "a"u8.ToArray(), [1]);
        var (full, _) = await AddAsync(cuts, null, null);
        cuts.AddTenant("orders", 5);
        cuts.Put(5, "b"u8.ToArray(), [1]);
        var (_, second) = await AddAsync(cuts, null, null);
        var (id, cut) = await AddAsync(cuts, full, second);
        // The next increment lacks the keys as well. The one after it has all records of the partition.
        (id, cut) = await AddAsync(cuts, id, cut);
        cuts.Forget(5);
        await AddAsync(cuts, id, cut);
        var directory = await OpenAsync(_home);
        var last = directory.Moments[^2];
        var problem = $"{directory.Moments[^3].Backup.Name} lacks the earlier keys of tenant orders, which was being divided or restored";
        Assert.Equal([null, null, problem, problem, null], (await directory.CompareAsync(null, default)).Moments.Select(m => m.Problem));
        using (var chain = await directory.OpenAsync(last, null, default))
            Assert.Equal(problem, (await Assert.ThrowsAsync<InvalidDataException>(() => chain.CopyToAsync(Stream.Null, [], null, default))).Message);
        // The other tenants can be restored.
        using var again = await directory.OpenAsync(last, null, default);
        Assert.Equal(1, (await again.CopyToAsync(Stream.Null, ["default"], null, default)).Records);
    }

    /// <summary>All wall clocks were set forward while the cluster ran, and its time has not followed. Earlier programs did not record it.</summary>
    [Fact]
    public async Task Backups_of_an_earlier_program_stay_before_later_ones_if_the_time_of_the_cluster_lags()
    {
        var cuts = new MemoryCuts(_clock);
        _clock.SetBack(-TimeSpan.FromDays(30));
        var (earlier, _) = await AddAsync(cuts, null, null, hasClusterTime: false);
        var (later, _) = await AddAsync(cuts, null, null);
        Assert.Equal([earlier, later], (await OpenAsync(_home)).Moments.Select(m => m.Header.Id));
    }

    [Fact]
    public async Task A_backup_of_a_later_version_is_refused_in_words()
    {
        var path = Path.Combine(_home, "later.raftkv");
        using (var file = new FileContentStream(new PhysicalFileSystem().Open(path, OpenMode.CreateNew)))
        {
            var header = new BackupHeader { Id = Guid.NewGuid(), Cluster = "1", Time = _clock.GetUtcNow(), Needs = 1_000 };
            using var writer = await BackupWriter.BeginAsync(file, header, [], null, CancellationToken.None);
            await writer.CompleteAsync(CancellationToken.None);
        }

        Assert.Equal(
            "later.raftkv needs RaftKv with feature level 1000: use the version that wrote it, or a later one",
            Assert.Single((await OpenAsync(_home)).Backups).Problem);
    }

    [Fact]
    public async Task A_missing_path_is_an_error()
    {
        var missing = Path.Combine(_home, "missing");
        Assert.Equal($"{missing} does not exist", (await Assert.ThrowsAsync<FileNotFoundException>(() => OpenAsync(missing))).Message);
    }

    /// <summary>Opening a pipe waits until another program writes to it.</summary>
    [SkippableFact]
    public async Task Pipes_and_devices_are_refused_and_passed_over()
    {
        Skip.IfNot(OperatingSystem.IsLinux(), "the system is not Linux");
        var pipe = Path.Combine(_home, "pipe");
        using (var make = System.Diagnostics.Process.Start("mkfifo", [pipe]))
            await make.WaitForExitAsync();
        await WriteAsync(1);
        Assert.Single((await OpenAsync(_home).WaitAsync(Patience)).Backups);
        foreach (var path in new[] { pipe, "/dev/null" })
        {
            var backup = Assert.Single((await OpenAsync(path).WaitAsync(Patience)).Backups);
            Assert.Equal($"{path} is a pipe, a device or a socket, and not a regular file", backup.Problem);
        }
    }

    [Fact]
    public async Task An_encrypted_backup_from_a_stream_is_decrypted_with_its_key()
    {
        var master = MasterKey.Parse(MasterKey.CreateText(), "the test");
        var cuts = new MemoryCuts(_clock);
        cuts.Put(0, "key"u8.ToArray(), [1, 2, 3]);
        using var encrypted = new MemoryStream();
        await new ClusterBackup(cuts, 1, master, _clock).WriteAsync(encrypted, new(), null, default, default);
        foreach (var other in new[] { null, MasterKey.Parse(MasterKey.CreateText(), "another test") })
            await Assert.ThrowsAsync<MasterKeyException>(() => BackupChain.OpenAsync(new MemoryStream(encrypted.ToArray()), "it", other, default));
        using var chain = await BackupChain.OpenAsync(new MemoryStream(encrypted.ToArray()), "it", master, default);
        using var plain = new MemoryStream();
        await chain.CopyToAsync(plain, [], null, default);
        plain.Position = 0;
        using var reader = await BackupReader.OpenAsync(plain, "it", null, default);
        Assert.True(await reader.ReadAsync(default));
        Assert.Equal([1, 2, 3], reader.Records.Span[^3..].ToArray());
    }

    /// <summary>The files equal the cluster, whose state is wrong. A restore would refuse these moments.</summary>
    [Fact]
    public async Task Verification_finds_the_moments_at_which_a_hash_differs_from_its_fields()
    {
        var cuts = new MemoryCuts(_clock);
        Action[] changes =
        [
            () => cuts.Put(0, MemoryCuts.ElementOf(7, 0), null),
            () => cuts.PutLargeHash(0, [1], 7, [[1], [2]]),
            () => cuts.Put(0, MemoryCuts.ElementOf(7, 1), [2, 2]),
            () => cuts.PutLargeHash(0, [2], 7, [[1], [2]]),
            () => cuts.Put(0, [1], null),
        ];
        cuts.PutLargeHash(0, [1], 7, [[1]]);
        var last = default((Guid Id, EarlierCut Cut)?);
        var found = new List<string?>();
        foreach (var change in changes)
        {
            change();
            last = await AddAsync(cuts, last?.Id, last?.Cut);
            var directory = await OpenAsync(_home);
            directory = directory.With(await Task.WhenAll(directory.Backups.Select(b => directory.VerifyAsync(b, null, null, default))));
            var moments = (await directory.CompareAsync(null, default)).Moments;
            found.Add(moments[^1].Problem);
            Assert.Equal(found, moments.Select(m => m.Problem));
        }

        Assert.Equal([true, false, true, true, false], found.Select(problem => problem is not null));
        Assert.EndsWith("has a collection of tenant default whose elements differ from what its key says", found[0], StringComparison.Ordinal);
    }

    public void Dispose() => Directory.Delete(_home, recursive: true);

    private static Task<BackupDirectory> OpenAsync(string path) => BackupDirectory.OpenAsync(new PhysicalFileSystem(), path, CancellationToken.None);

    /// <summary>Writes a full backup, or the changes since a cut. Returns the id of the backup and its cut.</summary>
    private async Task<(Guid Id, EarlierCut Cut)> AddAsync(MemoryCuts cuts, Guid? previous, EarlierCut? since, bool hasClusterTime = true)
    {
        _clock.Advance(TimeSpan.FromMinutes(1));
        await using var cut = await cuts.OpenAsync(default);
        var header = new BackupHeader
        {
            Id = Guid.NewGuid(), Previous = previous, Cluster = "1", Time = cut.Time, Needs = 2,
            ClusterTime = hasClusterTime ? cut.ClusterTime : null,
        };
        await BackupFiles.CreateAsync(new PhysicalFileSystem(), _home, async stream =>
        {
            await new CutWriter(cut, _clock) { Since = since }.WriteAsync(stream, header, null, default);
            return header;
        });
        cut.KeepKeys(instead: 0);
        return (header.Id, new(cut));
    }

    private async Task<string> WriteAsync(ulong cluster)
    {
        var cuts = new MemoryCuts(_clock);
        cuts.Put(0, "key"u8.ToArray(), [1, 2, 3]);
        var backup = new ClusterBackup(cuts, cluster, null, _clock);
        var header = default(BackupHeader);
        var (path, _) = await BackupFiles.CreateAsync(new PhysicalFileSystem(), _home, async stream =>
        {
            await backup.WriteAsync(stream, new(), h => header = h, default, default);
            return header!;
        });
        return path;
    }
}
