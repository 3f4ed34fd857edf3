using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Settings;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Backup;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting.Backup;

/// <summary>A restore takes older data only on purpose.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class BackupChoiceTests : IDisposable
{
    private readonly string _home = Directory.CreateTempSubdirectory("raftkv-backups-").FullName;
    private readonly SteppedTime _clock = new(new DateTimeOffset(2026, 5, 4, 10, 0, 0, 100, TimeSpan.Zero));
    private readonly MemoryCuts _cuts;
    private (Guid Id, EarlierCut Cut)? _last;

    public BackupChoiceTests() => _cuts = new MemoryCuts(_clock);

    public void Dispose() => Directory.Delete(_home, recursive: true);

    [SkippableTheory]
    [InlineData("header", 60)]
    [InlineData("header", 0.2)]
    [InlineData("empty", 60)]
    [InlineData("truncated", 60)]
    [InlineData("body", 0.2)]
    [InlineData("renamed", 60)]
    [InlineData("compressed", 60)]
    [InlineData("forbidden", 60)]
    [InlineData("later version", 60)]
    [InlineData("other key", 60)]
    public async Task An_unusable_newest_backup_is_named_with_the_time_that_takes_the_older_one(string fault, double secondsLater)
    {
        Skip.If(fault == "forbidden" && (OperatingSystem.IsWindows() || Environment.IsPrivilegedProcess), "this user can read every file");
        var old = await AddAsync();
        var (path, time) = await AddAsync(
            secondsLater, h => fault == "later version" ? h with { Needs = 99 } : h,
            fault == "other key" ? MasterKey.Parse(MasterKey.CreateText(), "the test") : null);
        var bytes = File.ReadAllBytes(path);
        File.Delete(path);
        path = fault switch { "renamed" => $"{_home}/monday.raftkv", "forbidden" => $"{_home}/monday", "compressed" => $"{path}.gz", _ => path };
        File.WriteAllBytes(path, fault switch
        {
            "header" or "renamed" => [.. bytes[..40], (byte)'#', .. bytes[41..]],
            "empty" => [],
            "truncated" => bytes[..50],
            "body" => bytes[..^9],
            "compressed" => [0x1f, 0x8b],
            _ => bytes,
        });
        if (fault == "forbidden" && !OperatingSystem.IsWindows())
            File.SetUnixFileMode(path, UnixFileMode.None);
        foreach (var at in new DateTimeOffset?[] { null, time, time.AddHours(1) })
            Assert.Equal(old.Time, await FollowAdviceAsync(at, path));
        var verified = await BackupVerification.RunAsync(_home);
        Assert.Contains(Path.GetFileName(path), Assert.Single(verified.Problems), StringComparison.Ordinal);
        Assert.Equal(old.Time, Assert.Single(verified.RestorePoints).Time);
    }

    [Fact]
    public async Task Files_that_cannot_have_the_wanted_moment_do_not_matter()
    {
        var (first, second, third, fourth) = (await AddAsync(), await AddAsync(), await AddAsync(), await AddAsync());
        foreach (var path in new[] { first.Path, third.Path, $"{fourth.Path}.sha256", $"{fourth.Path} copy.raftkv", $"{_home}/notes.txt" })
            File.WriteAllText(path, "no backup");
        Assert.Equal(fourth.Time, await ChooseAsync(null));
        Assert.Equal(second.Time, await ChooseAsync(second.Time.AddSeconds(30)));
    }

    [Fact]
    public async Task A_missing_increment_is_not_replaced_by_the_moment_before_it()
    {
        var full = await AddAsync();
        var missing = await AddAsync(change: h => h with { Previous = _last!.Value.Id });
        var last = await AddAsync(change: h => h with { Previous = _last!.Value.Id });
        Assert.Equal(missing.Time, await ChooseAsync(missing.Time));
        File.Delete(missing.Path);
        Assert.Equal(full.Time, await FollowAdviceAsync(missing.Time, last.Path));
        Assert.Equal(full.Time, await FollowAdviceAsync(null, last.Path));
    }

    [Fact]
    public async Task The_archive_of_a_new_cluster_does_not_hide_unreadable_backups_of_the_lost_one()
    {
        var lost = await AddAsync();
        var empty = await AddAsync(change: h => h with { Cluster = "2", Archive = "n1" });
        File.WriteAllText(lost.Path, "");
        Assert.Equal(empty.Time, await FollowAdviceAsync(null, lost.Path));
    }

    private async Task<DateTimeOffset> FollowAdviceAsync(DateTimeOffset? at, string named)
    {
        var refusal = (await Assert.ThrowsAnyAsync<SystemException>(() => ChooseAsync(at))).Message;
        Assert.Contains(Path.GetFileName(named), refusal, StringComparison.Ordinal);
        return await ChooseAsync(TimeText.TryRead(refusal.Split("--at '")[1].TrimEnd('\''), default));
    }

    private async Task<DateTimeOffset> ChooseAsync(DateTimeOffset? at)
    {
        var directory = await BackupDirectory.OpenAsync(new PhysicalFileSystem(), _home, default);
        using var chosen = await new BackupChoice(directory, new() { At = at }, "--at", "--from-cluster").OpenAsync(null, default);
        using var stream = new MemoryStream();
        await chosen.CopyToAsync(stream, [], default);
        stream.Position = 0;
        using var reader = await PieceReader.OpenAsync(stream, "the backup", default);
        return reader.Header.Time;
    }

    private async Task<(string Path, DateTimeOffset Time)> AddAsync(
        double secondsLater = 60, Func<BackupHeader, BackupHeader>? change = null, MasterKey? master = null)
    {
        _clock.Advance(TimeSpan.FromSeconds(secondsLater));
        _cuts.Put(0, [1], [1]);
        await using var cut = await _cuts.OpenAsync(default);
        var header = new BackupHeader { Id = Guid.NewGuid(), Cluster = "1", Time = cut.Time, ClusterTime = cut.Time, Needs = 2 };
        header = change?.Invoke(header) ?? header;
        var (path, _) = await BackupFiles.CreateAsync(new PhysicalFileSystem(), _home, async stream =>
        {
            await new CutWriter(cut, _clock) { Since = header.Previous is null ? null : _last?.Cut }.WriteAsync(stream, header, master, default);
            return header;
        });
        cut.KeepKeys(instead: 0);
        _last = (header.Id, new(cut));
        return (path, header.Time);
    }
}
