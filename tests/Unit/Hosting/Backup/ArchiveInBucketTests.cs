using System.Net;
using RaftKv.Hosting.Backup;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Backup;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Unit.Transport;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting.Backup;

/// <summary>An archive in an object store that fails, fills up, or serves several clusters.</summary>
[Trait(Timing.Name, Timing.Simulated)]
public sealed class ArchiveInBucketTests
{
    private readonly SteppedTime _clock = new(DateTimeOffset.UnixEpoch.AddYears(56));
    private readonly ArchiveBucket _bucket = new();
    private readonly ArchivingNodes _nodes;

    public ArchiveInBucketTests() => _nodes = CreateCluster(1);

    [Fact]
    public async Task Three_nodes_list_the_bucket_once_an_hour()
    {
        await _nodes.RunAsync(120, _nodes.Start("n1"), _nodes.Start("n2"), _nodes.Start("n3"));
        Assert.Equal(2, _bucket.Listings);
        Assert.InRange(_bucket.PartialListings, 24, 48);
        Assert.Equal("n1:120", await _nodes.DescribeChainsAsync());
    }

    [Fact]
    public async Task An_outage_is_shown_and_starts_neither_a_full_backup_nor_a_takeover()
    {
        var (n1, n2) = (_nodes.Start("n1"), _nodes.Start("n2"));
        await _nodes.RunAsync(2, n1, n2);
        _bucket.Refuse(["list", "read", "put", "delete"]);
        await _nodes.RunAsync(11, n1, n2);
        // Each round waits a minute for the store, and a simulation ends after an hour.
        _clock.Advance(TimeSpan.FromMinutes(68));
        await _nodes.RunAsync(11, n1, n2);
        Assert.Matches("^node n1: .* 90 min old: .*503", _nodes.Status.Problems[0]);
        _bucket.Refuse([]);
        await _nodes.RunAsync(2, n2, n1);
        Assert.Empty(_nodes.Status.Problems);
        Assert.Equal("n1:4", await _nodes.DescribeChainsAsync());
    }

    [Fact]
    public async Task A_short_outage_is_shown_while_it_lasts_and_costs_no_restore_point()
    {
        var n1 = _nodes.Start("n1");
        _bucket.Refuse(["put"]);
        var round = _nodes.RunAsync(1, n1);
        await Wait.UntilAsync(() => _nodes.Status.Problems.Count > 0);
        Assert.Matches("waits for its store: .*503", Assert.Single(_nodes.Status.Problems));
        _bucket.Refuse([]);
        await round;
        Assert.Equal((0, 0L, "n1:1"), (_nodes.Status.Problems.Count, n1.State.Failures, await _nodes.DescribeChainsAsync()));
    }

    [Theory]
    [InlineData("ObjectLockedByBucketPolicy")]
    [InlineData("BlobImmutableDueToPolicy")]
    public async Task A_lock_is_named_and_its_backups_are_removed_when_it_ends(string code)
    {
        await _nodes.RunAsync(2, _nodes.Start("n1"));
        var n1 = StartWithShortKeep(_nodes);
        _bucket.OnStep = (step, _) => step == "delete" ? throw MemoryObjects.Refusal(409, code) : Task.CompletedTask;
        await _nodes.RunAsync(10, n1);
        Assert.Matches("grows: .* is locked .*archiveKeep", Assert.Single(_nodes.Status.Problems));
        _bucket.Refuse([]);
        await _nodes.RunAsync(5, n1);
        Assert.Equal("n1:15", await _nodes.DescribeChainsAsync());
    }

    [Theory]
    [InlineData(false, 0)]
    [InlineData(true, 1)]
    public async Task The_log_says_that_a_versioned_bucket_keeps_removed_backups(bool isVersioned, int warnings)
    {
        var log = new LineLogger();
        (_nodes.Logger, _bucket.IsVersioned) = (log, isVersioned);
        await _nodes.RunAsync(2, _nodes.Start("n1"));
        await _nodes.RunAsync(20, StartWithShortKeep(_nodes));
        Assert.Equal(warnings, log.Lines.Count(line => line.Contains("noncurrent versions", StringComparison.Ordinal)));
    }

    [Theory]
    [InlineData("list")]
    [InlineData("next page")]
    [InlineData("delete")]
    public async Task A_failing_retention_removes_nothing_and_stops_no_backup(string step)
    {
        await _nodes.RunAsync(4, _nodes.Start("n1"));
        var n1 = StartWithShortKeep(_nodes);
        _bucket.Refuse([step]);
        await _nodes.RunAsync(10, n1);
        Assert.Matches("grows: .*503", Assert.Single(_nodes.Status.Problems));
        _bucket.Refuse([]);
        Assert.Equal("n1:10 n1:4", await _nodes.DescribeChainsAsync());
        await _nodes.RunAsync(5, n1);
        Assert.Equal("n1:15", await _nodes.DescribeChainsAsync());
        Assert.Empty(_nodes.Status.Problems);
    }

    [Fact]
    public async Task A_full_store_is_seldom_listed_and_keeps_the_last_sound_chain()
    {
        await _nodes.RunAsync(2, _nodes.Start("n1"));
        await _nodes.RunAsync(3, _nodes.Start("n1"));
        var (n1, n2) = (_nodes.Start("n1"), _nodes.Start("n2"));
        await _nodes.RunAsync(1, n1, n2);
        _bucket.Objects[_bucket.Objects.Keys.Max(StringComparer.Ordinal)!][^30] ^= 1;
        _bucket.Refuse(["put"], HttpStatusCode.InsufficientStorage);
        var before = _bucket.Listings;
        await _nodes.RunAsync(60, n1, n2);
        Assert.InRange(_bucket.Listings - before, 2, 14);
        _clock.Advance(TimeSpan.FromDays(30));
        await _nodes.RunAsync(1, n2, n1);
        Assert.Equal(4, _bucket.Objects.Count);
        Assert.Contains("n1:3", await _nodes.DescribeChainsAsync(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_file_whose_answer_was_lost_leaves_all_restore_points_sound()
    {
        var n1 = _nodes.Start("n1");
        await _nodes.RunAsync(2, n1);
        _bucket.Refuse(["answer of put"]);
        await _nodes.RunAsync(1, n1);
        _bucket.Refuse([]);
        await _nodes.RunAsync(2, n1);
        Assert.Equal("n1:5", await _nodes.DescribeChainsAsync());
    }

    [Theory]
    [InlineData(0, 1)]
    [InlineData(1, 58)]
    [InlineData(2, 1)]
    public async Task A_missing_object_starts_a_new_chain(int missing, int minutes)
    {
        var n1 = _nodes.Start("n1");
        await _nodes.RunAsync(3, n1);
        _bucket.Objects.TryRemove(_bucket.Objects.Keys.Order(StringComparer.Ordinal).ElementAt(missing), out _);
        await _nodes.RunAsync(minutes, n1);
        Assert.Matches("-full-", _bucket.Objects.Keys.Max(StringComparer.Ordinal));
    }

    [Fact]
    public async Task A_cluster_with_the_same_names_and_prefix_removes_only_its_own_chains()
    {
        var other = CreateCluster(2);
        foreach (var (cluster, minutes) in new[] { (_nodes, 1), (other, 1), (_nodes, 2), (other, 20) })
            await cluster.RunAsync(minutes, StartWithShortKeep(cluster), cluster.Start("n2"));
        Assert.Equal(("n1:1 n1:2", "n1:20"), (await _nodes.DescribeChainsAsync(), await other.DescribeChainsAsync()));
    }

    private static ArchiveKeeper StartWithShortKeep(ArchivingNodes nodes)
    {
        nodes.Options = nodes.Options with { Keep = TimeSpan.FromMinutes(5) };
        return nodes.Start("n1");
    }

    private ArchivingNodes CreateCluster(ulong number) => new(_clock, new(new SimulatedFileSystem("/n"), _bucket.Store), ArchiveBucket.Url, number);
}
