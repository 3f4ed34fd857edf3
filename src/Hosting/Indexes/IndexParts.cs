using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>The entries of one moment, and for each of them the key and the content of its record.</summary>
/// <remarks>The records in <c>Together</c> are of the same moment. The others were read later.</remarks>
internal sealed record IndexPart(
    EntryRanges Ranges,
    RangeWindow Window,
    ReadOnlyMemory<byte>[] Owners,
    IReadOnlyList<Entry?> Records,
    Dictionary<ReadOnlyMemory<byte>, Entry?>? Together = null);

/// <summary>Fetches entries and their records for a <see cref="DirectIndexReader"/>.</summary>
internal sealed class IndexParts(RecordStore store, IndexQuery query, TenantClient client)
{
    private long _began;
    private TimeSpan _timeout;

    public TenantClient Client => client;

    /// <summary>The rest of the timeout of the latest read.</summary>
    public TimeSpan Left => TimeSpan.FromTicks(Math.Max(1, (_timeout - client.Clock.GetElapsedTime(_began)).Ticks));

    /// <summary>Reads up to the limit of the options.</summary>
    /// <param name="options">Options of the read.</param>
    /// <param name="expected">Records to read at the moment of the entries; null for none.</param>
    /// <param name="token">Ends the read.</param>
    public ValueTask<IndexPart> ReadAsync(ScanOptions options, ReadOnlyMemory<byte>[]? expected, CancellationToken token)
    {
        (_began, _timeout) = (client.Clock.GetTimestamp(), options.Timeout ?? client.Timeout);
        return expected is null && store.Cached is { } known && query.TryResolve(store, known.Stored, options) is { } ranges
            && CanReadApart(ranges, options)
            ? ReadApartAsync(known, ranges, options, token)
            : ReadTogetherAsync(options, expected ?? [], token);
    }

    private static RangeWindow WindowOf(EntryRanges single, Entry? entry) =>
        new(entry is { } found ? [new KeyEntry(single.Branches[0].Whole.From, found)] : [], null);

    private bool CanReadApart(EntryRanges ranges, ScanOptions options) =>
        ranges.IsSingle || options.Consistency == ReadConsistency.Stale || (ranges.Branches.Length <= 1 && store.IsInOnePartition());

    /// <summary>Uses plain reads, unless the cached definitions are outdated or the entries need several requests.</summary>
    private async ValueTask<IndexPart> ReadApartAsync(KnownIndexes known, EntryRanges ranges, ScanOptions options, CancellationToken token)
    {
        // A lagging replica could hold a half-built index, so even a stale read asks for current keys.
        var (found, records) = ranges.IsSingle
            ? await GetSingleAsync(ranges, token).ConfigureAwait(false)
            : (await TryScanAsync(ranges, options, token).ConfigureAwait(false), null);
        if (found is { } window)
        {
            var owners = OwnersOf(window);
            records ??= await client.GetPlainAsync([.. owners, store.Keys.Definitions], new() { Timeout = Left }, token).ConfigureAwait(false);
            if (known.IsSame(records[^1]) && CanReadApart(ranges, options))
                return new IndexPart(ranges, window, owners, records);
        }

        return await ReadTogetherAsync(options, [], token).ConfigureAwait(false);
    }

    /// <summary>Reads a unique entry. A follower guesses its record, so that one request can also return that record and the definitions.</summary>
    private async ValueTask<(RangeWindow? Window, IReadOnlyList<Entry?>? Records)> GetSingleAsync(EntryRanges single, CancellationToken token)
    {
        var (key, options) = (single.Branches[0].Whole.From, new ReadOptions { Timeout = Left });
        // Over several partitions, that request would be a transaction, and a wrong guess would make it depend on another group.
        if (!store.IsInOnePartition() || !client.TryGuess(key.Span, out var guess))
            return (WindowOf(single, await client.GetAsync(key, options, token).ConfigureAwait(false)), null);
        var guessed = OwnersOf(WindowOf(single, guess));
        var read = await client.GetPlainAsync([key, .. guessed, store.Keys.Definitions], options, token).ConfigureAwait(false);
        var window = WindowOf(single, read[0]);
        return (window, OwnersOf(window).SequenceEqual(guessed, KeyComparer.Instance) ? [.. read.Skip(1)] : null);
    }

    /// <summary>Returns null if a partition has answered in pieces, as it does for long entries or from a slow disk.</summary>
    private async ValueTask<RangeWindow?> TryScanAsync(EntryRanges ranges, ScanOptions options, CancellationToken token)
    {
        var listing = new ScanOptions { Reverse = options.Reverse, Limit = options.Limit + 1 };
        var windows = new RangeWindow[ranges.Branches.Length];
        for (var i = 0; i < windows.Length; i++)
        {
            var scan = client.Scan(ranges.Branches[i].Rest, listing with { PageSize = listing.Limit, Timeout = Left }, token);
            var page = await KeyScans.ReadPageAsync(scan, options.Limit).ConfigureAwait(false);
            if (scan.HasLaterPages && options.Consistency != ReadConsistency.Stale)
                return null;
            windows[i] = page.Continuation is null ? new(page.Items, null) : new(page.Items, page.Items[^1].Key);
        }

        return ranges.Merge(windows, options.Limit);
    }

    /// <summary>
    /// Reads the entries at one moment with the records of the previous round. A transaction that followed its entries to their records would
    /// repeat at each new record, and never end in a busy index.
    /// </summary>
    private async ValueTask<IndexPart> ReadTogetherAsync(ScanOptions options, ReadOnlyMemory<byte>[] expected, CancellationToken token)
    {
        var (ranges, window, values) = await client.ReadAtOneMomentAsync(async transaction =>
        {
            var found = await new TransactionIndexReader(store, query, transaction).ResolveAsync(options).ConfigureAwait(false);
            var windows = new RangeWindow[found.Branches.Length];
            var reserve = TenantTransaction.MaxRangeKeys / 4;
            for (var i = 0; i < windows.Length; i++)
            {
                // All branches together must stay within the limit of a transaction. The reserve lets a few long ones fill the page.
                var share = TenantTransaction.MaxRangeKeys / 2 / windows.Length;
                var size = Math.Min(options.Limit + 1, share + reserve);
                windows[i] = found.IsSingle
                    ? WindowOf(found, await transaction.GetAsync(found.Branches[i].Whole.From).ConfigureAwait(false))
                    : await transaction.ReadWindowAsync(found.Branches[i].Rest, options with { Limit = size }).ConfigureAwait(false);
                reserve -= Math.Clamp(windows[i].Entries.Count - share, 0, reserve);
            }

            return (found, found.Merge(windows, options.Limit), await transaction.GetPlainAsync(expected).ConfigureAwait(false));
        }, new RequestOptions { Timeout = Left }, token).ConfigureAwait(false);
        var together = expected.Zip(values).DistinctBy(pair => pair.First, KeyComparer.Instance).ToDictionary(KeyComparer.Instance);
        var owners = OwnersOf(window);
        var others = Array.FindAll(owners, owner => !together.ContainsKey(owner));
        var later = new Queue<Entry?>(await client.GetPlainAsync(others, new() { Timeout = Left }, token).ConfigureAwait(false));
        var records = Array.ConvertAll(owners, owner => together.TryGetValue(owner, out var record) ? record : later.Dequeue());
        return new IndexPart(ranges, window, owners, records, together);
    }

    private ReadOnlyMemory<byte>[] OwnersOf(RangeWindow window)
    {
        var owners = new ReadOnlyMemory<byte>[window.Entries.Count];
        for (var i = 0; i < owners.Length; i++)
            owners[i] = store.Keys.OwnerOf(window.Entries[i].Entry);
        return owners;
    }
}
