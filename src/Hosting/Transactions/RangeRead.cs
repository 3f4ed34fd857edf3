using RaftKv.Consensus.Placement;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Transactions;

/// <summary>The stored records that one attempt has fetched from a range, and the part of the range on which it depends.</summary>
/// <remarks>Invariant: a record that was fetched ahead of the delegate causes no conflict (<c>RangeTransactionTests</c>).</remarks>
internal sealed class RangeRead(RangeQuery query)
{
    private IAsyncEnumerator<KeyEntry>? _source;
    private long _leftInSource;
    private ReadOnlyMemory<byte>? _lastFetched;
    private ReadOnlyMemory<byte>? _lastConsumed;
    private bool _isConsumed;
    private int _keptCount;

    // The value is true if the key has been deleted since it was fetched.
    private Dictionary<ReadOnlyMemory<byte>, bool>? _hidden;

    // Keys that were hidden after a scan had taken them. A count may include such a key, so its removal is a conflict.
    private HashSet<ReadOnlyMemory<byte>>? _hiddenLate;

    public RangeQuery Query => query;

    /// <summary>The fetched records, in the order of the scan.</summary>
    public List<KeyEntry> Entries { get; private init; } = [];

    /// <summary>True if the range has no further records.</summary>
    public bool IsFetched { get; private set; }

    /// <summary>Number of records on which the attempt depends.</summary>
    public int ConsumedCount { get; private set; }

    /// <summary>Number of records that the furthest scan has taken or skipped.</summary>
    public int TakenCount { get; set; }

    /// <summary>True if the delegate has learned anything about the range.</summary>
    public bool IsUsed => _isConsumed || _lastConsumed is not null;

    /// <summary>The key up to which the records are fetched; null before the first, and if all are.</summary>
    public ReadOnlyMemory<byte>? FetchedThrough => IsFetched ? default(ReadOnlyMemory<byte>?) : _lastFetched;

    /// <summary>Number of records that a scan has last fetched ahead, in this attempt or an earlier one.</summary>
    public int BatchSize { get; set; }

    /// <summary>The last key of the part that a snapshot repeats, and the number of its records.</summary>
    private (ReadOnlyMemory<byte>? Key, int Count) Kept =>
        _keptCount > ConsumedCount ? (Entries[_keptCount - 1].Key, _keptCount) : (_lastConsumed, ConsumedCount);

    /// <summary>Makes scans skip a fetched key that has no meaning. If it is deleted, the commit requires its absence.</summary>
    /// <remarks>The attempt still depends on a key that a scan has taken before.</remarks>
    public void Hide(ReadOnlyMemory<byte> key, bool isDeleted)
    {
        if (TakenCount > 0 && !IsHidden(key) && query.Compare(key, Entries[TakenCount - 1].Key) <= 0)
            (_hiddenLate ??= new(KeyComparer.Instance)).Add(key);
        (_hidden ??= new(KeyComparer.Instance))[key] = isDeleted && !IsHiddenLate(key);
    }

    public bool IsHidden(ReadOnlyMemory<byte> key) => _hidden?.ContainsKey(key) is true;

    public bool IsDeleted(ReadOnlyMemory<byte> key) => _hidden?.GetValueOrDefault(key) is true;

    /// <summary>Makes a snapshot repeat a number of fetched records, even if the attempt does not depend on them.</summary>
    public void KeepForNextAttempt(int count) => _keptCount = Math.Max(_keptCount, count);

    /// <summary>True if all records up to a key are fetched.</summary>
    public bool Covers(ReadOnlyMemory<byte>? key) => IsFetched || (key is { } own && _lastFetched is { } last && query.Compare(own, last) <= 0);

    /// <summary>Fetches one more record, unless the range ends. The options give the timeout, and the likely number of records.</summary>
    public async ValueTask FetchAsync(TenantClient client, ScanOptions options, CancellationToken cancellationToken)
    {
        for (var count = Entries.Count; count == Entries.Count && !IsFetched;)
        {
            var source = _source ?? Open(client, options, cancellationToken);
            // After an exception, the source would report the end of the range.
            _source = null;
            IsFetched = source is null || !await source.MoveNextAsync().ConfigureAwait(false);
            if (IsFetched)
                return;
            _lastFetched = source!.Current.Key;
            if (query.HasCollections || source.Current.Entry.Kind == KeyKind.Value)
                Entries.Add(source.Current);
            if (--_leftInSource > 0)
                _source = source;
        }
    }

    /// <summary>Makes the attempt depend on a number of records, and on the range up to a key; on the whole range for null.</summary>
    public void Consume(int count, ReadOnlyMemory<byte>? key)
    {
        ConsumedCount = Math.Max(ConsumedCount, count);
        if (key is not { } reached)
            _isConsumed = true;
        else if (_lastConsumed is not { } last || query.Compare(last, reached) < 0)
            _lastConsumed = reached;
    }

    /// <summary>Adds the condition that the consumed part is unchanged.</summary>
    public void AddTo(TenantBatch batch, bool listsChanges)
    {
        var (last, count) = listsChanges ? Kept : (_lastConsumed, ConsumedCount);
        var range = _isConsumed ? query.Range : query.Through(last!.Value);
        using var keys = new ExpectedKeys();
        for (var i = 0; i < count; i++)
        {
            var (key, entry) = Entries[query.IsReverse ? count - 1 - i : i];
            if (!IsDeleted(key))
                keys.Add(key.Span, query.Detail == RangeDetail.Keys ? 0 : entry.Revision);
        }

        batch.RequireRange(range, new RangeTerms(query.HasCollections, HasOneTag(range), listsChanges, query.Detail == RangeDetail.Values), keys);
    }

    /// <summary>Returns the key of a listed change on which the attempt depends; null if there is none.</summary>
    public byte[]? FindConflict(RangeChanges changes)
    {
        while (changes.MoveNext())
        {
            var key = changes.Key.ToArray();
            if ((_isConsumed || query.Compare(key, _lastConsumed!.Value) <= 0)
                && (changes.Header.Revision != 0 || !IsHidden(key) || IsHiddenLate(key)))
                return key;
        }

        return null;
    }

    /// <summary>Returns the repeated part after the listed changes, as the records of the next attempt.</summary>
    public RangeRead Update(TenantClient client, RangeChanges changes)
    {
        var (entries, changed) = (new List<KeyEntry>(ConsumedCount), new HashSet<ReadOnlyMemory<byte>>(KeyComparer.Instance));
        while (changes.MoveNext())
        {
            var (key, header) = (changes.Key.ToArray(), changes.Header);
            changed.Add(key);
            var entry = client.ToEntry(changes.Group, changes.Value, header.Revision, header.ExpireAt);
            if (header.Revision != 0)
                entries.Add(new KeyEntry(key, entry with { Kind = LogTimes.ToKeyKind(header.Kind) }));
        }

        entries.AddRange(Entries.Take(Kept.Count).Where(kept => !changed.Contains(kept.Key) && !IsDeleted(kept.Key)));
        if (changed.Count > 0)
            entries.Sort((one, other) => query.Compare(one.Key, other.Key));
        var next = new RangeRead(query) { Entries = entries, IsFetched = _isConsumed, _lastFetched = Kept.Key, BatchSize = BatchSize };
        foreach (var entry in entries.Where(entry => IsHidden(entry.Key) && !changed.Contains(entry.Key)))
            next.Hide(entry.Key, isDeleted: false);
        return next;
    }

    /// <summary>True if all keys of a range begin with the same bytes up to the end of a {tag}.</summary>
    public static bool HasOneTag(KeyRange range)
    {
        var from = range.From.Span;
        var taggedBytes = from.IndexOf((byte)'{') + KeyPartitioner.TagOf(from).Length + 2;
        return KeyPartitioner.HasTag(from) && range.Intersect(KeyRange.Prefix(range.From[..taggedBytes])) == range;
    }

    private bool IsHiddenLate(ReadOnlyMemory<byte> key) => _hiddenLate?.Contains(key) is true;

    private IAsyncEnumerator<KeyEntry>? Open(TenantClient client, ScanOptions wanted, CancellationToken cancellationToken)
    {
        var options = new ScanOptions
        {
            KeysOnly = query.Detail != RangeDetail.Values,
            IncludeCollections = query.HasCollections,
            Reverse = query.IsReverse,
            // The transaction's own deletions can use up the limit.
            Limit = _lastFetched is null ? wanted.Limit : 0,
            PageSize = wanted.PageSize,
            Timeout = wanted.Timeout,
        };
        _leftInSource = options.Limit == 0 ? long.MaxValue : options.Limit;
        var rest = query.After(_lastFetched);
        return rest.IsEmpty ? null : client.Scan(rest, options, cancellationToken).GetAsyncEnumerator(cancellationToken);
    }
}
