using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Raft;
using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>A node that joins is ready when the cluster has the safety that it came for. The groups are too many for one round of moves.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class JoiningNodeTests
{
    private const int Groups = 3 * ReplicaPlanner.MaxMovingGroups;

    [Theory]
    [InlineData(1, 3)]
    [InlineData(3, 4)]
    [InlineData(5, 5)]
    public async Task Each_node_of_a_growth_is_ready_when_all_groups_have_the_voters_that_are_possible(int factor, int nodes)
    {
        await using var cluster = new TestCluster(1, o => (o.Groups, o.ReplicationFactor) = (Groups, factor));
        await cluster.StartAllAsync();
        for (var count = 2; count <= nodes; count++)
        {
            var node = await cluster.JoinAsync($"n{count}");
            await node.FirstReady.WithPatience();
            var expected = ReplicaPlacement.VoterCount(count, factor);
            Assert.All(await ReadVotersAsync(node), voters => Assert.InRange(voters.Count, expected, count));
            Assert.Equal(ReplicaPlacement.VoterCount(count, 5), node.Runtime.Meta.Configuration.Voters.Count);
        }
    }

    [Fact]
    public async Task The_third_node_serves_while_it_waits_and_waits_again_after_a_restart()
    {
        await using var cluster = new TestCluster(1, o => o.Groups = 3 * Groups);
        await cluster.StartAllAsync();
        await (await cluster.JoinAsync("n2")).FirstReady.WithPatience();
        var third = await cluster.JoinAsync("n3");
        await Wait.UntilAsync(() => third.DescribeReadiness() is { Ready: false, IsServing: true } readiness
            && readiness.Groups.Any(g => g.Reason == "its new replicas do not vote yet"));
        await third.DefaultTenant.PutAsync("k", "1");
        await third.StopAsync();
        Assert.Contains(await ReadVotersAsync(cluster[0]), voters => voters.Count == 1);

        var again = await cluster.JoinAsync("n3", o => o.Members = third.Options.Members);
        await again.FirstReady.WithPatience();
        Assert.All(await ReadVotersAsync(again), voters => Assert.Equal(3, voters.Count));
        await cluster.StopAsync(0);
        Assert.Equal("1", (await again.DefaultTenant.GetAsync("k"))?.Text);
    }

    [Fact]
    public async Task A_third_node_is_ready_without_voting_if_the_second_is_away()
    {
        await using var cluster = new TestCluster(1);
        await cluster.StartAllAsync();
        await (await cluster.JoinAsync("n2")).StopAsync();
        var third = await cluster.JoinAsync("n3");
        await third.FirstReady.WithPatience();
        Assert.All(await ReadVotersAsync(third), voters => Assert.Equal([1UL], voters));
    }

    [Fact]
    public async Task A_node_in_a_new_zone_is_ready_when_all_groups_survive_the_loss_of_a_zone()
    {
        await using var cluster = new TestCluster(3, o => (o.Groups, o.Zone) = (Groups, o.NodeName == "n3" ? "b" : "a"));
        await cluster.StartAllAsync();
        await Wait.UntilAsync(() => cluster[0].Runtime.Groups.Zones?.Count == 3);
        var node = await cluster.JoinAsync("n4", o => o.Zone = "c");
        await node.FirstReady.WithPatience();
        var meta = node.Runtime.Meta.Configuration.Voters.Select(ReplicaId.NodeOf).ToList();
        Assert.All((await ReadVotersAsync(node)).Append(meta), voters => Assert.True(node.Runtime.Groups.Layout.SurvivesZoneLoss(voters)));
    }

    [Theory]
    [InlineData(1, false)]
    [InlineData(25, true)]
    public async Task A_node_with_a_new_name_waits_for_the_replicas_of_a_dead_member_only_if_that_is_lost(int seconds, bool isLost)
    {
        await using var cluster = new TestCluster(3, o => (o.Groups, o.ReplaceLostNodesAfter) = (Groups, TimeSpan.FromSeconds(20)));
        await cluster.StartAllAsync();
        await cluster.StopAsync(2);
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(seconds), default);
        var node = await cluster.JoinAsync("n4");
        await node.FirstReady.WithPatience();
        Assert.Equal(!isLost, (await ReadVotersAsync(node)).Any(voters => voters.Contains(3UL)));
        Assert.Equal(!isLost, node.Runtime.Meta.Configuration.Voters.Any(voter => ReplicaId.NodeOf(voter) == 3));
    }

    /// <summary>A group that moves counts with its voters from before the move.</summary>
    private static async Task<List<IReadOnlyList<ulong>>> ReadVotersAsync(RaftKvNode node) =>
        [.. (await node.Members.Records.ReadGroupsAsync(default)).Groups.Select(g => g.Former.Count > 0 ? g.Former : g.Replicas)];
}
