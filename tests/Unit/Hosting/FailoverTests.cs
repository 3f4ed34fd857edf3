using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Status;
using RaftKv.Hosting.Cluster;
using RaftKv.Tests.Harness;
using Xunit;
using MemoryCluster = RaftKv.Testing.TestCluster;
using TestNode = RaftKv.Testing.TestNode;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Changes of leaders in a running cluster, and their records.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class FailoverTests
{
    [Fact]
    public async Task A_change_that_happens_during_a_write_is_in_the_next_one()
    {
        await using var cluster = await MemoryCluster.StartAsync();
        var (node, held) = (cluster.Nodes[0].Node, new HeldUpExecutor(cluster.Nodes[0].Node.Runtime));
        var directory = new FailoverDirectory(new(held, TimeSpan.FromSeconds(20)), n => $"n{n}");
        var keeper = new FailoverKeeper(directory, node.Runtime);
        node.Runtime.LeaderChanges.Clear();
        node.Runtime.LeaderChanges.Enqueue(new LeaderChange(1, 101, 2, 3, "test", 1, 2, 3, 4));
        held.Before = operation =>
        {
            if (operation.Kind == OperationKind.Write)
                node.Runtime.LeaderChanges.Enqueue(new LeaderChange(1, 102, 3, 2, "test", 5, 6, 7, 8));
            return null;
        };
        await keeper.ReconcileAsync(default, default);
        held.Before = null;
        Assert.Equal(102UL, Assert.Single(node.Runtime.LeaderChanges).Term);
        await keeper.ReconcileAsync(default, default);
        Assert.Empty(node.Runtime.LeaderChanges);
        Assert.Equal([101UL, 102UL], (await directory.ListAsync(10)).Failovers.Select(f => f.Term).Where(t => t > 100).Order());
    }

    [Fact]
    public async Task Every_group_of_a_killed_leader_has_one_record_that_names_both_leaders()
    {
        await using var cluster = await MemoryCluster.StartAsync(3, o => (o.Groups, o.RequestTimeout) = (6, TimeSpan.FromMinutes(1)));
        for (var round = 0; round < 2; round++)
        {
            var (killed, terms) = await PauseKnownLeaderAsync(cluster);
            await killed.KillAsync();
            var other = cluster.Nodes.First(n => n != killed);
            IReadOnlyList<FailoverDescription> found = [];
            await Wait.UntilAsync(async () =>
            {
                found = (await other.Node.Failovers.ListAsync(1000)).Failovers;
                return terms.All(g => found.Any(f => f.Group == g.Key && f.Term > g.Value));
            });
            // Both survivors write, and repeat what the killed node may not have written.
            Assert.Equal(found.Count, found.Select(f => (f.Group, f.Term)).Distinct().Count());
            Assert.All(terms, group =>
            {
                var next = found.Where(f => f.Group == group.Key && f.Term > group.Value).MinBy(f => f.Term)!;
                Assert.Equal(killed.Name, next.OldLeader);
                Assert.NotEqual(killed.Name, next.NewLeader);
                Assert.True(next.GapMs > 0 && next.DetectionMs >= 0 && next.ElectionMs >= 0 && next.CommitMs >= 0, next.ToString());
            });
            await killed.RestartAsync();
            await killed.Node.FirstReady;
        }
    }

    /// <summary>
    /// Pauses a leader and returns its terms by group. All nodes have applied an entry of each term: a record names only an old leader that
    /// has committed, and that the new one has known.
    /// </summary>
    private static async Task<(TestNode Leader, Dictionary<uint, ulong> Terms)> PauseKnownLeaderAsync(MemoryCluster cluster)
    {
        while (true)
        {
            var leader = cluster.Leader;
            var led = ListLedGroups(leader);
            await Task.WhenAll(led.Select(g => leader.CommitAsync(g.Id)));
            await Wait.UntilAsync(() =>
                cluster.Nodes.All(n => n.Node.Describe().Groups.All(g => led.TrueForAll(l => l.Id != g.Id || g.Applied > l.Commit))));
            leader.Pause();
            if (led.Count > 0 && ListLedGroups(leader).Select(g => (g.Id, g.Term)).SequenceEqual(led.Select(g => (g.Id, g.Term))))
                return (leader, led.ToDictionary(g => g.Id, g => g.Term));
            leader.Resume();
        }

        static List<GroupDescription> ListLedGroups(TestNode node) => [.. node.Node.Describe().Groups.Where(g => g.Leader == node.Name)];
    }
}
