using FsCheck;
using FsCheck.Fluent;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Properties.Consensus.Placement;

/// <summary>Assigns groups to nodes for random members and random initial assignments.</summary>
public class ReplicaPlannerProperties
{
    private static readonly Arbitrary<(GroupMap Start, PlacementNode[] Nodes)> Cases = Arb.From(
        from founders in Gen.Choose(1, 5)
        from groups in Gen.Choose(1, 20)
        from factor in Gen.Elements(1, 3, 5)
        from numbers in Gen.ArrayOf(Gen.Choose(1, 9), 9)
        from drains in Gen.ArrayOf(Gen.Choose(0, 3), 9)
        from away in Gen.ArrayOf(Gen.Choose(0, 5), 9)
        from doublings in Gen.ArrayOf(Gen.Choose(0, 6), 20)
        from isLoaded in Gen.Elements(false, true)
        select (
            Loaded(GroupMap.CreateFirst(groups, founders).WithReplicationFactor(factor), isLoaded ? doublings : new int[20]),
            numbers.Distinct().Order().Select((n, i) => new PlacementNode((ulong)n, drains[i] == 0, away[i] > 1, away[i] == 0)).ToArray()));

    [SeededProperty(1_000)]
    public Property Balancing_ends_with_an_even_distribution_and_keeps_replicas_when_nodes_are_missing() =>
        Prop.ForAll(Cases, c =>
        {
            var map = c.Start;
            for (var steps = 0; ReplicaPlanner.Next(map, c.Nodes) is var next && next != map; map = Arrived(next, c.Nodes))
            {
                if (++steps > 100 || next.Groups.Count(g => g.Former.Count > 0) > ReplicaPlanner.MaxMovingGroups)
                    return false;
                // Two groups may exchange their nodes, whatever their load is.
                var moving = next.Groups.Where(g => g.Former.Count > 0).ToList();
                if (moving.Count > 2 && moving.Sum(g => g.Load) > ReplicaPlanner.MaxMovingLoad)
                    return false;
                if (next.Groups.Zip(map.Groups).Any(g => g.First.Replicas.Count < Math.Min(g.Second.Replicas.Count, map.ReplicationFactor)
                    && g.Second.Replicas.Count != 2))
                    return false;
                if (next.Groups.Zip(map.Groups).Any(g => g.First.Replicas.Count == 2 && g.Second.Replicas.Count != 2))
                    return false;
                // A moving group names its former nodes until it has arrived.
                if (next.Groups.Zip(map.Groups).Any(g => g.First != g.Second && !g.Second.Replicas.All(g.First.Former.Contains)))
                    return false;
            }

            var fit = c.Nodes.Where(n => n is { IsDraining: false, IsLost: false }).Select(n => n.Number).ToList();
            var reachable = c.Nodes.Where(n => n is { IsDraining: false, IsLost: false, IsConnected: true }).Select(n => n.Number).ToList();
            // All groups begin on the same nodes. Without a majority of them, none can move.
            var first = c.Start.Groups[0].Replicas;
            if (2 * c.Nodes.Count(n => n.IsConnected && first.Contains(n.Number)) <= first.Count)
                return map == c.Start;
            // With enough connected nodes, lost and draining nodes have no replicas.
            if (reachable.Count >= 5 && !map.Groups.All(g => g.Replicas.All(fit.Contains)))
                return false;
            var loads = fit.ToDictionary(n => n, n => map.Groups.Count(g => g.Replicas.Contains(n)));
            return reachable.Count < 5 || loads.Values.Max() - reachable.Min(n => loads[n]) < 2;
        });

    /// <summary>Each node has three of the four groups, and one group has half of all load.</summary>
    [Fact]
    public void Heavy_groups_are_distributed_over_the_nodes()
    {
        var map = Loaded(GroupMap.CreateFirst(8, 3).WithReplicationFactor(1), [4, 4, 4, 0, 0, 0, 0, 0]);
        map = map.With([.. map.Groups.Select((g, i) => g with { Replicas = [i < 3 ? 1UL : 2 + (ulong)(i % 2)] })]);
        while (ReplicaPlanner.Next(map, Nodes(3)) is var next && next != map)
            map = Arrived(next);
        Assert.All(Enumerable.Range(1, 3), n => Assert.InRange(map.Groups.Where(g => g.Replicas.Contains((ulong)n)).Sum(g => g.Load), 16, 19));
        Assert.All(Enumerable.Range(1, 3), n => Assert.InRange(map.Groups.Count(g => g.Replicas.Contains((ulong)n)), 2, 3));
    }

    [Fact]
    public void Loads_that_differ_only_by_their_rounding_move_no_replica()
    {
        var map = Loaded(GroupMap.CreateFirst(4, 2).WithReplicationFactor(1), [2, 2, 1, 1]);
        map = map.With([.. map.Groups.Select((g, i) => g with { Replicas = [i < 2 ? 1UL : 2] })]);
        Assert.Same(map, ReplicaPlanner.Next(map, Nodes(2)));
    }

    [Fact]
    public void Leaders_are_distributed_by_load()
    {
        var map = Loaded(GroupMap.CreateFirst(9, 3), [3, 0, 0, 3, 0, 0, 3, 0, 0]);
        Assert.All(Enumerable.Range(1, 3),
            n => Assert.InRange(map.Groups.Where(g => map.PreferredLeaderOf(g.Number) == (ulong)n).Sum(g => g.Load), 8, 11));
    }

    /// <summary>Loads are coarse, so equal groups can have loads that differ by a factor of two.</summary>
    [Fact]
    public void A_changed_load_moves_at_most_one_leader()
    {
        var map = Loaded(GroupMap.CreateFirst(24, 3), [.. Enumerable.Repeat(2, 24)]);
        for (var i = 0; i < 24; i++)
        {
            var changed = map.With(map.Groups[i] with { Load = 8 });
            Assert.InRange(map.Groups.Count(g => map.PreferredLeaderOf(g.Number) != changed.PreferredLeaderOf(g.Number)), 0, 1);
        }
    }

    [Fact]
    public void A_load_changes_only_with_a_clear_difference()
    {
        Assert.Equal(1, GroupLoad.Next(1, 0, 0));
        Assert.Equal(1, GroupLoad.Next(1, 40 << 20, 0));
        Assert.Equal(2, GroupLoad.Next(1, 64 << 20, 0));
        Assert.Equal(4, GroupLoad.Next(1, 64 << 20, 40 << 20));
        Assert.Equal(2, GroupLoad.Next(2, 130 << 20, 0));
        Assert.Equal(1, GroupLoad.Next(2, 10 << 20, 0));
        Assert.Equal(DataGroup.MaxLoad, GroupLoad.Next(1, long.MaxValue, double.MaxValue));
    }

    [Fact]
    public void A_fourth_node_receives_its_share_without_other_moves()
    {
        var map = GroupMap.CreateFirst(8, 3).WithReplicationFactor(3);
        var three = Nodes(3);
        Assert.Same(map, ReplicaPlanner.Next(map, three));
        var moved = 0;
        for (var next = ReplicaPlanner.Next(map, Nodes(4)); next != map; next = ReplicaPlanner.Next(map, Nodes(4)))
        {
            moved += next.Groups.Zip(map.Groups).Sum(g => g.First.Replicas.Except(g.Second.Replicas).Count());
            map = Arrived(next);
        }

        Assert.Equal(6, moved);
        Assert.Equal([6, 6, 6, 6], Enumerable.Range(1, 4).Select(n => map.Groups.Count(g => g.Replicas.Contains((ulong)n))));
    }

    [Theory]
    [InlineData(1UL)]
    [InlineData(3UL)]
    public void A_node_that_joins_beside_a_dead_one_leaves_its_groups_their_running_replicas(ulong dead)
    {
        var map = GroupMap.CreateFirst(8, 3).WithReplicationFactor(3);
        PlacementNode[] nodes = [.. Nodes(4).Select(n => n with { IsConnected = n.Number != dead })];
        while (ReplicaPlanner.Next(map, nodes) is var next && next != map)
            map = Arrived(next);
        Assert.All(map.Groups.Where(g => g.Replicas.Contains(dead)), g => Assert.Equal([1UL, 2UL, 3UL], g.Replicas));
    }

    [Fact]
    public void A_lost_node_is_replaced_and_receives_groups_again_after_its_return()
    {
        var map = GroupMap.CreateFirst(8, 3).WithReplicationFactor(3);
        var lost = Nodes(3);
        lost[0] = new PlacementNode(1, false, false, IsLost: true);
        Assert.Same(map, ReplicaPlanner.Next(map, lost));
        PlacementNode[] replaced = [.. lost, new PlacementNode(4, false, true)];
        while (ReplicaPlanner.Next(map, replaced) is var next && next != map)
            map = Arrived(next);
        Assert.All(map.Groups, g => Assert.Equal([2UL, 3UL, 4UL], g.Replicas));
        while (ReplicaPlanner.Next(map, Nodes(4)) is var next && next != map)
            map = Arrived(next);
        Assert.Equal(6, map.Groups.Count(g => g.Replicas.Contains(1UL)));
    }

    [Fact]
    public void A_single_voter_stays_alone_until_three_nodes_are_connected()
    {
        var map = GroupMap.CreateFirst(8, 1).WithReplicationFactor(3);
        PlacementNode[] nodes = [.. Nodes(2), new PlacementNode(3, false, false)];
        while (ReplicaPlanner.Next(map, nodes) is var next && next != map)
            map = Arrived(next);
        Assert.All(map.Groups, g => Assert.Equal((1UL, 2UL), (Assert.Single(g.Replicas), g.Learner)));
        Assert.Equal([1UL], ReplicaPlanner.ChooseNodes(map, nodes));
        while (ReplicaPlanner.Next(map, Nodes(3)) is var next && next != map)
            map = Arrived(next);
        Assert.All(map.Groups, g => Assert.Equal([1UL, 2UL, 3UL], g.Replicas));
    }

    [Fact]
    public void Two_voters_without_a_third_node_become_a_voter_and_a_learner()
    {
        var map = new GroupMap(1, 2, 3, [DataGroup.New(1, 1, [1, 2]), DataGroup.New(2, 1, [1, 2])]);
        Assert.Same(map, ReplicaPlanner.Next(map, [.. Nodes(1), new PlacementNode(2, false, false)]));
        Assert.All(Arrived(ReplicaPlanner.Next(map, Nodes(2))).Groups, g => Assert.Equal((1UL, 2UL), (Assert.Single(g.Replicas), g.Learner)));
    }

    [Fact]
    public void Two_voters_become_the_one_that_votes_in_the_meta_group()
    {
        var map = new GroupMap(1, 2, 3, [DataGroup.New(1, 1, [1, 2]), DataGroup.New(2, 1, [1, 2])]);
        PlacementNode[] nodes = [.. Nodes(1), new PlacementNode(2, false, true) { VotesInMeta = true }];
        Assert.All(ReplicaPlanner.Next(map, nodes).Groups, g => Assert.Equal([2UL], g.Replicas));
    }

    [Fact]
    public void A_new_group_joins_the_single_replicas_until_a_third_node_is_connected()
    {
        var map = GroupMap.CreateFirst(8, 1).WithReplicationFactor(3);
        Assert.Equal([1UL], ReplicaPlanner.ChooseNodes(map, Nodes(2)));
        Assert.Equal([2UL], ReplicaPlanner.ChooseNodes(map.WithReplicationFactor(1), Nodes(2)));
        var partlyGrown = Arrived(ReplicaPlanner.Next(map, Nodes(3)));
        Assert.Equal([1UL], ReplicaPlanner.ChooseNodes(partlyGrown, [.. Nodes(2), new PlacementNode(3, false, false)]));
    }

    /// <summary>A joining node waits for these groups, and would never be ready.</summary>
    [SeededProperty(1_000)]
    public Property No_group_is_becoming_safer_when_the_plans_have_ended() => Prop.ForAll(Cases, c =>
    {
        var map = c.Start;
        while (ReplicaPlanner.Next(map, c.Nodes) is var next && next != map)
            map = Arrived(next, c.Nodes);
        return ReplicaPlanner.FindGroupsBecomingSafer(map, c.Nodes) is [];
    });

    [Fact]
    public void No_group_is_awaited_while_moves_to_a_dead_node_hold_all_places()
    {
        var map = ReplicaPlanner.Next(GroupMap.CreateFirst(8, 3).WithReplicationFactor(5), Nodes(5));
        Assert.Equal(8, ReplicaPlanner.FindGroupsBecomingSafer(map, Nodes(5)).Count);
        Assert.Empty(ReplicaPlanner.FindGroupsBecomingSafer(map, [.. Nodes(4), new(5, IsDraining: false, IsConnected: false)]));
    }

    [Fact]
    public void Groups_without_a_majority_keep_their_plans_and_delay_no_repair()
    {
        var stalled = Enumerable.Range(1, ReplicaPlanner.MaxMovingGroups).Select(g => DataGroup.New((uint)g, 1, [1, 4, 5]).MoveTo([1, 2, 5]));
        var map = new GroupMap(1, 9, 3, [.. stalled, DataGroup.New(8, 1, [1, 4, 5]), DataGroup.New(9, 1, [1, 2, 5])]);
        var next = ReplicaPlanner.Next(map, [.. Nodes(3), new(4, false, false, IsLost: true), new(5, false, false, IsLost: true)]);
        Assert.Equal(map.Groups.SkipLast(1), next.Groups.SkipLast(1));
        Assert.Equal([1UL, 2UL, 3UL], next.Find(9)!.Replicas);
    }

    /// <summary>Otherwise a third of the groups would be left to the disconnected node.</summary>
    [Fact]
    public void A_lower_replication_factor_keeps_a_connected_replica()
    {
        var map = GroupMap.CreateFirst(9, 3).WithReplicationFactor(1);
        PlacementNode[] nodes = [.. Nodes(2), new PlacementNode(3, false, false)];
        while (ReplicaPlanner.Next(map, nodes) is var next && next != map)
            map = Arrived(next);
        Assert.All(map.Groups, g => Assert.DoesNotContain(3UL, g.Replicas));
    }

    [Fact]
    public void A_new_group_goes_to_connected_nodes_with_the_fewest_groups()
    {
        var map = GroupMap.CreateFirst(4, 3).WithReplicationFactor(3);
        var nodes = Nodes(6);
        nodes[5] = new PlacementNode(6, false, false);
        Assert.Contains(4UL, ReplicaPlanner.ChooseNodes(map, nodes));
        Assert.Contains(5UL, ReplicaPlanner.ChooseNodes(map, nodes));
        Assert.DoesNotContain(6UL, ReplicaPlanner.ChooseNodes(map, nodes));
        // Two of three nodes could lead the group. The third should still vote in it.
        Assert.Equal([1UL, 2UL, 3UL], ReplicaPlanner.ChooseNodes(map, [.. nodes.Take(2), new PlacementNode(3, false, false)]));
    }

    private static GroupMap Loaded(GroupMap map, int[] doublings) => map.With([.. map.Groups.Select((g, i) => g with { Load = 1 << doublings[i] })]);

    private static PlacementNode[] Nodes(int count) => [.. Enumerable.Range(1, count).Select(n => new PlacementNode((ulong)n, false, true))];

    private static GroupMap Arrived(GroupMap map, PlacementNode[]? nodes = null) => map.With(
    [
        .. map.Groups.Select(g =>
            g with { Former = [], Learner = ReplicaPlacement.ChooseLearner(g, map.ReplicationFactor, new(), nodes ?? Nodes(9)) }),
    ]);
}
