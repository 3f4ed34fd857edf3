using System.Diagnostics.Metrics;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using RaftKv.Engine.Encryption;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Metrics;
using RaftKv.Tests.Harness.Backup;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting.Backup;

/// <summary>Several nodes of a cluster have the setting of an archive.</summary>
public sealed class SharedArchiveTests
{
    private const string Home = "/archive";

    private readonly SteppedTime _clock = new(DateTimeOffset.UnixEpoch.AddYears(56));
    private readonly SimulatedFileSystem _files = new(Home);
    private readonly ArchivingNodes _nodes;

    public SharedArchiveTests() => _nodes = new(_clock, new(_files), Home);

    [Fact]
    public async Task One_node_writes_and_one_takes_over_and_the_former_writer_stands_by()
    {
        var (n1, n2, n3) = (_nodes.Start("n1"), _nodes.Start("n2"), _nodes.Start("n3"));
        await _nodes.RunAsync(30, n1, n2, n3);
        Assert.Equal("the newest restore point is 0 s old; the archive is written by n1; n2, n3 can take over", _nodes.Status.Summarize());
        Assert.Equal(TimeSpan.Zero, n3.Age);
        _nodes.Down.Add("n1");
        await _nodes.RunAsync(2, n2, n3);
        _nodes.Down.Clear();
        await _nodes.RunAsync(2, n2, n1, n3);
        Assert.Equal("n1:30 n2:4", await _nodes.DescribeChainsAsync());
        Assert.Equal(1, _nodes.Cuts.KeptCount);
        Assert.Empty(_nodes.Status.Problems);
    }

    [Theory]
    [InlineData(true, "n1:2")]
    [InlineData(false, "n2:1")]
    public async Task The_first_file_shows_whether_the_same_path_is_the_same_disk(bool isShared, string chains)
    {
        var disk = new BackupPlaces(isShared ? _files : new SimulatedFileSystem(Home));
        var (n1, n2) = (_nodes.Start("n1"), _nodes.Start("n2", disk));
        DuringNextBackup(() => _nodes.RunAsync(1, n2));
        await _nodes.RunAsync(1, n1);
        await _nodes.RunAsync(1, n1, n2);
        Assert.Equal(("n1:2", chains), (await _nodes.DescribeChainsAsync(), await _nodes.DescribeChainsAsync(disk)));
    }

    [Theory]
    [InlineData("interval")]
    [InlineData("keep")]
    [InlineData("key")]
    public async Task Nodes_with_different_settings_each_keep_their_archive(string setting)
    {
        var (n1, master) = (_nodes.Start("n1"), MasterKey.Parse(MasterKey.CreateText(), "the key"));
        _nodes.Options = new(Home, TimeSpan.FromMinutes(setting == "interval" ? 2 : 1), TimeSpan.FromDays(setting == "keep" ? 1 : 7));
        await _nodes.RunAsync(3, n1, _nodes.Start("n2", master: setting == "key" ? master : null));
        Assert.Equal("n1:3 n2:3", await _nodes.DescribeChainsAsync(master: master));
    }

    [Fact]
    public async Task A_writer_that_hangs_in_a_file_is_replaced_and_damages_no_chain_when_it_continues()
    {
        var (n1, n2) = (_nodes.Start("n1"), _nodes.Start("n2"));
        await _nodes.RunAsync(2, n1, n2);
        DuringNextBackup(() => _nodes.RunAsync(15, n2));
        await _nodes.RunAsync(1, n1);
        Assert.Equal(0, _nodes.Status.AgeSeconds);
        await _nodes.RunAsync(2, n1, n2);
        Assert.Equal("n1:2 n2:5", await _nodes.DescribeChainsAsync());
        Assert.Equal(7, _files.List(Home).Count);
        Assert.Empty(_nodes.Status.Problems);
    }

    [Fact]
    public async Task A_paused_process_cannot_write_into_a_file_of_the_node_that_has_taken_its_name()
    {
        DuringNextBackup(() => _nodes.RunAsync(2, _nodes.Start("n1")));
        await _nodes.RunAsync(1, _nodes.Start("n1"));
        Assert.Equal("n1:2", await _nodes.DescribeChainsAsync());
        Assert.Equal(2, _files.List(Home).Count);
    }

    [Theory]
    [InlineData(2, "n1:3")]
    [InlineData(3, "n1:1 n2:3")]
    public async Task Only_a_writer_that_keeps_failing_is_replaced(int failures, string chains)
    {
        var (n1, n2) = (_nodes.Start("n1"), _nodes.Start("n2"));
        await _nodes.RunAsync(1, n1, n2);
        for (var i = 0; i < failures; i++)
        {
            _files.FailWrite(1, new IOException("stale handle"));
            await _nodes.RunAsync(1, n1, n2);
            Assert.Equal(["node n1: the archive in /archive gets no new backups: stale handle"], _nodes.Status.Problems);
        }

        await _nodes.RunAsync(2, n1, n2);
        Assert.Equal(chains, await _nodes.DescribeChainsAsync());
    }

    [Fact]
    public async Task Elections_between_two_backups_do_not_postpone_the_second()
    {
        using var stop = new CancellationTokenSource();
        var end = _nodes.Now.AddMinutes(12);
        _nodes.Options = _nodes.Options with { Interval = TimeSpan.FromMinutes(5) };
        _nodes.BeforeUpdate = () =>
        {
            if (_nodes.Now >= end)
                stop.Cancel();
        };
        await _nodes.Start("n1").RunAsync(stop.Token);
        Assert.Equal("n1:3", await _nodes.DescribeChainsAsync());
    }

    [Fact]
    public async Task A_node_that_gets_its_setting_back_counts_as_the_writer_again()
    {
        await _nodes.RunAsync(1, _nodes.Start("n1"));
        var retired = _nodes.Known.Find("n1")! with { IsRetired = true, IsWriter = false };
        await _nodes.TryUpdateAsync(record => Task.FromResult(record.With(retired)), CancellationToken.None);
        Assert.Single(_nodes.Status.Problems);
        await _nodes.RunAsync(1, _nodes.Start("n1"));
        Assert.Empty(_nodes.Status.Problems);
        Assert.Equal(["n1"], _nodes.Status.Writers);
    }

    [Fact]
    public async Task Nodes_keep_their_roles_while_the_catalogue_does_not_answer()
    {
        var (n1, n2) = (_nodes.Start("n1"), _nodes.Start("n2"));
        await _nodes.RunAsync(1, n1, n2);
        _nodes.HasLeader = false;
        await _nodes.RunAsync(13, n1, n2);
        Assert.Equal("n1:14", await _nodes.DescribeChainsAsync());
        Assert.Equal(["the archive has had no new restore point for 13 min"], _nodes.Status.Problems);
    }

    [Fact]
    public async Task The_chains_of_removed_nodes_expire_after_their_own_time_and_those_of_released_programs_stay()
    {
        foreach (var (node, minutes) in new[] { ("released", 5), ("long", 30), ("short", 5) })
        {
            _nodes.Options = _nodes.Options with { Keep = TimeSpan.FromMinutes(minutes) };
            await _nodes.RunAsync(2, _nodes.Start(node, isReleased: node == "released"));
            _nodes.Removed.Add(node);
        }

        var n1 = _nodes.Start("n1");
        await _nodes.RunAsync(5, n1);
        Assert.Equal("long:2 n1:5 released:2 short:2", await _nodes.DescribeChainsAsync());
        await _nodes.RunAsync(20, n1);
        Assert.Equal("long:2 n1:25 released:2", await _nodes.DescribeChainsAsync());
        await _nodes.RunAsync(15, n1);
        Assert.Equal("n1:40 released:2", await _nodes.DescribeChainsAsync());
        Assert.Equal("n1", Assert.Single(_nodes.Known.Archives).Node);
    }

    [Fact]
    public async Task A_node_with_another_place_does_not_keep_the_chain_of_a_removed_node_from_expiring()
    {
        _nodes.Options = _nodes.Options with { Keep = TimeSpan.FromMinutes(5) };
        await _nodes.RunAsync(2, _nodes.Start("gone"));
        _nodes.Removed.Add("gone");
        var n1 = _nodes.Start("n1");
        _nodes.Options = _nodes.Options with { Directory = "/local" };
        await _nodes.RunAsync(15, _nodes.Start("n2", new(new SimulatedFileSystem("/local"))), n1);
        Assert.Equal("n1:15", await _nodes.DescribeChainsAsync());
        Assert.Null(_nodes.Known.Find("gone"));
    }

    [Theory]
    [InlineData("n1")]
    [InlineData("n2")]
    public async Task A_cluster_on_copied_disks_removes_nothing_while_the_original_writes(string writerOfCopy)
    {
        _nodes.Options = _nodes.Options with { Keep = TimeSpan.FromHours(1) };
        await _nodes.RunAsync(2, _nodes.Start("n1"));
        var (original, copy) = (_nodes.Start("n1"), new ArchivingNodes(_clock, new(_files), Home));
        await _nodes.RunAsync(10, original, _nodes.Start("n2"));
        await copy.TryUpdateAsync(_ => Task.FromResult(_nodes.Known), CancellationToken.None);
        await _nodes.RunAsync(2, original);
        copy.Options = copy.Options with { Keep = TimeSpan.FromMinutes(5) };
        if (writerOfCopy != "n1")
            copy.Down.Add("n1");
        for (var start = 0; start < 2; start++)
        {
            var writer = copy.Start(writerOfCopy);
            for (var i = 0; i < 20; i++)
            {
                await copy.RunAsync(1, writer);
                await _nodes.RunAsync(1, original);
            }
        }

        Assert.Contains("n1:2 ", await _nodes.DescribeChainsAsync(), StringComparison.Ordinal);
        Assert.All([_nodes, copy], cluster => Assert.Matches("two clusters with the same id", Assert.Single(cluster.Status.Problems)));
        _clock.Advance(TimeSpan.FromHours(25));
        await _nodes.RunAsync(1, original);
        Assert.Empty(_nodes.Status.Problems);
        Assert.DoesNotContain("n1:2 ", await _nodes.DescribeChainsAsync(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_file_that_a_killed_writer_has_not_recorded_is_no_sign_of_a_copy()
    {
        var n1 = _nodes.Start("n1");
        await _nodes.RunAsync(2, n1);
        _nodes.HasLeader = false;
        await _nodes.RunAsync(1, n1);
        _nodes.HasLeader = true;
        await _nodes.RunAsync(1, _nodes.Start("n1"));
        Assert.Empty(_nodes.Status.Problems);
    }

    [Fact]
    public async Task A_problem_lasts_until_the_next_writer_has_its_first_file()
    {
        var (n1, n2) = (_nodes.Start("n1"), _nodes.Start("n2"));
        _files.FailWrite(1, new IOException("stale handle"));
        await _nodes.RunAsync(1, n1);
        DuringNextBackup(() => _nodes.RunAsync(1, n1));
        await _nodes.RunAsync(1, n2);
        Assert.Single(_nodes.Status.Problems);
        await _nodes.RunAsync(1, n1);
        Assert.Empty(_nodes.Status.Problems);
    }

    [Theory]
    [InlineData(5, 3600)]
    [InlineData(3600, 5)]
    public void Neither_a_restart_nor_another_archive_lowers_the_metric_of_the_age(long own, long cluster)
    {
        using var metrics = new NodeMetrics("n1");
        metrics.ObserveBackups(() => new() { ArchiveAgeSeconds = cluster }, () => (own, 0, 0));
        var ages = new List<long>();
        using var listener = new MeterListener();
        listener.InstrumentPublished = (instrument, self) =>
        {
            if (instrument.Meter == metrics.Meter && instrument.Name == "raftkv.backup.age")
                self.EnableMeasurementEvents(instrument);
        };
        listener.SetMeasurementEventCallback<long>((_, age, _, _) => ages.Add(age));
        listener.Start();
        listener.RecordObservableInstruments();
        Assert.Equal(3600, Assert.Single(ages));
    }

    [Fact]
    public async Task The_health_check_is_degraded_without_a_node()
    {
        var services = new ServiceCollection().AddLogging();
        services.AddHealthChecks().AddRaftKvBackups();
        await using var provider = services.BuildServiceProvider();
        Assert.Equal(HealthStatus.Degraded, (await provider.GetRequiredService<HealthCheckService>().CheckHealthAsync()).Status);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(3650)]
    public async Task The_end_of_an_archive_is_a_problem_for_three_days_and_until_another_backup_is_made(int daysToKeep)
    {
        _nodes.Options = _nodes.Options with { Keep = TimeSpan.FromDays(daysToKeep) };
        await _nodes.RunAsync(1, _nodes.Start("n1"));
        Assert.Equal(HealthStatus.Healthy, Health());
        _nodes.Down.Add("n1");
        Assert.Equal(["the archive waits for n1, because no other node has its setting"], _nodes.Status.Problems);
        _nodes.Removed.Add("n1");
        _clock.Advance(TimeSpan.FromDays(3));
        await BackUpAsync(_nodes.Now);
        _clock.Advance(TimeSpan.FromDays(1));
        Assert.Matches("^no node keeps the archive in /archive any more", Assert.Single(_nodes.Status.Problems));
        Assert.Equal((4 * 86_400L, HealthStatus.Degraded), (_nodes.Status.ArchiveAgeSeconds!.Value, Health()));
        await BackUpAsync(_nodes.Now);
        Assert.Null(_nodes.Status.ArchiveAgeSeconds);
        Assert.Equal(HealthStatus.Healthy, Health());
    }

    [Fact]
    public async Task Without_an_archive_the_health_check_expects_a_daily_backup()
    {
        Assert.Equal(HealthStatus.Degraded, Health());
        await BackUpAsync(_nodes.Now);
        // A slow backup ends after a later one.
        await BackUpAsync(_nodes.Now.AddHours(-1));
        _clock.Advance(TimeSpan.FromHours(26));
        Assert.Equal((HealthStatus.Healthy, HealthStatus.Degraded), (Health(), Health(TimeSpan.FromHours(1))));
        _clock.Advance(TimeSpan.FromSeconds(1));
        Assert.Equal((HealthStatus.Degraded, HealthStatus.Healthy), (Health(), Health(TimeSpan.FromDays(7))));
    }

    private HealthStatus Health(TimeSpan? maxAge = null) => BackupsHealthCheck.Check(_nodes.Status, maxAge).Status;

    private Task BackUpAsync(DateTimeOffset time) => BackupStatus.RecordManualAsync(_nodes, new(time, time), CancellationToken.None);

    private void DuringNextBackup(Func<Task> meanwhile) => _nodes.Cuts.BeforeRead = (_, _) =>
    {
        _nodes.Cuts.BeforeRead = null;
        Task.Run(meanwhile).GetAwaiter().GetResult();
    };
}
