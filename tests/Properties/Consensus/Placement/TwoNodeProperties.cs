using System.Text;
using FsCheck;
using FsCheck.Fluent;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Raft;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Properties.Consensus.Placement;

/// <summary>Follows the plans and configurations of small clusters, from the states that any version can leave.</summary>
public class TwoNodeProperties
{
    private static readonly PlacementNode[] Two = [new(1, false, true), new(2, false, true)];

    private static readonly Gen<ulong[]> Voters = Gen.Elements<ulong[]>([1], [2], [1, 2]);

    private static readonly Gen<(ulong[][] Groups, ulong[] Meta)> Starts =
        from count in Gen.Choose(1, 10) from groups in Gen.ArrayOf(Voters, count) from meta in Voters select (groups, meta);

    /// <summary>Nodes 1 and 2 stay members, because only an operator removes a node with a copy.</summary>
    private static readonly Gen<PlacementNode[]> Events =
        from count in Gen.Choose(2, 4)
        from states in Gen.ArrayOf(Gen.Choose(0, 7), count)
        select states.Select((s, i) => new PlacementNode((ulong)i + 1, s == 0, s is not (1 or 2), s == 2) { IsUpgrading = s == 3 }).ToArray();

    [SeededProperty(300)]
    public Property One_node_ends_with_all_votes_and_the_other_with_all_spare_copies() => Prop.ForAll(Arb.From(Starts), start =>
    {
        var cluster = new Model(start.Groups, start.Meta);
        cluster.Settle(Two);
        var voter = Assert.Single(cluster.Meta.Voters);
        Assert.All(cluster.Map.Groups, g => Assert.Equal((voter, 3 - voter), (Assert.Single(g.Replicas), g.Learner)));
        Assert.All(cluster.Configurations.Values, c => Assert.True(ReplicaPlacement.IsHeldBy(c, [voter], 3 - voter)));
    });

    /// <summary>The model checks each deletion and majority. Nodes change their state at any step, also during a copy.</summary>
    [SeededProperty(1_000)]
    public Property No_step_deletes_the_last_spare_copy_and_no_absent_learner_holds_up_a_change() =>
        Prop.ForAll(Arb.From(Starts), Arb.From(Gen.ArrayOf(Events.Zip(Gen.Choose(1, 4)).Zip(Gen.Elements(true, false)), 8)), (start, events) =>
        {
            var cluster = new Model(start.Groups, start.Meta);
            PlacementNode[] all = Two;
            foreach (var ((nodes, steps), copies) in events)
            {
                all = [.. nodes, .. all.Skip(nodes.Length).Select(n => new PlacementNode(n.Number, false, false))];
                for (var step = 0; step < steps; step++)
                    cluster.Step(all, copies);
            }

            cluster.Settle(all);
            cluster.Settle([.. all.Select(n => new PlacementNode(n.Number, false, true))]);
            Assert.All(cluster.Configurations.Values, c => Assert.Equal(all.Length == 2 ? (1, 1) : (3, 0), (c.Voters.Count, c.Learners.Count)));
        });

    [Fact]
    public void A_group_keeps_its_majority_if_a_node_joins_during_a_copy_and_the_new_learner_dies()
    {
        var cluster = StartToReplaceLearner();
        cluster.Step([Two[0], Lost(2), new(3, false, true), new(4, false, true)], copies: false);
        cluster.Settle([Two[0], Lost(2), Lost(3), new(4, false, true), new(5, false, true)]);
        Assert.Equal([1UL, 4UL, 5UL], cluster.Configurations[1].Voters);
    }

    [Theory]
    [InlineData(1UL)]
    [InlineData(2UL)]
    public void A_growth_that_loses_its_new_node_returns_to_the_voter_and_survives_the_learner(ulong voter)
    {
        var cluster = new Model([[voter]], [voter]);
        cluster.Settle(Two);
        cluster.Step([.. Two, new(3, false, true)], copies: false);
        PlacementNode[] nodes = [.. Two, Lost(3), new(4, false, true), new(5, false, true)];
        cluster.Step(nodes, copies: false);
        Assert.Equal([voter], cluster.Map.Groups[0].Replicas);
        nodes[2 - voter] = Lost(3 - voter);
        cluster.Settle(nodes);
        Assert.Equal([voter, 4UL, 5UL], cluster.Configurations[1].Voters.Order());
    }

    [Fact]
    public void A_planned_voter_that_is_drained_leaves_the_vote_with_the_old_one()
    {
        var map = new GroupMap(1, 1, 3, [DataGroup.New(1, 1, [1]).MoveTo([2]) with { Former = [1, 2] }]);
        Assert.Equal([1UL], ReplicaPlanner.Next(map, [Two[0], Two[1] with { IsDraining = true }]).Groups[0].Replicas);
    }

    [Fact]
    public void The_old_learner_stays_if_its_successor_dies_during_the_copy()
    {
        var cluster = StartToReplaceLearner();
        Assert.Equal([2UL, 3UL], cluster.Configurations[1].Learners);
        cluster.Settle([Two[0], Lost(2), Lost(3)]);
        Assert.Equal(2UL, cluster.Map.Groups[0].Learner);
    }

    [Fact]
    public void The_learner_stays_until_the_next_voter_has_the_data()
    {
        var cluster = new Model([[1]], [1]);
        cluster.Settle(Two);
        for (var step = 0; step < 3; step++)
            cluster.Step([.. Two.Select(n => n with { IsDraining = true }), new(3, false, true)], copies: false);
        Assert.Equal([2UL, 3UL], cluster.Configurations[1].Learners);
    }

    [Fact]
    public void The_meta_group_keeps_two_voters_until_the_data_groups_have_one()
    {
        var map = new GroupMap(1, 1, 3, [DataGroup.New(1, 1, [1, 2]).MoveTo([1])]);
        Assert.Empty(ReplicaPlacement.NextChange(0, new Configuration { Voters = [1, 2] }, Two, 5, 2, map));
    }

    [Fact]
    public void The_votes_of_a_node_that_has_left_end_only_if_the_planner_knows_that()
    {
        var map = GroupMap.CreateFirst(2, 3).WithReplicationFactor(3);
        Assert.Same(map, ReplicaPlanner.Next(map, Two, highestNumber: 2));
        Assert.All(ReplicaPlanner.Next(map, Two, highestNumber: 3).Groups, g => Assert.Equal([1UL], g.Replicas));
    }

    [Fact]
    public void Nothing_changes_beside_a_node_that_would_delete_a_learner()
    {
        var cluster = new Model([[1, 2], [1]], [1, 2]);
        Assert.False(cluster.Step([Two[0], Two[1] with { IsUpgrading = true }]));
    }

    [Theory]
    [InlineData(1UL)]
    [InlineData(2UL)]
    public void The_meta_group_keeps_the_voter_that_has_the_only_copy(ulong holder)
    {
        var cluster = new Model([[holder], [holder]], [1, 2]);
        cluster.Settle([.. Two.Select(n => n with { IsUpgrading = true })]);
        Assert.Equal([1UL, 2UL], cluster.Meta.Voters);
        cluster.Settle(Two);
        Assert.Equal([holder], cluster.Meta.Voters);
    }

    [Theory]
    [InlineData(1UL, 2UL)]
    [InlineData(2UL, 1UL)]
    public void Earlier_versions_read_a_learner_as_a_change_under_way(ulong voter, ulong learner)
    {
        var map = new GroupMap(1, 1, 3, [DataGroup.New(1, 1, [voter]) with { Learner = learner }]);
        Assert.Contains($"\"replicas\":[{voter}],\"former\":[2,1],\"leader\":0,\"load\":1}}", Encoding.UTF8.GetString(map.Write()));
        Assert.Equal((learner, 0), GroupMap.Read(map.Write()).Groups.Select(g => (g.Learner, g.Former.Count)).Single());
        var moving = GroupMap.Read(map.With(map.Groups[0].MoveTo([voter])).Write());
        Assert.Equal((0UL, 2), moving.Groups.Select(g => (g.Learner, g.Former.Count)).Single());
    }

    private static PlacementNode Lost(ulong number) => new(number, false, false, true);

    private static Model StartToReplaceLearner()
    {
        var cluster = new Model([[1]], [1]);
        cluster.Settle(Two);
        for (var step = 0; step < 3; step++)
            cluster.Step([Two[0], Lost(2), new(3, false, true)], copies: false);
        return cluster;
    }

    /// <summary>Configurations name nodes. A connected replica catches up in the first step with copies after the one that has added it.</summary>
    private sealed class Model(ulong[][] groups, ulong[] meta)
    {
        private readonly HashSet<(uint Group, ulong Node)> _copies = [.. groups.SelectMany((voters, i) => voters.Select(n => ((uint)i + 1, n)))];

        private readonly Dictionary<(uint Group, ulong Node), ulong> _ids = [];

        private ulong _term;

        public GroupMap Map { get; private set; } = new(1, (uint)groups.Length, 3, [.. groups.Select((v, i) => DataGroup.New((uint)i + 1, 1, v))]);

        public Configuration Meta { get; private set; } = new() { Voters = meta };

        public Dictionary<uint, Configuration> Configurations { get; } =
            groups.Index().ToDictionary(g => (uint)g.Index + 1, g => new Configuration { Voters = g.Item });

        public void Settle(PlacementNode[] nodes)
        {
            for (var steps = 0; Step(nodes); steps++)
                Assert.InRange(steps, 0, 100);
            if (HasQuorum(Meta, nodes))
            {
                Assert.DoesNotContain(Map.Groups, g => g is { Former.Count: > 0, Replicas: [var voter] }
                    && nodes[voter - 1].IsConnected && HasQuorum(Configurations[g.Number], nodes));
            }
        }

        /// <summary>Returns false if nothing is left to do.</summary>
        /// <param name="copies">False if no replica catches up in this step.</param>
        public bool Step(PlacementNode[] nodes, bool copies = true)
        {
            bool IsConnected(ulong node) => nodes[node - 1].IsConnected;

            foreach (var group in Map.Groups.Where(g => Configurations[g.Number].Voters is [var voter]
                && IsConnected(voter) && (g.Former.Count == 0 || g.Former.Contains(voter))))
                Assert.True(group.HasMajorityAmong(IsConnected), $"group {group.Number} works, but its record has no majority");
            if (!HasQuorum(Meta, nodes))
                return false;
            var (before, copied) = (Map, _copies.Count);
            Map = ReplicaPlanner.Next(Map, [.. nodes.Select(n => n with { VotesInMeta = Meta.Voters.Contains(n.Number) })],
                leaderOf: g => Configurations[g].Voters.FirstOrDefault(IsConnected));
            var steps = ReplicaPlacement.NextChange(0, Meta, [.. nodes.Select(n => n with { IsDraining = n.IsDraining || n.IsLost })], 5, 9, Map);
            Meta = ReplicaPlacementProperties.After(Meta, steps);
            var hasChanged = steps.Count > 0;
            foreach (var group in Map.Groups.Where(g => HasQuorum(Configurations[g.Number], nodes)))
                hasChanged |= Lead(group, nodes, copies);

            Map = Map == before ? Map : GroupMap.Read(Map.Write());
            foreach (var copy in _copies.Where(c => !Map.Find(c.Group)!.HasCopyOn(c.Node)).ToList())
            {
                _copies.Remove(copy);
                Assert.True(_copies.Count(c => c.Group == copy.Group) >= 2, $"node {copy.Node} deletes the spare copy of group {copy.Group}");
            }

            return hasChanged || Map != before || _copies.Count != copied;
        }

        private static bool HasQuorum(Configuration current, PlacementNode[] nodes) =>
            2 * current.Voters.Count(n => nodes[n - 1].IsConnected) > current.Voters.Count;

        /// <summary>Takes the step of a group's leader. Returns true if the configuration has changed.</summary>
        private bool Lead(DataGroup group, PlacementNode[] nodes, bool copies)
        {
            bool IsConnected(ulong node) => nodes[node - 1].IsConnected;
            ulong IdOf(ulong node) => _ids.GetValueOrDefault((group.Number, node), node);
            Configuration WithIds(Configuration c) => new() { Voters = [.. c.Voters.Select(IdOf)], Learners = [.. c.Learners.Select(IdOf)] };

            var current = Configurations[group.Number];
            _copies.UnionWith(current.Learners.Where(n => copies && IsConnected(n)).Select(n => (group.Number, n)));
            var caughtUp = current.Learners.Where(n => IsConnected(n) && _copies.Contains((group.Number, n))).ToList();
            var learner = ReplicaPlacement.ChooseLearner(group, 3, WithIds(current), nodes, caughtUp);
            var awaitsLearner = ReplicaPlacement.AwaitsLearner(current, learner, caughtUp, nodes);
            var leader = current.Voters.Where(IsConnected).MaxBy(group.Replicas.Contains);
            var steps = ReplicaPlacement.NextChange(current, group.Replicas, leader, IsConnected, null, learner, awaitsLearner);
            if (steps.Any(s => s.Step == ConfigurationStep.AddVoter && !caughtUp.Contains(s.Node)))
                return false;
            foreach (var (_, node) in steps.Where(s => current.MemberOn(s.Node) == 0))
                _ids[(group.Number, node)] = ReplicaId.Of(node, ++_term, 1);
            Configurations[group.Number] = current = ReplicaPlacementProperties.After(current, steps);
            if (group.Former.Count > 0 && ReplicaPlacement.IsMoveComplete(group, current, learner, awaitsLearner))
                Map = Map.With(group with { Former = [], Learner = learner });
            return steps.Count > 0;
        }
    }
}
