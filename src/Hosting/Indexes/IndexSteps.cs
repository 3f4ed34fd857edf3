using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>
/// Runs long work as short transactions, each for one page of keys. The pages shrink at conflicts, quotas and limits. Not thread-safe.
/// </summary>
internal sealed class IndexSteps(RecordStore store, CancellationToken cancellationToken)
{
    private const int FirstSize = 16, MaxSize = 512, MaxFailures = 12, MaxPageBytes = 4 << 20;

    private static readonly TimeSpan FirstPause = TimeSpan.FromMilliseconds(50), LongestPause = TimeSpan.FromSeconds(1);

    private int _size = FirstSize;

    /// <summary>True if a step also visits the keys that were written since its scan. Such steps are shorter, as they delay writers.</summary>
    public bool VisitsChangedKeys { get; init; }

    /// <summary>Returns the message of a step's failure for the whole work, whose earlier steps have taken effect.</summary>
    public static string Reword(Exception failure, string consequence) =>
        $"{failure.Message.Replace(" Nothing was changed.", "", StringComparison.Ordinal)} {consequence}";

    /// <summary>Lists all records outside a transaction.</summary>
    public IAsyncEnumerable<KeyEntry> ReadRecordsAsync() => ReadAsync(store.Keys.Records);

    /// <summary>Reads some keys outside a transaction.</summary>
    public Task<IReadOnlyList<Entry?>> GetAsync(ReadOnlyMemory<byte>[] keys) =>
        RetryAsync(() => store.Client.GetPlainAsync(keys, default, cancellationToken).AsTask());

    /// <summary>Lists the values of a range outside a transaction.</summary>
    public async IAsyncEnumerable<KeyEntry> ReadAsync(KeyRange range)
    {
        string? continuation = null;
        do
        {
            var page = await RetryAsync(() => KeyScans.ReadPageAsync(
                store.Client.Scan(range, new() { Limit = MaxSize + 1, Continuation = continuation }, cancellationToken),
                MaxSize,
                MaxPageBytes).AsTask()).ConfigureAwait(false);
            foreach (var record in page.Items.Where(item => item.Entry.Kind == KeyKind.Value))
                yield return record;
            continuation = page.Continuation;
        }
        while (continuation is not null);
    }

    /// <summary>Repeats a step until it succeeds. The step must be safe to repeat after it has taken effect.</summary>
    public async Task<T> RetryAsync<T>(Func<Task<T>> step)
    {
        var (client, pauses) = (store.Client, new Backoff(FirstPause, LongestPause));
        for (var failures = 1; ; failures++)
        {
            // The other half of the quota stays for the tenant's other calls.
            if (client.Limiter?.TimeUntilHalfFull is { Ticks: > 0 } wait)
                await client.Clock.DelayAsync(wait, cancellationToken).ConfigureAwait(false);
            try
            {
                return await step().ConfigureAwait(false);
            }
            catch (RaftKvException e) when (
                failures < MaxFailures && (e.IsOutage() || Obstacles.Of(e) == Obstacle.Throttled || (e is LimitExceededException && _size > 1)))
            {
                _size = Math.Max(_size / 2, 1);
                await client.Clock.DelayAsync(pauses.Next(), cancellationToken).ConfigureAwait(false);
            }
            catch (UnavailableException e) when (e.GetType() == typeof(UnavailableException))
            {
                throw new UnavailableException(e.Cause, Reword(e, "The earlier steps stay. Repeat the call."));
            }
        }
    }

    /// <summary>Visits all keys of a range, and returns their number. <paramref name="onCommitted"/> gets the result of each visit.</summary>
    public async Task<long> WalkAsync<T>(KeyRange range, Func<TenantTransaction, IndexStep, Task<T>> visit, Action<T> onCommitted)
    {
        var (count, continuation) = (0L, default(string));
        do
        {
            var (step, result) = await RetryAsync(() => VisitAsync(range, continuation, visit)).ConfigureAwait(false);
            onCommitted(result);
            (count, continuation) = (count + step.Count, step.Continuation);
        }
        while (continuation is not null);
        return count;
    }

    /// <summary>Reads the next page outside a transaction, so that new keys cause no conflict, and visits it in one.</summary>
    public async Task<(IndexStep Step, T Result)> VisitAsync<T>(
        KeyRange range, string? continuation, Func<TenantTransaction, IndexStep, Task<T>> visit)
    {
        var began = store.Client.Clock.GetTimestamp();
        for (var rounds = 1; ; rounds++)
        {
            var known = await store.ReadIndexesAsync(default, cancellationToken).ConfigureAwait(false);
            var options = new ScanOptions { KeysOnly = true, Limit = _size, Continuation = continuation };
            var page = await store.Client.GetPageAsync(range, options, cancellationToken).ConfigureAwait(false);
            KeyEntry[] keys = [.. page.Items.Where(item => item.Entry.Kind == KeyKind.Value)];
            var (count, attempts) = (keys.Length, 0);
            var visited = await store.Client.TransactAsync<(IndexStep, T)?>(async transaction =>
            {
                if (attempts++ > 0 && !VisitsChangedKeys)
                    keys = await KeepUnchangedAsync(keys).ConfigureAwait(false);
                // A restore changes the revisions of all keys, also that of the definitions.
                if (!known.IsSame((await store.ReadIndexesAsync(transaction).ConfigureAwait(false)).Entry))
                    return null;
                var step = new IndexStep(known.Stored, [.. keys.Select(key => key.Key)], count, page.Continuation);
                return (step, await visit(transaction, step).ConfigureAwait(false));
            }, default, cancellationToken).ConfigureAwait(false);
            if (visited is { } done)
            {
                _size = Math.Min(_size + (_size / 4) + 1, VisitsChangedKeys ? MaxSize / 4 : MaxSize);
                return done;
            }

            if (store.Client.Clock.GetElapsedTime(began) is var time && time > store.Client.Timeout)
                throw new TransactionConflictException(store.Keys.Definitions, rounds, time);
        }
    }

    /// <summary>Leaves out the keys that were written since the scan. Their writers have set all entries, so a busy key stops no step.</summary>
    private async Task<KeyEntry[]> KeepUnchangedAsync(KeyEntry[] keys)
    {
        var now = await store.Client.GetPlainAsync([.. keys.Select(key => key.Key)], default, cancellationToken).ConfigureAwait(false);
        return [.. keys.Where((key, i) => now[i]?.Revision == key.Entry.Revision)];
    }
}

/// <summary>The work of one transaction.</summary>
/// <param name="Stored">The definitions, which the transaction requires.</param>
/// <param name="Keys">The keys to visit.</param>
/// <param name="Count">Number of keys in the page, with those that need no visit.</param>
/// <param name="Continuation">Place of the next step; null after the last.</param>
internal sealed record IndexStep(StoredIndexes Stored, ReadOnlyMemory<byte>[] Keys, int Count, string? Continuation);
