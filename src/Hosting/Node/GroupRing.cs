using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;

namespace RaftKv.Hosting.Node;

/// <summary>Derives the hash ring, which assigns partitions to groups, from the map of groups.</summary>
internal static class GroupRing
{
    /// <summary>Returns the ring of the groups that have a weight.</summary>
    /// <exception cref="ArgumentException">No group has a weight, or the sum of weights is too large.</exception>
    public static HashRing Of(GroupMap map) => new(WeightsOf(map));

    /// <summary>Returns the groups that have a weight.</summary>
    public static IEnumerable<WeightedGroup> WeightsOf(GroupMap map) =>
        map.Groups.Where(g => g.Weight > 0).Select(g => new WeightedGroup(g.Number, g.Weight));
}
