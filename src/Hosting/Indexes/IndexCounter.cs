using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>Counts the records in the ranges of an index, outside a transaction. An object serves one call.</summary>
/// <remarks>Invariant: a count of up to <see cref="MaxOfOneMoment"/> lasting entries shows one moment (<c>IndexLoadTests</c>).</remarks>
internal sealed class IndexCounter(RecordStore store, IndexQuery query, ReadOptions options, CancellationToken token)
{
    /// <summary>A transaction can read so many entries, and those that are added meanwhile.</summary>
    private const int MaxOfOneMoment = 40_000;

    /// <summary>Even a small quota of operations allows reading the records of so many entries at once.</summary>
    private const int FewEntries = 100;

    /// <summary>A request that times out knows the cause, so it may fail first.</summary>
    private static readonly TimeSpan Grace = TimeSpan.FromMilliseconds(100);

    private static readonly TimeSpan LongestTimer = TimeSpan.FromDays(49);

    private readonly TenantClient _client = store.Client.AdmitOnce(options.Timeout);
    private readonly TenantClient _paced = store.Client.Pin();
    private readonly long _began = store.Client.Clock.GetTimestamp();
    private CancellationToken _token;

    /// <summary>The rest of the caller's timeout; null if it has given none.</summary>
    private TimeSpan? Left => options.Timeout - _client.Clock.GetElapsedTime(_began) is not { } left ? null
        : left > TimeSpan.Zero ? left : throw TimedOut();

    // A lagging replica could hold a half-built index, so even a stale count asks for current keys.
    private ReadOptions Current => new() { Timeout = Left };

    /// <summary>Counts. A given timeout is for the whole call, and the default one for each request, so that a range can have any length.</summary>
    public async ValueTask<long> CountAsync()
    {
        // A walk over pages gives each page the timeout of the first.
        using var timer = options.Timeout is { } limit && limit < LongestTimer ? new CancellationTokenSource(limit + Grace, _client.Clock) : null;
        using var linked = timer is null ? null : CancellationTokenSource.CreateLinkedTokenSource(token, timer.Token);
        _token = linked?.Token ?? token;
        try
        {
            return await CountWithCurrentIndexAsync().ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (linked is { IsCancellationRequested: true })
        {
            token.ThrowIfCancellationRequested();
            throw TimedOut();
        }
    }

    private static UnavailableException TimedOut() => new(UnavailableCause.Other, "The range of the index was not counted within the timeout.");

    private async ValueTask<long> CountWithCurrentIndexAsync()
    {
        for (var rounds = 1; ; rounds++)
        {
            var (known, ranges) = await ResolveAsync().ConfigureAwait(false);
            var count = await CountAsync(ranges).ConfigureAwait(false);
            if (known.IsSame(await _client.GetAsync(store.Keys.Definitions, Current, _token).ConfigureAwait(false)))
                return count;
            store.Forget();
            if (_client.Clock.GetElapsedTime(_began) is var time && time > (options.Timeout ?? _client.Timeout))
                throw new TransactionConflictException(store.Keys.Definitions, rounds, time);
        }
    }

    private async ValueTask<(KnownIndexes, EntryRanges)> ResolveAsync() =>
        store.Cached is { } known && query.TryResolve(store, known.Stored, default) is { } ranges
            ? (known, ranges)
            : await ReadAtOneMomentAsync(async transaction => (await store.ReadIndexesAsync(transaction).ConfigureAwait(false),
                await new TransactionIndexReader(store, query, transaction).ResolveAsync(default).ConfigureAwait(false))).ConfigureAwait(false);

    private async ValueTask<long> CountAsync(EntryRanges ranges)
    {
        var pages = await CountEntriesAsync(ranges).ConfigureAwait(false);
        var entries = pages.Sum(static page => page.Count);
        var needsOneMoment = entries <= MaxOfOneMoment && options.Consistency != ReadConsistency.Stale;
        var isLasting = pages.TrueForAll(static page => page.IsLasting);
        // Equal answers have equal revisions, so no group has applied an entry between them.
        if (!ranges.MayRepeat && isLasting
            && (pages.Count <= 1 || !needsOneMoment || pages.SequenceEqual(await CountEntriesAsync(ranges).ConfigureAwait(false))))
            return entries;
        var time = isLasting ? Left : ((Left ?? _client.Timeout) / 2) + TimeSpan.FromTicks(1);
        try
        {
            // A transaction cannot wait long for the quota, so it reads at most the records of a second.
            var quota = isLasting || entries <= FewEntries ? 0 : await _client.ReadOperationsPerSecondAsync(_token).ConfigureAwait(false);
            if (needsOneMoment)
                return await ReadAtOneMomentAsync(tx => new TransactionIndexReader(store, query, tx).CountAsync(quota).AsTask(), time)
                    .ConfigureAwait(false);
        }
        catch (LimitExceededException)
        {
            // The entries or their records are too much for one transaction.
        }
        catch (RaftKvException e) when (!isLasting && e.IsOutage())
        {
            // No reservation stops expiries, and they must not fail a count. The scan gets the other half of the timeout.
        }

        return await CountOwnersAsync(ranges).ConfigureAwait(false);
    }

    private async ValueTask<List<CountedPage>> CountEntriesAsync(EntryRanges ranges)
    {
        var pages = new List<CountedPage>();
        foreach (var branch in ranges.Branches)
            pages.AddRange(await _client.CountPagesAsync(branch.Whole, valuesOnly: true, Current, _token).ConfigureAwait(false));
        return pages;
    }

    /// <summary>Lists the entries page by page, and counts each of their live records once.</summary>
    private async ValueTask<long> CountOwnersAsync(EntryRanges ranges)
    {
        var (owners, stale) = (new ListedRecords(), new StaleEntries());
        var listing = new ScanOptions { PageSize = ScanOptions.DefaultPageSize, Timeout = Left };
        var isDoubtful = store.MayOutliveRecord(TimeSpan.Zero);
        var part = _client.Admission is null ? listing.PageSize : FewEntries;
        foreach (var branch in ranges.Branches)
        {
            await foreach (var page in _client.Scan(branch.Whole, listing, _token).Chunk(part).ConfigureAwait(false))
            {
                var expired = await FindExpiredAsync(ranges.Index, Array.FindAll(page, entry => isDoubtful(entry.Entry))).ConfigureAwait(false);
                await stale.TryDeleteAsync(_client, expired, Left ?? _client.Timeout, _token).ConfigureAwait(false);
                foreach (var entry in page.ExceptBy(expired.Select(static entry => entry.Key), static entry => entry.Key, KeyComparer.Instance))
                    owners.Add(store.Keys.OwnerOf(entry.Entry));
            }
        }

        return owners.Count;
    }

    private async ValueTask<List<KeyEntry>> FindExpiredAsync(IndexDefinition index, KeyEntry[] entries)
    {
        try
        {
            var owners = Array.ConvertAll(entries, entry => store.Keys.OwnerOf(entry.Entry));
            var records = await _paced.SendPageAsync(isLater: owners.Length > 0, () => _paced.GetPlainAsync(owners, Current, _token), Left, _token)
                .ConfigureAwait(false);
            return [.. entries.Where((entry, i) => !store.Keys.IsHit(index, entry, records[i]))];
        }
        catch (LimitExceededException) when (entries.Length > 1)
        {
            var first = await FindExpiredAsync(index, entries[..(entries.Length / 2)]).ConfigureAwait(false);
            return [.. first, .. await FindExpiredAsync(index, entries[(entries.Length / 2)..]).ConfigureAwait(false)];
        }
    }

    private Task<T> ReadAtOneMomentAsync<T>(Func<TenantTransaction, Task<T>> read, TimeSpan? time = null) =>
        _client.ReadAtOneMomentAsync(read, new RequestOptions { Timeout = time ?? Left }, _token);
}
