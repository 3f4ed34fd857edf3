using Microsoft.Extensions.Diagnostics.HealthChecks;
using RaftKv.Engine.Encryption;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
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
    public async Task The_end_of_an_archive_is_a_problem_until_it_has_expired_and_another_backup_is_made()
    {
        await _nodes.RunAsync(1, _nodes.Start("n1"));
        Assert.Equal(HealthStatus.Healthy, Health());
        _nodes.Down.Add("n1");
        Assert.Equal(["the archive waits for n1, because no other node has its setting"], _nodes.Status.Problems);
        _nodes.Removed.Add("n1");
        await BackUpAsync(_nodes.Now);
        _clock.Advance(TimeSpan.FromDays(7));
        Assert.Matches("^no node keeps the archive in /archive any more", Assert.Single(_nodes.Status.Problems));
        Assert.Equal((7 * 86_400L, HealthStatus.Degraded), (_nodes.Status.ArchiveAgeSeconds!.Value, Health()));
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
