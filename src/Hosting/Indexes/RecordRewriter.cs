using System.Text.Json;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>Returns the new JSON of a record.</summary>
internal delegate ReadOnlyMemory<byte> RecordConversion(KeyEntry record);

/// <summary>The position of a rewrite. Persisted as JSON.</summary>
/// <param name="Continuation">Place of the next step; null after the last.</param>
/// <param name="Records">Number of records that the rewrite has passed.</param>
/// <param name="Changed">Number of records that it has written.</param>
internal sealed record RewriteState(string? Continuation, long Records, long Changed);

/// <summary>Converts the records of a set. An object serves one call; any number of them can work on one version.</summary>
/// <remarks>Invariant: a step commits its records with its position, so a version converts no record twice (<c>RewriteTests</c>).</remarks>
internal sealed class RecordRewriter(RecordStore store, CancellationToken cancellationToken)
{
    private const string Stopped = "The rewrite has stopped. Its earlier steps stay, and the next call continues it.";

    private static readonly WriteOptions Options = new() { KeepExpiry = true };

    private readonly IndexSteps _steps = new(store, cancellationToken) { VisitsChangedKeys = true };

    public async Task<RewriteReport> RewriteAsync(int version, RecordConversion convert, IProgress<RewriteReport>? progress)
    {
        var key = store.Keys.RewriteOf(version);
        // This read is not repeated, so that an outage at the start ends the call after one timeout.
        var state = Read(key, await store.Client.GetAsync(key, default(ReadOptions), cancellationToken).ConfigureAwait(false));
        try
        {
            while (state is not { Continuation: null })
            {
                state = await _steps.RetryAsync(() => StepAsync(key, convert)).ConfigureAwait(false);
                if (state is not null)
                    progress?.Report(Describe(state));
            }

            return Describe(state);
        }
        catch (DuplicateValueException e)
        {
            throw new DuplicateValueException(e.Duplicates, Stopped);
        }
        catch (QuotaExceededException e)
        {
            throw new QuotaExceededException(IndexSteps.Reword(e, Stopped)) { Quota = e.Quota, Limit = e.Limit };
        }
    }

    /// <summary>Stores the records that an index would miss as the store's type writes them. Their writer can be a later version.</summary>
    public Task NormalizeAsync(string name, RecordConversion writeAgain) => _steps.WalkAsync(
        store.Keys.Records,
        (transaction, step) => ConvertAsync(transaction, step, record =>
            step.Stored.Find(name) is { } index && store.Shape!.ViewOf(index).FindMismatch(record.Entry.Value) is not null
                ? UnknownMembers.Keep(store.Shape!.Type, record.Entry.Value, writeAgain(record)) : record.Entry.Value),
        _ => { });

    private static RewriteReport Describe(RewriteState state) =>
        new() { Records = state.Records, Changed = state.Changed, IsComplete = state.Continuation is null };

    private static RewriteState? Read(byte[] key, Entry? stored) =>
        stored is { } entry ? IndexJson.Read(key, entry, IndexJson.Default.RewriteState, static _ => true) : null;

    private async Task<RewriteState?> StepAsync(byte[] key, RecordConversion convert)
    {
        var start = await store.Client.GetAsync(key, default(ReadOptions), cancellationToken).ConfigureAwait(false);
        var state = Read(key, start);
        return state is { Continuation: null } ? state
            : (await _steps.VisitAsync(store.Keys.Records, state?.Continuation, ConvertPageAsync).ConfigureAwait(false)).Result;

        async Task<RewriteState?> ConvertPageAsync(TenantTransaction transaction, IndexStep step)
        {
            // Another caller has taken this step, or a restore has undone earlier ones.
            if (await transaction.GetAsync(key).ConfigureAwait(false) is var current && current?.Revision != start?.Revision)
                return Read(key, current);
            var changed = await ConvertAsync(transaction, step, convert).ConfigureAwait(false);
            var next = new RewriteState(step.Continuation, (state?.Records ?? 0) + step.Count, (state?.Changed ?? 0) + changed);
            transaction.Put(key, JsonSerializer.SerializeToUtf8Bytes(next, IndexJson.Default.RewriteState));
            return next;
        }
    }

    private async Task<int> ConvertAsync(TenantTransaction transaction, IndexStep step, RecordConversion convert)
    {
        var changes = step.Keys.Zip(await transaction.GetPlainAsync(step.Keys).ConfigureAwait(false)).Where(pair => pair.Second is not null)
            .Select(pair => (Key: pair.First, Old: pair.Second!.Value.Value, New: convert(new(pair.First, pair.Second.Value))))
            .Where(change => !change.New.Span.SequenceEqual(change.Old.Span)).ToList();
        var versions = changes.SelectMany(change => new[] { (change.Key, change.Old), (change.Key, change.New) });
        await store.FetchUniqueEntriesAsync(transaction, step.Stored, versions).ConfigureAwait(false);
        foreach (var (key, _, value) in changes)
            await store.WriteAsync(transaction, key.ToArray(), value, Options, isRewrite: true).ConfigureAwait(false);
        return changes.Count;
    }
}
