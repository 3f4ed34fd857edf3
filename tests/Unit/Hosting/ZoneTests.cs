using RaftKv.Consensus.Placement;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Real nodes record their zones, and their replicas follow.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public class ZoneTests
{
    [Fact]
    public async Task A_node_in_a_third_zone_lets_the_cluster_survive_the_loss_of_each()
    {
        await using var cluster = new TestCluster(3, o => o.Zone = o.NodeName == "n1" ? "a" : "b");
        await cluster.StartAllAsync();
        await cluster[0].DefaultTenant.PutAsync("k", "1");
        await Wait.UntilAsync(() => cluster[0].Describe().Zones is [{ Name: "a", SurvivesLoss: true }, { DependentGroups: [0, 1, 2] }]);
        var joined = await cluster.JoinAsync("n4", o => o.Zone = "c");
        Assert.Equal("c", (await cluster[0].Members.Records.ReadGroupsAsync(default)).Layout.ZoneOf(4));
        await Wait.UntilAsync(() => joined.Describe().Zones?.Count(z => z.SurvivesLoss) == 3);
        await cluster.StopAsync(1);
        await cluster.StopAsync(2);
        await joined.DefaultTenant.PutAsync("k", "2");
        await joined.Groups.SetWeightAsync(1, 2);
    }

    [Fact]
    public async Task A_zone_counts_from_the_upgrade_on_and_changes_with_a_restart()
    {
        var zone = "a";
        await using var cluster = new TestCluster(1, o => (o.Zone, o.LeaderZone, o.KeepsFirstLevel) = (zone, "b", true));
        await cluster.StartAllAsync();
        await cluster[0].FirstReady;
        var joined = await cluster.JoinAsync("n2", o => o.Zone = "c");
        await joined.FirstReady;
        await cluster[0].AwaitPeersAsync();
        Assert.Null((await cluster[0].Members.Records.ReadGroupsAsync(default)).Zones);
        await cluster[0].Members.UpgradeAsync();
        await Wait.UntilAsync(() => cluster[0].Describe().Zones is [{ Name: "a", IsLeaderZone: false }, { Name: "c" }]);
        await joined.StopAsync();
        await cluster[0].Members.RemoveAsync("n2");
        await RestartAsync("b");
        await Wait.UntilAsync(() => cluster[0].Describe().Zones is [{ Name: "b", IsLeaderZone: true }]);
        await RestartAsync("");
        await Wait.UntilAsync(() => cluster[0].Runtime.Groups.Zones is null);

        async Task RestartAsync(string next)
        {
            zone = next;
            await cluster.StopAsync(0);
            await cluster.StartAsync(0);
        }
    }

    [Fact]
    public async Task Replicas_are_replaced_after_the_loss_of_half_of_the_nodes()
    {
        await using var cluster = new TestCluster(6, o => (o.Groups, o.ReplaceLostNodesAfter) = (1, TimeSpan.FromSeconds(5)));
        await cluster.StartAllAsync();
        // A node that starts late counts as lost at first, so the first five voters need not be the final ones.
        await Task.WhenAll(cluster.Nodes.Select(n => n!.AwaitPeersAsync()));
        var all = await cluster[0].Members.PlacementAsync(default);
        await Wait.UntilAsync(() => cluster.Nodes.All(n => n!.Runtime.Meta.Configuration is { IsJoint: false, Voters.Count: 5 } meta
            && ReplicaPlacement.NextChange(0, meta, all, PlacementKeeper.MetaVoters, highestNumber: 6) is []));
        await NodeWaits.AwaitReplicasAsync(cluster.Nodes, 3);
        var runtime = cluster[0].Runtime;
        // The learner of the meta group is among the lost nodes, and one replica of the data group.
        var nodes = runtime.Members.Members.Select(m => m.Number).OrderBy(n => Majorities.Votes(n, runtime.Meta.Configuration))
            .ToLookup(runtime.Groups.Groups[0].IsOn);
        await Task.WhenAll(nodes[false].Take(2).Append(nodes[true].First()).Select(n => cluster.StopAsync((int)n - 1)));
        var spare = nodes[false].Last();
        await Wait.UntilAsync(() => cluster[(int)spare - 1].Runtime.Groups.Groups is [{ Former.Count: 0 } group] && group.IsOn(spare));
    }

    [Fact]
    public void A_zone_has_a_name_like_that_of_a_node()
    {
        Assert.StartsWith("Zone ", Assert.ThrowsAny<ArgumentException>(() => new RaftKvOptions { Zone = "a b" }).Message, StringComparison.Ordinal);
        Assert.ThrowsAny<ArgumentException>(() => new RaftKvOptions { LeaderZone = "a,b" });
    }
}
