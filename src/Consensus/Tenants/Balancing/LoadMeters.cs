using RaftKv.Consensus.Groups;

namespace RaftKv.Consensus.Tenants.Balancing;

/// <summary>The work or the size of a group or a node.</summary>
/// <param name="name">Such as "group 3".</param>
/// <param name="importance">Factor for its overload.</param>
internal sealed class Meter(string name, bool isSize, double importance)
{
    public string Name => name;

    public bool IsSize => isSize;

    /// <summary>False if its overload alone is no reason for a move.</summary>
    public bool CanCauseMove { get; init; } = true;

    public double Load { get; private set; }

    /// <summary>The load that it would have in an even cluster, and at least that of a quiet and small one.</summary>
    public double Fair { get; set; } = double.PositiveInfinity;

    /// <summary>The load of its heaviest partition, which no move can divide.</summary>
    public double Heaviest { get; private set; }

    /// <summary>The load in relation to the lowest that moves can reach.</summary>
    public double Excess => Load / Math.Max(Fair, Heaviest);

    public void Add(double load) => (Load, Heaviest) = (Load + load, Math.Max(Heaviest, load));

    /// <summary>Returns the penalty for the overload after a change. Each move lowers the sum of all penalties, so moves end.</summary>
    /// <remarks>With the fourth power, the highest overload counts more than several small ones.</remarks>
    public double PenaltyAfter(double change)
    {
        var over = importance * Math.Max(0, ((Load + change) / Fair) - 1);
        return over * over * over * over;
    }
}

/// <summary>A meter on which the partitions of a group count.</summary>
internal readonly record struct MeterUse(Meter Meter, bool IsLeader)
{
    public double ShareOf(in PartitionLoad load) => Meter.IsSize ? load.Bytes : IsLeader ? load.LeaderWork : load.FollowerWork;
}

/// <summary>The meters of all groups, and of the nodes that hold them.</summary>
/// <remarks>
/// A group counts as led by its preferred leader. The real leader can follow a tenant's callers, so a busy tenant that was moved away from it
/// would take the leadership of each next group along.
/// </remarks>
internal sealed class LoadMeters
{
    /// <summary>Nodes can hold different numbers of groups, so even nodes need uneven groups.</summary>
    private const double GroupImportance = 1.0 / 3;

    private readonly Dictionary<uint, MeterUse[]> _uses = [];

    /// <param name="loads">Each partition's group and load.</param>
    /// <param name="nameOf">Returns the name of a node.</param>
    public LoadMeters(GroupMap map, IEnumerable<(uint Group, PartitionLoad Load)> loads, BalanceLimits limits, Func<ulong, string> nameOf)
    {
        var weighted = map.Groups.Where(g => g.Weight > 0).ToList();
        var nodes = weighted.SelectMany(g => g.Replicas).Distinct().ToDictionary(node => node, node => CreateForNode($"node {nameOf(node)}"));
        foreach (var group in map.Groups)
        {
            var leader = map.PreferredLeaderOf(group.Number);
            _uses[group.Number] =
            [
                .. CreateForGroup($"group {group.Number}").Select(meter => new MeterUse(meter, IsLeader: true)),
                .. group.Replicas.SelectMany(node => nodes.GetValueOrDefault(node, []), (node, meter) => new MeterUse(meter, node == leader)),
            ];
        }

        foreach (var (group, load) in loads)
        {
            foreach (var use in Of(group))
                use.Meter.Add(use.ShareOf(load));
        }

        double[] floors = [limits.QuietWork, limits.SmallBytes];
        var (weights, groupsOfNode) = (weighted.Sum(g => g.Weight), (double)weighted.Sum(g => g.Replicas.Count) / nodes.Count);
        // An operator gives a group more weight so that its nodes get more.
        var nodeWeights = nodes.Keys.ToDictionary(node => node, node => weighted.Where(g => g.Replicas.Contains(node)).Average(g => g.Weight));
        for (var kind = 0; kind < floors.Length; kind++)
        {
            var total = weighted.Sum(g => _uses[g.Number][kind].Meter.Load);
            foreach (var group in weighted)
                _uses[group.Number][kind].Meter.Fair = Math.Max(floors[kind], total * group.Weight / weights);
            var perWeight = nodes.Values.Sum(pair => pair[kind].Load) / nodeWeights.Values.Sum();
            foreach (var (node, pair) in nodes)
                pair[kind].Fair = Math.Max(floors[kind] * groupsOfNode, perWeight * nodeWeights[node]);
        }

        NodeCount = nodes.Count;
    }

    /// <summary>Number of nodes that hold a group with a weight.</summary>
    public int NodeCount { get; }

    /// <summary>Returns the meters on which a group's partitions count; none for an unknown group.</summary>
    public MeterUse[] Of(uint group) => _uses.GetValueOrDefault(group, []);

    public Meter WorkOf(uint group) => _uses[group][0].Meter;

    public Meter SizeOf(uint group) => _uses[group][1].Meter;

    private static Meter[] CreateForNode(string name) => [new(name, isSize: false, 1), new(name, isSize: true, 1)];

    // Data takes the room of nodes. A move between two groups on the same nodes would only need more of it.
    private static Meter[] CreateForGroup(string name) =>
        [new(name, isSize: false, GroupImportance), new(name, isSize: true, GroupImportance) { CanCauseMove = false }];
}
