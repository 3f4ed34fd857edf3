using System.Runtime.CompilerServices;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>Reads an index outside a transaction: first the entries, then their records.</summary>
/// <remarks>
/// Invariant: a part shows the moment at which its entries were read. Each record either has the hash that its entry names, or was read
/// together with the entries (<c>IndexLoadTests</c>).
/// </remarks>
internal sealed class DirectIndexReader(RecordStore store, IndexQuery query) : IndexReader(store, query)
{
    private const int FirstScanEntries = 10, MaxScanEntries = 100;

    private readonly TenantClient _client = store.Client.Pin();
    private int _maxEntries = int.MaxValue;
    private bool _hasRead;

    /// <summary>Lists records in growing pages.</summary>
    public async IAsyncEnumerable<KeyEntry> ScanAsync(ScanOptions options, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var left = options.Limit == 0 ? long.MaxValue : options.Limit;
        for (var size = FirstScanEntries; left > 0; size = Math.Min(size * 2, MaxScanEntries))
        {
            var limit = (int)Math.Min(options.PageSize == 0 ? size : options.PageSize, left);
            var page = await GetPageAsync(options with { Limit = limit }, cancellationToken).ConfigureAwait(false);
            foreach (var record in page.Items)
                yield return record;
            left = page.Continuation is null ? 0 : left - page.Items.Count;
            options = options with { Continuation = page.Continuation };
        }
    }

    protected override ValueTask<IndexPart> ReadAsync(ScanOptions options, CancellationToken cancellationToken) => _hasRead
        ? _client.SendPageAsync(isLater: true, () => ReadPartAsync(options, cancellationToken), options.Timeout, cancellationToken)
        : ReadPartAsync(options, cancellationToken);

    private async ValueTask<IndexPart> ReadPartAsync(ScanOptions options, CancellationToken cancellationToken)
    {
        _hasRead = true;
        var isStale = options.Consistency == ReadConsistency.Stale;
        while (true)
        {
            // A lagging replica could hold a half-built index, so even a stale read asks for current keys.
            options = options with { Limit = Math.Min(options.Limit, _maxEntries), Consistency = ReadConsistency.Linearizable };
            try
            {
                var part = await TryReadApartAsync(options, isStale, cancellationToken).ConfigureAwait(false);
                return part is { } read && (isStale || MatchesHashes(read))
                    ? read
                    : await ReadTogetherAsync(options, part?.Owners ?? [], cancellationToken).ConfigureAwait(false);
            }
            catch (LimitExceededException) when (options.Limit > 1)
            {
                _maxEntries = options.Limit / 2;
            }
        }
    }

    private static bool MatchesHashes(IndexPart part, Dictionary<ReadOnlyMemory<byte>, Entry?>? exempt = null)
    {
        for (var i = 0; i < part.Owners.Length; i++)
        {
            if (!(part.Records[i] is { } record && RecordKeys.IsWrittenFor(part.Entries.Items[i], record))
                && exempt?.ContainsKey(part.Owners[i]) != true)
                return false;
        }

        return true;
    }

    /// <summary>Uses two plain reads. Returns null if the cached definitions do not serve, or the entries need several requests.</summary>
    private async ValueTask<IndexPart?> TryReadApartAsync(ScanOptions options, bool isStale, CancellationToken cancellationToken)
    {
        if (Store.Cached is not { } known || TryResolve(known, options) is not { } range || !CanReadApart())
            return null;
        var read = new ReadOptions { Timeout = options.Timeout };
        var entries = range.IsSingle
            ? PageOf(range, await _client.GetAsync(range.Range.From, read, cancellationToken).ConfigureAwait(false))
            : await TryScanAsync(range.Range, options, isStale, cancellationToken).ConfigureAwait(false);
        if (entries is null)
            return null;
        var owners = OwnersOf(entries);
        var records = await ReadRecordsAsync([.. owners, Store.Keys.Definitions], read, cancellationToken).ConfigureAwait(false);
        return known.IsSame(records[^1]) && CanReadApart() ? new IndexPart(range.Index, entries, owners, records) : null;

        bool CanReadApart() => range.IsSingle || isStale || _client.Keys.Partitions == 1 || Store.Keys.HasTag;
    }

    /// <summary>Returns null if a partition has answered in pieces, as it does for long entries or from a slow disk.</summary>
    private async ValueTask<RangePage<KeyEntry>?> TryScanAsync(KeyRange range, ScanOptions options, bool isStale, CancellationToken token)
    {
        var scan = _client.Scan(range, options with { Continuation = null, Limit = options.Limit + 1, PageSize = options.Limit + 1 }, token);
        var page = await KeyScans.ReadPageAsync(scan, options.Limit).ConfigureAwait(false);
        return scan.HasLaterPages && !isStale ? null : page;
    }

    private EntryRange? TryResolve(KnownIndexes known, ScanOptions options)
    {
        try
        {
            return Query.Resolve(Store, known.Stored, options, null);
        }
        catch (Exception e) when (e is ArgumentException or IndexNotReadyException)
        {
            // Only current definitions can refuse a read.
            return null;
        }
    }

    /// <summary>
    /// Reads the entries at one moment with the records of the previous round. A transaction that followed its entries to their records would
    /// repeat at each new record, and never end in a busy index.
    /// </summary>
    private async ValueTask<IndexPart> ReadTogetherAsync(ScanOptions options, ReadOnlyMemory<byte>[] expected, CancellationToken cancellationToken)
    {
        var (began, timeout) = (_client.Clock.GetTimestamp(), options.Timeout ?? _client.Timeout);
        for (var rounds = 1; ; rounds++)
        {
            var (index, entries, values) = await _client.ReadAtOneMomentAsync(async transaction =>
            {
                var (found, page) = await new TransactionIndexReader(Store, Query, transaction)
                    .ReadEntriesAsync(options with { Timeout = null }).ConfigureAwait(false);
                return (found, page, await transaction.GetPlainAsync(expected).ConfigureAwait(false));
            }, new RequestOptions { Timeout = timeout }, cancellationToken).ConfigureAwait(false);
            var together = expected.Zip(values).DistinctBy(pair => pair.First, KeyComparer.Instance).ToDictionary(KeyComparer.Instance);
            var owners = OwnersOf(entries);
            var others = Array.FindAll(owners, owner => !together.ContainsKey(owner));
            var later = new Queue<Entry?>(await ReadRecordsAsync(others, new() { Timeout = timeout }, cancellationToken).ConfigureAwait(false));
            var part = new IndexPart(
                index, entries, owners, Array.ConvertAll(owners, owner => together.TryGetValue(owner, out var record) ? record : later.Dequeue()));
            if (MatchesHashes(part, together))
                return part;
            if (rounds > 1 && _client.Clock.GetElapsedTime(began) is var time && time > timeout)
                throw new TransactionConflictException(others[0], rounds, time);
            expected = owners;
        }
    }

    /// <summary>Waits for the quota of operations, which the read of the entries may have used up.</summary>
    private async ValueTask<IReadOnlyList<Entry?>> ReadRecordsAsync(ReadOnlyMemory<byte>[] keys, ReadOptions options, CancellationToken token)
    {
        try
        {
            return await _client.GetPlainAsync(keys, options, token).ConfigureAwait(false);
        }
        catch (QuotaExceededException e) when (e.Quota == TenantQuota.Operations)
        {
            return await _client.SendPageAsync(isLater: true, () => _client.GetPlainAsync(keys, options, token), options.Timeout, token)
                .ConfigureAwait(false);
        }
    }
}
