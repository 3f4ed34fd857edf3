using System.Runtime.CompilerServices;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>Reads an index through a transaction, whose commit checks all that was read. An object serves one call.</summary>
/// <remarks>Invariant: a scan, and a series of pages, list a record once, wherever the delegate moves it (<c>ListScreenTests</c>).</remarks>
internal sealed class TransactionIndexReader(RecordStore store, IndexQuery query, TenantTransaction transaction)
{
    /// <summary>For each continuation that an attempt has returned, the records before it. The number identifies the ranges.</summary>
    private static readonly ConditionalWeakTable<TenantTransaction, Dictionary<(string, bool, int), ListedRecords>> Pages = [];

    private readonly StaleEntries _stale = new();

    public async IAsyncEnumerable<KeyEntry> ScanAsync(ScanOptions options)
    {
        var ranges = await ResolveAsync(options).ConfigureAwait(false);
        var (listed, count) = (ListedBefore(ranges, options), 0);
        // The loop can end at any record, so the limit is no reason to fetch more.
        await foreach (var (_, record) in ListHitsAsync(ranges, options with { Limit = 0 }).ConfigureAwait(false))
        {
            if (!listed.Add(record.Key))
                continue;
            yield return record;
            if (++count == options.Limit)
                break;
        }
    }

    /// <summary>Returns the next records, with their whole keys. It reads one more, to learn whether the page is the last.</summary>
    public async ValueTask<RangePage<KeyEntry>> GetPageAsync(ScanOptions options)
    {
        var ranges = await ResolveAsync(options).ConfigureAwait(false);
        var (listed, records, last) = (ListedBefore(ranges, options), new List<KeyEntry>(), ReadOnlyMemory<byte>.Empty);
        await foreach (var (key, record) in ListHitsAsync(ranges, options with { Limit = options.PageLimit + 1 }).ConfigureAwait(false))
        {
            if (listed.Contains(record.Key))
                continue;
            if (records.Count == options.PageLimit)
            {
                var continuation = Continuations.Encode(last.Span);
                Pages.GetOrAdd(transaction, static _ => [])[NameOf(ranges, options, continuation)] = listed;
                return new() { Items = records, Continuation = continuation };
            }

            listed.Add(record.Key);
            records.Add(record);
            last = key;
        }

        return new() { Items = records };
    }

    /// <summary>Counts the records. It reads only those that may have expired before their entries.</summary>
    /// <param name="maxReads">Most records to read; 0 for any number.</param>
    public async ValueTask<long> CountAsync(long maxReads = 0)
    {
        var ranges = await ResolveAsync(default).ConfigureAwait(false);
        var (owners, isDoubtful) = (new ListedRecords(), store.MayOutliveRecord(transaction.TimeLeft));
        var ahead = maxReads is > 0 and < ScanOptions.DefaultPageSize ? (int)maxReads : ScanOptions.DefaultPageSize;
        foreach (var branch in ranges.Branches)
        {
            var cursor = transaction.OpenCursor(branch.Rest, new() { PageSize = ScanOptions.DefaultPageSize });
            var entries = new EntryCursor(store.Keys, ranges.Index, transaction, cursor, _stale) { NeedsRecord = isDoubtful };
            while (await transaction.PeekAsync(cursor).ConfigureAwait(false) is { } key)
            {
                if (await entries.TakeAsync(key, ahead).ConfigureAwait(false) is { } entry
                    && (!isDoubtful(entry) || await ReadHitAsync(ranges, key, entry).ConfigureAwait(false) is not null))
                    owners.Add(store.Keys.OwnerOf(entry));
                if (maxReads > 0 && transaction.Reads.Count > maxReads)
                    throw new LimitExceededException("The count needs too many records for one transaction.");
            }

            await transaction.TakeAsync(cursor, null).ConfigureAwait(false);
        }

        return owners.Count;
    }

    public async ValueTask<EntryRanges> ResolveAsync(ScanOptions options) =>
        query.Resolve(store, (await store.AssumeIndexesAsync(transaction).ConfigureAwait(false)).Stored, options, transaction);

    private static (string, bool, int) NameOf(EntryRanges ranges, ScanOptions options, string continuation) =>
        (continuation, options.Reverse, ranges.Branches.Aggregate(0, static (hash, branch) => hash ^ branch.Whole.GetHashCode()));

    private ListedRecords ListedBefore(EntryRanges ranges, ScanOptions options) =>
        new(options.Continuation is { } continuation && Pages.TryGetValue(transaction, out var pages)
            ? pages.GetValueOrDefault(NameOf(ranges, options, continuation))
            : null);

    /// <summary>Merges the branches. Each step sees the writes before it. The limit is only the likely number of steps.</summary>
    private async IAsyncEnumerable<(ReadOnlyMemory<byte> EntryKey, KeyEntry Record)> ListHitsAsync(EntryRanges ranges, ScanOptions options)
    {
        if (ranges.IsSingle)
        {
            var only = ranges.Branches[0].Whole.From;
            if (await transaction.GetAsync(only).ConfigureAwait(false) is { } entry
                && await ReadHitAsync(ranges, only, entry).ConfigureAwait(false) is { } record)
                yield return (only, record);
            yield break;
        }

        var cursors = Array.ConvertAll(ranges.Branches, branch => transaction.OpenCursor(branch.Rest, options));
        var entries = Array.ConvertAll(cursors, cursor => new EntryCursor(store.Keys, ranges.Index, transaction, cursor, _stale));
        while (await FindNextAsync(ranges, cursors).ConfigureAwait(false) is var (branch, key))
        {
            if (await entries[branch].TakeAsync(key, options.Limit / cursors.Length).ConfigureAwait(false) is { } entry
                && await ReadHitAsync(ranges, key, entry).ConfigureAwait(false) is { } record && ranges.IsFirstHit(store.Keys, key, record))
                yield return (key, record);
        }
    }

    /// <summary>Returns the first key of all branches. The attempt depends on the other branches up to the same place.</summary>
    private async ValueTask<(int Branch, ReadOnlyMemory<byte> Key)?> FindNextAsync(EntryRanges ranges, RangeCursor[] cursors)
    {
        var heads = new ReadOnlyMemory<byte>?[cursors.Length];
        (int Branch, ReadOnlyMemory<byte> Key)? first = null;
        for (var i = 0; i < cursors.Length; i++)
        {
            heads[i] = await transaction.PeekAsync(cursors[i]).ConfigureAwait(false);
            if (heads[i] is { } head && (first is not { } least || ranges.Compare(head.Span, i, least.Key.Span, least.Branch) < 0))
                first = (i, head);
        }

        for (var i = 0; i < cursors.Length; i++)
        {
            if (first is not { } next)
                await transaction.TakeAsync(cursors[i], null).ConfigureAwait(false);
            else if (i != next.Branch)
                cursors[i].PassGap(ranges.Translate(next.Key.Span, next.Branch, i), heads[i]);
        }

        return first;
    }

    private async ValueTask<KeyEntry?> ReadHitAsync(EntryRanges ranges, ReadOnlyMemory<byte> key, Entry entry)
    {
        var owner = store.Keys.OwnerOf(entry);
        transaction.UseAhead(owner);
        var record = (await transaction.GetPlainAsync([owner]).ConfigureAwait(false))[0];
        return store.Keys.IsHit(ranges.Index, new KeyEntry(key, entry), record) ? new KeyEntry(owner, record!.Value) : null;
    }
}
