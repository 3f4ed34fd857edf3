using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Tenants;

/// <summary>Sends a change of a tenant to its groups, and then removes its note from the catalogue. Thread-safe.</summary>
internal sealed class PendingChanges(Catalogue catalogue, GroupRequests requests, TenantPartitions partitions, NamedTokens namedTokens)
{
    /// <summary>
    /// Creates or removes a tenant's partitions in their groups, as the catalogue says, and then removes the note. If the
    /// catalogue has changed meanwhile, it repeats the step, because an older message can have arrived last.
    /// </summary>
    public async Task FinishAsync(TenantChange change, CancellationToken cancellationToken)
    {
        var key = TenantRecord.KeyOf(change.Tenant);
        ulong? sentRevision = null;
        for (var (until, conflicts) = (requests.Deadline, 0); ;)
        {
            var note = await catalogue.ReadAsync(change.Key, TenantChange.Read, cancellationToken).ConfigureAwait(false);
            var entry = await catalogue.ReadTenantAsync(change.Tenant, cancellationToken).ConfigureAwait(false);
            var revision = entry?.Revision ?? 0;
            // Another node has completed the change. An older message from here can have arrived after that, and must be corrected.
            if (note is null && (sentRevision is null || sentRevision == revision))
                return;
            var record = entry?.Record.Id == change.Id ? entry.Record : null;
            if (record is null)
            {
                // A group without a leader does not keep the names of the tokens in use.
                if (change.IsDrop && !TenantDatabase.IsName(change.Tenant))
                    await namedTokens.RemoveAllAsync(t => NamedTokens.IsOf(t, change.Id), cancellationToken).ConfigureAwait(false);
                await partitions.RemoveAsync(change, cancellationToken).ConfigureAwait(false);
            }
            else if (
                !await partitions.SetAsync(
                    await ShareQuotaAsync(change.Tenant, record, cancellationToken).ConfigureAwait(false),
                    revision,
                    cancellationToken).ConfigureAwait(false))
            {
                if (catalogue.Executor.Now >= until)
                    throw new UnavailableException(UnavailableCause.Maintenance,
                        $"A group has not created its partition of tenant {change.Tenant} within {catalogue.Timeout.TotalSeconds:0.#} s. "
                        + "The change takes effect later.");
                // A partition has just moved to another group. The catalogue names that group in a moment.
                await catalogue.Clock.DelayAsync(Catalogue.PollInterval, cancellationToken).ConfigureAwait(false);
                continue;
            }

            sentRevision = revision;
            if (note is null)
                continue;
            var update = new CatalogueUpdate().Require(change.Key, note.Revision).Require(key, revision).Delete(change.Key);
            if (await catalogue.TryWriteAsync(update, cancellationToken).ConfigureAwait(false) != 0)
                return;
            // The first conflict is usually another node that has completed the change.
            if (++conflicts > 1 && catalogue.Executor.Now >= until)
                throw new UnavailableException(
                    UnavailableCause.Overloaded, $"Other calls keep changing tenant {change.Tenant}. The change takes effect later.");
        }
    }

    /// <summary>Completes the drop of an earlier tenant with a name, if one is pending.</summary>
    public async Task FinishDropAsync(string name, CancellationToken cancellationToken)
    {
        if (await catalogue.ReadAsync(TenantChange.KeyOfDrop(name), TenantChange.Read, cancellationToken).ConfigureAwait(false) is { } dropped)
            await FinishAsync(dropped.Record, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Returns the record of a tenant or a database with the part of the quota that the tenant's other databases leave free.</summary>
    private async Task<TenantRecord> ShareQuotaAsync(string name, TenantRecord record, CancellationToken cancellationToken)
    {
        if ((record.MaxKeys | record.MaxBytes | record.MaxElements) == 0)
            return record;
        var (owner, keys, bytes) = (TenantDatabase.TenantOf(name), 0L, 0L);
        var elements = 0L;
        var names = new List<string> { owner };
        await foreach (
            var database in catalogue.ListDatabasesAsync(
                TenantDatabase.IsName(name) ? TenantDatabase.OwnerOf(name) : record.Id,
                ReadConsistency.Linearizable,
                cancellationToken).ConfigureAwait(false))
            names.Add(database.Name);
        foreach (var other in names.Where(n => n != name))
        {
            if (await catalogue.FindTenantAsync(other, cancellationToken).ConfigureAwait(false) is not { } found)
                continue;
            var usage = await partitions.UsageOfAsync(found, cancellationToken).ConfigureAwait(false);
            (keys, bytes) = (keys + usage.Keys, bytes + usage.Bytes);
            elements += usage.Elements;
        }

        return record with
        {
            MaxKeys = TenantRules.RemainderOf(record.MaxKeys, keys),
            MaxBytes = TenantRules.RemainderOf(record.MaxBytes, bytes),
            MaxElements = TenantRules.RemainderOf(record.MaxElements, elements),
        };
    }
}
