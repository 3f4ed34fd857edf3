using RaftKv.Consensus.Groups;

namespace RaftKv.Consensus.Tenants;

/// <summary>One version of a tenant's record, with a slot for each partition. Immutable, so look-ups need no lock.</summary>
internal sealed class RouteTable
{
    private readonly PartitionSlot[] _slots;

    /// <summary>Creates the table of an unknown tenant. Its single slot has no route, so all operations wait in one queue.</summary>
    public RouteTable() => _slots = [new PartitionSlot(PartitionRoute.Unknown)];

    /// <summary>Creates the table of a record. Partitions that have not moved keep their slots.</summary>
    public RouteTable(TenantRecord record, RouteTable previous)
    {
        var known = previous._slots.ToDictionary(slot => slot.Route);
        _slots = [.. record.Partitions.Select(p => known.GetValueOrDefault(p.Route) ?? new PartitionSlot(p.Route))];
        Map = new TenantMap(record);
        TenantId = record.Id;
        Lifetime = (previous.TenantId == record.Id ? previous.Lifetime : null) ?? new();
        // Callers notice a split by comparing references.
        Layout = previous.Layout is { } layout && layout.Tenant == record.Id && layout.Partitions.SequenceEqual(Map.Layout.Partitions)
            ? layout : Map.Layout;
    }

    /// <summary>Null if the tenant is unknown.</summary>
    public TenantMap? Map { get; }

    /// <summary>The <see cref="TenantRecord.Id"/>; 0 if the tenant is unknown.</summary>
    public uint TenantId { get; }

    /// <summary>Shared by all tables of one tenant, and cancelled after its drop. Null if the tenant is unknown.</summary>
    public CancellationTokenSource? Lifetime { get; }

    /// <inheritdoc cref="IKeyRouter.Layout"/>
    public KeyLayout? Layout { get; }

    public IReadOnlyList<PartitionSlot> Slots => _slots;

    public PartitionSlot SlotOf(ulong hash) => _slots[_slots.Length == 1 ? 0 : Map!.IndexOf(hash)];

    public PartitionRoute RouteOfPartition(int index) => index < _slots.Length ? _slots[index].Route : PartitionRoute.Unknown;

    /// <summary>True if the operation's caller works for an earlier tenant of this name.</summary>
    public bool IsForEarlierTenant(Operation operation) => operation.Router is PinnedRouter caller && Map is not null && !caller.Allows(TenantId);

    /// <summary>Returns the slot that has all keys of an operation; null if the operation's address does not tell, as after a split.</summary>
    public PartitionSlot? Find(Operation operation)
    {
        if (Map is null)
            return _slots[0];
        if (operation.PartitionIndex is { } index)
        {
            // The split of an earlier partition gives this one a higher index.
            if (operation.Route != PartitionRoute.Unknown && RouteOfPartition(index) != operation.Route)
                index = Map.Record.IndexOf(operation.Route.Partition);
            return index >= 0 && index < _slots.Length ? _slots[index] : null;
        }

        var slot = SlotOf(operation.KeyHash);
        return operation.HasSingleHash || _slots.Length == 1 || slot.Route.Partition == operation.Route.Partition ? slot : null;
    }
}
