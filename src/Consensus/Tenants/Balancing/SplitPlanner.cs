namespace RaftKv.Consensus.Tenants.Balancing;

/// <summary>Finds a tenant with a partition that one leader or one node can no longer serve. Pure.</summary>
/// <remarks>
/// Invariant: a tenant is split only up to its own maximum, and only if its requests can be divided (BalancerTests).
/// </remarks>
/// <param name="shards">Number of shards on all nodes. Further partitions would share a thread.</param>
internal sealed class SplitPlanner(ClusterLayout layout, int shards, BalanceLimits limits)
{
    /// <summary>A partition is too large when a node has no room for this many further copies. A split needs room for two.</summary>
    private const int SpareCopies = 4;

    /// <summary>Returns the next split, or else the obstacle of one; null if no tenant needs a split.</summary>
    public BalanceStep? Next() => layout.Partitions
        .Where(p => !TenantDatabase.IsName(p.Tenant) && p.Record.TargetPartitionCount == 0)
        .Select(Consider).OfType<BalanceStep>()
        .OrderBy(step => step is not PlannedSplit).FirstOrDefault();

    private BalanceStep? Consider(LoadedPartition partition)
    {
        var (tenant, record, count) = (partition.Tenant, partition.Record, partition.Record.Partitions.Count);
        var useful = Math.Min(layout.Groups.Count, shards);
        if (count >= useful || FindNeed(partition) is not { } need)
            return null;
        // Reads and writes show the keys. Without any, a large partition does not grow either.
        if (!partition.Load.IsDivisible)
        {
            const string Reason = "most requests need one key, one tag or all keys";
            return IsTooBusy(partition) ? new BalanceWait($"{need}, but a split would not help: {Reason}") : null;
        }

        var wanted = Math.Min(2 * count, useful);
        if (record.MaxPartitionCount <= count)
            return new BalanceWait(
                $"{need}, but the tenant allows no more partitions", NeedsAttention: true, $"raftkv tenant alter {tenant} --max-partitions {wanted}");
        if (record.Partitions.Any(p => p.IsPinned))
            return new BalanceWait($"{need}, but an operator has chosen the tenant's groups", NeedsAttention: true);
        // The halves can go to any group.
        if (layout.Groups.Select(g => layout.FindFullNode(g.Group, partition.Load)).FirstOrDefault(node => node != 0) is not 0 and var full)
            return new BalanceWait($"{need}, but node {layout.NameOf(full)} has no room for a second copy", NeedsAttention: true);
        wanted = Math.Min(wanted, record.MaxPartitionCount);
        return new PlannedSplit(tenant, record, wanted, $"tenant {tenant} is split into {wanted} partitions, because {need}");
    }

    private string? FindNeed(LoadedPartition partition) =>
        IsTooBusy(partition) ? $"{partition.Name} keeps its leader fully busy"
        : IsTooLarge(partition) ? $"{partition.Name} is outgrowing its nodes"
        : null;

    /// <summary>If all groups are about as busy, the cluster needs more nodes instead.</summary>
    private bool IsTooBusy(LoadedPartition partition) => partition.Load.LeaderBusy >= limits.FullyBusy
        && partition.Load.LeaderWork > Tolerance.Begin.Excess * layout.Meters.WorkOf(partition.Group).Fair;

    /// <summary>If each node holds each group, the halves would stay on the same nodes.</summary>
    private bool IsTooLarge(LoadedPartition partition) => partition.Load.Bytes > Tolerance.Begin.Excess * layout.Meters.SizeOf(partition.Group).Fair
        && layout.Meters.NodeCount > layout.Map.Find(partition.Group)!.Replicas.Count
        && layout.FindFullNode(partition.Group, partition.Load, SpareCopies) != 0;
}
