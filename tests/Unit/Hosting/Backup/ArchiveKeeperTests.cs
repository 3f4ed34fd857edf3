using Microsoft.Extensions.Logging;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Backup;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Backup;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting.Backup;

public sealed class ArchiveKeeperTests
{
    private const string Home = "/archive";

    private readonly SteppedTime _clock = new(DateTimeOffset.UnixEpoch.AddYears(56));
    private readonly SimulatedFileSystem _files = new(Home);
    private readonly ListLogger _log = new();
    private readonly MemoryCuts _cuts;
    private byte _value;

    public ArchiveKeeperTests() => _cuts = new(_clock);

    [Fact]
    public async Task Each_moment_can_be_restored_also_after_a_restart_and_a_clock_that_went_back()
    {
        var expected = new List<(DateTimeOffset Time, byte Value)>();
        for (var run = 0; run < 2; run++)
        {
            var keeper = Keeper("n1");
            for (var i = 0; i < 4; i++)
            {
                await AddAsync(keeper);
                expected.Add((_clock.GetUtcNow(), _value));
                if (i == 1)
                    _clock.SetBack(TimeSpan.FromSeconds(90));
            }
        }

        var directory = await OpenAsync();
        Assert.Equal(expected.Select(e => e.Time), directory.Moments.Select(m => m.Header.Time));
        Assert.Equal(2, directory.Moments.Count(m => m.Header.Previous is null));
        foreach (var (moment, (_, value)) in directory.Moments.Zip(expected))
        {
            Assert.Null(moment.Problem);
            Assert.Equal(value, await ReadValueAsync(directory, moment));
        }

        // Each run keeps the keys of its last moment only.
        Assert.Equal(2, _cuts.KeptCount);
    }

    [Fact]
    public async Task A_failure_is_logged_once_and_leaves_no_file_and_no_gap()
    {
        var keeper = Keeper("n1");
        await AddAsync(keeper);
        var before = _files.List(Home);
        _files.FailWrite(1, new DiskFullException("The disk is full"));
        await AddAsync(keeper);
        Assert.Equal("the archive in /archive gets no new backups: The disk is full", keeper.Problem);
        _cuts.Failure = new RaftKv.Hosting.UnavailableException("group 1 has no leader");
        await AddAsync(keeper);
        // A group usually has a leader again before the next attempt.
        Assert.Null(keeper.Problem);
        await AddAsync(keeper);
        Assert.Equal(before, _files.List(Home));
        Assert.Equal(3, keeper.State.Failures);
        Assert.Equal(["the archive in /archive gets no new backups: The disk is full"], _log.Lines);

        _clock.Advance(TimeSpan.FromMinutes(20));
        Assert.Equal("the newest backup in /archive is 23 min old: group 1 has no leader", keeper.Problem);
        _cuts.Failure = null;
        await AddAsync(keeper);
        Assert.Null(keeper.Problem);
        Assert.Equal("the archive in /archive gets new backups again", _log.Lines[^1]);
        var directory = await OpenAsync();
        Assert.NotNull(directory.Moments[^1].Header.Previous);
        Assert.Equal(_value, await ReadValueAsync(directory, directory.Moments[^1]));
    }

    [Fact]
    public async Task A_missing_directory_is_not_created_and_the_age_counts_from_the_start()
    {
        var keeper = Keeper("n1", "/archive/disk");
        await AddAsync(keeper);
        Assert.False(_files.DirectoryExists("/archive/disk"));
        Assert.Contains("create it, or mount its disk", Assert.Single(_log.Lines), StringComparison.Ordinal);
        Assert.Equal(TimeSpan.FromMinutes(1), keeper.Age);
        Assert.Contains("create it, or mount its disk", keeper.Problem, StringComparison.Ordinal);
        _files.CreateDirectory("/archive/disk");
        await AddAsync(keeper);
        Assert.Equal(TimeSpan.Zero, keeper.Age);
        Assert.Null(keeper.Problem);
    }

    [Fact]
    public async Task The_rate_limits_full_backups_and_increments()
    {
        var keeper = new ArchiveKeeper(
            new(Home, TimeSpan.FromDays(1), TimeSpan.FromDays(7)) { MaxBytesPerSecond = 1_000_000 }, new(_files), "n1", Backup(1), _log);
        for (var i = 0; i < 2; i++)
        {
            _cuts.Put(0, [(byte)i], new byte[5_000_000]);
            var began = _clock.GetTimestamp();
            await keeper.AddMomentAsync(CancellationToken.None);
            Assert.Null(keeper.State.Problem);
            // The increment has one value, and not both.
            Assert.InRange(_clock.GetElapsedTime(began), TimeSpan.FromSeconds(5), TimeSpan.FromSeconds(6));
        }
    }

    [Fact]
    public async Task A_failed_attempt_is_repeated_after_a_minute_and_a_successful_one_after_the_interval()
    {
        using var stop = new CancellationTokenSource();
        var attempts = new List<DateTimeOffset>();
        _cuts.BeforeRead = (_, _) =>
        {
            if (attempts.Count == 0 || attempts[^1] != _clock.GetUtcNow())
                attempts.Add(_clock.GetUtcNow());
            if (attempts.Count == 1)
                throw new IOException("no space");
            if (attempts.Count == 3)
                stop.Cancel();
        };
        _cuts.Put(0, "key"u8.ToArray(), [1]);
        await new ArchiveKeeper(new(Home, TimeSpan.FromDays(1), TimeSpan.FromDays(7)), new(_files), "n1", Backup(1), _log).RunAsync(stop.Token);
        Assert.Equal([TimeSpan.FromMinutes(1), TimeSpan.FromDays(1)], attempts.Zip(attempts.Skip(1), (a, b) => b - a));
        Assert.Matches("the archive in /archive gets a backup every 1 days?, and keeps each restore point for 7 days", _log.Lines[0]);
    }

    [Fact]
    public async Task The_archive_leaves_space_for_a_node_on_the_same_disk()
    {
        _files.Capacity = 400 << 20;
        await AddAsync(Keeper("n1"));
        Assert.Empty(_files.List(Home));
        Assert.Contains("less than 512 MiB", Assert.Single(_log.Lines), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_full_disk_gets_space_from_the_backups_that_are_too_old()
    {
        for (var run = 0; run < 2; run++)
        {
            var keeper = Keeper("n1");
            for (var i = 0; i < 3; i++)
                await AddAsync(keeper);
        }

        _clock.Advance(TimeSpan.FromHours(1));
        _files.Capacity = (512 << 20) + _files.Used - 1;
        await AddAsync(Keeper("n1", keep: TimeSpan.FromMinutes(1)));
        Assert.Empty(_log.Lines);
        Assert.Equal(4, (await OpenAsync()).Moments.Count);
    }

    [Fact]
    public async Task A_disk_that_stays_full_gets_space_when_backups_expire_and_keeps_the_last_chain()
    {
        await AddAsync(Keeper("n1"));
        await AddAsync(Keeper("n1"));
        var keeper = Keeper("n1");
        await AddAsync(keeper);
        var before = _files.List(Home);
        _files.Capacity = (512 << 20) + _files.Used - 1;
        for (var day = 1; day <= 7; day++)
        {
            Assert.Equal(before, _files.List(Home));
            _clock.Advance(TimeSpan.FromDays(1));
            await AddAsync(keeper);
            Assert.Equal(day == 7, keeper.Problem is null);
        }

        Assert.Equal(
            before.Take(2).Select(name => $"the archive in /archive has removed backups that are older than 7 days: {name} to {name}, 1 in all"),
            _log.Removals);
        _files.Capacity = _files.Used;
        _clock.Advance(TimeSpan.FromDays(100));
        await AddAsync(keeper);
        Assert.Equal([null, null], (await OpenAsync()).Moments.Select(m => m.Problem));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Expired_backups_are_removed_after_a_refusal_for_space_or_within_an_hour(bool isFull)
    {
        await AddAsync(Keeper("n1"));
        var keeper = Keeper("n1", keep: TimeSpan.FromMinutes(90));
        for (var minute = 0; minute < 100; minute++)
            await AddAsync(keeper);
        Assert.Empty(_log.Removals);
        if (isFull)
            _files.FailWrite(1, new DiskFullException("The disk is full"));
        else
            _clock.Advance(TimeSpan.FromMinutes(30));
        await AddAsync(keeper);
        Assert.Single(_log.Removals);
        Assert.Empty(_log.Lines);
        Assert.Equal(_files.List(Home).Sum(name => _files.ReadAll($"{Home}/{name}").Length), keeper.State.Bytes);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task The_last_sound_chain_stays_and_the_damaged_backup_behind_it_is_named(bool isInHeader)
    {
        for (var run = 0; run < 3; run++)
            await AddAsync(Keeper("n1"));
        var (before, damaged) = (_files.List(Home), (await OpenAsync()).Moments[^1].Backup);
        _files.FlipBit(damaged.Path, 8 * (isInHeader ? 40 : damaged.Length - 30));
        _files.Capacity = _files.Used;
        await AddAsync(Keeper("n1", keep: TimeSpan.FromMinutes(1)));
        Assert.Equal(before.Skip(1), _files.List(Home));
        Assert.Single(_log.Lines, line => line.Contains(damaged.Name, StringComparison.Ordinal));
    }

    /// <summary>The node and its archive can share a disk. An outage alone removes nothing, and neither does the time before the start.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Backups_on_a_full_disk_expire_although_no_cut_can_be_opened(bool isFull)
    {
        await AddAsync(Keeper("n1"));
        await AddAsync(Keeper("n1"));
        var before = _files.List(Home);
        _clock.Advance(TimeSpan.FromDays(100));
        _cuts.Failure = new CutException("no cut");
        if (isFull)
            _files.Capacity = _files.Used;
        var keeper = Keeper("n1");
        for (var day = 1; day <= 20; day++)
        {
            _clock.Advance(TimeSpan.FromDays(1));
            await AddAsync(keeper);
            Assert.Equal(before.Skip(isFull && day >= 7 ? 1 : 0), _files.List(Home));
        }
    }

    [Fact]
    public async Task A_chain_with_an_unreadable_file_is_not_continued_for_more_than_an_hour()
    {
        var keeper = Keeper("n1");
        await AddAsync(keeper);
        await AddAsync(keeper);
        _files.FlipBit((await OpenAsync()).Moments[0].Backup.Path, 8 * 40);
        _clock.Advance(TimeSpan.FromHours(1));
        await AddAsync(keeper);
        Assert.Null((await OpenAsync()).Moments[^1].Problem);
    }

    [Fact]
    public async Task A_network_share_of_Windows_gets_backups_that_are_synced_under_their_names()
    {
        const string Share = Home + "/new/share";
        var synced = new List<string>();
        var files = new InterposedFileSystem(_files)
        {
            BeforeSync = synced.Add,
            BeforeSyncDirectory = _ => throw new IOException("Incorrect function.", unchecked((int)0x80070001)),
        };
        DirectoryPlace.Create(files, Share);
        for (var run = 0; run < 4; run++)
        {
            _clock.Advance(TimeSpan.FromHours(1));
            await AddAsync(new ArchiveKeeper(new(Share, TimeSpan.FromMinutes(1), TimeSpan.FromMinutes(1)), new(files), "n1", Backup(1), _log));
        }

        Assert.Empty(_log.Lines);
        Assert.InRange(_files.List(Share).Count, 1, 3);
        Assert.All(_files.List(Share), name => Assert.Contains(Path.Combine(Share, name), synced));
    }

    /// <summary>Some network disks cannot sync a directory. Without the removal, each attempt would leave a whole backup there.</summary>
    [Fact]
    public async Task A_backup_that_may_not_be_durable_is_removed()
    {
        for (var sync = 1; ; sync++)
        {
            var keeper = Keeper("n1");
            _files.FailSync(sync);
            await AddAsync(keeper);
            if (keeper.State.Problem is null)
            {
                Assert.InRange(sync, 3, 10);
                return;
            }

            Assert.Empty(_files.List(Home));
        }
    }

    [Fact]
    public async Task Moments_within_the_time_to_keep_stay_and_older_chains_are_removed()
    {
        var times = new List<DateTimeOffset>();
        for (var run = 0; run < 6; run++)
        {
            var keeper = Keeper("n1", keep: TimeSpan.FromMinutes(7));
            for (var i = 0; i < 3; i++)
            {
                await AddAsync(keeper);
                times.Add(_clock.GetUtcNow());
            }
        }

        // The last full backup was made at minute 16. Minute 9 is in the chain of minutes 7 to 9.
        var left = (await OpenAsync()).Moments;
        Assert.Equal(times[6..], left.Select(m => m.Header.Time));
        Assert.All(left, m => Assert.Null(m.Problem));
    }

    [Fact]
    public async Task A_clock_that_is_ahead_for_a_while_removes_nothing()
    {
        for (var run = 0; run < 6; run++)
        {
            _clock.SetBack(run == 3 ? -TimeSpan.FromDays(30) : run == 4 ? TimeSpan.FromDays(30) : TimeSpan.Zero);
            await AddAsync(Keeper("n1", keep: TimeSpan.FromMinutes(10)));
        }

        Assert.Equal(6, (await OpenAsync()).Moments.Count);
    }

    /// <summary>After a reboot of the only node, the cluster's time depends on its clock, too.</summary>
    [Fact]
    public async Task A_long_stop_counts_as_one_day()
    {
        for (var run = 0; run < 4; run++)
        {
            if (run == 2)
                _clock.Advance(TimeSpan.FromDays(30));
            await AddAsync(Keeper("n1", keep: TimeSpan.FromDays(2)));
        }

        Assert.Equal(4, (await OpenAsync()).Moments.Count);
    }

    [Fact]
    public async Task An_interval_of_a_week_counts_as_a_week()
    {
        for (var run = 0; run < 5; run++)
        {
            _clock.Advance(TimeSpan.FromDays(7));
            await AddAsync(new(new(Home, TimeSpan.FromDays(7), TimeSpan.FromDays(14)), new(_files), "n1", Backup(1), _log));
        }

        Assert.Equal(3, (await OpenAsync()).Moments.Count);
    }

    [Fact]
    public async Task The_age_does_not_depend_on_the_clock()
    {
        var keeper = Keeper("n1");
        await AddAsync(keeper);
        _clock.SetBack(TimeSpan.FromDays(1));
        _clock.Advance(TimeSpan.FromMinutes(20));
        Assert.Equal(TimeSpan.FromMinutes(20), keeper.Age);
        // The newest backup seems to come from tomorrow.
        keeper = Keeper("n1");
        _cuts.Failure = new RaftKv.Hosting.UnavailableException("group 1 has no leader");
        await AddAsync(keeper);
        Assert.Equal(TimeSpan.FromMinutes(1), keeper.Age);
    }

    [Fact]
    public async Task Older_backups_stay_while_the_next_full_one_is_damaged()
    {
        for (var run = 0; run < 3; run++)
        {
            if (run == 2)
            {
                var damaged = (await OpenAsync()).Moments[^1].Backup;
                _files.FlipBit(damaged.Path, 8 * (damaged.Length - 30));
                _clock.Advance(TimeSpan.FromHours(1));
            }

            await AddAsync(Keeper("n1", keep: TimeSpan.FromMinutes(1)));
        }

        Assert.Equal(3, (await OpenAsync()).Moments.Count);
        Assert.Contains("older backups are kept, because", Assert.Single(_log.Lines), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Older_backups_stay_while_a_hash_of_the_next_full_one_lacks_a_field()
    {
        _cuts.PutLargeHash(0, [1], 7, [[1], [2]]);
        await AddAsync(Keeper("n1"));
        _cuts.Put(0, MemoryCuts.ElementOf(7, 0), null);
        await AddAsync(Keeper("n1"));
        _cuts.PutLargeHash(0, [1], 7, [[1], [2]]);
        await AddAsync(Keeper("n1", keep: TimeSpan.FromMinutes(1)));
        Assert.Equal(3, (await OpenAsync()).Moments.Count);
        Assert.Matches("older backups are kept, because .* whose elements differ", Assert.Single(_log.Lines));
        await AddAsync(Keeper("n1", keep: TimeSpan.FromMinutes(1)));
        Assert.Equal(2, (await OpenAsync()).Moments.Count);
    }

    [Fact]
    public async Task The_first_backup_in_a_new_directory_survives_a_power_cut()
    {
        for (var seed = 1ul; seed <= 20; seed++)
        {
            var files = new SimulatedFileSystem(Home);
            DirectoryPlace.Create(files, $"{Home}/new/backups");
            var (path, _) = await BackupFiles.CreateAsync(files, $"{Home}/new/backups", async stream =>
            {
                var header = default(BackupHeader);
                await Backup(1).WriteAsync(stream, new(), h => header = h, default, default);
                return header!;
            });
            Assert.True(files.Crash(seed).FileExists(path));
        }
    }

    [Fact]
    public async Task Nodes_clusters_and_operators_share_a_directory()
    {
        var options = new BackupOptions();
        await BackupFiles.CreateAsync(_files, Home, async stream =>
        {
            var header = default(BackupHeader);
            await Backup(1).WriteAsync(stream, options, h => header = h, default, default);
            return header!;
        });
        for (var run = 0; run < 4; run++)
        {
            await AddAsync(Keeper("n1", keep: TimeSpan.FromMinutes(1)));
            await AddAsync(Keeper("n2", keep: TimeSpan.FromDays(1)));
            await AddAsync(Keeper("n1", keep: TimeSpan.FromDays(1), cluster: 2));
        }

        var left = (await OpenAsync()).Moments.CountBy(m => $"{m.Header.Archive} {m.Header.Cluster[^1]}").ToDictionary();
        Assert.Equal(2, left["n1 1"]);
        Assert.Equal(4, left["n2 1"]);
        Assert.Equal(4, left["n1 2"]);
        Assert.Equal(1, left[" 1"]);
    }

    [Fact]
    public async Task A_chain_without_one_of_its_files_ends_before_it()
    {
        var keeper = Keeper("n1");
        for (var i = 0; i < 4; i++)
            await AddAsync(keeper);
        var moments = (await OpenAsync()).Moments;
        _files.Drop(moments[2].Backup.Path);
        var left = (await OpenAsync()).Moments;
        Assert.Equal([null, null, $"{moments[3].Backup.Name} continues a backup that is missing"], left.Select(m => m.Problem));
        // Operators delete old files by their age.
        await AddAsync(keeper);
        Assert.Equal((null, null), (await OpenAsync()).Moments[^1] is var last ? (last.Problem, last.Header.Previous) : default);
    }

    [Fact]
    public async Task The_archive_goes_on_after_any_exception()
    {
        var keeper = Keeper("n1");
        _cuts.Failure = new InvalidOperationException("a defect");
        await AddAsync(keeper);
        Assert.Equal("the archive in /archive gets no new backups: a defect", Assert.Single(_log.Lines));
        _cuts.Failure = null;
        await AddAsync(keeper);
        Assert.Equal(TimeSpan.Zero, keeper.Age);
    }

    [Fact]
    public async Task The_last_backup_with_the_keys_of_a_lost_group_stays_as_long_as_backups_that_lack_them()
    {
        _cuts.AddTenant("shop", 7);
        await AddChainsAsync(2);
        var complete = (await OpenAsync()).Moments[^1].Header.Id;
        _cuts.LostGroup = 2;
        await AddChainsAsync(8);
        _cuts.DropTenant("shop");
        await AddChainsAsync(2);
        Assert.Equal(complete, (await OpenAsync()).Moments[0].Header.Id);
        Assert.InRange((await OpenAsync()).Moments.Count, 3, 6);
        await AddChainsAsync(4);
        Assert.DoesNotContain((await OpenAsync()).Moments, m => m.Header.Id == complete);

        async Task AddChainsAsync(int count)
        {
            for (var i = 0; i < count; i++)
                await AddAsync(Keeper("n1", keep: TimeSpan.FromMinutes(3)));
        }
    }

    [Fact]
    public async Task A_backup_that_lacks_a_lost_group_needs_a_program_that_knows_of_such_losses()
    {
        var cuts = new MemoryCuts(_clock) { HasDigests = false, LostGroup = 2 };
        cuts.AddTenant("shop", 7);
        using var stream = new MemoryStream();
        await new ClusterBackup(cuts, 1, null, _clock).WriteAsync(stream, new BackupOptions(), null, default, default);
        stream.Position = 0;
        using var reader = await BackupReader.OpenAsync(stream, "the backup", null, default);
        Assert.Equal(5, reader.Header.Needs);
    }

    private ClusterBackup Backup(ulong cluster) => new(_cuts, cluster, null, _clock);

    private ArchiveKeeper Keeper(string node, string directory = Home, TimeSpan? keep = null, ulong cluster = 1) =>
        new(new(directory, TimeSpan.FromMinutes(1), keep ?? TimeSpan.FromDays(7)), new(_files), node, Backup(cluster), _log);

    /// <summary>Changes a key, and adds a moment a minute later.</summary>
    private async Task AddAsync(ArchiveKeeper keeper)
    {
        _clock.Advance(TimeSpan.FromMinutes(1));
        _cuts.Put(0, "key"u8.ToArray(), [++_value]);
        await keeper.AddMomentAsync(CancellationToken.None);
    }

    private Task<BackupDirectory> OpenAsync() => BackupDirectory.OpenAsync(_files, Home, CancellationToken.None);

    private static async Task<byte> ReadValueAsync(BackupDirectory directory, BackupMoment moment)
    {
        using var chain = await directory.OpenAsync(moment, null, CancellationToken.None);
        using var merged = new MemoryStream();
        await chain.CopyToAsync(merged, [], null, CancellationToken.None);
        merged.Position = 0;
        using var reader = await BackupReader.OpenAsync(merged, "the backup", null, CancellationToken.None);
        Assert.True(await reader.ReadAsync(CancellationToken.None));
        return reader.Records.Span[^1];
    }

    private sealed class ListLogger : ILogger
    {
        public List<string> Lines { get; } = [];

        public List<string> Removals { get; } = [];

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter) =>
            (eventId.Id == 382 ? Removals : Lines).Add(formatter(state, exception));
    }
}
