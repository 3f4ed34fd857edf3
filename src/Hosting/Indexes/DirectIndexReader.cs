using System.Runtime.CompilerServices;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>Turns reads of entries into pages of records, outside a transaction. An object serves one call.</summary>
/// <remarks>
/// Invariant: a part shows the moment at which its entries were read. Each record either has the hash that its entry names, or was read
/// together with the entries (<c>IndexLoadTests</c>).
/// </remarks>
internal sealed class DirectIndexReader(RecordStore store, IndexQuery query)
{
    private const int FirstScanEntries = 10, MaxScanEntries = 100, MaxEntries = 1_000, MaxSpareEntries = 1_000;

    /// <summary>Repeating a read of so many entries costs less than deleting the stale ones first.</summary>
    private const int ShortRead = 100;

    /// <summary>Entries beyond the page with which a reader begins to overtake expiring records.</summary>
    private const int SpareAtExpiry = 32;

    private readonly TenantClient _client = store.Client.Pin();
    private StaleEntries? _stale;
    private int _maxEntries = int.MaxValue;
    private bool _hasRead;

    /// <summary>True if a page ends after one part, even if stale entries leave it empty. Such a reader deletes nothing.</summary>
    public bool ReadsOnce { get; init; }

    /// <summary>Lists records in growing pages.</summary>
    public async IAsyncEnumerable<KeyEntry> ScanAsync(ScanOptions options, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var (listed, total) = (new ListedRecords(), options.Limit == 0 ? int.MaxValue : options.Limit);
        for (var size = FirstScanEntries; listed.Count < total; size = Math.Min(size * 2, MaxScanEntries))
        {
            var limit = Math.Min(options.PageSize == 0 ? size : options.PageSize, total - listed.Count);
            var page = await GetPageAsync(options with { Limit = limit }, cancellationToken).ConfigureAwait(false);
            foreach (var record in page.Items.Where(record => listed.Add(record.Key)))
                yield return record;
            if (page.Continuation is null)
                break;
            options = options with { Continuation = page.Continuation };
        }
    }

    /// <summary>Returns the next records, with their whole keys. A given timeout is for the whole page, and the default one for each part.</summary>
    public async ValueTask<RangePage<KeyEntry>> GetPageAsync(ScanOptions options, CancellationToken cancellationToken)
    {
        var (limit, timeout, began) = (options.PageLimit, options.Timeout ?? _client.Timeout, _client.Clock.GetTimestamp());
        var records = new List<KeyEntry>(Math.Min(limit, MaxEntries));
        var parts = new IndexParts(store, query, _client.AdmitOnce(timeout));
        var (spare, rounds, left) = (0, 0, timeout);
        ReadOnlyMemory<byte>[]? expected = null;
        ListedRecords? listed = null;
        while (true)
        {
            var (kept, wanted) = (records.Count, Math.Min(limit - records.Count, MaxEntries));
            var next = options with { Limit = Math.Min(wanted + spare, _maxEntries), PageSize = 0, Timeout = left };
            IndexPart part;
            try
            {
                var waits = rounds++ == 0 && _hasRead;
                _hasRead = true;
                part = waits
                    ? await ReadLaterAsync(parts, next, options.Timeout, cancellationToken).ConfigureAwait(false)
                    : await parts.ReadAsync(next, expected, cancellationToken).ConfigureAwait(false);
                if (waits && options.Timeout is null)
                    began = _client.Clock.GetTimestamp();
            }
            catch (LimitExceededException) when (next.Limit > 1)
            {
                (_maxEntries, expected) = (next.Limit / 2, null);
                continue;
            }

            var (used, unsure, expired) = Collect(part, records, limit, listed);
            var (entries, found) = (part.Window.Entries, records.Count - kept);
            var through = used < entries.Count ? entries[used - 1].Key : part.Window.Through;
            var isShort = found < wanted && through is not null && !ReadsOnce;
            var canGrow = spare < MaxSpareEntries && next.Limit < _maxEntries;
            // A long run of stale entries is passed in several moments anyway.
            var isSure = unsure is null || options.Consistency == ReadConsistency.Stale || (isShort && found == 0 && spare == MaxSpareEntries);
            var repeats = !isSure || (isShort && canGrow);
            if (expired is not null && !ReadsOnce && (!repeats || used > ShortRead))
                await (_stale ??= new()).TryDeleteAsync(parts.Client, expired, parts.Left, cancellationToken).ConfigureAwait(false);
            if (repeats)
            {
                // A longer read replaces this one. A read of only the rest would miss or repeat a record that has moved meanwhile.
                records.RemoveRange(kept, found);

                // An entry that has just ended with its record, or was deleted here, is missing in another plain read.
                var mayBeGone = expired is not null && rounds == 1 && (part.Together is null || used > ShortRead);
                var least = expired is null || mayBeGone ? (2 * (used - found)) + 1 : SpareAtExpiry;
                spare = ReadsOnce ? 0 : Math.Min(Math.Max(4 * spare, least), MaxSpareEntries);
                expected = isSure || mayBeGone || (isShort && canGrow && found == 0) ? null : part.Owners;
            }
            else
            {
                options = options with { Continuation = through is { } last ? Continuations.Encode(last.Span) : null };
                if (ReadsOnce || through is null || records.Count == limit)
                    return new RangePage<KeyEntry> { Items = records, Continuation = options.Continuation };
                (listed, expected) = (listed ?? new(), null);
                for (var i = kept; i < records.Count; i++)
                    listed.Add(records[i].Key);
                if (options.Timeout is null)
                    (began, rounds, parts) = (_client.Clock.GetTimestamp(), 0, new IndexParts(store, query, _client.AdmitOnce(timeout)));
            }

            left = timeout - _client.Clock.GetElapsedTime(began);
            if (left <= TimeSpan.Zero)
            {
                throw isSure
                    ? new UnavailableException(UnavailableCause.Other, "The page of the index was not read within the timeout.")
                    : new TransactionConflictException(unsure!.Value, rounds, timeout - left);
            }
        }
    }

    private ValueTask<IndexPart> ReadLaterAsync(IndexParts parts, ScanOptions options, TimeSpan? limit, CancellationToken token) =>
        _client.SendPageAsync(isLater: true, () => parts.ReadAsync(options, null, token), limit, token);

    /// <summary>Adds the hits of a part to a page.</summary>
    /// <returns>The number of entries passed, a record that may be of another moment, and the passed entries of expired records.</returns>
    private (int Used, ReadOnlyMemory<byte>? Unsure, List<KeyEntry>? Expired) Collect(
        IndexPart part, List<KeyEntry> records, int limit, ListedRecords? listed)
    {
        var (used, unsure, expired) = (0, default(ReadOnlyMemory<byte>?), default(List<KeyEntry>));
        for (; used < part.Owners.Length && records.Count < limit; used++)
        {
            var (entry, owner, record) = (part.Window.Entries[used], part.Owners[used], part.Records[used]);
            var hasHash = record is { } stored && RecordKeys.IsWrittenFor(entry, stored);
            if (!hasHash && part.Together?.ContainsKey(owner) is not true)
                unsure ??= owner;
            if (hasHash || store.Keys.IsHit(part.Ranges.Index, entry, record))
            {
                var hit = new KeyEntry(owner, record!.Value);
                if (listed?.Contains(owner) is not true && part.Ranges.IsFirstHit(store.Keys, entry.Key, hit))
                    records.Add(hit);
            }
            else if (entry.Entry.ExpiresAt is not null)
            {
                (expired ??= []).Add(entry);
            }
        }

        return (used, unsure, expired);
    }
}
