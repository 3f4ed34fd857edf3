using System.Text;
using RaftKv.Consensus.Tenants;

namespace RaftKv.Hosting.Tenants;

/// <summary>Adds, changes and removes the record of a tenant or a database, and waits until its groups know. Thread-safe.</summary>
internal sealed class TenantRecords(Catalogue catalogue, TenantPartitions partitions, PendingChanges pending)
{
    /// <summary>
    /// Adds a record to the catalogue and creates the partitions. Returns false if the name exists. A database copies the
    /// settings of its tenant.
    /// </summary>
    /// <exception cref="UnknownTenantException">The tenant of the database does not exist.</exception>
    public async Task<bool> TryAddAsync(string name, TenantRecord record, CancellationToken cancellationToken)
    {
        var key = TenantRecord.KeyOf(name);
        var dropKey = TenantChange.KeyOfDrop(name);
        var owner = TenantDatabase.IsName(name) ? TenantDatabase.TenantOf(name) : null;
        var first = 0u;
        var isAdded = await catalogue.UpdateAsync(PrepareAsync, cancellationToken).ConfigureAwait(false);
        if (isAdded)
            await InformGroupsAsync(TenantChange.Of(name, record), cancellationToken).ConfigureAwait(false);
        return isAdded;

        async Task PrepareAsync(CatalogueUpdate update)
        {
            if (update.FollowsConflictOn(key))
                return;
            // A dropped tenant of this name is not removed completely. Complete that first: fencing tokens are revisions,
            // and those of the new tenant must be greater.
            if (update.FollowsConflictOn(dropKey))
                await pending.FinishDropAsync(name, cancellationToken).ConfigureAwait(false);
            var lastRestore = await catalogue.CheckNotRestoredAsync(owner ?? name, cancellationToken).ConfigureAwait(false);
            // Reserve the numbers first, with an entry of its own, so that concurrent calls do not conflict. If the call
            // fails, its numbers stay unused.
            if (first == 0)
                first = await partitions.ReserveNumbersAsync(record.InitialPartitionCount, cancellationToken).ConfigureAwait(false);
            var ownerRevision = 0UL;
            if (owner is not null)
                (record, ownerRevision) = await WithLimitsOfOwnerAsync(name, record, cancellationToken).ConfigureAwait(false);
            // A partition in a group that is being removed would be lost, so the ring must match the catalogue's groups.
            var (ring, groups) = await partitions.CurrentRingAsync(cancellationToken).ConfigureAwait(false);
            record = record with { Id = first, Partitions = partitions.Place(ring, first, record.InitialPartitionCount) };
            var change = TenantChange.Of(name, record);
            update.Require(key, 0).Require(dropKey, 0).Require(CatalogueKeys.Groups, groups)
                .Require(CatalogueKeys.LastRestore, lastRestore);
            if (owner is not null)
                update.Require(TenantRecord.KeyOf(owner), ownerRevision);
            else
                await catalogue.ClearKeyRingAsync(update, name, cancellationToken).ConfigureAwait(false);
            update.Put(key, record.Write()).Put(change.Key, change.Write());
            SetShare(update, name, record);
        }
    }

    public Task ChangeAsync(string name, Func<TenantRecord, TenantRecord> change, CancellationToken cancellationToken) =>
        ChangeAsync(new PinnedRecord(catalogue, name), change, cancellationToken);

    public async Task ChangeAsync(PinnedRecord tenant, Func<TenantRecord, TenantRecord> change, CancellationToken cancellationToken)
    {
        var (written, _) = await catalogue.UpdateAsync(PrepareAsync, cancellationToken).ConfigureAwait(false);
        if (written is not null)
            await InformGroupsAsync(written, cancellationToken).ConfigureAwait(false);

        async Task<TenantChange?> PrepareAsync(CatalogueUpdate update)
        {
            var (record, revision) = await tenant.GetAsync(cancellationToken).ConfigureAwait(false);
            return AddChange(update, tenant.Name, change(record), revision);
        }
    }

    /// <summary>Adds a tenant's changed record to an update. Returns the note that its groups need; null if they need none.</summary>
    public static TenantChange? AddChange(CatalogueUpdate update, string name, TenantRecord changed, ulong revision)
    {
        var key = TenantRecord.KeyOf(name);
        update.Require(key, revision).Put(key, changed.Write());
        SetShare(update, name, changed);
        if (changed.TargetPartitionCount > 0)
            update.Put(CatalogueKeys.GrowingOf(changed.Id), Encoding.UTF8.GetBytes(name));
        // No group needs to know the settings of the default tenant.
        var note = name == TenantRecord.Default ? null : TenantChange.Of(name, changed);
        if (note is not null)
            update.Put(note.Key, note.Write());
        return note;
    }

    /// <summary>
    /// Removes a tenant or a database from the catalogue, and its partitions from their groups. Returns its record; null
    /// if there is none.
    /// </summary>
    public async Task<TenantRecord?> RemoveAsync(string name, CancellationToken cancellationToken)
    {
        var tenant = new PinnedRecord(catalogue, name);
        var (removed, _) = await catalogue.UpdateAsync(PrepareAsync, cancellationToken).ConfigureAwait(false);
        if (removed is not null)
            await InformGroupsAsync(DropOf(name, removed), cancellationToken).ConfigureAwait(false);
        return removed;

        async Task<TenantRecord?> PrepareAsync(CatalogueUpdate update)
        {
            var entry = await tenant.ReadAsync(cancellationToken).ConfigureAwait(false);
            if (entry is not null)
                await AddRemovalAsync(update, name, entry, cancellationToken).ConfigureAwait(false);
            return entry?.Record;
        }
    }

    /// <summary>Removes a tenant or a database. Returns false if its record has changed, or a condition of the update does not hold.</summary>
    public async Task<bool> TryRemoveAsync(string name, Stored<TenantRecord> entry, CatalogueUpdate update, CancellationToken cancellationToken)
    {
        await AddRemovalAsync(update, name, entry, cancellationToken).ConfigureAwait(false);
        if (await catalogue.TryWriteAsync(update, cancellationToken).ConfigureAwait(false) == 0)
            return false;
        await InformGroupsAsync(DropOf(name, entry.Record), cancellationToken).ConfigureAwait(false);
        return true;
    }

    /// <summary>
    /// Adds a tenant's weight to the list that all nodes read, or removes it. A tenant with one partition and the default
    /// weight needs no entry. A database is listed with its tenant.
    /// </summary>
    public static void SetShare(CatalogueUpdate update, string name, TenantRecord record, bool drops = false)
    {
        if (TenantDatabase.IsName(name))
        {
            var database = TenantDatabase.Of(name, record);
            _ = drops ? update.Delete(database.Key) : update.Put(database.Key, database.Write());
            return;
        }

        var key = CatalogueKeys.WeightOf(record.Id);
        if (drops || (record.Weight == 0 && record.Partitions.Count == 1))
            update.Delete(key);
        else
            update.Put(key, string.Join(' ', record.Partitions.Select(p => (long)p.Number).Prepend(TenantRules.SettingsOf(record).Weight)));
    }

    private static TenantChange DropOf(string name, TenantRecord record) => TenantChange.Of(name, record) with { IsDrop = true };

    /// <summary>The catalogue has the change, so it stays after a failure, and another node completes it.</summary>
    private Task InformGroupsAsync(TenantChange change, CancellationToken cancellationToken) =>
        PartialEffect.MarkFailureAsync(pending.FinishAsync(change, cancellationToken));

    private async Task AddRemovalAsync(CatalogueUpdate update, string name, Stored<TenantRecord> entry, CancellationToken cancellationToken)
    {
        update.Require(entry.Key, entry.Revision);
        if (!TenantDatabase.IsName(name))
        {
            update.Require(CatalogueKeys.LastRestore, await catalogue.CheckNotRestoredAsync(name, cancellationToken).ConfigureAwait(false));
            TenantFeed.RememberDrop(update, name);
        }

        var drop = DropOf(name, entry.Record);
        update.Delete(entry.Key).Delete(TenantChange.Of(name, entry.Record).Key).Put(drop.Key, drop.Write());
        SetShare(update, name, entry.Record, drops: true);
    }

    /// <summary>Returns the record of a database with the present limits of its tenant.</summary>
    /// <returns>The record, and the revision of the tenant's record in the catalogue.</returns>
    /// <exception cref="UnknownTenantException">The tenant was dropped.</exception>
    private async Task<(TenantRecord Record, ulong OwnerRevision)> WithLimitsOfOwnerAsync(
        string name, TenantRecord database, CancellationToken cancellationToken)
    {
        var owner = TenantDatabase.TenantOf(name);
        var (record, revision) = await catalogue.GetTenantAsync(owner, cancellationToken).ConfigureAwait(false);
        return record.Id == TenantDatabase.OwnerOf(name)
            ? (TenantRules.WithLimitsOf(record, database), revision)
            : throw new UnknownTenantException(owner);
    }
}
