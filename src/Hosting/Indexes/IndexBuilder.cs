using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>Adds, builds, replaces and drops indexes. An object serves one call; any number of them can work on one index.</summary>
/// <remarks>Invariant: each record before the stored position has its entries, unless the state lists duplicates (<c>IndexBuildTests</c>).</remarks>
internal sealed class IndexBuilder(RecordStore store, CancellationToken cancellationToken)
{
    public const int MaxFields = 16, MaxIndexes = 64, MaxNameLength = 100;

    /// <summary>Ends the name of an index that is built to replace another one.</summary>
    public const string SuccessorSuffix = " (rebuild)";

    /// <summary>From this feature level on, no node refuses the definitions of an index on a list.</summary>
    private const int ListLevel = 6;

    private readonly IndexSteps _steps = new(store, cancellationToken);

    private RecordKeys Keys => store.Keys;

    /// <summary>Makes an index ready, and lets it answer the store's type.</summary>
    public async Task<IndexDefinition> AddAsync(IndexDefinition wanted, IProgress<IndexDescription>? progress)
    {
        var known = await ReadAsync().ConfigureAwait(false);
        if (known.Stored.Find(wanted.Name + SuccessorSuffix)?.Matches(wanted) == true && known.Stored.Find(wanted.Name) is { } old)
            return await ReplaceAsync(old, wanted, progress).ConfigureAwait(false);
        var index = await BuildAsync(known, wanted, progress).ConfigureAwait(false);
        if (index.IsSettledFor(store.Shape) || await store.CheckAsync(index, cancellationToken).ConfigureAwait(false) is not { } mismatch)
            return index;
        return (await ReadAsync().ConfigureAwait(false)).Stored.FindSame(index)?.IsSettledFor(store.Shape) == true ? index
            : index.CanYieldTo(wanted) ? await ReplaceAsync(index, wanted, progress).ConfigureAwait(false)
            : throw new IndexNotReadyException(Keys.Prefix, wanted.Name, mismatch);
    }

    /// <summary>Builds an index again, as it is declared, or else with the present rules of the store's type.</summary>
    public async Task RebuildAsync(string name, IProgress<IndexDescription>? progress)
    {
        var stored = (await ReadAsync().ConfigureAwait(false)).Stored;
        var old = stored.Find(name) ?? throw store.Missing(stored, name);
        var wanted = store.Declared?.Find(name)?.Definition
            ?? old with { Fields = Array.ConvertAll(old.Fields, field => store.Shape!.FindProperty(field.Path)?.Field ?? field) };
        await RemoveLeftoversAsync(stored).ConfigureAwait(false);
        await ReplaceAsync(old, wanted, progress).ConfigureAwait(false);
    }

    public Task<bool> DropAsync(string name) =>
        ShrinkAsync(stored => stored.Without(index => index.Name == name || index.Name == name + SuccessorSuffix).WithAbandoned(name, false));

    /// <summary>Deletes the entries that an interrupted drop or rebuild has left.</summary>
    public async Task RemoveLeftoversAsync(StoredIndexes? stored = null)
    {
        try
        {
            await store.RemoveDroppedAsync(_steps, stored ?? (await ReadAsync().ConfigureAwait(false)).Stored).ConfigureAwait(false);
        }
        catch (RaftKvException e) when (Obstacles.Of(e) == Obstacle.Denied)
        {
            // A token that only reads leaves them to other instances.
        }
    }

    private ValueTask<KnownIndexes> ReadAsync() => store.ReadIndexesAsync(default, cancellationToken);

    /// <summary>Stores fewer indexes, and deletes the entries of the others. Returns false if their number stays.</summary>
    private async Task<bool> ShrinkAsync(Func<StoredIndexes, StoredIndexes> shrink)
    {
        var (hasShrunk, rest) = await store.ChangeAsync(async transaction =>
        {
            var stored = (await store.ReadIndexesAsync(transaction).ConfigureAwait(false)).Stored;
            var next = shrink(stored);
            if (next != stored)
                transaction.Put(Keys.Definitions, next.ToBytes());
            return (next.Indexes.Length < stored.Indexes.Length, next);
        }, cancellationToken).ConfigureAwait(false);
        await store.RemoveDroppedAsync(_steps, rest).ConfigureAwait(false);
        return hasShrunk;
    }

    /// <summary>The old index answers and refuses duplicates until its successor takes its name.</summary>
    private async Task<IndexDefinition> ReplaceAsync(IndexDefinition old, IndexDefinition wanted, IProgress<IndexDescription>? progress)
    {
        var known = await _steps.RetryAsync(() => ReadAsync().AsTask()).ConfigureAwait(false);
        if (known.Stored.FindSame(old) is null)
            return await AddAsync(wanted, progress).ConfigureAwait(false);
        var successor = wanted with { Name = old.Name + SuccessorSuffix };
        try
        {
            successor = await BuildAsync(known, successor, progress).ConfigureAwait(false);
        }
        catch (DuplicateValueException e)
        {
            await ShrinkAsync(stored => stored.Without(index => index.Name == successor.Name)).ConfigureAwait(false);
            throw new DuplicateValueException(e.Duplicates, "The old index stays: correct the records, and repeat the call.");
        }

        var mismatch = await store.CheckAsync(successor, cancellationToken).ConfigureAwait(false);
        await _steps.RetryAsync(() => ShrinkAsync(stored => stored.FindSame(successor) is not { IsReady: true } ready ? throw Dropped(old)
            : ready.Name == old.Name ? stored
            : stored.Without(index => index.Name == old.Name).With(ready with { Name = old.Name }))).ConfigureAwait(false);
        return mismatch is null ? successor with { Name = old.Name } : throw new IndexNotReadyException(Keys.Prefix, old.Name, mismatch);
    }

    private async Task<IndexDefinition> BuildAsync(KnownIndexes known, IndexDefinition wanted, IProgress<IndexDescription>? progress)
    {
        var existing = known.Stored.Find(wanted.Name);
        if (existing is { IsReady: true } && existing.Matches(wanted))
            return existing;
        var (isEmpty, shortage) = (false, default(QuotaExceededException));
        if (existing is null)
        {
            await RequireLevelAsync(wanted).ConfigureAwait(false);
            isEmpty = await _steps.RetryAsync(() => store.IsEmptyAsync(cancellationToken)).ConfigureAwait(false);
            shortage = isEmpty ? null : await store.FindShortageAsync(_steps, known, wanted, cancellationToken).ConfigureAwait(false);
        }

        var index = await store.Client.SendPageAsync<IndexDefinition>(
            isLater: true, () => new(store.ChangeAsync(tx => DefineAsync(tx, wanted, isEmpty, shortage), cancellationToken)), null, cancellationToken)
            .ConfigureAwait(false);
        if (isEmpty && index.IsReady)
            progress?.Report(index.Describe(Keys.Prefix, BuildState.None));
        try
        {
            while (!index.IsReady)
            {
                (index, var state) = await _steps.RetryAsync(() => StepAsync(index)).ConfigureAwait(false);
                if (index.IsReady)
                    store.Forget();
                progress?.Report(index.Describe(Keys.Prefix, state));
                if (state.HasFailed())
                    throw state.ToException();
            }

            return index;
        }
        catch (QuotaExceededException e) when (Obstacles.Of(e) == Obstacle.Full)
        {
            // Other writes have taken the room, or one partition lacks it. A half-built index would keep the tenant full.
            var isMissed = index.Unique && !index.Name.EndsWith(SuccessorSuffix, StringComparison.Ordinal);
            await _steps.RetryAsync(() => ShrinkAsync(stored => stored.FindSame(index) is { IsReady: false }
                ? stored.Without(other => other.Id == index.Id).WithAbandoned(index.Name, isMissed) : stored)).ConfigureAwait(false);
            var message = $"The index {wanted.Name} of the records '{Keys.Prefix}' was removed again, because its build has filled a partition's "
                + $"share of {e.Limit} in the quota {e.Quota}. Raise the quota, or delete data.";
            throw new QuotaExceededException(message) { Quota = e.Quota, Limit = e.Limit };
        }
    }

    private Task RequireLevelAsync(IndexDefinition wanted) =>
        wanted.ListField < 0 ? Task.CompletedTask : store.RequireLevelAsync(ListLevel, "An index on a list", cancellationToken);

    private async Task<IndexDefinition> DefineAsync(TenantTransaction transaction, IndexDefinition wanted, bool wasEmpty, Exception? shortage)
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

        await store.RequireNoFlushAsync(transaction, wanted.Name).ConfigureAwait(false);
        // The shortage counts only here, because the entries of another builder could have caused it.
        if (shortage is not null)
            throw shortage;
        if (stored.Indexes.Length >= MaxIndexes)
            throw new LimitExceededException($"The records '{Keys.Prefix}' have the limit of {MaxIndexes} indexes. Nothing was changed.");
        // An id has keys if the definitions were deleted by hand. This read also refuses a cluster whose feature level has no ranges.
        var id = stored.NextId;
        while (await HasKeysAsync(KeyRange.Prefix(Keys.HeadOf(id))).ConfigureAwait(false))
            id++;
        var added = wanted with { Id = id, IsReady = wasEmpty && !await HasKeysAsync(Keys.Records).ConfigureAwait(false) };
        var state = added.IsReady ? CheckState.Passed : CheckState.Pending;
        added = added with { IsFolded = added.IgnoreCase, Checks = store.Shape is { } shape ? [shape.ViewOf(wanted).CreateCheck(0, state)] : [] };
        stored = stored.WithAbandoned(added.Name, false);
        if (added.IsReady)
            transaction.Put(Keys.HeadOf(id), BuildState.None.ToBytes());
        transaction.Put(Keys.Definitions, (stored with { NextId = id + 1, Indexes = [.. stored.Indexes, added] }).ToBytes());
        return added;

        async Task<bool> HasKeysAsync(KeyRange range) =>
            (await transaction.GetPageAsync(range, new() { Limit = 1 }).ConfigureAwait(false)).Items.Count > 0;
    }

    private IndexNotReadyException Dropped(IndexDefinition index) => new(Keys.Prefix, index.Name, "was dropped during its build");

    private async Task<(IndexDefinition, BuildState)> StepAsync(IndexDefinition built)
    {
        var head = Keys.HeadOf(built.Id);
        var start = await store.Client.GetAsync(head, default(ReadOptions), cancellationToken).ConfigureAwait(false);
        return (await _steps.VisitAsync(Keys.Records, BuildState.Read(head, start).Continuation, IndexPageAsync).ConfigureAwait(false)).Result;

        async Task<(IndexDefinition, BuildState)> IndexPageAsync(TenantTransaction transaction, IndexStep step)
        {
            var index = step.Stored.FindSame(built) ?? throw Dropped(built);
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
            transaction.Put(Keys.Definitions, step.Stored.With(ready).ToBytes());
            return (ready, state);
        }
    }
}
