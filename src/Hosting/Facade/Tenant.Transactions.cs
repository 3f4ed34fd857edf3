using RaftKv.Consensus.Groups;
using RaftKv.Hosting.Commands;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting;

/// <content>Conditional writes, batches, transactions and custom commands.</content>
public sealed partial class Tenant
{
    /// <summary>
    /// Writes a value if the key still has the revision of an earlier read. Revision 0 stands for a key that does not
    /// exist.
    /// </summary>
    public ValueTask<CompareAndSetResult> CompareAndSetAsync(
        ReadOnlyMemory<byte> key,
        ulong expectedRevision,
        ReadOnlyMemory<byte> value,
        WriteOptions options = default,
        CancellationToken cancellationToken = default) =>
        Client.CompareAsync(key, null, expectedRevision, value, options, cancellationToken);

    /// <inheritdoc cref="CompareAndSetAsync(ReadOnlyMemory{byte}, ulong, ReadOnlyMemory{byte}, WriteOptions, CancellationToken)"/>
    public ValueTask<CompareAndSetResult> CompareAndSetAsync(
        string key, ulong expectedRevision, string value, WriteOptions options = default, CancellationToken cancellationToken = default) =>
        Client.CompareAsync(
            StrictText.Encode(key, nameof(key)), null, expectedRevision, StrictText.Encode(value, nameof(value)), options, cancellationToken);

    /// <summary>Writes a value if the key has the expected value.</summary>
    /// <exception cref="LimitExceededException">Both values together exceed the maximum length of a command.</exception>
    public ValueTask<CompareAndSetResult> CompareAndSetAsync(
        ReadOnlyMemory<byte> key,
        ReadOnlyMemory<byte> expectedValue,
        ReadOnlyMemory<byte> value,
        WriteOptions options = default,
        CancellationToken cancellationToken = default) =>
        Client.CompareAsync(key, expectedValue, 0, value, options, cancellationToken);

    /// <inheritdoc cref="CompareAndSetAsync(ReadOnlyMemory{byte}, ReadOnlyMemory{byte}, ReadOnlyMemory{byte}, WriteOptions, CancellationToken)"/>
    public ValueTask<CompareAndSetResult> CompareAndSetAsync(
        string key, string expectedValue, string value, WriteOptions options = default, CancellationToken cancellationToken = default) =>
        Client.CompareAsync(
            StrictText.Encode(key, nameof(key)),
            StrictText.Encode(expectedValue, nameof(expectedValue)),
            0,
            StrictText.Encode(value, nameof(value)),
            options,
            cancellationToken);

    /// <summary>Removes a key if it still has the revision of an earlier read.</summary>
    public ValueTask<CompareAndSetResult> CompareAndDeleteAsync(
        ReadOnlyMemory<byte> key, ulong expectedRevision, RequestOptions options = default, CancellationToken cancellationToken = default) =>
        Client.CompareAsync(key, null, expectedRevision, null, new() { Timeout = options.Timeout, Lock = options.Lock }, cancellationToken);

    /// <inheritdoc cref="CompareAndDeleteAsync(ReadOnlyMemory{byte}, ulong, RequestOptions, CancellationToken)"/>
    public ValueTask<CompareAndSetResult> CompareAndDeleteAsync(
        string key, ulong expectedRevision, RequestOptions options = default, CancellationToken cancellationToken = default) =>
        CompareAndDeleteAsync(StrictText.Encode(key, nameof(key)), expectedRevision, options, cancellationToken);

    /// <summary>Creates an empty batch for <see cref="BatchAsync"/>.</summary>
    public TenantBatch CreateBatch() => Client.CreateBatch();

    /// <summary>
    /// Applies all writes of a batch atomically, if all its conditions hold. The method copies the batch before it
    /// returns, so the caller can change, reuse or dispose it.
    /// </summary>
    /// <exception cref="InvalidOperationException">Another thread uses the batch. Nothing was changed.</exception>
    /// <exception cref="ObjectDisposedException">The batch is disposed. Nothing was changed.</exception>
    /// <exception cref="WrongValueException">A write does not fit the value of its key. Nothing was changed.</exception>
    /// <exception cref="CommandRefusedException">The code of a custom command has refused the call. Nothing was changed.</exception>
    /// <exception cref="CommandFailedException">The code of a custom command has thrown an exception. Nothing was changed.</exception>
    /// <exception cref="StaleFencingTokenException">A lock that the batch requires is no longer held, or the batch does
    /// not require the lock that guards its keys. Nothing was changed.</exception>
    public ValueTask<BatchOutcome> BatchAsync(TenantBatch batch, RequestOptions options = default, CancellationToken cancellationToken = default) =>
        Client.BatchAsync(batch, options, cancellationToken);

    /// <summary>
    /// Writes any number of values like puts without options, and returns their number when all are durable. The load is not atomic. It is
    /// quickest for new keys in ascending order, and waits for the tenant's quota of operations. If a key occurs twice, its last value wins.
    /// </summary>
    /// <param name="entries">Keys and values. Each is copied at once, but up to 1,000 wait for their write until the next one is read.</param>
    /// <param name="options">Timeout of each write.</param>
    /// <param name="cancellationToken">Ends the load. Any of the entries that were read can then be stored, also later.</param>
    /// <exception cref="PartialLoadException">A write or the source has failed, and entries are stored or may be. After another failure, nothing
    /// was changed.</exception>
    public Task<long> LoadAsync(
        IAsyncEnumerable<KeyValuePair<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>> entries,
        RequestOptions options = default,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(entries);
        TenantChecks.NoLock(options);
        return BulkLoad.RunAsync(Client.Pin(), entries, options, cancellationToken);
    }

    /// <inheritdoc cref="LoadAsync(IAsyncEnumerable{KeyValuePair{ReadOnlyMemory{byte}, ReadOnlyMemory{byte}}}, RequestOptions, CancellationToken)"/>
    public Task<long> LoadAsync(
        IAsyncEnumerable<KeyValuePair<string, string>> entries, RequestOptions options = default, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(entries);
        return LoadAsync(
            entries.Select(static entry => new KeyValuePair<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>(
                StrictText.Encode(entry.Key, nameof(entries)), StrictText.Encode(entry.Value, nameof(entries)))),
            options,
            cancellationToken);
    }

    /// <summary>
    /// Applies a batch if all its conditions hold, and another batch if not. Returns the results of all writes and reads.
    /// The choice and all operations of the batch are atomic.
    /// </summary>
    /// <remarks>Do not change the batches before the task has ended.</remarks>
    /// <param name="batch">Batch that is applied if its conditions hold.</param>
    /// <param name="otherwise">Batch without conditions that is applied if a condition of the first batch fails. Null for none.</param>
    /// <param name="options">Timeout of the whole transaction.</param>
    /// <param name="cancellationToken">Ends the wait. Writes under way can still take effect.</param>
    /// <exception cref="ArgumentException">The second batch has conditions.</exception>
    /// <exception cref="InvalidOperationException">Another thread uses one of the batches. Nothing was changed.</exception>
    /// <exception cref="WrongValueException">A write does not fit the value of its key. Nothing was changed.</exception>
    /// <exception cref="StaleFencingTokenException">A lock guards a key, and the batch does not require the lock. Nothing
    /// was changed.</exception>
    /// <exception cref="TransactionConflictException">At each attempt a condition failed, and its key changed again
    /// before the second batch was applied.</exception>
    public async Task<TransactionResult> TransactAsync(
        TenantBatch batch, TenantBatch? otherwise = null, RequestOptions options = default, CancellationToken cancellationToken = default) =>
        (await Client.TryTransactAsync(batch, otherwise, options, null, 0, cancellationToken).ConfigureAwait(false))!;

    /// <summary>
    /// Returns the outcome of a write that ended with <see cref="OutcomeUnknownException"/>. A write that was not applied
    /// yet is cancelled, so the answer is final. Works on any node.
    /// </summary>
    /// <param name="request">Value of <see cref="OutcomeUnknownException.Request"/>.</param>
    /// <param name="options">Timeout of this call.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <exception cref="ArgumentException">The id belongs to no write.</exception>
    public ValueTask<Outcome> GetOutcomeAsync(RequestId request, RequestOptions options = default, CancellationToken cancellationToken = default) =>
        Client.GetOutcomeAsync(request, options, cancellationToken);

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
    /// <para>Transactions that change the same key take turns, the oldest first. Use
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
    public Task<T> TransactAsync<T>(
        Func<TenantTransaction, Task<T>> action, RequestOptions options = default, CancellationToken cancellationToken = default) =>
        Client.TransactAsync(action, options, cancellationToken);

    /// <inheritdoc cref="TransactAsync{T}"/>
    public Task TransactAsync(
        Func<TenantTransaction, Task> action, RequestOptions options = default, CancellationToken cancellationToken = default) =>
        Client.TransactAsync(action, options, cancellationToken);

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
        CancellationToken cancellationToken = default) =>
        Client.UpdateAsync(key, update, options, cancellationToken);

    /// <inheritdoc cref="UpdateAsync(ReadOnlyMemory{byte}, Func{ReadOnlyMemory{byte}?, ReadOnlyMemory{byte}?}, RequestOptions, CancellationToken)"/>
    public Task<string?> UpdateAsync(
        string key, Func<string?, string?> update, RequestOptions options = default, CancellationToken cancellationToken = default) =>
        Client.UpdateAsync(key, update, options, cancellationToken);

    /// <summary>
    /// Runs a command of <see cref="RaftKvOptions.Commands"/>, in one round and without retries. All of its reads and writes are atomic.
    /// </summary>
    /// <param name="command">Name of the command.</param>
    /// <param name="keys">Keys that the command reads and changes, at least one. With several partitions, all keys have the same {tag}.</param>
    /// <param name="argument">Argument for the command.</param>
    /// <param name="options">Timeout of the call.</param>
    /// <param name="cancellationToken">Ends the wait. The command can still take effect.</param>
    /// <returns>The reply of the command, or the reason of its refusal.</returns>
    /// <exception cref="ArgumentException">This node does not have the command, a key is too long, or the keys are in several partitions.</exception>
    /// <exception cref="UnavailableException">A node of the cluster does not have the command. The message names it.</exception>
    /// <exception cref="CommandFailedException">The code of the command has thrown an exception. Nothing was changed.</exception>
    public ValueTask<CommandOutcome> ExecuteAsync(
        string command,
        IReadOnlyList<ReadOnlyMemory<byte>> keys,
        ReadOnlyMemory<byte> argument = default,
        RequestOptions options = default,
        CancellationToken cancellationToken = default) =>
        Client.ExecuteAsync(command, keys, argument, options, cancellationToken);

    /// <inheritdoc cref="ExecuteAsync(string, IReadOnlyList{ReadOnlyMemory{byte}}, ReadOnlyMemory{byte}, RequestOptions, CancellationToken)"/>
    public ValueTask<CommandOutcome> ExecuteAsync(
        string command,
        IReadOnlyList<string> keys,
        string argument = "",
        RequestOptions options = default,
        CancellationToken cancellationToken = default) =>
        ExecuteAsync(command, StrictText.EncodeAll(keys, nameof(keys)), StrictText.Encode(argument, nameof(argument)), options, cancellationToken);
}
