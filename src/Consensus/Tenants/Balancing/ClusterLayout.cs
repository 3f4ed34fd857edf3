using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;

namespace RaftKv.Consensus.Tenants.Balancing;

/// <summary>A partition of a tenant or a database, with its load.</summary>
internal sealed record LoadedPartition(string Tenant, TenantRecord Record, int Index, PartitionLoad Load)
{
    public TenantPartition Partition => Record.Partitions[Index];

    public uint Group => Partition.Group;

    /// <summary>True if an operator has pinned the partition, or the tenant of its database.</summary>
    public bool IsPinned { get => field || Partition.IsPinned; init; }

    public string Name => NameOf(Tenant, Record, Index);

    public static string NameOf(string tenant, TenantRecord record, int index) =>
        record.Partitions.Count == 1 ? $"tenant {tenant}" : $"partition {index} of tenant {tenant}";
}

/// <summary>Where the partitions are, what they cost, and how much room the nodes have. The input of one plan.</summary>
internal sealed class ClusterLayout
{
    private readonly NodeRooms _rooms;
    private readonly Dictionary<(uint Tenant, uint Group), IReadOnlyList<uint>> _freeGroups = [];
    private readonly IReadOnlyList<uint> _allGroups;

    /// <param name="rooms">The room that each node has left.</param>
    /// <param name="nameOf">Returns the name of a node.</param>
    public ClusterLayout(
        GroupMap map, IEnumerable<(string Name, TenantRecord Record)> tenants, LoadHistory history, NodeRooms rooms, BalanceLimits limits,
        Func<ulong, string> nameOf)
    {
        (Map, _rooms, NameOf) = (map, rooms, nameOf);
        Groups = [.. map.Groups.Where(g => g.Weight > 0).Select(g => new WeightedGroup(g.Number, g.Weight))];
        _allGroups = [.. Groups.Select(g => g.Group)];
        var all = tenants.ToList();
        var pinned = all.Where(t => t.Record.HasPin).Select(t => t.Record.Id).ToHashSet();
        // The ring moves the partitions of a group without a weight.
        Partitions =
        [
            .. all.SelectMany(t => t.Record.Partitions.Select((p, i) => new LoadedPartition(t.Name, t.Record, i, history.LoadOf(p.Number))
            {
                IsPinned = TenantDatabase.IsName(t.Name) && pinned.Contains(TenantDatabase.OwnerOf(t.Name)),
            })).Where(p => map.Find(p.Group) is { Weight: > 0 }),
        ];
        Meters = new(map, Partitions.Select(p => (p.Group, p.Load)).Append((map.DefaultRoute.Group, history.LoadOf(0))), limits, nameOf);
    }

    public GroupMap Map { get; }

    /// <summary>The groups that accept partitions.</summary>
    public IReadOnlyList<WeightedGroup> Groups { get; }

    /// <summary>All partitions except that of the default tenant, which can neither move nor be split.</summary>
    public IReadOnlyList<LoadedPartition> Partitions { get; }

    public LoadMeters Meters { get; }

    public Func<ulong, string> NameOf { get; }

    /// <summary>Returns the groups in which a partition would not be beside more of its tenant's partitions than necessary.</summary>
    public IReadOnlyList<uint> FreeGroupsOf(LoadedPartition partition)
    {
        if (partition.Record.Partitions.Count == 1)
            return _allGroups;
        var key = (partition.Record.Id, partition.Group);
        if (!_freeGroups.TryGetValue(key, out var free))
        {
            var others = partition.Record.Partitions.Where((_, i) => i != partition.Index).Select(p => p.Group);
            _freeGroups[key] = free = TenantSpread.FindFreeGroups(Groups, others);
        }

        return free;
    }

    /// <summary>Returns a node of a group that has no room for two copies of a partition now; 0 if all have.</summary>
    public ulong FindFullNode(uint group, in PartitionLoad load)
    {
        var replicas = Map.Find(group)!.ListHolders();
        for (var i = 0; i < replicas.Count; i++)
        {
            if (!_rooms.HasRoom(replicas[i], load.Copy, copies: 2))
                return replicas[i];
        }

        return 0;
    }

    /// <summary>True if a node of a partition has had no room for some more copies of it in any of the latest reports.</summary>
    public bool LacksRoomFor(LoadedPartition partition, int copies) =>
        Map.Find(partition.Group)!.ListHolders().Any(node => !_rooms.HasHadRoom(node, partition.Load.Copy, copies));
}
