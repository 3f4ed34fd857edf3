using System.Globalization;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Consensus.Tenants.Balancing;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Backup;

/// <summary>Puts the partitions of a restore into groups whose nodes have room for them, because nothing moves during the load.</summary>
/// <remarks>Invariant: only sizes and rooms that are certain cause a refusal (<c>RestorePlacementTests</c>).</remarks>
/// <param name="room">The groups and the nodes.</param>
/// <param name="level">Feature level of the cluster.</param>
/// <param name="isWhole">True if all tenants of a cluster are restored.</param>
/// <param name="isSettled">False if groups may still change their nodes.</param>
/// <param name="canWait">True to throw if that matters, and not to plan with the present nodes.</param>
internal sealed class RestorePlacement(ClusterRoom room, int level, bool isWhole, bool isSettled, bool canWait)
{
    /// <summary>Up to this fill, the partitions keep their usual groups, and so follow the ring later.</summary>
    private const double EasyFill = 0.5;

    /// <summary>A leaf of an index keeps its size until a third of it is unused, and a restore fills the leaves.</summary>
    private const double MaxShrinkage = 1.6;

    /// <summary>Bytes of index for a record in a backup that does not tell: with a short key, and at most with a long one.</summary>
    private const int UsualEntryBytes = 60, LongEntryBytes = 2300;

    /// <summary>Returns the tenants with other groups where their usual ones have too little room.</summary>
    /// <exception cref="NoRoomException">No plan fits, or the caller should wait for the groups.</exception>
    public List<RestoredTenant> Arrange(List<RestoredTenant> tenants, HashRing ring)
    {
        var open = ring.Groups.Where(g => room.Groups.Find(g.Group)?.Replicas is { } nodes && 2 * nodes.Count(room.Connected.Contains) > nodes.Count)
            .ToList();
        // A node that has not answered counts as the roomiest one.
        var most = new StateSize(room.Rooms.Values.Max(r => r.DiskBytes), room.Rooms.Values.Max(r => r.IndexBytes));
        var planner = new PlacementPlanner(
            room.Groups, open, room.Members.Members.ToDictionary(m => m.Number, m => room.Rooms.GetValueOrDefault(m.Number, most)));
        if (open.Count == 0 || planner.KeepUsual(Describe(tenants, LargestSizeOf)).Tightest.Fill <= EasyFill)
            return tenants;
        if (!isSettled && canWait)
            throw new NoRoomException("The restore waits until all nodes run and each group has its nodes, to see where the data fits.");
        var least = Describe(tenants, LeastSizeOf, isCertain: true);
        if (isSettled && new PlacementPlanner(room.Groups, open, room.Rooms).FindBest(least).Tightest is { Fill: > 1 })
            throw new NoRoomException(DescribeShortfall(planner.FindBest(Describe(tenants, SizeOf)).Tightest, tenants)) { IsShortfall = true };

        var partitions = Describe(tenants, SizeOf);
        // The cluster that has made the backup is better evidence than a guess, unless the groups of a single tenant still have its data.
        var isGuess = isWhole && tenants.SelectMany(tenant => tenant.Saved).Any(saved => !IsMeasured(saved.Data));
        var plan = isGuess && planner.KeepFormer(partitions) is { Tightest.Fill: <= 1 } former ? former : planner.FindBest(partitions);
        var groups = new Queue<uint>(plan.Groups);
        return tenants.ConvertAll(tenant => tenant with { Record = tenant.Record with { Partitions = [.. tenant.Record.Partitions.Select(Move)] } });

        TenantPartition Move(TenantPartition partition) => groups.Dequeue() is var group && group == partition.Group ? partition
            : partition with { Group = group, IsPlaced = group != ring.GroupOf(partition.Number) };
    }

    private static bool IsMeasured(BackupPartition saved) => saved.KeyIndexBytes + saved.ElementIndexBytes > 0 || saved.Keys + saved.Elements == 0;

    private static StateSize SizeOf(BackupPartition saved) => new(
        saved.Bytes + ((saved.Keys + saved.Elements) * StateSize.RecordBytes),
        IsMeasured(saved) ? saved.KeyIndexBytes + saved.ElementIndexBytes : (saved.Keys + saved.Elements) * UsualEntryBytes);

    /// <summary>A backup does not tell which of its bytes are keys.</summary>
    private static StateSize LargestSizeOf(BackupPartition saved) => IsMeasured(saved) ? SizeOf(saved) : SizeOf(saved) with
    {
        IndexBytes = SizeOf(saved).IndexBytes + Math.Min(saved.Bytes, (saved.Keys + saved.Elements) * LongEntryBytes),
    };

    /// <summary>Elements do not count: they can belong to a collection that was just deleted, and the restore then drops them.</summary>
    private static StateSize LeastSizeOf(BackupPartition saved) => new(
        saved.Elements > 0 ? 0 : (long)(SizeOf(saved).DiskBytes / MaxShrinkage), (long)(saved.KeyIndexBytes / MaxShrinkage));

    private static string Text(long bytes) => string.Create(CultureInfo.InvariantCulture, $"{bytes / (double)(1 << 20):0.0} MiB");

    /// <summary>The size of a partition is certain only if it has the same share of the keys as in the backup, or all of them.</summary>
    private List<NewPartition> Describe(List<RestoredTenant> tenants, Func<BackupPartition, StateSize> measure, bool isCertain = false) =>
        [.. tenants.SelectMany(tenant => Describe(tenant, [.. tenant.Saved.Select(saved => measure(saved.Data))], isCertain))];

    private IEnumerable<NewPartition> Describe(RestoredTenant tenant, List<StateSize> sizes, bool isCertain)
    {
        var (id, partitions) = (tenant.Record.Id, tenant.Record.Partitions);
        if (tenant.Saved.Select(saved => saved.Place.Divisions).SequenceEqual(partitions.Select(p => p.Divisions)))
            return partitions.Select((p, i) => new NewPartition(id, sizes[i], p.Group, tenant.Saved[i].Place.Group, IsFixed(i)));
        var initial = tenant.Record.InitialPartitionCount;
        var (disk, index) = isCertain && partitions.Count > 1 ? (0, 0) : (sizes.Sum(s => s.DiskBytes), sizes.Sum(s => s.IndexBytes));
        return partitions.Select((p, i) =>
            new NewPartition(id, new(disk / initial >> p.Divisions, index / initial >> p.Divisions), p.Group, 0, IsFixed(i)));

        // Below that level, the ring would take the partitions back.
        bool IsFixed(int i) => tenant.IsDefault || tenant.Replaced?.Partitions[i].Group == partitions[i].Group || level < BalanceLimits.Level;
    }

    private string DescribeShortfall(Bottleneck tightest, List<RestoredTenant> tenants)
    {
        var left = Math.Max(0, tightest.Room);
        return $"The backup does not fit into the cluster. Even in the best plan, node {room.Members.NameOf(tightest.Node)} needs about "
            + $"{Text(tightest.Need)} of {(tightest.IsDisk ? "disk space" : "memory for indexes")} and has {Text(left)} left, "
            + $"so it lacks {Text(tightest.Need - left)}. "
            + (tenants.Exists(t => t.Replaced is not null) ? "A replaced tenant keeps its groups, and has both copies until the switch. " : "")
            + "Give the nodes more room, add nodes, or restore fewer tenants. Nothing was restored.";
    }
}

/// <summary>A partition in a backup, with its place in the cluster that has made the backup.</summary>
internal readonly record struct SavedPartition(BackupPartition Data, TenantPartition Place);

/// <summary>The partitions of a restore have no place yet. Nothing was changed.</summary>
internal sealed class NoRoomException(string message) : Exception(message)
{
    /// <summary>True if the nodes lack the room; false if their groups are not settled.</summary>
    public bool IsShortfall { get; init; }
}
