using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Tenants whose data a restore replaces. Each of their partitions gets a twin in its group, which receives the records. After the commit
/// point, the partition takes the twin's records. So the tenant keeps its id and its routes, and its clients stay connected.
/// The twin of a partition whose group was given up lies in another group, and takes that partition's place in the tenant's record.
/// </summary>
/// <remarks>
/// Invariant: from the record of the restore to its end, the tenant is not dropped, gets no database, and none of its partitions moves or is
/// split: <c>ReplaceTests</c>.
/// Invariant: once a client has seen restored data, no client sees old data of any partition of the restore: <c>ReplaceTests</c>, simulation.
/// </remarks>
internal sealed class TenantReplacements(
    Catalogue catalogue, GroupRequests requests, PendingChanges pending, TenantDatabases databases, TenantRecords records, RestoreTargets targets)
{
    /// <summary>
    /// Returns the tenants of a restore, with <see cref="RestoredTenant.Replaced"/> for those that exist. Their databases that the backup lacks
    /// are added, to be emptied. Those that the cluster lacks are created, so that all databases change at the same moment.
    /// </summary>
    /// <exception cref="UnavailableException">A partition moves, or a group has no leader.</exception>
    public async Task<IReadOnlyList<RestoredTenant>> MatchPresentAsync(IReadOnlyList<RestoredTenant> tenants, CancellationToken cancellationToken)
    {
        await targets.CheckNoOtherRestoreAsync([.. tenants.Select(t => t.Tenant)], 0, cancellationToken).ConfigureAwait(false);
        var matched = new List<RestoredTenant>();
        foreach (var some in tenants.GroupBy(t => t.Tenant).Chunk(GroupRequests.AtATime))
            matched.AddRange((await Task.WhenAll(some.Select(MatchAsync)).ConfigureAwait(false)).SelectMany(t => t));
        await CheckAtRestAsync(matched, cancellationToken).ConfigureAwait(false);
        return matched;

        async Task<IEnumerable<RestoredTenant>> MatchAsync(IGrouping<string, RestoredTenant> tenant)
        {
            while (await ReadDatabasesAsync(tenant.Key, cancellationToken).ConfigureAwait(false) is { Count: > 0 } present)
            {
                targets.CheckNotLost(tenant.Key, present.Values.SelectMany(r => r.Partitions)
                    .Where(p => p.Number == 0 || !CanReplaceLost(p.Group)).Select(p => p.Group));
                if (tenant.FirstOrDefault(t => !present.ContainsKey(t.Database)) is { Database: var missing })
                {
                    var name = TenantDatabase.NameOf(tenant.Key, present[0].Id, missing);
                    if (await databases.TryCreateAsync(name, missing).ConfigureAwait(false) is { } refusal)
                        throw RestoreReads.Refusal(refusal.Reason);
                    continue;
                }

                return present.Select(p => (tenant.FirstOrDefault(t => t.Database == p.Key) ?? new RestoredTenant(tenant.Key, p.Key, p.Value)) with
                {
                    Replaced = p.Value,
                    Owner = present[0].Id,
                });
            }

            return tenant;
        }
    }

    /// <summary>Returns a number that changes while moves of some tenants make progress, as far as this node knows.</summary>
    public async Task<long> MeasureMovesAsync(IReadOnlySet<string> tenants, CancellationToken cancellationToken) =>
        await catalogue.ScanAsync(PartitionMoveRecord.Prefix, PartitionMoveRecord.Read, ReadConsistency.Stale, cancellationToken)
            .Where(entry => tenants.Contains(TenantDatabase.TenantOf(entry.Record.Tenant)))
            .Select(entry => entry.Record.Progress).SumAsync(cancellationToken).ConfigureAwait(false);

    /// <summary>
    /// Checks that the replaced tenants have the matched partitions, and that their groups serve them. That stays true while the catalogue has
    /// the record of the restore.
    /// </summary>
    /// <exception cref="UnavailableException">A partition moves, or a tenant has changed.</exception>
    public async Task CheckAtRestAsync(IReadOnlyList<RestoredTenant> tenants, CancellationToken cancellationToken)
    {
        var replaced = tenants.Where(t => t.Replaced is not null).ToLookup(t => t.Tenant);
        if (replaced.Count == 0)
            return;
        // The moves come first: the records show a move that ends between the two reads.
        await foreach (var entry in catalogue.ListMovesAsync(cancellationToken).ConfigureAwait(false))
        {
            if (entry.Record is { IsDone: false } move && TenantDatabase.TenantOf(move.Tenant) is var name
                && replaced.Contains(name))
                throw new UnavailableException(UnavailableCause.Maintenance,
                    $"Tenant {name} cannot be replaced while one of its partitions moves or is divided.");
        }

        foreach (var some in replaced.Chunk(GroupRequests.AtATime))
            await Task.WhenAll(some.Select(CheckAsync)).ConfigureAwait(false);

        async Task CheckAsync(IGrouping<string, RestoredTenant> tenant)
        {
            var present = await ReadDatabasesAsync(tenant.Key, cancellationToken).ConfigureAwait(false);
            if (!present.Values.SelectMany(r => r.Partitions).ToHashSet().SetEquals(tenant.SelectMany(t => t.Replaced!.Partitions)))
                throw new UnavailableException(UnavailableCause.Maintenance,
                    $"The partitions of tenant {tenant.Key} have changed while its restore began.");
            // The node that created the tenant can have stopped before it informed the groups.
            foreach (var database in tenant)
                await pending.FinishAsync(TenantChange.Of(database.Name, database.Replaced!), cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Gives the partitions of a committed restore their restored records. Any node can call it, also again.</summary>
    public async Task ReplaceAsync(RestoreRecord restore, CancellationToken cancellationToken)
    {
        var (replaced, order) = (restore.Replaced!, restore.Order);
        await SendToAllAsync(partition => command => PauseCommand.Encode(command, partition.Restored, order)).ConfigureAwait(false);
        await SendToAllAsync(_ => command => ReplaceCommand.Encode(command, order)).ConfigureAwait(false);
        // A lost partition refuses requests until here, when no other one has old data any more.
        await AdoptTwinsOfLostAsync(restore, cancellationToken).ConfigureAwait(false);

        // A group without a leader does not delay the others.
        Task SendToAllAsync(Func<ReplacedPartition, Action<PooledBuffer>> encode) => Task.WhenAll(replaced.GroupBy(p => p.Group).Select(
            async group =>
            {
                foreach (var some in group.Where(p => !requests.IsGivenUp(p.Group)).Chunk(GroupRequests.AtATime))
                {
                    var answers = await Task.WhenAll(some.Select(p =>
                        requests.SendAsync(new PartitionRoute(p.Group, p.Number), OperationKind.Write, encode(p), cancellationToken)))
                            .ConfigureAwait(false);
                    if (Array.Find(answers, a => a.Status != ResultStatus.Ok) is { Status: var status })
                        throw new UnavailableException(UnavailableCause.Maintenance,
                            $"Group {group.Key} has not switched to the restored data yet ({status}).");
                }
            }));
    }

    /// <summary>A group that can still come back keeps its transactions, and these would hold up the switch.</summary>
    private bool CanReplaceLost(uint group) =>
        catalogue.Executor.FeatureLevel >= ReplacedPartition.LostLevel && catalogue.Executor.IsLostForGood(group);

    private async Task AdoptTwinsOfLostAsync(RestoreRecord restore, CancellationToken cancellationToken)
    {
        var twins = restore.Partitions.ToDictionary(p => p.Number);
        var successors = restore.Replaced!.Where(p => twins[p.Restored].Group != p.Group).ToDictionary(p => p.Number, p => twins[p.Restored]);
        foreach (var some in successors.Count == 0 ? [] : restore.Tenants.Chunk(GroupRequests.AtATime))
            await Task.WhenAll(some.Select(AdoptAsync)).ConfigureAwait(false);

        async Task AdoptAsync(string tenant)
        {
            var present = await ReadDatabasesAsync(tenant, cancellationToken).ConfigureAwait(false);
            foreach (var (database, _) in present.Where(d => d.Value.Partitions.Any(p => successors.ContainsKey(p.Number))))
            {
                await records.ChangeAsync(
                    database == 0 ? tenant : TenantDatabase.NameOf(tenant, present[0].Id, database),
                    record => record with { Partitions = [.. record.Partitions.Select(p => successors.GetValueOrDefault(p.Number, p))] },
                    cancellationToken).ConfigureAwait(false);
            }
        }
    }

    /// <summary>
    /// Returns the record of the default tenant. If its group was given up, the record has the partition in which the tenant goes on after the
    /// removal of that group. No client reaches that partition before, so none sees it empty.
    /// </summary>
    private async Task<TenantRecord> ReadDefaultAsync(CancellationToken cancellationToken)
    {
        var (record, _) = await catalogue.GetTenantAsync(TenantRecord.Default, cancellationToken).ConfigureAwait(false);
        if (!CanReplaceLost(record.Partitions[0].Group))
            return record;
        var map = await catalogue.ReadAsync(CatalogueKeys.Groups, GroupMap.Read, cancellationToken).ConfigureAwait(false);
        return map?.Record.Groups.FirstOrDefault(g => !requests.IsGivenUp(g.Number)) is { } next ? record.At(new(next.Number, 0)) : record;
    }

    /// <summary>Returns the records of a tenant's databases by their numbers; none if the tenant does not exist.</summary>
    private async Task<SortedDictionary<int, TenantRecord>> ReadDatabasesAsync(string tenant, CancellationToken cancellationToken)
    {
        var owner = tenant == TenantRecord.Default
            ? await ReadDefaultAsync(cancellationToken).ConfigureAwait(false)
            : await catalogue.FindTenantAsync(tenant, cancellationToken).ConfigureAwait(false);
        if (owner is null)
            return [];
        var found = new SortedDictionary<int, TenantRecord> { [0] = owner };
        await foreach (var database in catalogue.ListDatabasesAsync(owner.Id, ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(false))
        {
            if (await catalogue.FindTenantAsync(database.Name, cancellationToken).ConfigureAwait(false) is { } record)
                found[database.Number] = record;
        }

        return found;
    }
}
