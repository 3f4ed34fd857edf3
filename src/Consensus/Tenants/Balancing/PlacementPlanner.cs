using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Engine.Store;

namespace RaftKv.Consensus.Tenants.Balancing;

/// <summary>A partition that is about to be filled.</summary>
/// <param name="Tenant">Number that it shares with the other partitions of its tenant.</param>
/// <param name="Usual">The group that it would get if sizes did not matter.</param>
/// <param name="Former">The group in which it has fitted before; 0 if there is none.</param>
/// <param name="IsFixed">True if it can only lie in <paramref name="Usual"/>.</param>
internal sealed record NewPartition(uint Tenant, StateSize Size, uint Usual, uint Former, bool IsFixed);

/// <summary>A group for each new partition, and the tightest room that they meet.</summary>
internal sealed record PlacementPlan(IReadOnlyList<uint> Groups, Bottleneck Tightest);

/// <summary>The memory or the disk of a node.</summary>
/// <param name="Need">Bytes that a plan puts there.</param>
/// <param name="Room">Bytes that are left.</param>
internal readonly record struct Bottleneck(ulong Node, bool IsDisk, long Need, long Room)
{
    /// <summary>A disk that its group can do without counts as nearly full at most: worse than a roomy plan, and still no obstacle.</summary>
    private const double MostSpareFill = 0.9;

    public bool IsSpare { get; init; }

    /// <summary>Above 1, the plan does not fit.</summary>
    public double Fill => Math.Min(Need / Math.Max(1.0, Room), IsSpare ? MostSpareFill : double.MaxValue);
}

/// <summary>Chooses the groups of new partitions by their sizes and the room of the nodes. Pure.</summary>
/// <remarks>Invariant: the best plan is no tighter than the usual groups or the former ones (PlacementPlannerTests).</remarks>
/// <param name="open">The groups that accept partitions.</param>
/// <param name="rooms">The memory and disk space that each node has left. A node without an entry has any room.</param>
internal sealed class PlacementPlanner(GroupMap map, IReadOnlyList<WeightedGroup> open, IReadOnlyDictionary<ulong, StateSize> rooms)
{
    private static readonly StateSize AnyRoom = new(long.MaxValue, long.MaxValue);

    private readonly Dictionary<uint, IReadOnlyList<ulong>> _holders = map.Groups.ToDictionary(group => group.Number, group => group.ListHolders());

    public PlacementPlan KeepUsual(IReadOnlyList<NewPartition> partitions) => Rate(partitions, [.. partitions.Select(p => p.Usual)]);

    /// <summary>Returns null if a partition with data has no former group among the open ones.</summary>
    public PlacementPlan? KeepFormer(IReadOnlyList<NewPartition> partitions) => partitions.All(p => p.IsFixed || p.Size == default || CanReturn(p))
        ? Rate(partitions, [.. partitions.Select(p => !p.IsFixed && CanReturn(p) ? p.Former : p.Usual)])
        : null;

    /// <summary>Packing is not always optimal, and an operator may have found a better way by hand.</summary>
    public PlacementPlan FindBest(IReadOnlyList<NewPartition> partitions) =>
        new[] { KeepUsual(partitions), Pack(partitions), KeepFormer(partitions) }.OfType<PlacementPlan>().MinBy(plan => plan.Tightest.Fill)!;

    private static StateSize Add(StateSize a, StateSize b) => new(a.DiskBytes + b.DiskBytes, a.IndexBytes + b.IndexBytes);

    private bool CanReturn(NewPartition partition) => open.Any(g => g.Group == partition.Former);

    /// <summary>Places the largest partitions first, each where it leaves the most room.</summary>
    private PlacementPlan Pack(IReadOnlyList<NewPartition> partitions)
    {
        var (groups, loads, peak) = (new uint[partitions.Count], new Dictionary<ulong, StateSize>(), 0.0);
        var taken = new Dictionary<uint, List<uint>>();
        var bySize = partitions.Index().OrderByDescending(p => (p.Item.IsFixed, open.Min(g => Measure(g.Group, _ => p.Item.Size).Fill)));
        foreach (var (i, partition) in bySize)
        {
            var others = taken[partition.Tenant] = taken.GetValueOrDefault(partition.Tenant) ?? [];
            var free = TenantSpread.FindFreeGroups(open, others);
            // Below the fullest node so far, it matters more to separate the partitions of a tenant, and to follow the ring.
            groups[i] = partition.IsFixed ? partition.Usual : open.Select(g => (g.Group, Fill: FillWith(g.Group)))
                .MinBy(g => (Math.Max(peak, g.Fill), !free.Contains(g.Group), g.Group != partition.Usual, g.Fill)).Group;
            peak = Math.Max(peak, FillWith(groups[i]));
            others.Add(groups[i]);
            Load(loads, groups[i], partition.Size);

            double FillWith(uint group) => Measure(group, node => Add(loads.GetValueOrDefault(node), partition.Size)).Fill;
        }

        return Rate(partitions, groups);
    }

    private PlacementPlan Rate(IReadOnlyList<NewPartition> partitions, uint[] groups)
    {
        var loads = new Dictionary<ulong, StateSize>();
        foreach (var (partition, group) in partitions.Zip(groups))
            Load(loads, group, partition.Size);
        return new(groups, groups.Distinct().Select(group => Measure(group, loads.GetValueOrDefault)).DefaultIfEmpty().MaxBy(b => b.Fill));
    }

    private void Load(Dictionary<ulong, StateSize> loads, uint group, StateSize size)
    {
        foreach (var node in _holders.GetValueOrDefault(group, []))
            loads[node] = Add(loads.GetValueOrDefault(node), size);
    }

    /// <summary>A group refuses data when one of its nodes lacks memory, or when no majority has disk space.</summary>
    private Bottleneck Measure(uint group, Func<ulong, StateSize> loadOf)
    {
        var holders = _holders.GetValueOrDefault(group, []);
        var memories = holders.Select(node => new Bottleneck(node, IsDisk: false, loadOf(node).IndexBytes, RoomOf(node).IndexBytes));
        var disks = holders.Select(node => new Bottleneck(node, IsDisk: true, loadOf(node).DiskBytes, RoomOf(node).DiskBytes));
        disks = disks.OrderBy(disk => disk.Fill).Select((disk, rank) => disk with { IsSpare = rank > holders.Count / 2 });
        return memories.Concat(disks).DefaultIfEmpty().MaxBy(b => b.Fill);

        StateSize RoomOf(ulong node) => rooms.GetValueOrDefault(node, AnyRoom);
    }
}
