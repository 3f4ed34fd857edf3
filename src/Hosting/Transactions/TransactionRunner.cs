using System.Runtime.ExceptionServices;
using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Requests;
using static RaftKv.Hosting.Requests.TenantClient;

namespace RaftKv.Hosting.Transactions;

/// <summary>Runs the delegate of an interactive transaction until its reads are current, and commits its writes.</summary>
internal static class TransactionRunner
{
    /// <summary>Limits the memory for the guards that a process has met, if its sets have drawn prefixes.</summary>
    private const int MaxGuardedSets = 10_000;

    /// <summary>A read has the deadline of its transaction, and fails a moment later. Its exception has the true cause.</summary>
    private static readonly TimeSpan ReadGrace = TimeSpan.FromMilliseconds(250);

    /// <summary>Transaction whose delegate the current code runs in.</summary>
    private static readonly AsyncLocal<TenantTransaction?> s_current = new();

    public static async Task<T> TransactAsync<T>(
        this TenantClient client,
        Func<TenantTransaction, Task<T>> action,
        RequestOptions options = default,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(action);
        if (s_current.Value is { HasEnded: false })
            throw new InvalidOperationException(
                "Transactions cannot be nested: the inner one would take effect even if the outer one failed. Use the delegate's own transaction. "
                + "Each write of a record set is a transaction, so call it as records.In(tx).PutAsync(...).");
        client = client.AdmitOnce(options.Timeout);
        using var retry = new TransactionRetry(client, TenantChecks.Nanoseconds(options.Timeout, client.Timeout));
        TransactionSnapshot? snapshot = null;
        var reserves = false;
        while (true)
        {
            cancellationToken.ThrowIfCancellationRequested();
            var transaction = new TenantTransaction(client, client.Limits, retry, snapshot, cancellationToken);
            var (result, failure) = await AttemptAsync(action, transaction, retry, cancellationToken).ConfigureAwait(false);
            if (transaction.Prerequisite is { } wait)
            {
                retry.Release();
                await wait(retry.LeftUntilCommit, cancellationToken).ConfigureAwait(false);
                retry.Restart();
                snapshot = null;
                continue;
            }

            var commits = failure is null && transaction.HasWrites;
            ReadOnlyMemory<byte>? changed = null;
            if (commits)
            {
                try
                {
                    changed = await client.CommitAsync(transaction, options, retry, cancellationToken).ConfigureAwait(false);
                }
                catch (QuotaExceededException e) when (transaction.CanSaveRoom && Obstacles.Of(e) == Obstacle.Full)
                {
                    retry.Release();
                    retry.Restart();
                    (retry.IsTenantFull, snapshot) = (true, null);
                    continue;
                }
            }
            else if (!transaction.IsOfOneMoment)
            {
                // The delegate's result or exception can come from reads of different moments. The next run starts with a consistent view.
                snapshot = await client.ReadTogetherAsync(transaction, retry, cancellationToken).ConfigureAwait(false);
                changed = transaction.FindChange(snapshot);
            }

            if (changed is not { } key)
            {
                failure?.Throw();
                return result;
            }

            // Without writes, the snapshot usually lets the second attempt succeed. So does that of a reserved range, whose keys can only
            // have expired: another reservation would let new keys in first.
            reserves = commits || (retry.HasConflicted && !(reserves && snapshot!.Ranges.Count > 0));
            await retry.WaitAsync(key, reserves ? transaction.Footprint : null, cancellationToken).ConfigureAwait(false);
            if (reserves)
                // Reads all keys at once, which leaves little time for another change.
                snapshot = transaction.ReadCount > 1
                    ? await client.ReadTogetherAsync(transaction, retry, cancellationToken).ConfigureAwait(false)
                    : null;
        }
    }

    /// <summary>Runs a transaction without writes. Like any other read, it may run inside the delegate of another transaction.</summary>
    public static async Task<T> ReadAtOneMomentAsync<T>(
        this TenantClient client, Func<TenantTransaction, Task<T>> read, RequestOptions options, CancellationToken cancellationToken)
    {
        s_current.Value = null;
        return await client.TransactAsync(read, options, cancellationToken).ConfigureAwait(false);
    }

    public static Task TransactAsync(
        this TenantClient client,
        Func<TenantTransaction, Task> action,
        RequestOptions options = default,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(action);
        return client.TransactAsync(
            async transaction =>
            {
                await action(transaction).ConfigureAwait(false);
                return true;
            },
            options,
            cancellationToken);
    }

    public static Task<ReadOnlyMemory<byte>?> UpdateAsync(
        this TenantClient client,
        ReadOnlyMemory<byte> key,
        Func<ReadOnlyMemory<byte>?, ReadOnlyMemory<byte>?> update,
        RequestOptions options = default,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(update);
        client.CheckKey(key);
        key = key.ToArray();
        return client.TransactAsync(
            async transaction =>
            {
                var next = update((await transaction.GetAsync(key).ConfigureAwait(false))?.Value);
                if (next is { } value)
                    transaction.Put(key, value, new WriteOptions { KeepExpiry = true });
                else
                    transaction.Delete(key);
                return next;
            },
            options,
            cancellationToken);
    }

    public static async Task<string?> UpdateAsync(
        this TenantClient client,
        string key,
        Func<string?, string?> update,
        RequestOptions options = default,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(update);
        string? next = null;
        await client.UpdateAsync(StrictText.Encode(key, nameof(key)), Encoded, options, cancellationToken).ConfigureAwait(false);
        return next;

        ReadOnlyMemory<byte>? Encoded(ReadOnlyMemory<byte>? value)
        {
            var text = value is { } bytes ? Encoding.UTF8.GetString(bytes.Span) : null;
            next = update(text);
            if (next is null)
                return null;
            // The text has U+FFFD in place of bytes that are not UTF-8.
            if (next == text)
                return value;
            return StrictText.Encode(next, "value");
        }
    }

    /// <summary>Runs the delegate. Its exception is returned, because it can come from inconsistent reads.</summary>
    private static async Task<(T Result, ExceptionDispatchInfo? Failure)> AttemptAsync<T>(
        Func<TenantTransaction, Task<T>> action, TenantTransaction transaction, TransactionRetry retry, CancellationToken cancellationToken)
    {
        var (result, failure) = (default(T)!, default(ExceptionDispatchInfo));
        bool isIdle;
        // The value belongs to the flow of this method. The caller's flow keeps its own.
        s_current.Value = transaction;
        try
        {
            var running = action(transaction) ?? throw new InvalidOperationException("The delegate of the transaction returned no task.");
            await ((Task)running).WaitAsync(retry.LeftForRun, retry.Clock, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (!running.IsCompleted && transaction.IsInUse)
                await ((Task)running).WaitAsync(ReadGrace, retry.Clock, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (!running.IsCompleted)
            {
                // The delegate may never end. From here on, the transaction refuses its calls.
                cancellationToken.ThrowIfCancellationRequested();
                throw retry.DescribeTimeout();
            }

            result = await running.ConfigureAwait(false);
            if (transaction.FailedQuery is { } caught)
                failure = ExceptionDispatchInfo.Capture(caught);
        }
        catch (Exception e) when (
            e is WrongValueException or DuplicateValueException or IndexNotReadyException or not (OperationCanceledException or RaftKvException))
        {
            failure = ExceptionDispatchInfo.Capture(e);
        }
        finally
        {
            isIdle = transaction.TryEnd();
        }

        if (isIdle)
            return (result, failure);
        failure?.Throw();
        throw new InvalidOperationException("The delegate ended while its transaction was still reading: await each read. Nothing was changed.");
    }

    /// <summary>Applies the writes if no key that was read has changed. Otherwise returns the changed key.</summary>
    private static async ValueTask<ReadOnlyMemory<byte>?> CommitAsync(
        this TenantClient client, TenantTransaction transaction, RequestOptions options, TransactionRetry retry, CancellationToken cancellationToken)
    {
        using var batch = client.CreateBatch();
        foreach (var (key, entry) in transaction.Reads)
            batch.Require(key, entry?.Revision ?? 0);
        if (transaction.Queries.Count > 0)
            RequireQueriedKeys(batch, transaction);
        RequireLocks(batch, transaction, options.Lock);
        foreach (var range in transaction.Ranges)
            range.AddTo(batch, listsChanges: false);
        foreach (var collection in transaction.Collections)
            collection.AddConditions(batch);
        transaction.AddQueueCommands(batch, followWrites: false);
        foreach (var collection in transaction.Collections)
            collection.AddWrites(batch);
        // Only a guard proves that all nodes know the kinds of records.
        List<string>? unguarded = null;
        foreach (var (key, write) in transaction.Writes)
        {
            var (put, delete) = (CommandKind.Put, CommandKind.Delete);
            if (write.Set is { } set && client.Context.GuardedSets.ContainsKey(set))
                (put, delete) = (CommandKind.PutRecord, CommandKind.DeleteRecord);
            else if (write.Set is not null)
                (unguarded ??= []).Add(write.Set);
            if (write.Value is { } value)
                batch.Put(key, value, write.Options, transaction.IsBeyondQuota ? client.Prefer(CommandKind.PutBeyondQuota) : put);
            else
                batch.Delete(key, delete);
        }

        transaction.AddQueueCommands(batch, followWrites: true);
        retry.BeginCommit(batch);
        try
        {
            var (outcome, changed) = await client.SendAsync<(BatchOutcome, byte[]?)>(
                batch, OperationKind.Write, retry.Left, o => ReadCommit(o, transaction), cancellationToken).ConfigureAwait(false);
            if (!outcome.Succeeded)
                return changed is null ? batch.ConditionAt(outcome.FailedCondition).Key : changed;
            transaction.OnCommitted();
            return null;
        }
        catch (WrongValueException e) when (e.GuardedSet is { } set && unguarded?.Contains(set) == true)
        {
            if (client.Context.GuardedSets.Count >= MaxGuardedSets)
                client.Context.GuardedSets.Clear();
            client.Context.GuardedSets[set] = true;
            return await client.CommitAsync(transaction, options, retry, cancellationToken).ConfigureAwait(false);
        }
        catch (WrongValueException) when (transaction.ReadCount > 0)
        {
            // One partition can refuse a write while a condition fails in another. The write then came from outdated reads.
            if (transaction.FindChange(await client.ReadTogetherAsync(transaction, retry, cancellationToken).ConfigureAwait(false)) is { } changed)
                return changed;
            throw;
        }
    }

    private static void RequireQueriedKeys(TenantBatch batch, TenantTransaction transaction)
    {
        foreach (var (key, revision) in transaction.Queries.Values.Where(q => !q.IsOfElement).Select(q => (q.Key, q.Answer.Revision)).Distinct())
            batch.Require(key, revision);
    }

    private static void RequireLocks(TenantBatch batch, TenantTransaction transaction, LockToken ofRequest)
    {
        HashSet<LockToken>? required = null;
        foreach (var (_, write) in transaction.Writes)
            Require(write.Options.Lease);
        foreach (var held in transaction.RequiredLocks)
            Require(held);
        Require(ofRequest);

        void Require(LockToken token)
        {
            if (token != default && (required ??= []).Add(token))
                batch.RequireLock(token.Lock, token.FencingToken);
        }
    }

    /// <summary>Also returns the key of a change in an element or a range. Only their conditions are commands of the batch.</summary>
    private static (BatchOutcome, byte[]?) ReadCommit(PendingOperation<(BatchOutcome, byte[]?)> operation, TenantTransaction transaction)
    {
        var result = ReadResult(operation);
        if (result is { Status: ResultStatus.ConditionFailed, FailedOnCondition: false })
            return (new BatchOutcome(false, 0, -1), TenantChecks.FindFailedKey(operation));
        if (result.Status == ResultStatus.Ok && transaction.ResultReaders is { } readers)
        {
            var results = result.Batch;
            for (var number = 0; results.MoveNext(); number++)
                readers.GetValueOrDefault(number)?.Invoke(results.Current);
        }

        return (WriteFences.ReadBatch(operation), null);
    }
}
