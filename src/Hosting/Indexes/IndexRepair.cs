using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>Compares entries with records, and corrects the entries.</summary>
internal static class IndexRepair
{
    public static async Task<IndexReport> VerifyAsync(this RecordStore store, bool repair, CancellationToken cancellationToken)
    {
        var steps = new IndexSteps(store, cancellationToken);
        var stored = (await store.ReadIndexesAsync(default, cancellationToken).ConfigureAwait(false)).Stored;
        var (stale, missing, mismatched, duplicates) = (0L, 0L, 0L, new List<IndexDuplicate>());
        // The removals come first, because they make room in the tenant's quota.
        if (repair)
            await store.RemoveDroppedAsync(steps, stored).ConfigureAwait(false);
        foreach (var id in stored.Indexes.Where(index => index.IsReady).Select(index => index.Id))
        {
            await steps.WalkAsync(store.Keys.EntriesOf(id), (tx, step) => store.CheckEntriesAsync(tx, step, id, repair), count => stale += count)
                .ConfigureAwait(false);
        }

        var records = await steps.WalkAsync(
            store.Keys.Records,
            async (tx, step) => (
                Entries: await store.CheckRecordsAsync(tx, step.Keys, Array.FindAll(step.Stored.Indexes, index => index.IsReady), repair)
                    .ConfigureAwait(false),
                Mismatched: await store.CountMismatchesAsync(tx, step, revokes: repair).ConfigureAwait(false)),
            found =>
            {
                (missing, mismatched) = (missing + found.Entries.Missing, mismatched + found.Mismatched);
                duplicates.AddRange(found.Entries.Duplicates.Take(IndexDuplicate.MaxListed - duplicates.Count));
            }).ConfigureAwait(false);
        foreach (var index in store.FindRuledIndexes(stored)?.FindAll(each => each.IsReady) ?? [])
        {
            duplicates.AddRange(await store.ListDuplicatesAsync(steps, index).Take(IndexDuplicate.MaxListed - duplicates.Count)
                .ToListAsync(cancellationToken).ConfigureAwait(false));
        }

        return new() { Records = records, MissingEntries = missing, StaleEntries = stale, MismatchedRecords = mismatched, Duplicates = duplicates };
    }

    /// <summary>Finds the entries that some records lack, and writes them if <paramref name="repair"/> is set.</summary>
    public static async Task<(int Missing, List<IndexDuplicate> Duplicates)> CheckRecordsAsync(
        this RecordStore store, TenantTransaction transaction, ReadOnlyMemory<byte>[] keys, IndexDefinition[] indexes, bool repair)
    {
        var records = await transaction.GetPlainAsync(keys).ConfigureAwait(false);
        var wanted = keys.SelectMany((key, i) => store.Keys.EntryKeys(indexes, key, records[i]?.Value)
            .Select(entry => (Entry: entry, Key: key, Record: records[i]!.Value))).ToList();
        // One request fetches all entries. The loop reads each again, because it may have written it.
        await transaction.GetManyAsync(wanted.Select(w => new ReadOnlyMemory<byte>(w.Entry.Key))).ConfigureAwait(false);
        var (missing, duplicates) = (0, new List<IndexDuplicate>());
        foreach (var (entry, key, record) in wanted)
        {
            if (await store.FindDuplicateAsync(transaction, entry, key, record.Value).ConfigureAwait(false) is { } duplicate)
            {
                duplicates.Add(duplicate);
                continue;
            }

            var value = store.Keys.EntryValue(entry.Key, key, record.Value);
            if (await transaction.GetAsync(entry.Key).ConfigureAwait(false) is not { } found
                || !store.Keys.OwnerOf(found).Span.SequenceEqual(key.Span)
                || EntryLifetime.EndsBefore(found, record))
                missing++;
            else if (RecordKeys.IsWrittenFor(new KeyEntry(entry.Key, found), record) && !store.HasUnfitExpiry(found, record))
                continue;
            if (repair)
                store.PutEntry(transaction, entry.Key, value, store.ExpiryOfEntries(key, record));
        }

        return (missing, duplicates);
    }

    /// <summary>Deletes the keys of all used ids that have no index.</summary>
    public static async Task RemoveDroppedAsync(this RecordStore store, IndexSteps steps, StoredIndexes stored)
    {
        var next = 1u;
        foreach (var end in stored.Indexes.Select(index => index.Id).Append(stored.NextId))
        {
            var first = next;
            next = end + 1;
            if (first < end)
                await steps.WalkAsync(KeyRange.Between(store.Keys.HeadOf(first), store.Keys.HeadOf(end)), Delete, _ => { }).ConfigureAwait(false);

            Task<bool> Delete(TenantTransaction transaction, IndexStep step)
            {
                // A restore can bring an index back between two steps.
                var isDropped = !step.Stored.Indexes.Any(index => index.Id >= first && index.Id < end);
                foreach (var key in isDropped ? step.Keys : [])
                    transaction.Delete(key);
                return Task.FromResult(isDropped);
            }
        }
    }

    private static async Task<int> CheckEntriesAsync(this RecordStore store, TenantTransaction transaction, IndexStep step, uint id, bool repair)
    {
        if (Array.Find(step.Stored.Indexes, other => other.Id == id) is not { } index)
            return 0;
        var entries = step.Keys.Zip(await transaction.GetPlainAsync(step.Keys).ConfigureAwait(false))
            .Where(pair => pair.Second is not null).Select(pair => new KeyEntry(pair.First, pair.Second!.Value)).ToList();
        var records = await transaction.GetPlainAsync([.. entries.Select(entry => store.Keys.OwnerOf(entry.Entry))]).ConfigureAwait(false);
        var stale = entries.Where((entry, i) =>
            !(index.IgnoreCase ? store.Keys.HasValuesOf(index, entry, records[i]) : store.Keys.IsHit(index, entry, records[i]))).ToList();
        if (repair)
            stale.ForEach(entry => transaction.Delete(entry.Key));
        return stale.Count(entry => entry.Entry.ExpiresAt is null);
    }
}
