namespace RaftKv.Consensus.Placement;

/// <summary>Keeps the partitions of a tenant in different groups. If there are more partitions, groups share them by weight. Pure.</summary>
internal static class TenantSpread
{
    /// <summary>Returns the groups in which a further partition of a tenant would have the fewest others beside it.</summary>
    /// <param name="groups">The groups that have a weight.</param>
    /// <param name="others">Groups of the tenant's other partitions.</param>
    public static IReadOnlyList<uint> FindFreeGroups(IReadOnlyList<WeightedGroup> groups, IEnumerable<uint> others)
    {
        var counts = others.CountBy(group => group).ToDictionary();
        double Crowding(WeightedGroup group) => (double)counts.GetValueOrDefault(group.Group) / group.Weight;
        var least = groups.Min(Crowding);
        return [.. groups.Where(group => Crowding(group) <= least).Select(group => group.Group)];
    }

    /// <summary>Returns the group for a new partition: that of the ring, unless another one has fewer partitions of the tenant.</summary>
    public static uint Choose(HashRing ring, uint partition, IEnumerable<uint> others)
    {
        var (free, usual) = (FindFreeGroups(ring.Groups, others), ring.GroupOf(partition));
        return free.Contains(usual) ? usual : free.MaxBy(group => ReplicaPlacement.RendezvousHash(group, partition));
    }
}
