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

    /// <summary>The model checks each deletion. Nodes change their state at any step, also during a move.</summary>
    [SeededProperty(1_000)]
    public Property No_step_deletes_the_last_spare_copy() =>
        Prop.ForAll(Arb.From(Starts), Arb.From(Gen.ArrayOf(Events.Zip(Gen.Choose(1, 4)), 8)), (start, events) =>
        {
            var cluster = new Model(start.Groups, start.Meta);
            var members = 2;
            foreach (var (nodes, steps) in events)
            {
                members = Math.Max(members, nodes.Length);
                var away = Enumerable.Range(1, members).Skip(nodes.Length).Select(n => new PlacementNode((ulong)n, false, false));
                for (var step = 0; step < steps; step++)
                    cluster.Step([.. nodes, .. away]);
            }

            cluster.Settle([.. Enumerable.Range(1, members).Select(n => new PlacementNode((ulong)n, false, true))]);
            Assert.All(cluster.Configurations.Values, c => Assert.Equal(members == 2 ? (1, 1) : (3, 0), (c.Voters.Count, c.Learners.Count)));
        });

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

    /// <summary>Replicas have the ids of their nodes. A connected replica catches up in the step after the one that has added it.</summary>
    private sealed class Model(ulong[][] groups, ulong[] meta)
    {
        private readonly HashSet<(uint Group, ulong Node)> _copies = [.. groups.SelectMany((voters, i) => voters.Select(n => ((uint)i + 1, n)))];

        public GroupMap Map { get; private set; } = new(1, (uint)groups.Length, 3, [.. groups.Select((v, i) => DataGroup.New((uint)i + 1, 1, v))]);

        public Configuration Meta { get; private set; } = new() { Voters = meta };

        public Dictionary<uint, Configuration> Configurations { get; } =
            groups.Index().ToDictionary(g => (uint)g.Index + 1, g => new Configuration { Voters = g.Item });

        public void Settle(PlacementNode[] nodes)
        {
            for (var steps = 0; Step(nodes); steps++)
                Assert.InRange(steps, 0, 100);
        }

        /// <summary>Returns false if nothing is left to do.</summary>
        public bool Step(PlacementNode[] nodes)
        {
            bool IsConnected(ulong node) => nodes[node - 1].IsConnected;
            bool HasQuorum(Configuration c) => 2 * c.Voters.Count(IsConnected) > c.Voters.Count;

            if (!HasQuorum(Meta))
                return false;
            var (before, copies) = (Map, _copies.Count);
            Map = ReplicaPlanner.Next(Map, [.. nodes.Select(n => n with { VotesInMeta = Meta.Voters.Contains(n.Number) })]);
            var steps = ReplicaPlacement.NextChange(0, Meta, [.. nodes.Select(n => n with { IsDraining = n.IsDraining || n.IsLost })], 5, 9, Map);
            Meta = ReplicaPlacementProperties.After(Meta, steps);
            var hasChanged = steps.Count > 0;
            foreach (var group in Map.Groups.Where(g => HasQuorum(Configurations[g.Number])))
            {
                var current = Configurations[group.Number];
                _copies.UnionWith(current.Learners.Where(IsConnected).Select(n => (group.Number, n)));
                var learner = ReplicaPlacement.ChooseLearner(group, 3, current, nodes);
                var leader = current.Voters.Where(IsConnected).MaxBy(group.Replicas.Contains);
                steps = ReplicaPlacement.NextChange(current, group.Replicas, leader, IsConnected, null, learner);
                Configurations[group.Number] = current = ReplicaPlacementProperties.After(current, steps);
                hasChanged |= steps.Count > 0;
                var isCaughtUp = learner != 0 && IsConnected(learner) && _copies.Contains((group.Number, learner));
                if (group.Former.Count > 0 && ReplicaPlacement.IsMoveComplete(group, current, learner, isCaughtUp, nodes))
                    Map = Map.With(group with { Former = [], Learner = learner });
            }

            Map = Map == before ? Map : GroupMap.Read(Map.Write());
            foreach (var copy in _copies.Where(c => !Map.Find(c.Group)!.HasCopyOn(c.Node)).ToList())
            {
                _copies.Remove(copy);
                Assert.True(_copies.Count(c => c.Group == copy.Group) >= 2, $"node {copy.Node} deletes the spare copy of group {copy.Group}");
            }

            return hasChanged || Map != before || _copies.Count != copies;
        }
    }
}
