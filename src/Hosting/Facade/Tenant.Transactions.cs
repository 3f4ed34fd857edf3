using System.Runtime.ExceptionServices;
using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting;

/// <content>Interactive transactions.</content>
public sealed partial class Tenant
{
    /// <summary>Transaction whose delegate the current code runs in.</summary>
    private static readonly AsyncLocal<TenantTransaction?> s_current = new();

    /// <summary>
    /// Runs a delegate that reads and writes keys of the tenant in a transaction: <c>await tenant.TransactAsync(async tx
    /// => tx.Put("b", (await tx.GetAsync("a"))!.Value.Text));</c>
    /// </summary>
    /// <remarks>
    /// <para>The writes take effect together after the delegate has ended, if no key that it read has changed. Otherwise
    /// the delegate runs again, until the timeout of <paramref name="options"/> is over. The result is strictly
    /// serializable.</para>
    /// <para>The delegate can run several times, so its other effects must be repeatable. In one run, its reads can be of
    /// different moments. Such a run is always repeated, even if it ends with an exception.</para>
    /// <para>Other operations of the tenant inside the delegate, such as scans, are not part of the transaction. A collection takes part
    /// through <see cref="Collections.TenantHash{T}.In"/>. Transactions cannot be nested.</para>
    /// <para>An exception of the delegate cancels the transaction and reaches the caller. A transaction without writes
    /// returns a consistent view of one moment.</para>
    /// <para>Transactions that change the same key delay each other. Use
    /// <see cref="IncrementAsync(string, long, WriteOptions, CancellationToken)"/> for counters and
    /// <see cref="BatchAsync"/> for writes without reads.</para>
    /// </remarks>
    /// <param name="action">Delegate that reads and writes. It must not use the transaction after it has ended.</param>
    /// <param name="options">Timeout of all attempts together, and a lock that the writes require.</param>
    /// <param name="cancellationToken">Cancels the transaction. Writes that are under way can still take effect.</param>
    /// <returns>Result of the delegate's last run.</returns>
    /// <exception cref="TransactionConflictException">A key that the delegate read changed during each attempt. The
    /// message names the key.</exception>
    /// <exception cref="UnavailableException">The delegate did not end in time, or the cluster did not answer. Nothing
    /// was changed.</exception>
    /// <exception cref="Locks.StaleFencingTokenException">The lock is no longer held. Nothing was changed.</exception>
    /// <exception cref="OutcomeUnknownException">The writes may have taken effect, or can still do so.</exception>
    /// <exception cref="InvalidOperationException">The delegate used the transaction concurrently or after its end, or
    /// started another one.</exception>
    public async Task<T> TransactAsync<T>(
        Func<TenantTransaction, Task<T>> action, RequestOptions options = default, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(action);
        if (s_current.Value is { HasEnded: false })
            throw new InvalidOperationException(
                "Transactions cannot be nested: the inner one would take effect even if the outer one failed. Use the delegate's own transaction.");
        var retry = new TransactionRetry(_executor, TenantChecks.Nanoseconds(options.Timeout, _timeout));
        TransactionSnapshot? snapshot = null;
        while (true)
        {
            cancellationToken.ThrowIfCancellationRequested();
            var transaction = new TenantTransaction(this, _limits, retry, snapshot, cancellationToken);
            var (result, failure) = await AttemptAsync(action, transaction, retry, cancellationToken).ConfigureAwait(false);
            var commits = failure is null && transaction.HasWrites;
            ReadOnlyMemory<byte>? changed = null;
            if (commits)
                changed = await CommitAsync(transaction, options, retry, cancellationToken).ConfigureAwait(false);
            else if (!transaction.IsOfOneMoment)
            {
                // The delegate's result or exception can come from reads of different moments. The next run starts with a consistent view.
                snapshot = await ReadTogetherAsync(transaction, retry, cancellationToken).ConfigureAwait(false);
                changed = transaction.FindChange(snapshot);
            }

            if (changed is not { } key)
            {
                failure?.Throw();
                return result;
            }

            await retry.PauseAsync(key, cancellationToken).ConfigureAwait(false);
            if (commits)
                // Reads all keys at once, which leaves little time for another change.
                snapshot = transaction.ReadCount > 1 ? await ReadTogetherAsync(transaction, retry, cancellationToken).ConfigureAwait(false) : null;
        }
    }

    /// <inheritdoc cref="TransactAsync{T}"/>
    public Task TransactAsync(Func<TenantTransaction, Task> action, RequestOptions options = default, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(action);
        return TransactAsync(
            async transaction =>
            {
                await action(transaction).ConfigureAwait(false);
                return true;
            },
            options,
            cancellationToken);
    }

    /// <summary>
    /// Replaces a value by the result of a delegate: <c>await tenant.UpdateAsync("names", names =&gt; names + "
    /// Ada");</c>
    /// </summary>
    /// <remarks>
    /// Null stands for a missing key, in the argument and in the result. The key keeps its expiry. If the key changes
    /// meanwhile, the delegate runs again, as in <see cref="TransactAsync{T}"/>.
    /// </remarks>
    /// <returns>The new value; null if the key was removed.</returns>
    /// <exception cref="TransactionConflictException">The key changed during each attempt.</exception>
    public Task<ReadOnlyMemory<byte>?> UpdateAsync(
        ReadOnlyMemory<byte> key,
        Func<ReadOnlyMemory<byte>?, ReadOnlyMemory<byte>?> update,
        RequestOptions options = default,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(update);
        CheckKey(key);
        key = key.ToArray();
        return TransactAsync(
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

    /// <inheritdoc cref="UpdateAsync(ReadOnlyMemory{byte}, Func{ReadOnlyMemory{byte}?, ReadOnlyMemory{byte}?}, RequestOptions, CancellationToken)"/>
    public async Task<string?> UpdateAsync(
        string key, Func<string?, string?> update, RequestOptions options = default, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(update);
        string? next = null;
        await UpdateAsync(StrictText.Encode(key, nameof(key)), Encoded, options, cancellationToken).ConfigureAwait(false);
        return next;

        ReadOnlyMemory<byte>? Encoded(ReadOnlyMemory<byte>? value)
        {
            next = update(value is { } bytes ? Encoding.UTF8.GetString(bytes.Span) : null);
            if (next is null)
                return null;
            return StrictText.Encode(next, "value");
        }
    }

    /// <summary>Encodes a query for the kind and the revision of a key. It accepts every kind.</summary>
    internal static byte[] HeaderQuery(byte[] key)
    {
        using var query = new PooledBuffer();
        GetCommand.Encode(query, key, headerOnly: true);
        return query.Span.ToArray();
    }

    /// <summary>Reads the kind of a key that a read has refused. The quota has counted that read. See <see cref="ReadKind"/>.</summary>
    internal ValueTask<(ValueKind Kind, ulong Revision)> GetKindAsync(byte[] key, TimeSpan timeout, CancellationToken cancellationToken)
    {
        var operation = Rent<(ValueKind, ulong)>(OperationKind.Read, timeout, continues: true);
        operation.Address(_keys, _keys.HashOf(key));
        operation.Command.Write(HeaderQuery(key));
        return operation.RunAsync(_executor, static o => ReadKind(ReadResult(o).Status == ResultStatus.NotFound ? ReadResult(o) : ReadOk(o)),
            cancellationToken);
    }

    /// <summary>Reads the result of a <see cref="HeaderQuery"/>. The revision is 0 unless the key holds a collection.</summary>
    private static (ValueKind Kind, ulong Revision) ReadKind(CommandResult header) => header.Status == ResultStatus.NotFound
        ? default
        : (header.ValueKind, header.ValueKind is ValueKind.Bytes or ValueKind.Lock ? 0 : header.Revision);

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
            await ((Task)running).WaitAsync(retry.LongestRun, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (!running.IsCompleted)
            {
                // The delegate may never end. From here on, the transaction refuses its calls.
                cancellationToken.ThrowIfCancellationRequested();
                throw new UnavailableException(
                    "The delegate of the transaction did not end within the timeout of the transaction. Nothing was changed.");
            }

            result = await running.ConfigureAwait(false);
            if (transaction.FailedQuery is { } caught)
                failure = ExceptionDispatchInfo.Capture(caught);
        }
        catch (Exception e) when (e is WrongValueException or not (OperationCanceledException or RaftKvException))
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
    private async ValueTask<ReadOnlyMemory<byte>?> CommitAsync(
        TenantTransaction transaction, RequestOptions options, TransactionRetry retry, CancellationToken cancellationToken)
    {
        using var batch = CreateBatch();
        foreach (var (key, entry) in transaction.Reads)
            batch.Require(key, entry?.Revision ?? 0);
        foreach (var (key, revision) in transaction.Queries.Values.Where(q => !q.IsOfElement).Select(q => (q.Key, q.Answer.Revision)).Distinct())
            batch.Require(key, revision);
        var locks = transaction.Writes.Select(w => w.Value.Options.Lease).Concat(transaction.RequiredLocks).Append(options.Lock);
        foreach (var held in locks.Where(l => l != default).Distinct())
            batch.RequireLock(held.Lock, held.FencingToken);
        foreach (var collection in transaction.Collections)
            collection.AddConditions(batch);
        transaction.AddQueueCommands(batch);
        foreach (var collection in transaction.Collections)
            collection.AddWrites(batch);
        foreach (var (key, write) in transaction.Writes)
        {
            if (write.Value is { } value)
                batch.Put(key, value, write.Options);
            else
                batch.Delete(key);
        }

        try
        {
            var (outcome, changed) = await SendAsync<(BatchOutcome, byte[]?)>(batch, OperationKind.Write, retry.Left, ReadCommit, cancellationToken)
                .ConfigureAwait(false);
            if (!outcome.Succeeded)
                return changed is null ? batch.ConditionAt(outcome.FailedCondition).Key : changed;
            transaction.OnCommitted();
            return null;
        }
        catch (WrongValueException) when (transaction.ReadCount > 0)
        {
            // One partition can refuse a write while a condition fails in another. The write then came from outdated reads.
            if (transaction.FindChange(await ReadTogetherAsync(transaction, retry, cancellationToken).ConfigureAwait(false)) is { } changed)
                return changed;
            throw;
        }
    }

    /// <summary>Also returns the key of a changed element. Its condition is a command of the batch, and no other command has one.</summary>
    private static (BatchOutcome, byte[]?) ReadCommit(PendingOperation<(BatchOutcome, byte[]?)> operation) =>
        ReadResult(operation) is { Status: ResultStatus.ConditionFailed, FailedOnCondition: false }
            ? (new BatchOutcome(false, 0, -1), TenantChecks.FindFailedKey(operation))
            : (ReadBatch(operation), null);

    /// <summary>Repeats the reads of an attempt at one moment, in any partitions and groups.</summary>
    private async ValueTask<TransactionSnapshot> ReadTogetherAsync(
        TenantTransaction transaction, TransactionRetry retry, CancellationToken cancellationToken)
    {
        using var batch = CreateBatch();
        foreach (var key in transaction.Reads.Keys)
            batch.Get(key);
        foreach (var (query, read) in transaction.RepeatedQueries)
            batch.AddForCollection(read.Key, into => into.Write(query.Span), isWrite: false);
        foreach (var key in transaction.RevisionKeys)
            batch.AddForCollection(key, into => into.Write(HeaderQuery(key)), isWrite: false);
        return await SendAsync<TransactionSnapshot>(batch, OperationKind.Read, retry.Left, o => ReadSnapshot(o, transaction), cancellationToken)
            .ConfigureAwait(false);
    }

    private TransactionSnapshot ReadSnapshot(PendingOperation<TransactionSnapshot> operation, TenantTransaction transaction)
    {
        if (ReadResult(operation).Status == ResultStatus.WrongKind && TenantChecks.FindFailedKey(operation) is { } other)
            return new TransactionSnapshot { KeyOfOtherKind = other };
        var results = ReadOk(operation).Batch;
        var (snapshot, number) = (new TransactionSnapshot(), 0);
        foreach (var key in transaction.Reads.Keys)
        {
            results.MoveNext();
            var group = operation.GroupOf(number++);
            snapshot.Entries[key] = results.Current is { Status: ResultStatus.Ok } record
                ? ToEntry(group, record.Value, record.Revision, record.ExpireAt)
                : null;
        }

        foreach (var (query, _) in transaction.RepeatedQueries)
        {
            results.MoveNext();
            snapshot.Answers[query] = ToAnswer(operation.GroupOf(number++), results.Current);
        }

        foreach (var key in transaction.RevisionKeys)
        {
            results.MoveNext();
            var revision = ReadKind(results.Current).Revision;
            // A plain value or a lock must not pass for a missing collection.
            if (revision == 0 && results.Current.Status != ResultStatus.NotFound)
                return new TransactionSnapshot { KeyOfOtherKind = key };
            snapshot.Revisions[key] = revision;
        }

        return snapshot;
    }
}
