using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine.Io;
using RaftKv.Engine.Wal;
using RaftKv.Engine.Wal.Format;
using RaftKv.Engine.Wal.Log;
using RaftKv.Engine.Wal.Write;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Node;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Transport;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>A node whose log has damaged frames that a start can leave out.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class DamagedLogStartTests
{
    private readonly PhysicalFileSystem _files = new();

    [Fact]
    public async Task The_doctor_and_the_node_report_damage_that_does_not_prevent_the_start()
    {
        // At the first level, a leader writes no entries of its own that could follow the last checkpoint.
        await using var cluster = new TestCluster(1, options => options.KeepsFirstLevel = true);
        await cluster.StartAllAsync();
        await cluster[0].DefaultTenant.PutAsync("a", "1");
        await cluster.StopAsync(0);
        DamageNewFrame(cluster.DirectoryOf(0), static (_, _) => { });

        var finding = Assert.Single(DirectoryInspection.Run(_files, cluster.DirectoryOf(0), null, static _ => { }).Findings);
        Assert.StartsWith("the write-ahead log is damaged: ", finding.Problem, StringComparison.Ordinal);
        var log = new LineLogger();
        using var loggers = new SingleLogger(log);
        await using var node = await RaftKvNode.StartAsync(cluster.OptionsOf(0), loggers);
        Assert.Equal("1", (await node.DefaultTenant.GetAsync("a"))?.Text);
        Assert.Contains(log.Lines, line => line.StartsWith($"Warning: {finding.Problem}", StringComparison.Ordinal));
    }

    [Fact]
    public async Task A_node_starts_if_the_first_entry_behind_the_damage_continues_its_checkpoint()
    {
        await using var cluster = new TestCluster(1, options => options.KeepsFirstLevel = true);
        await cluster.StartAllAsync();
        await cluster[0].DefaultTenant.PutAsync("a", "1");
        await cluster.StopAsync(0);
        var identity = NodeStarter.WalIdentityOf(DataDirectory.Identify(_files, cluster.DirectoryOf(0))!);
        using (var log = WriteAheadLog.Open(_files, Path.Combine(cluster.DirectoryOf(0), "wal"), new WalOptions(), identity))
        {
            // A run that began a term, and was killed before a checkpoint.
            var (batch, group, segment) = (new WalBatch(), log.Recovery.Groups[1], log.Index.Segments[^1]);
            var frame = segment.End;
            log.Write(batch);
            batch.SetHardState(1, group.Term + 1, group.Vote, group.Replica);
            batch.AppendEntry(1, group.LastIndex + 1, group.Term + 1, (byte)RaftKv.Consensus.Raft.EntryKind.NoOp, 0, []);
            log.Write(batch);
            log.SaveGroups();
            segment.File.Write(frame, "damage"u8);
        }

        await cluster.StartAsync(0);
        Assert.Equal("1", (await cluster[0].DefaultTenant.GetAsync("a"))?.Text);
    }

    /// <summary>The group would wait for its state forever, and the first write would drop the segments with its entries.</summary>
    [Fact]
    public async Task A_start_is_refused_if_it_leaves_out_entries_of_a_group_without_another_replica()
    {
        await using var cluster = new TestCluster(2, options => (options.Groups, options.ReplicationFactor) = (2, 1));
        await cluster.StartAllAsync();
        await Task.WhenAll(cluster.Nodes.Select(n => n!.FirstReady)).WaitAsync(Patience);
        await cluster.AwaitSingleReplicasAsync();
        var group = cluster[0].Runtime.Groups.Groups.First(g => g.IsOn(1)).Number;
        await cluster.StopAsync(0);
        DamageNewFrame(cluster.DirectoryOf(0), (groups, batch) =>
            batch.AppendEntry(group, groups[group].LastIndex + 1, groups[group].Term, 0, 0, [1]));

        var refusal = await Assert.ThrowsAsync<RaftKvStartException>(() => cluster.StartAsync(0));
        Assert.Contains($"no other node has group {group}", refusal.Message, StringComparison.Ordinal);
    }

    /// <summary>With a new cluster id, the node could not get the entries from the other nodes any more.</summary>
    [Fact]
    public async Task A_recovery_that_lacks_entries_is_refused_before_it_changes_the_cluster()
    {
        await using var cluster = new TestCluster(2);
        await cluster.StartAllAsync();
        await Task.WhenAll(cluster.Nodes.Select(n => n!.FirstReady)).WaitAsync(Patience);
        await cluster.StopAsync(0);
        var directory = cluster.DirectoryOf(0);
        DamageNewFrame(directory, static (groups, batch) => batch.AppendEntry(1, groups[1].LastIndex + 1, groups[1].Term, 0, 0, [1]));
        var before = DataDirectory.Identify(_files, directory)!.Cluster;

        var refusal = await Assert.ThrowsAsync<RaftKvStartException>(() => SurvivorRecovery.Open(directory).RunAsync(acceptsLoss: true));
        Assert.Equal(before, DataDirectory.Identify(_files, directory)!.Cluster);
        Assert.Matches("^node n1 has lost entries of group 1 that its store does not contain", refusal.Message);
    }

    /// <summary>Adds a frame to the log of a stopped node, saves the groups, and changes a byte of that frame.</summary>
    private void DamageNewFrame(string directory, Action<IReadOnlyDictionary<uint, WalRecoveredGroup>, WalBatch> fill)
    {
        var identity = NodeStarter.WalIdentityOf(DataDirectory.Identify(_files, directory)!);
        using var log = WriteAheadLog.Open(_files, Path.Combine(directory, "wal"), new WalOptions(), identity);
        var (batch, meta, segment) = (new WalBatch(), log.Recovery.Groups[0], log.Index.Segments[^1]);
        batch.SetHardState(meta.Group, meta.Term, meta.Vote, meta.Replica);
        fill(log.Recovery.Groups, batch);
        var frame = segment.End;
        log.Write(batch);
        log.Seal();
        log.SaveGroups();
        segment.File.Write(frame + WalFrameHeader.Size, "damage"u8);
    }

    internal sealed class SingleLogger(ILogger log) : ILoggerFactory
    {
        public ILogger CreateLogger(string categoryName) => log;

        public void AddProvider(ILoggerProvider provider)
        {
        }

        public void Dispose()
        {
        }
    }
}
