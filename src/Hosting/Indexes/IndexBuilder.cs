using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>Adds, builds and drops indexes. An object serves one call; any number of them can work on one index.</summary>
/// <remarks>Invariant: each record before the stored position has its entry, unless the state lists duplicates (<c>IndexBuildTests</c>).</remarks>
internal sealed class IndexBuilder(RecordStore store, CancellationToken cancellationToken)
{
    public const int MaxFields = 16, MaxIndexes = 64, MaxNameLength = 100;

    private readonly IndexSteps _steps = new(store, cancellationToken);

    private RecordKeys Keys => store.Keys;

    public async Task AddAsync(IndexDefinition wanted, IProgress<IndexDescription>? progress)
    {
        var index = await store.Client.TransactAsync(tx => DefineAsync(tx, wanted), default, cancellationToken).ConfigureAwait(false);
        while (!index.IsReady)
        {
            (index, var state) = await _steps.RetryAsync(() => StepAsync(index)).ConfigureAwait(false);
            store.Forget();
            progress?.Report(index.Describe(Keys.Prefix, state));
            if (state.HasFailed())
                throw new DuplicateValueException(state.Duplicates, "The index is not ready: correct the records, and add it again.");
        }
    }

    public async Task<bool> DropAsync(string name)
    {
        var (existed, rest) = await store.Client.TransactAsync(async transaction =>
        {
            var stored = (await store.ReadIndexesAsync(transaction).ConfigureAwait(false)).Stored;
            if (stored.Find(name) is null)
                return (false, stored);
            stored = stored with { Indexes = Array.FindAll(stored.Indexes, index => index.Name != name) };
            transaction.Put(Keys.Definitions, stored.ToBytes());
            return (true, stored);
        }, default, cancellationToken).ConfigureAwait(false);
        store.Forget();
        await store.RemoveDroppedAsync(_steps, rest).ConfigureAwait(false);
        return existed;
    }

    private async Task<IndexDefinition> DefineAsync(TenantTransaction transaction, IndexDefinition wanted)
    {
        var stored = (await store.ReadIndexesAsync(transaction).ConfigureAwait(false)).Stored;
        if (stored.Find(wanted.Name) is { } index)
        {
            if (!index.Matches(wanted))
                throw new InvalidOperationException($"The index {index.Name} of the records '{Keys.Prefix}' exists with other properties, types "
                    + "or options. Give the new index another name, or drop the old one first.");
            var head = Keys.HeadOf(index.Id);
            if (!index.IsReady && BuildState.Read(head, await transaction.GetAsync(head).ConfigureAwait(false)).HasFailed())
                transaction.Delete(head);
            return index;
        }

        if (stored.Indexes.Length >= MaxIndexes)
            throw new LimitExceededException($"The records '{Keys.Prefix}' have the limit of {MaxIndexes} indexes. Nothing was changed.");
        // An id has keys if the definitions were deleted by hand. This read also refuses a cluster whose feature level has no ranges.
        var id = stored.NextId;
        while ((await transaction.GetPageAsync(KeyRange.Prefix(Keys.HeadOf(id)), new() { Limit = 1 }).ConfigureAwait(false)).Items.Count > 0)
            id++;
        var added = wanted with { Id = id };
        transaction.Put(Keys.Definitions, (stored with { NextId = id + 1, Indexes = [.. stored.Indexes, added] }).ToBytes());
        return added;
    }

    private async Task<(IndexDefinition, BuildState)> StepAsync(IndexDefinition built)
    {
        var head = Keys.HeadOf(built.Id);
        var start = await store.Client.GetAsync(head, default(ReadOptions), cancellationToken).ConfigureAwait(false);
        return (await _steps.VisitAsync(Keys.Records, BuildState.Read(head, start).Continuation, IndexPageAsync).ConfigureAwait(false)).Result;

        async Task<(IndexDefinition, BuildState)> IndexPageAsync(TenantTransaction transaction, IndexStep step)
        {
            if (step.Stored.Find(built.Name) is not { } index || index.Id != built.Id || !index.Matches(built))
                throw new IndexNotReadyException(Keys.Prefix, built.Name, "was dropped during its build");
            var current = await transaction.GetAsync(head).ConfigureAwait(false);
            var state = BuildState.Read(head, current);
            // Another builder has taken this step.
            if (index.IsReady || state.HasFailed() || current?.Revision != start?.Revision)
                return (index, state);
            var (_, duplicates) = await store.CheckRecordsAsync(transaction, step.Keys, [index], repair: true).ConfigureAwait(false);
            state = new(step.Continuation, state.Records + step.Count, [.. state.Duplicates.Concat(duplicates).Take(IndexDuplicate.MaxListed)]);
            transaction.Put(head, state.ToBytes());
            if (state.Continuation is not null || state.HasFailed())
                return (index, state);
            var ready = index with { IsReady = true };
            var stored = step.Stored with { Indexes = [.. step.Stored.Indexes.Select(other => other.Id == ready.Id ? ready : other)] };
            transaction.Put(Keys.Definitions, stored.ToBytes());
            return (ready, state);
        }
    }
}
