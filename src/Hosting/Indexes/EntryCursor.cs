using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>Takes the entries of one range in a transaction. It fetches their records in growing batches, and hides the stale entries.</summary>
/// <remarks>Invariant: the entry of an expired record causes no conflict, and counts towards no limit (<c>ExpiringRecordTests</c>).</remarks>
internal sealed class EntryCursor(RecordKeys keys, IndexDefinition index, TenantTransaction transaction, RangeCursor cursor, StaleEntries stale)
{
    private const int Growth = 2, GrowthAtExpiry = 8;

    private int _maxBatch = ScanOptions.DefaultPageSize;
    private int _checkedEnd;

    public Func<Entry, bool> NeedsRecord { get; init; } = static _ => true;

    private RangeRead Read => cursor.Read;

    /// <summary>Moves to the next key, and returns its entry; null if that is stale or deleted.</summary>
    /// <param name="key">The key that the transaction has peeked.</param>
    /// <param name="likely">Number of entries that the caller will probably take.</param>
    public async ValueTask<Entry?> TakeAsync(ReadOnlyMemory<byte> key, int likely)
    {
        while (cursor.Index >= _checkedEnd && cursor.IsAt(key))
        {
            var end = await FindBatchEndAsync(likely).ConfigureAwait(false);
            try
            {
                await CheckAsync(end).ConfigureAwait(false);
                _checkedEnd = end;
            }
            catch (LimitExceededException) when (end - cursor.Index > 1)
            {
                _maxBatch = (end - cursor.Index) / 2;
            }
        }

        return await transaction.TakeAsync(cursor, key).ConfigureAwait(false);
    }

    /// <summary>Uses up the known records first: an attempt that reads only from its snapshot needs no further check.</summary>
    private async ValueTask<int> FindBatchEndAsync(int likely)
    {
        var (end, isExpiring) = (cursor.Index, Read.Entries[cursor.Index].Entry.ExpiresAt is not null);
        while (end < Math.Min(Read.Entries.Count, cursor.Index + _maxBatch) && IsKnown(Read.Entries[end]))
            end++;
        if (end == cursor.Index)
        {
            Read.BatchSize = Math.Clamp(Math.Max(likely, Read.BatchSize * (isExpiring ? GrowthAtExpiry : Growth)), 1, _maxBatch);
            await transaction.FetchAheadAsync(cursor, Read.BatchSize).ConfigureAwait(false);
            end = Math.Min(Read.Entries.Count, end + Read.BatchSize);
        }

        if (isExpiring)
            Read.KeepForNextAttempt(end);
        return end;
    }

    private bool IsKnown(KeyEntry entry) =>
        !NeedsRecord(entry.Entry) || Read.IsHidden(entry.Key) || transaction.TryPeek(keys.OwnerOf(entry.Entry), out _);

    private async ValueTask CheckAsync(int end)
    {
        List<KeyEntry> unsure = [], expired = [];
        for (var i = cursor.Index; i < end; i++)
        {
            var entry = Read.Entries[i];
            if (!NeedsRecord(entry.Entry) || Read.IsDeleted(entry.Key))
                continue;
            var owner = keys.OwnerOf(entry.Entry);
            if (Read.IsHidden(entry.Key))
                Hide(entry);
            else if (!transaction.TryPeek(owner, out var known))
                unsure.Add(entry);
            else if (keys.IsHit(index, entry, known))
                transaction.KeepAhead(owner, known!.Value);
            // A known record can be older than the entry, so only another read allows a deletion.
            else if (entry.Entry.ExpiresAt is not null)
                unsure.Add(entry);
        }

        if (unsure.Count + expired.Count == 0)
            return;
        ReadOnlyMemory<byte>[] owners = [.. unsure.Select(entry => keys.OwnerOf(entry.Entry))];
        var records = await transaction.SendAsideAsync((client, left, token) => client.GetPlainAsync(owners, new() { Timeout = left }, token))
            .ConfigureAwait(false);
        for (var i = 0; i < owners.Length; i++)
        {
            if (keys.IsHit(index, unsure[i], records[i]))
                transaction.KeepAhead(owners[i], records[i]!.Value);
            else
                Hide(unsure[i]);
        }

        if (await transaction.SendAsideAsync((client, left, token) => stale.TryDeleteAsync(client, expired, left, token)).ConfigureAwait(false))
            expired.ForEach(entry => Read.Hide(entry.Key, isDeleted: true));

        void Hide(KeyEntry entry)
        {
            Read.Hide(entry.Key, isDeleted: false);
            if (entry.Entry.ExpiresAt is not null)
                expired.Add(entry);
        }
    }
}
