using RaftKv.Engine.State;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>Decides whether a read or a write may use the stored indexes, and otherwise lets its transaction wait for a job.</summary>
/// <remarks>Invariant: no record gets a new value while a unique index that the application relies on is missing (<c>DeclaredSetTests</c>).</remarks>
internal static class IndexGate
{
    private static readonly TimeSpan FlushPause = TimeSpan.FromMilliseconds(50);

    /// <summary>Returns an index that can answer the store's type.</summary>
    /// <exception cref="IndexNotReadyException">It cannot. If a job can change that, the transaction waits for it and runs again.</exception>
    public static IndexDefinition Require(this RecordStore store, StoredIndexes stored, IndexQuery query, TenantTransaction? transaction)
    {
        var name = query.Name;
        var (index, wanted) = (stored.Find(name), store.Shape is null ? null : store.Declared?.Find(name));
        if (wanted is not null && !(index is { IsReady: true } && index.Matches(wanted.Definition)))
            throw store.Postpone(transaction, name, wanted);
        if (index is null)
            throw store.Missing(stored, name);
        if (!index.IsReady)
            throw new IndexNotReadyException(store.Keys.Prefix, name, "is not built yet: AddIndexAsync continues the build");
        var state = store.Shape?.ViewOf(index).State ?? CheckState.Passed;
        if (state == CheckState.Passed)
            return index;
        var own = wanted?.Shape == store.Shape && !index.IsSettledFor(store.Shape) ? wanted : null;
        if (state == CheckState.Presumed ? !store.Schemas.Jobs.HasAwaitedFirstCheck(store, name) : !store.AnswersInPart(index, query))
            throw store.PostponeRead(transaction, query, own, isBrief: state == CheckState.Presumed);
        // An outage can have ended the first check. A restore or version 0.5 can have removed its result.
        if (state == CheckState.Presumed || store.Shape!.ViewOf(index).IsOutdated)
            store.Schemas.Jobs.Start(store, name, own);
        return index;
    }

    public static IndexNotReadyException Missing(this RecordStore store, StoredIndexes stored, string name)
    {
        var names = stored.Indexes.Concat(store.Declared?.Indexes.Select(index => index.Definition) ?? []).Select(index => index.Name);
        return new(store.Keys.Prefix, name, "does not exist: declare it, or call AddIndexAsync. "
            + $"The set has: {string.Join(", ", names.Distinct().Take(IndexBuilder.MaxIndexes).DefaultIfEmpty("no index"))}");
    }

    /// <summary>Returns the unique indexes that the application relies on, and that would not refuse each duplicate; null for none.</summary>
    public static List<WantedIndex>? FindOpenIndexes(this RecordStore store, KnownIndexes known, bool isRewrite)
    {
        List<WantedIndex>? open = null;
        foreach (var wanted in store.Declared?.Indexes ?? [])
        {
            if (wanted.Definition.Unique)
                AddIfOpen(wanted);
        }

        foreach (var added in store.Schemas.FollowAdded(store, known.Stored))
        {
            if (!added.IsDropped)
                AddIfOpen(added);
        }

        return open;

        // A rewrite is the remedy for a failed check, so it needs only the entries.
        void AddIfOpen(WantedIndex wanted)
        {
            if (known.Stored.Find(wanted.Definition.Name) is not { IsReady: true } index || !index.Matches(wanted.Definition)
                || (!isRewrite && wanted.Shape == store.Shape && wanted.Shape.ViewOf(index).State == CheckState.Pending))
                (open ??= []).Add(wanted);
        }
    }

    /// <summary>Lets a put pass an open index only if it cannot make a new duplicate.</summary>
    public static async Task PassAsync(this RecordStore store, TenantTransaction transaction, StoredIndexes stored, WantedIndex wanted, RecordPut put)
    {
        var (keys, name) = (store.Keys, wanted.Definition.Name);
        var index = stored.Find(name) is { } found && found.Matches(wanted.Definition) ? found : null;
        var had = keys.EntryKeys([index ?? wanted.Definition], put.Key, put.Old);
        var taken = Array.FindAll(keys.EntryKeys([index ?? wanted.Definition], put.Key, put.New), entry => entry.IsUnique && !entry.IsAmong(had));
        if (taken.Length == 0)
            return;
        var head = index is { IsReady: false } ? keys.HeadOf(index.Id) : null;
        var build = head is null ? BuildState.None : BuildState.Read(head, await transaction.GetAsync(head).ConfigureAwait(false));
        if (!build.HasFailed())
            throw store.Postpone(transaction, name, wanted, goesOn: e => (e is DuplicateValueException && index?.IsReady != true)
                || (e is IndexNotReadyException && put.IsRewrite));

        // After a failed build only the duplicates lack entries. If the state cannot list them all, only corrections pass.
        var own = keys.NameOf(put.Key);
        if (build.Duplicates.Length == IndexDuplicate.MaxListed && !put.IsRewrite && !build.Duplicates.Any(d => d.Key == own || d.OtherKey == own))
            throw store.Postpone(transaction, name, wanted);
        ReadOnlyMemory<byte>[] others = [.. build.Duplicates.Where(d => d.Key != own).Select(d => keys.RecordKey(d.Key))];
        foreach (var (other, record) in others.Zip(await transaction.GetPlainAsync(others).ConfigureAwait(false)))
        {
            var held = keys.EntryKeys([index!], other, record?.Value);
            if (Array.Find(taken, entry => entry.IsAmong(held)) is { Key: not null } entry)
                throw new DuplicateValueException([store.DescribeDuplicate(entry, put.Key, put.New, keys.NameOf(other))], "Nothing was changed.");
        }
    }

    /// <summary>Lets the definition of an index wait for the end of a flush, which would remove a part of its entries.</summary>
    public static async Task RequireNoFlushAsync(this RecordStore store, TenantTransaction transaction, string name)
    {
        try
        {
            await transaction.GetAsync(LibraryKeys.FlushLock).ConfigureAwait(false);
        }
        catch (WrongValueException)
        {
            var notReady = new IndexNotReadyException(store.Keys.Prefix, name, "cannot be built during a flush: repeat the call later")
            {
                IsTemporary = true,
            };
            transaction.Prerequisite = (left, token) => left > 2 * FlushPause ? store.Client.Clock.DelayAsync(FlushPause, token) : throw notReady;
            throw notReady;
        }
    }

    private static bool AnswersInPart(this RecordStore store, IndexDefinition? index, IndexQuery query) =>
        index is not null && store.Shape!.ViewOf(index) is { State: CheckState.Partial } view && query.Avoids(index, view.UnknownDefaults);

    private static IndexNotReadyException PostponeRead(
        this RecordStore store, TenantTransaction? transaction, IndexQuery query, WantedIndex? wanted, bool isBrief) =>
        store.Postpone(transaction, query.Name, wanted, isBrief,
            goesOn: e => e is IndexNotReadyException && store.AnswersInPart(store.Cached?.Stored.Find(query.Name), query));

    public static IndexNotReadyException Postpone(
        this RecordStore store,
        TenantTransaction? transaction,
        string name,
        WantedIndex? wanted,
        bool isBrief = false,
        Func<Exception, bool>? goesOn = null)
    {
        var notReady = new IndexNotReadyException(store.Keys.Prefix, name, "is being built, or compared with its records: repeat the call later")
        {
            IsTemporary = true,
        };
        transaction?.Prerequisite = isBrief ? (left, token) => store.Schemas.Jobs.AwaitFirstCheckAsync(store, name, wanted, left, token) : WaitAsync;
        return notReady;

        async Task WaitAsync(TimeSpan left, CancellationToken cancellationToken)
        {
            var job = store.Schemas.Jobs.Start(store, name, wanted);
            // The rest of the time stays for the next attempt.
            await ((Task)job.Ended).WaitAsync(IndexJobs.LimitWait(left * 0.9), store.Client.Clock, cancellationToken)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            cancellationToken.ThrowIfCancellationRequested();
            if (!job.Ended.IsCompleted)
            {
                // The next call reads the definitions, and so reports an outage as one.
                store.Forget();
                throw job.EarlierFailure is { } earlier ? Explain(earlier) : notReady;
            }

            // The next attempt meets an outage or the quota of operations itself.
            if (await job.Ended.ConfigureAwait(false) is { } failure && goesOn?.Invoke(failure) != true
                && (failure is UnavailableException { Cause: UnavailableCause.Maintenance or UnavailableCause.Stopping }
                    || Obstacles.Of(failure) is Obstacle.None or Obstacle.Full or Obstacle.Mismatch or Obstacle.Denied))
                throw failure is UnavailableException { Cause: UnavailableCause.Stopping }
                    ? new UnavailableException(UnavailableCause.Stopping, "This instance is stopping. Nothing was changed.")
                    : Explain(failure);
        }

        IndexNotReadyException Explain(Exception failure) =>
            new(store.Keys.Prefix, name, (failure as IndexNotReadyException)?.State ?? $"cannot be built. {failure.Message.TrimEnd('.')}")
            {
                IsTemporary = failure is IndexNotReadyException { IsTemporary: true }
                    || Obstacles.Of(failure) is Obstacle.Unavailable or Obstacle.Unanswered or Obstacle.Throttled,
            };
    }
}

/// <summary>A change of a record.</summary>
/// <param name="Key">The whole key.</param>
/// <param name="Old">The JSON before; null for a new record.</param>
/// <param name="New">The JSON after.</param>
/// <param name="IsRewrite">True if a rewrite makes the change.</param>
internal readonly record struct RecordPut(byte[] Key, ReadOnlyMemory<byte>? Old, ReadOnlyMemory<byte> New, bool IsRewrite);
