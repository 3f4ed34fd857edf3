using RaftKv.Consensus.Groups;

namespace RaftKv.Consensus.Tenants.Balancing;

/// <summary>Finds a tenant with a partition that one leader or one node can no longer serve, and doubles its partitions. Pure.</summary>
/// <remarks>
/// Invariant: a tenant is split only up to its own maximum, and only if that can help (BalancerTests).
/// Invariant: no split makes a quota refuse data that the tenant has (BalancerTests).
/// </remarks>
/// <param name="shards">Number of shards on all nodes. Further partitions would share a thread.</param>
/// <param name="resting">Partitions whose tenants are left alone for now.</param>
/// <param name="guarded">Ids of the tenants that are known to have a guard which a split could separate from its lock.</param>
internal sealed class SplitPlanner(ClusterLayout layout, int shards, IReadOnlySet<uint> resting, IReadOnlySet<uint> guarded, BalanceLimits limits)
{
    /// <summary>A partition is too large when a node has no room for this many further copies. A split needs room for two.</summary>
    private const int SpareCopies = 4;

    private readonly Lazy<ILookup<uint, LoadedPartition>> _tenants = new(() => layout.Partitions.ToLookup(p => p.Record.Id));

    /// <summary>Returns the splits that tenants need, and the obstacles of those that cannot begin.</summary>
    public IEnumerable<BalanceStep> Plan() => layout.Partitions
        .Where(p => !TenantDatabase.IsName(p.Tenant) && p.Record.TargetPartitionCount == 0).Select(Consider).OfType<BalanceStep>();

    /// <summary>True if a half that got all of a partition's data would exceed its share of a quota.</summary>
    private static bool NeedsWholeQuota(LoadedPartition partition)
    {
        var (quota, load) = (partition.Record.QuotaOf(partition.Partition), partition.Load);
        static bool Exceeds(long used, long share) => share != 0 && 2 * used > share;
        return Exceeds(load.Bytes, quota.MaxBytes) || Exceeds(load.Counts.Keys, quota.MaxKeys) || Exceeds(load.Counts.Elements, quota.MaxElements);
    }

    private BalanceStep? Consider(LoadedPartition partition)
    {
        var (tenant, record, wanted) = (partition.Tenant, partition.Record, 2 * partition.Record.Partitions.Count);
        var (isBusy, isLarge) = (IsTooBusy(partition), IsTooLarge(partition));
        if (!(isBusy || isLarge) || wanted > Math.Min(layout.Groups.Count, shards))
            return null;
        var need = isLarge ? $"{partition.Name} is outgrowing its nodes" : $"{partition.Name} keeps its leader fully busy";
        if (isLarge ? !CanDivideData(partition) : partition.Load.Use != KeyUse.Scattered)
        {
            var reason = isLarge ? "one key or tag has most of its data or requests" : "most requests need one key or tag, or several keys";
            return new BalanceWait($"{need}, but a split would not help: {reason}", NeedsAttention: isLarge);
        }

        if (record.MaxPartitionCount < wanted)
            return new BalanceWait(
                $"{need}, but the tenant allows no more partitions", NeedsAttention: true, $"raftkv tenant alter {tenant} --max-partitions {wanted}");
        if (FindObstacle(record) is { } obstacle)
            return new BalanceWait($"{need}, but {obstacle}", NeedsAttention: true);
        return record.Partitions.Any(p => resting.Contains(p.Number))
            ? new BalanceWait($"{need}, but the tenant rests after its last move or split")
            : new PlannedSplit(tenant, record, wanted, $"tenant {tenant} is split into {wanted} partitions, because {need}");
    }

    private string? FindObstacle(TenantRecord record)
    {
        var parts = _tenants.Value[record.Id];
        if (record.HasPin)
            return "an operator has chosen the tenant's groups";
        if (guarded.Contains(record.Id))
            return "a split could separate guarded keys from their lock";
        if (parts.Any(NeedsWholeQuota))
            return "the tenant uses over half of a quota, which its halves would share";
        // The halves can go to any group.
        var full = parts.SelectMany(_ => layout.Groups, (part, group) => layout.FindFullNode(group.Group, part.Load)).FirstOrDefault(n => n != 0);
        return full == 0 ? null : $"node {layout.NameOf(full)} has no room for a second copy";
    }

    /// <summary>Hashing divides many keys evenly. So a partition that is much larger than its equals has a large collection or tag.</summary>
    private bool CanDivideData(LoadedPartition partition) => partition.Load.Use != KeyUse.OneKey
        && partition.Load.Bytes <= 1.5 * _tenants.Value[partition.Record.Id]
            .Where(other => other.Partition.Divisions == partition.Partition.Divisions).Average(other => other.Load.Bytes);

    /// <summary>If all groups are about as busy, the cluster needs more nodes instead.</summary>
    private bool IsTooBusy(LoadedPartition partition) => partition.Load.LeaderBusy >= limits.FullyBusy
        && partition.Load.LeaderWork > Tolerance.Begin.Excess * layout.Meters.WorkOf(partition.Group).Fair;

    /// <summary>If each node holds each group, the halves would stay on the same nodes.</summary>
    private bool IsTooLarge(LoadedPartition partition) => partition.Load.Bytes > Tolerance.Begin.Excess * layout.Meters.SizeOf(partition.Group).Fair
        && layout.Meters.NodeCount > layout.Map.Find(partition.Group)!.Replicas.Count
        && layout.LacksRoomFor(partition, SpareCopies);
}
