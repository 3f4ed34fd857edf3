using System.Globalization;
using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Cuts;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Finds the tenants and their partitions at a cut. The catalogue is updated after a partition has moved, so the groups decide where its
/// records are complete:
/// 1. in the group that serves the partition;
/// 2. if none does, because it is moving, in the group that has released it last: a released partition does not change;
/// 3. if it was divided and the catalogue does not know that yet, in the groups that serve its halves. If only one half is served so far, the
/// cut is repeated.
/// A partition that none of these has is lost, if its group is given up.
/// </summary>
internal sealed class CutCatalogue(IReadOnlyList<GroupAtCut> groups, Func<uint, bool> isLost)
{
    private const string TenantPrefix = "tenant/";

    // By number. Partition 0 exists in every group.
    private readonly ILookup<uint, (GroupAtCut Group, PartitionAtCut Partition)> _found =
        groups.SelectMany(g => g.Partitions.Select(p => (g, p))).ToLookup(f => f.p.Number);

    private readonly Dictionary<uint, GroupAtCut> _places = [];
    private readonly Dictionary<uint, PartitionMoveRecord> _moves = [];

    public IReadOnlyList<CutTenant> Tenants { get; private set; } = [];

    /// <inheritdoc cref="IClusterCut.HighestRevision"/>
    public ulong HighestRevision { get; private set; }

    /// <summary>Log time of the meta group.</summary>
    public DateTimeOffset Time { get; } =
        DateTimeOffset.FromUnixTimeMilliseconds(groups.First(g => g.Number == NodeConfiguration.MetaGroup).LogTime);

    /// <summary>Highest feature level of the groups.</summary>
    public int Level { get; } = groups.Max(g => g.Level);

    /// <summary>Returns the group that has the records of a partition; null if no group had the partition yet.</summary>
    public GroupAtCut? GroupOf(uint partition) => _places.GetValueOrDefault(partition);

    /// <exception cref="CutException">The cut has to be repeated.</exception>
    public static async Task<CutCatalogue> LoadAsync(CutState cut, IReadOnlyList<GroupAtCut> groups, CancellationToken cancellationToken)
    {
        var loaded = new CutCatalogue(groups, cut.IsLost);
        var records = (await cut.ReadAllAsync(NodeConfiguration.MetaGroup, Keyspace.User,
            static r => (Encoding.UTF8.GetString(r.Key), r.Value.ToArray()), cancellationToken).ConfigureAwait(false)).ToDictionary();
        var map = records.TryGetValue(Encoding.UTF8.GetString(CatalogueKeys.Groups), out var stored) ? GroupMap.Read(stored) : null;
        if (map?.Groups.FirstOrDefault(g => !cut.Groups.Contains(g.Number) && !cut.IsLost(g.Number)) is { } added)
            throw new CutException($"group {added.Number} has been added meanwhile");
        if (records.Any(r => r.Key.StartsWith("restore/", StringComparison.Ordinal) && RestoreRecord.Read(r.Value).IsSwitching))
            throw new CutException("a restore is replacing the data of a tenant");
        foreach (var (_, move) in records.Where(r => r.Key.StartsWith("moving/", StringComparison.Ordinal)))
        {
            var read = PartitionMoveRecord.Read(move);
            loaded._moves[read.Partition] = read;
        }

        var settings = records.GetValueOrDefault(Encoding.UTF8.GetString(TenantRecord.KeyOf(TenantRecord.Default)));
        var first = new CutTenant(TenantRecord.Default, settings is null ? null : TenantRecord.Read(settings),
            [loaded.FindDefault(map?.DefaultRoute ?? PartitionRoute.Default)]);
        var tokens = records.Where(r => r.Key.StartsWith(TokenRecord.Prefix, StringComparison.Ordinal))
            .Select(r => new HashedToken(r.Key[TokenRecord.Prefix.Length..], TokenRecord.Read(r.Value)))
            .Where(t => t.Record.Tenant is not null).ToLookup(t => (t.Record.Tenant, t.Record.TenantId));
        var known = records.Where(r => r.Key.StartsWith(TenantPrefix, StringComparison.Ordinal))
            .ToDictionary(r => r.Key[TenantPrefix.Length..], r => TenantRecord.Read(r.Value));
        // The databases of a dropped tenant are removed after its record.
        IEnumerable<CutTenant> tenants = [first, .. known.Where(t => TenantDatabase.HasOwner(t.Key, owner => known.GetValueOrDefault(owner)?.Id))
            .Select(t => loaded.Find(t.Key, t.Value))];
        loaded.Tenants = [.. tenants.Select(t => t with { Tokens = [.. tokens[(t.Name, t.Record?.Id ?? 0)]] })];
        var lost = RevisionClock.At(cut.Time.ToUnixTimeMilliseconds());
        loaded.HighestRevision = loaded.Tenants.SelectMany(t => t.Partitions).Select(p => p.LostGroup == 0 ? p.Revision : lost)
            .Append(ReadNumber(CatalogueKeys.LastRevision)).Max();
        return loaded;

        ulong ReadNumber(byte[] key) =>
            records.TryGetValue(Encoding.UTF8.GetString(key), out var text) ? ulong.Parse(text, CultureInfo.InvariantCulture) : 0;
    }

    private CutPartition FindDefault(PartitionRoute route)
    {
        if (FindLost(route) is { } lost)
            return lost;
        var (group, partition) = _found[route.Partition].First(f => f.Group.Number == route.Group);
        if (partition.Phase == PartitionPhase.Importing)
            throw new CutException("the default tenant is being restored from a backup");
        return Place(group, partition);
    }

    private CutTenant Find(string name, TenantRecord record)
    {
        var partitions = new List<CutPartition>();
        for (var i = 0; i < record.Partitions.Count; i++)
        {
            var number = record.Partitions[i].Number;
            var halves = _moves.GetValueOrDefault(number)?.Halves ?? [];
            var served = FindServed(number);
            if (served is null && halves.Any(h => FindServed(h.Number) is not null) && !halves.Any(h => isLost(h.Group)))
            {
                if (halves.FirstOrDefault(h => FindServed(h.Number) is null) is { } late)
                    throw new CutException($"partition {number} of tenant {name} is being divided, and its part {late.Number} is not complete yet");
                record = record.With(i, [.. halves]);
                served = FindServed(halves[0].Number);
            }

            // A group that has released the partition to the lost one has old records, or none.
            served ??= FindLost(record.Partitions[i].Route);
            partitions.Add(served ?? FindReleased(number) ?? new CutPartition(record.Partitions[i].Number, 0, 0, 0, 0, []));
        }

        return new CutTenant(name, record, partitions);
    }

    private CutPartition? FindLost(PartitionRoute route) =>
        isLost(route.Group) ? new CutPartition(route.Partition, 0, 0, 0, 0, []) { LostGroup = route.Group } : null;

    private CutPartition? FindServed(uint number)
    {
        // A cluster that is rebuilt from a survivor revives a lost group, whose partition the old group may have taken back.
        var (group, partition) = _found[number].Where(f => f.Partition.Phase is PartitionPhase.Held or PartitionPhase.Exporting)
            .OrderByDescending(f => f.Partition.Order).FirstOrDefault();
        return group is null ? null : Place(group, partition);
    }

    private CutPartition? FindReleased(uint number)
    {
        var (group, partition) = _found[number].Where(f => f.Partition.Phase == PartitionPhase.Released)
            .OrderByDescending(f => f.Partition.Order).FirstOrDefault();
        return group is null ? null : Place(group, partition);
    }

    private CutPartition Place(GroupAtCut group, PartitionAtCut partition)
    {
        _places[partition.Number] = group;
        // The first valid token stays out of the backup, because a restore sets its own.
        using var guards = new PooledBuffer();
        Invariant.That(PartitionGuards.TryRead(partition.Guards, out var stored), $"the guards of partition {partition.Number} are damaged");
        stored.Write(guards);
        return new CutPartition(partition.Number, partition.Revision, group.LogTime, partition.Keys, partition.Bytes, guards.Span.ToArray())
        {
            IndexBytes = partition.IndexBytes,
            WallLead = group.WallLead,
            StateHash = group.StateHash,
        };
    }
}
