using System.Runtime.CompilerServices;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Transactions;

/// <content>Ranges of keys. A scan merges the stored records with the writes of the transaction.</content>
public sealed partial class TenantTransaction
{
    /// <summary>Maximum number of stored keys in the ranges of an attempt. One entry can still check and delete all of them.</summary>
    internal const int MaxRangeKeys = 50_000;

    private Dictionary<RangeQuery, RangeRead>? _ranges;

    // Keys of the writes and of the opened collections; null before the first scan.
    private SortedSet<ReadOnlyMemory<byte>>? _ownKeys;
    private int _rangeKeys;

    /// <summary>The ranges on which the attempt depends.</summary>
    internal IEnumerable<RangeRead> Ranges => _ranges?.Values.Where(static read => read.IsUsed) ?? [];

    /// <summary>
    /// Lists the keys of a range. The commit requires that no key was added, changed or removed up to the last item that the loop has taken, or
    /// in the whole range if the loop has reached its end. Needs feature level 5.
    /// </summary>
    /// <remarks>
    /// The loop can read and write through the transaction. Each step sees the writes before it, also those ahead of the scan. The consistency
    /// and the timeout of the options are ignored. The ranges of a transaction can have 50,000 stored keys together.
    /// </remarks>
    public IAsyncEnumerable<KeyEntry> ScanAsync(KeyRange range, ScanOptions options = default)
    {
        TenantChecks.Bounds(range);
        var detail = options.KeysOnly ? RangeDetail.Headers : RangeDetail.Values;
        var query = new RangeQuery(range.After(options), detail, options.KeysOnly || options.IncludeCollections, options.Reverse);
        return new GuardedEnumerable<KeyEntry>(ListAsync(query, options, CancellationToken.None));
    }

    /// <summary>
    /// Returns the next <see cref="ScanOptions.Limit"/> items of a <see cref="ScanAsync">scan</see>, 100 by default. It takes one more item, to
    /// learn whether the page is the last.
    /// </summary>
    public ValueTask<RangePage<KeyEntry>> GetPageAsync(KeyRange range, ScanOptions options = default) =>
        KeyScans.ReadPageAsync(ScanAsync(range, options with { Limit = options.PageLimit + 1 }), options.PageLimit);

    /// <summary>
    /// Counts the values and collections of a range. The commit requires that the range has the same keys; their values may change. The limits
    /// of <see cref="ScanAsync"/> apply.
    /// </summary>
    public ValueTask<long> CountAsync(KeyRange range) => VisitKeysAsync(range, hasCollections: true, null);

    /// <summary>Deletes the keys that <see cref="CountAsync"/> counts, and returns their number. Locks stay.</summary>
    public ValueTask<long> DeleteRangeAsync(KeyRange range) => VisitKeysAsync(range, hasCollections: true, Delete);

    /// <summary>Counts the keys of a range. It visits them only when it has listed all, so that a failed listing deletes none.</summary>
    internal async ValueTask<long> VisitKeysAsync(KeyRange range, bool hasCollections, Action<ReadOnlyMemory<byte>>? visit)
    {
        TenantChecks.Bounds(range);
        var query = new RangeQuery(range, RangeDetail.Keys, hasCollections, IsReverse: false);
        var keys = new List<ReadOnlyMemory<byte>>();
        await foreach (var entry in ListAsync(query, new() { PageSize = ScanOptions.DefaultPageSize }, CancellationToken.None).ConfigureAwait(false))
            keys.Add(entry.Key);
        if (visit is not null)
            keys.ForEach(visit);
        return keys.Count;
    }

    /// <summary>Begins a scan of plain values that its caller moves with <see cref="PeekAsync"/> and <see cref="TakeAsync"/>.</summary>
    internal RangeCursor OpenCursor(KeyRange range, ScanOptions options)
    {
        TenantChecks.Bounds(range);
        var query = new RangeQuery(range, RangeDetail.Values, HasCollections: false, options.Reverse);
        return new RangeCursor(OpenRange(query), options with { Timeout = _retry.Left });
    }

    /// <summary>Returns the next key that is stored or written; null at the end. The attempt does not depend on it yet.</summary>
    internal async ValueTask<ReadOnlyMemory<byte>?> PeekAsync(RangeCursor cursor)
    {
        Enter();
        using var call = new Call(this);
        var own = FindOwnKey(cursor);
        await FetchNextAsync(cursor, own).ConfigureAwait(false);
        return FirstOf(cursor, own);
    }

    /// <summary>Moves to the result of <see cref="PeekAsync"/>. Returns its record; null if a scan lists none.</summary>
    internal async ValueTask<Entry?> TakeAsync(RangeCursor cursor, ReadOnlyMemory<byte>? key)
    {
        Enter();
        using var call = new Call(this);
        var stored = Advance(cursor, key);
        return key is { } found ? await ApplyOwnWritesAsync(cursor.Read.Query, found, stored).ConfigureAwait(false) : null;
    }

    /// <summary>
    /// Reads the first stored values of a range, up to the limit. A later attempt gets the same part from the snapshot, however many values
    /// that has by then, and so needs no request.
    /// </summary>
    internal async ValueTask<RangeWindow> ReadWindowAsync(KeyRange range, ScanOptions options)
    {
        if (range.IsEmpty)
            return new([], null);
        var cursor = OpenCursor(range, options);
        var read = cursor.Read;
        if (read is { IsFetched: false, FetchedThrough: null })
            await FetchAheadAsync(cursor, options.Limit).ConfigureAwait(false);
        read.Entries.ForEach(CountRangeKey);
        read.Consume(read.Entries.Count, read.FetchedThrough);
        return new(read.Entries, read.FetchedThrough);
    }

    private async IAsyncEnumerable<KeyEntry> ListAsync(
        RangeQuery query, ScanOptions options, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var cursor = new RangeCursor(OpenRange(query), options with { Timeout = _retry.Left });
        for (var count = 0; !query.Range.IsEmpty && (options.Limit == 0 || count < options.Limit); count++)
        {
            cancellationToken.ThrowIfCancellationRequested();
            if (await MoveNextAsync(cursor).ConfigureAwait(false) is not { } entry)
                yield break;
            yield return entry;
        }
    }

    private RangeRead OpenRange(RangeQuery query)
    {
        Enter();
        using var call = new Call(this);
        _ownKeys ??= new(_writes.Keys.Concat(_collections.Keys).Concat(FilledKeys), KeyComparer.Instance);
        if ((_ranges ??= []).TryGetValue(query, out var read))
            return read;
        CountRead(query.Range.From.Length + query.Range.End.Length, 0);
        return _ranges[query] = _snapshot is not null && _snapshot.Ranges.Remove(query, out var repeated) ? repeated : new RangeRead(query);
    }

    private async ValueTask<KeyEntry?> MoveNextAsync(RangeCursor cursor)
    {
        Enter();
        using var call = new Call(this);
        while (true)
        {
            var key = FindOwnKey(cursor);
            await FetchNextAsync(cursor, key).ConfigureAwait(false);
            key = FirstOf(cursor, key);
            var stored = Advance(cursor, key);
            if (key is not { } found)
                return null;
            if (await ApplyOwnWritesAsync(cursor.Read.Query, found, stored).ConfigureAwait(false) is { } listed)
                return new KeyEntry(found, listed);
        }
    }

    /// <summary>Fetches the next stored record, unless it is known to follow an own key.</summary>
    private ValueTask FetchNextAsync(RangeCursor cursor, ReadOnlyMemory<byte>? own)
    {
        if (cursor.Index < cursor.Read.Entries.Count || cursor.Read.Covers(own) || cursor.Read.Query.Range.IsEmpty)
            return default;
        _ownReads++;
        return cursor.Read.FetchAsync(_client, cursor.Options, _cancellation);
    }

    /// <summary>Returns the earlier one of the next stored key and an own key.</summary>
    private static ReadOnlyMemory<byte>? FirstOf(RangeCursor cursor, ReadOnlyMemory<byte>? own) =>
        cursor.Index < cursor.Read.Entries.Count && cursor.Read.Entries[cursor.Index].Key is var stored
        && (own is not { } key || cursor.Read.Query.Compare(stored, key) <= 0) ? stored : own;

    /// <summary>Moves a scan to its next key, or to the end for null. Returns the stored record.</summary>
    private Entry? Advance(RangeCursor cursor, ReadOnlyMemory<byte>? key)
    {
        var (read, stored) = (cursor.Read, default(Entry?));
        if (key is { } next && cursor.IsAt(next))
        {
            if (!read.IsHidden(next))
            {
                if (cursor.Index == read.TakenCount)
                    CountRangeKey(read.Entries[cursor.Index]);
                stored = read.Entries[cursor.Index].Entry;
            }

            read.TakenCount = Math.Max(read.TakenCount, ++cursor.Index);
        }

        if (!read.Query.Range.IsEmpty)
            read.Consume(cursor.Index, cursor.LastKey = key);
        return stored;
    }

    /// <summary>Returns the next key ahead of a scan that the transaction may have written; null if there is none.</summary>
    private ReadOnlyMemory<byte>? FindOwnKey(RangeCursor cursor)
    {
        if (_ownKeys!.Count == 0)
            return null;
        var rest = cursor.Read.Query.After(cursor.LastKey);
        var end = rest.End.IsEmpty ? _ownKeys.Max : rest.End;
        if (KeyComparer.Instance.Compare(rest.From, end) > 0)
            return null;
        // A view includes its end.
        var view = _ownKeys.GetViewBetween(rest.From, end);
        foreach (var key in cursor.Read.Query.IsReverse ? view.Reverse() : view)
        {
            if (rest.Contains(key.Span))
                return key;
        }

        return null;
    }

    /// <summary>Returns the record that a scan lists for a key; null if it lists none.</summary>
    private async ValueTask<Entry?> ApplyOwnWritesAsync(RangeQuery query, ReadOnlyMemory<byte> key, Entry? stored)
    {
        if (FindFilled(key) is { } filled)
            return query.HasCollections ? filled : null;
        if (_writes.TryGetValue(key, out var written))
            return written.Value is { } value ? new Entry(query.Detail == RangeDetail.Values ? value : default, 0, null) : null;
        if (!_collections.TryGetValue(key, out var collection) || !collection.IsChanged)
            return stored;
        return query.HasCollections && await collection.ExistsAsync().ConfigureAwait(false)
            ? new Entry(default, 0, null) { Kind = LogTimes.ToKeyKind(collection.Kind) }
            : null;
    }

    private void CountRangeKey(KeyEntry stored)
    {
        if (_rangeKeys == MaxRangeKeys)
            throw new LimitExceededException(
                $"The transaction would read more than the limit of {MaxRangeKeys} keys from ranges. Work in pages, with a transaction for each. "
                + "Nothing was changed.");
        CountRead(stored.Key.Length, stored.Entry.Value.Length);
        _rangeKeys++;
    }
}
