using System.Runtime.ExceptionServices;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Backup;

/// <summary>Begins, renews and ends the record of a restore. Thread-safe.</summary>
/// <remarks>
/// Invariant: a restore that fails, wherever it stops, leaves no tenant, no key and no partition that a group serves: <c>RestoreTests</c>.
/// </remarks>
internal sealed class RestoreRecords(
    Catalogue catalogue, TenantPartitions partitions, TenantRecords records, RestoreTargets targets, TenantReplacements replacements)
{
    /// <summary>
    /// Records a restore, which takes the names of its tenants, and reserves their partitions. Then drops the databases of the default tenant,
    /// if that is restored: they are empty.
    /// </summary>
    /// <exception cref="TenantExistsException">A tenant exists.</exception>
    /// <exception cref="RestoreException">The default tenant has keys, or another restore creates one of the tenants.</exception>
    /// <exception cref="NoRoomException">The placement has found no room.</exception>
    public async Task<BegunRestore> BeginRestoreAsync(
        IReadOnlyList<RestoredTenant> tenants, RestorePlacement? placement, CancellationToken cancellationToken)
    {
        var restore = await RecordAsync(tenants, placement, cancellationToken).ConfigureAwait(false);
        try
        {
            await replacements.CheckAtRestAsync(restore.Tenants, cancellationToken).ConfigureAwait(false);
            if (tenants.Any(t => t is { Tenant: TenantRecord.Default, Replaced: null }))
                await targets.DropEmptyDatabasesAsync(restore, cancellationToken).ConfigureAwait(false);
            return restore;
        }
        catch
        {
            try
            {
                await EndRestoreAsync(restore.Note.Key, cancellationToken).ConfigureAwait(false);
            }
            catch (Exception e) when (e is RaftKvException or OperationCanceledException)
            {
                // The leader of the meta group ends it.
            }

            throw;
        }
    }

    /// <summary>Tells the leader of the meta group that a restore continues. Returns the new revision of its record; 0 if it was ended.</summary>
    public async Task<ulong> RenewRestoreAsync(RestoreRecord note, ulong revision, CancellationToken cancellationToken)
    {
        if (catalogue.Executor.FeatureLevel < RestoreRecord.ProgressLevel)
            note = note with { Progress = null };
        var renewed = await catalogue.CompareAndSetAsync(note.Key, revision, note.Write(), cancellationToken).ConfigureAwait(false);
        if (renewed != 0)
            return renewed;
        // An earlier renewal whose outcome was not known has succeeded, or the restore was ended.
        return await catalogue.ReadAsync(note.Key, RestoreRecord.Read, cancellationToken).ConfigureAwait(false) is { } entry
            && !entry.Record.IsCancelled ? entry.Revision : 0;
    }

    /// <summary>
    /// Ends a restore: completes it if it is committed, else removes everything that it has written. Any node can call it, also again.
    /// </summary>
    /// <returns>True if the restore was committed, false if it was not; null if another node has ended it before.</returns>
    public async Task<bool?> EndRestoreAsync(ReadOnlyMemory<byte> key, CancellationToken cancellationToken)
    {
        var isCommitted = default(bool?);
        while (await catalogue.ReadAsync(key, RestoreRecord.Read, cancellationToken).ConfigureAwait(false) is { } entry)
        {
            var (note, revision) = (entry.Record, entry.Revision);
            if (note is { IsCancelled: false, IsCommitted: false })
            {
                // From now on, the restoring node cannot commit.
                Sometimes.Reached(Sometimes.RestoreCancelled);
                await catalogue.CompareAndSetAsync(
                    key, revision, (note with { IsCancelled = true }).Write(), cancellationToken).ConfigureAwait(false);
                continue;
            }

            isCommitted = note.IsCommitted;
            if (note.IsCancelled)
                await RemoveRestoredAsync(note, revision, cancellationToken).ConfigureAwait(false);
            else if (note.ActivateDefault is { } activate)
                await partitions.SendChangeAsync(
                    note.Partitions.First(p => p.Number == 0).Route, command => command.Write(activate), cancellationToken).ConfigureAwait(false);
            if (note.IsSwitching)
                await replacements.ReplaceAsync(note, cancellationToken).ConfigureAwait(false);
            await catalogue.CompareAndDeleteAsync(key, revision, cancellationToken).ConfigureAwait(false);
        }

        return isCommitted;
    }

    private List<RestoredTenant> Place(IReadOnlyList<RestoredTenant> tenants, uint first, HashRing ring)
    {
        var next = first;
        var owners = new Dictionary<string, uint>(StringComparer.Ordinal);
        // The names of databases contain the id of their tenant.
        return [.. tenants.OrderBy(t => t.Database != 0).Select(PlaceOne)];

        RestoredTenant PlaceOne(RestoredTenant tenant)
        {
            if (tenant.Replaced is { } present)
            {
                List<TenantPartition> twins = [];
                foreach (var partition in present.Partitions)
                {
                    var twin = catalogue.Executor.IsGivenUp(partition.Group)
                        ? partitions.Place(ring, next++, 1, present.Partitions.Concat(twins))[0]
                        : new TenantPartition(next++, partition.Group);
                    twins.Add(twin with { Divisions = partition.Divisions });
                }

                return tenant with { Record = tenant.Record with { InitialPartitionCount = present.InitialPartitionCount, Partitions = twins } };
            }

            var id = tenant.IsDefault ? 0 : next;
            if (tenant.Database == 0)
                owners[tenant.Tenant] = id;
            List<TenantPartition> placed = tenant.IsDefault
                ? [new TenantPartition(0, catalogue.Executor.DefaultRoute.Group)]
                : partitions.Place(ring, id, tenant.Record.Partitions.Count);
            next += tenant.IsDefault ? 0 : (uint)placed.Count;
            // With the divisions of the backup, each partition has the keys that it had, and so a known size.
            placed = [.. placed.Zip(tenant.Record.Partitions, static (partition, saved) => partition with { Divisions = saved.Divisions })];
            return tenant with
            {
                Owner = owners[tenant.Tenant],
                Record = tenant.Record with { Id = id, Partitions = placed },
            };
        }
    }

    private async Task<BegunRestore> RecordAsync(
        IReadOnlyList<RestoredTenant> tenants, RestorePlacement? placement, CancellationToken cancellationToken)
    {
        var names = tenants.Select(t => t.Tenant).Distinct(StringComparer.Ordinal).ToList();
        var created = tenants.Where(t => t.Replaced is null).Select(t => t.Tenant).Distinct(StringComparer.Ordinal).ToList();
        // A restore of the default tenant alone also needs a number, its own.
        var count = Math.Max(1, tenants.Sum(t => t.IsDefault ? 0 : (t.Replaced ?? t.Record).Partitions.Count));
        var first = 0u;
        BegunRestore? attempt = null;
        var (restore, revision) = await catalogue.UpdateAsync(PrepareAsync, cancellationToken).ConfigureAwait(false);
        return revision == 0 ? restore : restore with { Order = revision };

        async Task<BegunRestore> PrepareAsync(CatalogueUpdate update)
        {
            // The record shows whether an attempt with an unknown outcome has succeeded.
            if (attempt is not null
                && await catalogue.RevisionOfAsync(attempt.Note.Key, cancellationToken).ConfigureAwait(false) is > 0 and var order)
                return attempt with { Order = order };
            // Each restore begins with a write of this record. Of two that begin at the same time, one therefore has to look again, and finds
            // the other. Otherwise the end of one could remove the keys of the default tenant that the other has restored.
            var turn = await catalogue.RevisionOfAsync(CatalogueKeys.LastRestore, cancellationToken).ConfigureAwait(false);
            await targets.CheckNoOtherRestoreAsync(names, first, cancellationToken).ConfigureAwait(false);
            foreach (var some in created.Chunk(GroupRequests.AtATime))
                await Task.WhenAll(some.Select(name => targets.CheckCanRestoreAsync(name, cancellationToken))).ConfigureAwait(false);
            if (first == 0)
                first = await partitions.ReserveNumbersAsync(count, cancellationToken).ConfigureAwait(false);
            // A partition in a group that is being removed would be lost.
            var (ring, groups) = await partitions.CurrentRingAsync(cancellationToken).ConfigureAwait(false);
            var placed = Place(tenants, first, ring);
            placed = placement?.Arrange(placed, ring) ?? placed;
            var replaced = placed.SelectMany(t => (t.Replaced?.Partitions ?? [])
                .Zip(t.Record.Partitions, static (present, twin) => new ReplacedPartition(present.Group, present.Number, twin.Number))).ToList();
            var note = new RestoreRecord(first, names, [.. placed.SelectMany(t => t.Record.Partitions)])
            {
                Replaced = replaced.Count > 0 ? replaced : null,
            };
            update.Require(note.Key, 0).Require(CatalogueKeys.LastRestore, turn).Require(CatalogueKeys.Groups, groups);
            foreach (var name in created.Where(n => n != TenantRecord.Default))
                update.Require(TenantRecord.KeyOf(name), 0);
            update.Put(CatalogueKeys.LastRestore, first).Put(note.Key, note.Write()).RetryIfOutcomeIsUnknown();
            attempt = new BegunRestore(note, 0, placed, ring.Groups.Count);
            return attempt;
        }
    }

    private async Task RemoveRestoredAsync(RestoreRecord note, ulong order, CancellationToken cancellationToken)
    {
        ExceptionDispatchInfo? failure = null;
        foreach (var some in note.Partitions.Select(p => p.Route).Chunk(GroupRequests.AtATime))
        {
            try
            {
                var created = some.Where(route => route.Partition != 0).ToList();
                if (created.Count > 0)
                    await partitions.RemoveAsync(created, [], cancellationToken).ConfigureAwait(false);
                // With an order, the group remembers that the import has ended. A late command does not begin it again.
                await Task.WhenAll(some.Select(route =>
                    partitions.SendChangeAsync(route, command => DropPartitionCommand.Encode(command, order), cancellationToken)))
                        .ConfigureAwait(false);
            }
            catch (RaftKvException e)
            {
                // A group without a leader does not delay the others.
                failure = ExceptionDispatchInfo.Capture(e);
            }
        }

        var databases = note.Tenants.Contains(TenantRecord.Default)
            ? await targets.ListDefaultDatabasesAsync(cancellationToken).ConfigureAwait(false)
            : [];
        foreach (var name in databases)
        {
            try
            {
                // The restore may have taken the database out of service. A later revision of its record tells the groups to serve it again.
                await records.ChangeAsync(name, static record => record, cancellationToken).ConfigureAwait(false);
            }
            catch (UnknownTenantException)
            {
                // It was dropped.
            }
            catch (RaftKvException e)
            {
                failure = ExceptionDispatchInfo.Capture(e);
            }
        }

        failure?.Throw();
    }
}
