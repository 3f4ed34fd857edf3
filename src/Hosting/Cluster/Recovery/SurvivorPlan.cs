using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Partitions;

namespace RaftKv.Hosting.Cluster;

/// <summary>Compares a survivor's catalogue with its groups, and decides which copy of each partition stays. Changes nothing.</summary>
/// <remarks>
/// Tests of all invariants: <c>SurvivorPlanTests</c>.
/// Invariant: each partition of a tenant gets its latest whole copy, in whichever group, or is reported as missing.
/// Invariant: the only whole copy of a partition with keys is discarded only if the catalogue shows that no tenant needs it.
/// </remarks>
internal sealed class SurvivorPlan
{
    private readonly SurvivorCatalogue _catalogue;
    private readonly ILookup<uint, PartitionCopy> _copies;
    private readonly IReadOnlySet<uint> _heldGroups;
    private readonly HashSet<uint> _unsettled;

    /// <param name="catalogue">The survivor's catalogue.</param>
    /// <param name="copies">The partitions of all data groups.</param>
    /// <param name="heldGroups">Groups of which the survivor had a log.</param>
    /// <param name="unsettled">Partitions that were in the middle of a transaction or a rollback.</param>
    public SurvivorPlan(SurvivorCatalogue catalogue, IReadOnlyList<PartitionCopy> copies, IReadOnlySet<uint> heldGroups, IEnumerable<uint> unsettled)
    {
        (_catalogue, _copies, _heldGroups, _unsettled) = (catalogue, copies.ToLookup(c => c.Route.Partition), heldGroups, [.. unsettled]);
        LastPartition = Math.Max(catalogue.LastPartition, copies.Max(c => c.Route.Partition));
        CheckDefaultTenant();
        foreach (var (name, record) in catalogue.Tenants)
            Tenants.Add((name, record with { Partitions = [.. record.Partitions.SelectMany(ChooseHalves).Select((p, i) => Place(name, p, i))] }));
        var names = Tenants.Select(t => t.Name).Append(TenantRecord.Default).ToHashSet();
        Missing.AddRange(catalogue.Restores.Where(r => r is { IsCancelled: false, IsCommitted: false }).SelectMany(r => r.Tenants)
            .Where(name => !names.Contains(name)).Select(name => new MissingData(name, "all partitions, because its restore is not complete here")));
        Inconsistent = [.. FindInconsistent().Order(StringComparer.Ordinal)];
        AdoptUnclaimed(names);
    }

    /// <summary>The new records of all tenants and databases.</summary>
    public List<(string Name, TenantRecord Record)> Tenants { get; } = [];

    /// <summary>The copies that those records name.</summary>
    public HashSet<PartitionCopy> Kept { get; } = [];

    public List<MissingData> Missing { get; } = [];

    public List<UnclaimedPartition> Unclaimed { get; } = [];

    /// <inheritdoc cref="SurvivorReport.Inconsistent"/>
    public IReadOnlyList<string> Inconsistent { get; }

    /// <summary>Highest number in use. A catalogue that is behind would give a new tenant the number of another one's partition.</summary>
    public uint LastPartition { get; private set; }

    private PartitionCopy? FindLatest(uint partition) => _copies[partition].Where(c => c.IsWhole).MaxBy(c => c.Recency);

    private void CheckDefaultTenant()
    {
        var route = _catalogue.Map.DefaultRoute;
        var copy = _copies[0].First(c => c.Route == route);
        // Keys prove nothing: a group that has missed the whole restore can have those of the library.
        var lacksRestore = copy.Transfer.Order < _catalogue.DefaultRestore
            || _catalogue.Restores.Any(r => r.ActivateDefault is { } command && copy.Transfer.Order < ActivateCommand.NumberOf(command));
        if (!_heldGroups.Contains(route.Group) || !copy.IsWhole || lacksRestore)
            AddMissing(TenantRecord.Default, new(0, route.Group), 0);
    }

    /// <summary>Returns the halves of a partition whose split the groups have completed; otherwise the partition.</summary>
    private IReadOnlyList<TenantPartition> ChooseHalves(TenantPartition partition)
    {
        if (_catalogue.Moves.FirstOrDefault(m => m.Partition == partition.Number) is not { Halves: [_, ..] halves })
            return [partition];
        var isSplit = FindLatest(partition.Number) is not { } whole || halves.All(h => FindLatest(h.Number)?.Transfer.Order >= whole.Transfer.Order);
        return isSplit ? halves : [partition];
    }

    private TenantPartition Place(string name, TenantPartition partition, int index)
    {
        if (FindLatest(partition.Number) is not { } copy)
        {
            AddMissing(name, partition, index);
            return _catalogue.Map.Find(partition.Group) is null ? partition with { Group = _catalogue.Map.DefaultRoute.Group } : partition;
        }

        Kept.Add(copy);
        // A released copy is older than the rest of its group.
        if (!copy.Transfer.IsServed)
            _unsettled.Add(partition.Number);
        return copy.Route == partition.Route ? partition : partition with { Group = copy.Route.Group, IsPinned = false };
    }

    private void AddMissing(string name, TenantPartition partition, int index)
    {
        var cause = _copies[partition.Number].FirstOrDefault(c => c.Route == partition.Route)?.Transfer switch
        {
            _ when !_heldGroups.Contains(partition.Group) => "is not on this node",
            { Phase: PartitionPhase.Importing, Peer: BeginImportCommand.Backup } or { IsServed: true } => "has not completed its restore here",
            { Phase: PartitionPhase.Importing } => "has not completed its move or split here",
            { Phase: PartitionPhase.Released } => "has given it away in a move or split",
            _ => "has not received it here, or has dropped it",
        };
        var database = TenantDatabase.IsName(name) ? $" of database {TenantDatabase.NumberOf(name)}" : "";
        Missing.Add(new(TenantDatabase.TenantOf(name), $"partition {index}{database}, because group {partition.Group} {cause}"));
        _unsettled.Add(partition.Number);
    }

    /// <summary>Groups forget a transaction soon after its end, so no record shows whether another group lacks it.</summary>
    private IEnumerable<string> FindInconsistent() => Tenants
        .SelectMany(t => t.Record.Partitions.Select(p => (Tenant: TenantDatabase.TenantOf(t.Name), p.Route)))
        .Append((Tenant: TenantRecord.Default, Route: _catalogue.Map.DefaultRoute))
        .GroupBy(p => p.Tenant, p => p.Route)
        .Where(routes => routes.Count() > 1 && routes.Any(r => r.Group != routes.First().Group || _unsettled.Contains(r.Partition)))
        .Select(routes => routes.Key);

    private void AdoptUnclaimed(HashSet<string> names)
    {
        var incomplete = Missing.Select(m => m.Tenant).ToHashSet();
        var kept = Kept.Select(c => c.Route.Partition).ToHashSet();
        HashSet<uint> known =
        [
            0,
            .. kept,
            .. _catalogue.Changes.Where(c => c.IsDrop).SelectMany(c => c.Partitions).Select(p => p.Number),
            .. _catalogue.Restores.Where(r => r.IsCancelled).SelectMany(r => r.Partitions).Select(p => p.Number),
            .. _catalogue.Restores.SelectMany(r => r.Replaced ?? []).Select(p => p.Restored),
            // A whole half of a split that is taken back can have later writes than the original, because its group can be far ahead.
            .. _catalogue.Moves.Where(m => !incomplete.Contains(TenantDatabase.TenantOf(m.Tenant)))
                .Where(m => m.Halves.Count == 0 || !kept.Contains(m.Partition))
                .SelectMany(m => m.Targets.Concat(m.Leftovers).Append(m.Source)).Select(route => route.Partition),
        ];
        foreach (var number in _copies.Select(c => c.Key).Except(known).Order())
        {
            if (FindLatest(number) is not { Keys: > 0 } copy)
                continue;
            // A tenant that was split still has the number of its first partition as its id.
            string name;
            do
                name = $"unclaimed-{++LastPartition}";
            while (names.Contains(name));
            Tenants.Add((name, new TenantRecord { Id = LastPartition, InitialPartitionCount = 1, Partitions = [new(number, copy.Route.Group)] }));
            Kept.Add(copy);
            Unclaimed.Add(new(name, copy.Route.Group, copy.Keys));
        }
    }
}
