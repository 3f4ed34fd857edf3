using System.Globalization;
using System.Runtime.CompilerServices;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Partitions;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Tenants;

/// <summary>Databases 1 and up of tenants, which Redis clients choose with SELECT. Database 0 is the tenant itself. Each
/// other database has its own partitions and catalogue record. The first request for its keys creates them.</summary>
/// <remarks>
/// Invariant: a database has the limits of its tenant, shares the tenant's weight, and is dropped with the tenant:
/// <c>DatabaseTests</c>, <c>TenantDirectoryTests</c>. If a node stops during a change, the leader of the meta group completes it
/// (<see cref="FollowTenantAsync"/>).
/// </remarks>
internal sealed class TenantDatabases(
    Catalogue catalogue, TenantRouters routers, TenantPartitions partitions, PendingChanges pending, TenantRecords records)
{
    // Ids of the tenants with databases in this node's replica of the catalogue.
    private volatile HashSet<uint> _withDatabases = [];

    /// <summary>True if a tenant has databases other than database 0. A new database is known after about a second.</summary>
    public bool HasDatabases(uint id) => _withDatabases.Contains(id);

    /// <summary>Returns the routes to the keys of a database, 1 and up. Its first request creates it.</summary>
    public IKeyRouter RoutesOfDatabase(string tenant, uint id, int database) => routers.Of(TenantDatabase.NameOf(tenant, id, database));

    /// <summary>Creates a missing database. Returns null, or the refusal.</summary>
    public async Task<Refusal?> TryCreateAsync(string name, int database)
    {
        try
        {
            // The databases of a restored tenant appear with it.
            if (await catalogue.DescribeRestoreAsync(TenantDatabase.TenantOf(name), ReadConsistency.Stale, default).ConfigureAwait(false)
                is { } reason)
                return new(RefusalKind.Maintenance, reason);
            var (owner, _) = await catalogue.GetTenantAsync(TenantDatabase.TenantOf(name), default).ConfigureAwait(false);
            // A tenant with several partitions is probably large, and so are its databases.
            var record = new TenantRecord
            {
                Id = 1, InitialPartitionCount = Math.Max(owner.Partitions.Count, owner.TargetPartitionCount),
                Partitions = [],
            };
            // Another node can have created the database, and stopped before it informed the groups.
            if (!await records.TryAddAsync(name, record, default).ConfigureAwait(false)
                && await catalogue.ReadTenantAsync(name, default).ConfigureAwait(false) is { } present)
                await pending.FinishAsync(TenantChange.Of(name, present.Record), default).ConfigureAwait(false);
            return null;
        }
        catch (UnknownTenantException)
        {
            return new(RefusalKind.NoTenant, $"tenant {TenantDatabase.TenantOf(name)} was dropped");
        }
        catch (RaftKvException e)
        {
            return new(RefusalTable.KindOf(e), $"database {database} could not be created: {e.Message.TrimEnd('.')}");
        }
    }

    /// <summary>Updates the databases of a tenant: they get its limits, or are dropped if the tenant was dropped.</summary>
    /// <param name="id">The tenant's <see cref="TenantRecord.Id"/>; null for the databases of all tenants.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    public async Task FollowTenantAsync(uint? id, CancellationToken cancellationToken)
    {
        await foreach (var database in catalogue.ListDatabasesAsync(id, ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(false))
        {
            // The default tenant always exists and has no quota.
            if (database.Owner == 0)
                continue;
            if (await catalogue.FindTenantAsync(TenantDatabase.TenantOf(database.Name), cancellationToken).ConfigureAwait(false) is not { } record
                || record.Id != database.Owner)
                await records.RemoveAsync(database.Name, cancellationToken).ConfigureAwait(false);
            else if (await catalogue.FindTenantAsync(database.Name, cancellationToken).ConfigureAwait(false) is { } present
                && TenantRules.WithLimitsOf(record, present) != present)
                await records.ChangeAsync(database.Name, known => TenantRules.WithLimitsOf(record, known), cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Returns the tenants' weights in this node's replica of the catalogue.</summary>
    public async Task<TenantWeights> ReadLocalWeightsAsync(CancellationToken cancellationToken)
    {
        var weights = new Dictionary<uint, (int Weight, List<uint> Partitions)>();
        var entries = catalogue.ScanAsync(CatalogueKeys.WeightPrefix, Catalogue.Text, ReadConsistency.Stale, cancellationToken);
        await foreach (var entry in entries.ConfigureAwait(false))
        {
            var numbers = entry.Record.Split(' ');
            weights.Add(
                uint.Parse(entry.Name, CultureInfo.InvariantCulture),
                (int.Parse(numbers[0], CultureInfo.InvariantCulture), [.. numbers.Skip(1).Select(n => uint.Parse(n, CultureInfo.InvariantCulture))]));
        }

        var owners = new HashSet<uint>();
        // All databases of a tenant share its weight. A tenant without an entry has one partition, whose number is the tenant's id.
        await foreach (var database in catalogue.ListDatabasesAsync(null, ReadConsistency.Stale, cancellationToken).ConfigureAwait(false))
        {
            owners.Add(database.Owner);
            if (!weights.TryGetValue(database.Owner, out var share))
                weights.Add(database.Owner, share = (TenantWeights.Default, [database.Owner]));
            share.Partitions.AddRange(database.Partitions);
        }

        _withDatabases = owners;
        return new TenantWeights(weights.Values.Select(w => (w.Weight, (IReadOnlyList<uint>)w.Partitions)));
    }

    /// <summary>Lists the tenants that have a quota of keys, bytes or elements, and databases that share it.</summary>
    /// <remarks>Tenants in a group without a leader come last, because their failure ends the list (<c>DatabaseQuotaTests</c>).</remarks>
    public async IAsyncEnumerable<SharedQuota> ListSharedQuotasAsync([EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var databases = new List<TenantDatabase>();
        await foreach (var database in catalogue.ListDatabasesAsync(null, ReadConsistency.Stale, cancellationToken).ConfigureAwait(false))
            databases.Add(database);
        var postponed = new List<List<DatabaseUsage>>();
        foreach (var tenant in databases.Where(d => d.Owner != 0).GroupBy(d => TenantDatabase.TenantOf(d.Name)))
        {
            var usages = new List<DatabaseUsage>();
            foreach (var name in tenant.Select(d => d.Name).Prepend(tenant.Key))
            {
                var entry = await catalogue.ReadAsync(TenantRecord.KeyOf(name), TenantRecord.Read, ReadConsistency.Stale, cancellationToken)
                    .ConfigureAwait(false);
                if (entry is null)
                    continue;
                var record = entry.Record;
                if ((record.MaxKeys | record.MaxBytes | record.MaxElements) == 0)
                    break;
                usages.Add(new DatabaseUsage(name, record, entry.Revision, 0, 0, 0));
            }

            if (usages.Count <= 1)
                continue;
            if (usages.SelectMany(u => u.Record.Partitions).All(p => catalogue.Executor.IsLeaderReachable(p.Group)))
                yield return await MeasureAsync(usages).ConfigureAwait(false);
            else
                postponed.Add(usages);
        }

        foreach (var usages in postponed)
            yield return await MeasureAsync(usages).ConfigureAwait(false);

        async Task<SharedQuota> MeasureAsync(List<DatabaseUsage> usages)
        {
            for (var i = 0; i < usages.Count; i++)
            {
                var (keys, bytes, elements) = await partitions.UsageOfAsync(usages[i].Record, cancellationToken).ConfigureAwait(false);
                usages[i] = usages[i] with { Keys = keys, Bytes = bytes, Elements = elements };
            }

            return new SharedQuota(usages[0].Record.MaxKeys, usages[0].Record.MaxBytes, usages[0].Record.MaxElements, usages);
        }
    }

    /// <summary>
    /// Sends a partition's quota to its group. A group that no longer has the partition ignores it. The next update goes
    /// to the group that the catalogue then names.
    /// </summary>
    public async Task SetQuotaAsync(DatabaseUsage database, PartitionRoute route, PartitionQuota quota, CancellationToken cancellationToken)
    {
        await partitions.SendChangeAsync(route, command => SetPartitionCommand.Encode(command, quota), cancellationToken).ConfigureAwait(false);
        // The command creates a partition that the group does not know. If the tenant was dropped concurrently, the
        // partition must be removed again.
        if (await catalogue.FindTenantAsync(database.Name, cancellationToken).ConfigureAwait(false) is not { } present
            || present.Id != database.Record.Id)
            await partitions.RemoveAsync(TenantChange.Of(database.Name, database.Record), cancellationToken).ConfigureAwait(false);
    }
}
