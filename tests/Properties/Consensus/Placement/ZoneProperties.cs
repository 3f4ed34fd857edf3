using FsCheck;
using FsCheck.Fluent;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Raft;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Properties.Consensus.Placement;

/// <summary>Places groups in zones. A layout such as "aab" has the zone of each node; a capital letter also names the leaders' zone.</summary>
public class ZoneProperties
{
    private static readonly Gen<(string Layout, int Factor, int[] Loads)> Foundings =
        from nodes in Gen.Choose(3, 7)
        from zones in Gen.ArrayOf(Gen.Elements("Aaabbbcccd".ToCharArray()), nodes)
        from factor in Gen.Elements(1, 3, 3, 3, 5)
        from groups in Gen.Choose(1, 12)
        from loads in Gen.ArrayOf(Gen.Elements(1, 1, 2, 16), groups)
        select (new string(zones), factor, loads);

    /// <summary>The kind of each event, and a number that selects its node and its zone.</summary>
    private static readonly Gen<(int Kind, int Choice)[]> Events = Gen.ArrayOf(Gen.Choose(0, 5).Zip(Gen.Choose(0, 999)), 6);

    [SeededProperty(200)]
    public Property All_groups_end_in_the_best_zones_after_the_founding_and_each_change() =>
        Prop.ForAll(Arb.From(Foundings), Arb.From(Events), (founding, events) =>
        {
            var cluster = new Cluster(founding.Layout, founding.Factor, founding.Loads);
            cluster.AssertBestPlacement();
            foreach (var (kind, choice) in events)
            {
                var (fit, zone) = (cluster.Fit, "abcd"[choice / 250]);
                var (node, canLeave) = (fit[choice % fit.Count], fit.Count > Math.Max(3, founding.Factor));
                if (kind == 0 && canLeave)
                    cluster.Set(new(node, IsDraining: true, IsConnected: true));
                else if (kind == 1 && canLeave && founding.Factor > 1)
                    cluster.Set(new(node, IsDraining: false, IsConnected: false, IsLost: true));
                else if (kind == 2)
                    cluster.Set(new((ulong)(1 + (choice % cluster.Nodes.Count)), IsDraining: false, IsConnected: true));
                else if (kind == 3)
                    cluster.Map = cluster.Map.WithZone(node, $"{zone}");
                else
                    cluster.Join(zone);
                cluster.Settle();
                cluster.AssertBestPlacement();
            }
        });

    [SeededProperty(100)]
    public Property With_three_zones_no_step_of_a_join_or_removal_gives_one_zone_half_of_the_votes() =>
        Prop.ForAll(Arb.From(Events), events =>
        {
            var cluster = new Cluster("abc", 3, [1, 1, 1, 2, 16, 16]) { MustSurvive = true };
            foreach (var (kind, choice) in events)
            {
                var node = cluster.Fit[choice % cluster.Fit.Count];
                if (kind < 2 && cluster.Fit.Count(n => cluster.ZoneOf(n) == cluster.ZoneOf(node)) > 1)
                    cluster.Set(new(node, IsDraining: true, IsConnected: true));
                else
                    cluster.Join("Abcd"[choice / 250]);
                cluster.Settle();
            }
        });

    [SeededProperty(100)]
    public Property One_zone_for_all_or_for_each_node_is_like_none() => Prop.ForAll(Arb.From(Foundings), founding =>
    {
        string Place(string layout) => string.Join(' ', new Cluster(layout[..founding.Layout.Length], founding.Factor, founding.Loads)
            .Map.Groups.SelectMany(g => g.Replicas));
        var (none, one, own, first) = (Place("-------"), Place("aaaaaaa"), Place("abcdefg"), Place("a------"));
        Assert.Equal((none, none, none), (one, own, first));
    });

    [Fact]
    public void A_zone_keeps_its_replicas_in_a_short_outage_and_gets_them_back_after_a_long_one()
    {
        var cluster = new Cluster("aabbcc", 3, [1, 1, 1, 1]);
        var before = cluster.Map;
        SetZone(isConnected: false, isLost: false);
        Assert.Same(before, cluster.Map);
        SetZone(isConnected: false, isLost: true);
        cluster.AssertBestPlacement();
        SetZone(isConnected: true, isLost: false);
        Assert.All(cluster.Map.Groups, g => Assert.Equal(["a", "b", "c"], g.Replicas.Select(cluster.ZoneOf)));

        void SetZone(bool isConnected, bool isLost)
        {
            cluster.Set(new(5, false, isConnected, isLost));
            cluster.Set(new(6, false, isConnected, isLost));
            cluster.Settle();
        }
    }

    [Theory]
    [InlineData("aabbcc", 3, 5)]
    [InlineData("aaabc", 3, 3)]
    [InlineData("aaabc", 5, 5)]
    [InlineData("aaabb", 3, 5)]
    public void The_meta_group_gives_up_two_voters_only_to_survive_a_zone(string layout, int factor, int voters) =>
        Assert.Equal(voters, new Cluster(layout, factor, [1]).Meta.Voters.Count);

    [Fact]
    public void Loads_and_leaders_are_balanced_within_a_zone()
    {
        var cluster = new Cluster("Aabc", 3, [16, 16, 1, 1]);
        cluster.Map = cluster.Map.With([.. cluster.Map.Groups.Select(g => g with { Replicas = [g.Load == 16 ? 1UL : 2, 3, 4] })]);
        cluster.Settle();
        Assert.Equal([17, 17], cluster.Map.Groups.GroupBy(g => cluster.Map.PreferredLeaderOf(g.Number)).Select(led => led.Sum(g => g.Load)));
    }

    [Fact]
    public void A_second_node_in_the_zone_for_leaders_does_not_replace_the_only_voter()
    {
        var cluster = new Cluster("b", 3, [1]);
        cluster.Join('A');
        cluster.Settle();
        Assert.Equal([1UL, 1UL], cluster.Meta.Voters.Concat(cluster.Map.Groups[0].Replicas));
    }

    /// <summary>Carries out each plan step by step, as the leaders do.</summary>
    private sealed class Cluster
    {
        public Cluster(string layout, int factor, int[] loads)
        {
            Map = GroupMap.CreateFirst(loads.Length, layout.Length).WithReplicationFactor(factor);
            Map = Map.With([.. Map.Groups.Select((g, i) => g with { Load = loads[i] })]);
            Meta = new() { Voters = GroupMap.FirstNodes(layout.Length) };
            foreach (var zone in layout)
                Join(zone);
            Settle();
        }

        public GroupMap Map { get; set; }

        public Configuration Meta { get; private set; }

        public List<PlacementNode> Nodes { get; } = [];

        /// <summary>True if each configuration must survive the loss of any zone.</summary>
        public bool MustSurvive { get; init; }

        public List<ulong> Fit => [.. Nodes.Where(n => n is { IsDraining: false, IsConnected: true }).Select(n => n.Number)];

        public string? ZoneOf(ulong node) => Map.Layout.ZoneOf(node);

        public void Set(PlacementNode node) => Nodes[(int)node.Number - 1] = node;

        public void Join(char zone)
        {
            Nodes.Add(new((ulong)Nodes.Count + 1, IsDraining: false, IsConnected: true));
            Map = Map.WithZone(Nodes[^1].Number, zone == '-' ? null : $"{char.ToLowerInvariant(zone)}", char.IsUpper(zone));
        }

        public void Settle()
        {
            for (var steps = 0; ReplicaPlanner.Next(Map, Nodes) is var next && next != Map; steps++)
            {
                Assert.True(steps < 200, "the planner does not end");
                var moving = next.Groups.Where(g => g.Former.Count > 0).ToList();
                Assert.InRange(moving.Count, 1, ReplicaPlanner.MaxMovingGroups);
                foreach (var (group, leader) in moving.SelectMany(g => g.Former, (g, leader) => (g, leader)))
                    Follow(new() { Voters = group.Former }, now => ReplicaPlacement.NextChange(now, group.Replicas, leader, _ => true, Map.Layout));
                var factor = Map.ReplicationFactor;
                Map = next.With([.. moving.Select(g => g with { Former = [], Learner = ReplicaPlacement.ChooseLearner(g, factor, new(), Nodes) })]);
            }

            var voters = Nodes.ConvertAll(n => n with { IsDraining = n.IsDraining || n.IsLost });
            Meta = Follow(Meta, now => ReplicaPlacement.NextChange(0, now, voters, 5, (ulong)Nodes.Count, Map));
        }

        /// <summary>A zone with a free node has at most one vote less than any other, and the nodes of a zone hold equally many groups.</summary>
        public void AssertBestPlacement()
        {
            var fit = Fit;
            var leading = fit.FindAll(Map.Layout.IsInLeaderZone);
            foreach (var voters in Map.Groups.Select(g => g.Replicas).Append(Meta.Voters).Append(ReplicaPlanner.ChooseNodes(Map, Nodes)))
            {
                Assert.Empty(voters.Except(fit));
                Assert.All(fit.Except(voters), free => Assert.True(voters.Count(v => ZoneOf(v) == ZoneOf(free)) >= MostInOneZone(voters) - 1));
                Assert.True(leading.Count == 0 || leading.Exists(voters.Contains), "no replica is in the leaders' zone");
            }

            Assert.True(leading.Count == 0 || Map.Groups.All(g => leading.Contains(Map.PreferredLeaderOf(g.Number))), "a leader is elsewhere");
            Assert.All(fit.GroupBy(ZoneOf, n => Map.Groups.Count(g => g.IsOn(n))), counts => Assert.InRange(counts.Max() - counts.Min(), 0, 1));
        }

        private int MostInOneZone(IReadOnlyList<ulong> voters) => voters.GroupBy(ZoneOf).Max(zone => zone.Count());

        private Configuration Follow(Configuration now, Func<Configuration, IReadOnlyList<(ConfigurationStep Step, ulong Node)>> next)
        {
            for (var steps = 0; next(now) is [_, ..] change; steps++)
            {
                Assert.True(steps < 5, "the changes do not end");
                now = ReplicaPlacementProperties.After(now, change);
                Assert.False(MustSurvive && 2 * MostInOneZone(now.Voters) >= now.Voters.Count, "one zone has half of the votes");
            }

            return now;
        }
    }
}
