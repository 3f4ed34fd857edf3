using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting;

/// <content>Conditional writes, batches, and outcomes of earlier writes.</content>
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
        CompareAsync(key, null, expectedRevision, value, options, cancellationToken);

    /// <inheritdoc cref="CompareAndSetAsync(ReadOnlyMemory{byte}, ulong, ReadOnlyMemory{byte}, WriteOptions, CancellationToken)"/>
    public ValueTask<CompareAndSetResult> CompareAndSetAsync(
        string key, ulong expectedRevision, string value, WriteOptions options = default, CancellationToken cancellationToken = default) =>
        CompareAsync(
            StrictText.Encode(key, nameof(key)), null, expectedRevision, StrictText.Encode(value, nameof(value)), options, cancellationToken);

    /// <summary>Writes a value if the key has the expected value.</summary>
    /// <exception cref="LimitExceededException">Both values together exceed the maximum length of a command.</exception>
    public ValueTask<CompareAndSetResult> CompareAndSetAsync(
        ReadOnlyMemory<byte> key,
        ReadOnlyMemory<byte> expectedValue,
        ReadOnlyMemory<byte> value,
        WriteOptions options = default,
        CancellationToken cancellationToken = default) =>
        CompareAsync(key, expectedValue, 0, value, options, cancellationToken);

    /// <inheritdoc cref="CompareAndSetAsync(ReadOnlyMemory{byte}, ReadOnlyMemory{byte}, ReadOnlyMemory{byte}, WriteOptions, CancellationToken)"/>
    public ValueTask<CompareAndSetResult> CompareAndSetAsync(
        string key, string expectedValue, string value, WriteOptions options = default, CancellationToken cancellationToken = default) =>
        CompareAsync(
            StrictText.Encode(key, nameof(key)),
            StrictText.Encode(expectedValue, nameof(expectedValue)),
            0,
            StrictText.Encode(value, nameof(value)),
            options,
            cancellationToken);

    /// <summary>Removes a key if it still has the revision of an earlier read.</summary>
    public ValueTask<CompareAndSetResult> CompareAndDeleteAsync(
        ReadOnlyMemory<byte> key, ulong expectedRevision, RequestOptions options = default, CancellationToken cancellationToken = default) =>
        CompareAsync(key, null, expectedRevision, null, new WriteOptions { Timeout = options.Timeout, Lock = options.Lock }, cancellationToken);

    /// <inheritdoc cref="CompareAndDeleteAsync(ReadOnlyMemory{byte}, ulong, RequestOptions, CancellationToken)"/>
    public ValueTask<CompareAndSetResult> CompareAndDeleteAsync(
        string key, ulong expectedRevision, RequestOptions options = default, CancellationToken cancellationToken = default) =>
        CompareAndDeleteAsync(StrictText.Encode(key, nameof(key)), expectedRevision, options, cancellationToken);

    /// <summary>Creates an empty batch for <see cref="BatchAsync"/>.</summary>
    public TenantBatch CreateBatch() => new(_keys, _limits);

    /// <summary>
    /// Applies all writes of a batch atomically, if all its conditions hold. The method copies the batch before it
    /// returns, so the caller can change, reuse or dispose it.
    /// </summary>
    /// <exception cref="InvalidOperationException">The batch is empty, or another thread uses it. Nothing was changed.</exception>
    /// <exception cref="ObjectDisposedException">The batch is disposed. Nothing was changed.</exception>
    /// <exception cref="WrongValueException">A write does not fit the value of its key. Nothing was changed.</exception>
    /// <exception cref="CommandRefusedException">The code of a custom command has refused the call. Nothing was changed.</exception>
    /// <exception cref="CommandFailedException">The code of a custom command has thrown an exception. Nothing was changed.</exception>
    /// <exception cref="StaleFencingTokenException">A lock that the batch requires is no longer held, or the batch does
    /// not require the lock that guards its keys. Nothing was changed.</exception>
    public ValueTask<BatchOutcome> BatchAsync(TenantBatch batch, RequestOptions options = default, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(batch);
        TenantChecks.NoLock(options);
        return SendAsync<BatchOutcome>(batch, batch.Kind, options.Timeout, ReadBatch, cancellationToken);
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
    /// <exception cref="InvalidOperationException">The first batch is empty, or another thread uses one of them. Nothing
    /// was changed.</exception>
    /// <exception cref="WrongValueException">A write does not fit the value of its key. Nothing was changed.</exception>
    /// <exception cref="StaleFencingTokenException">A lock guards a key, and the batch does not require the lock. Nothing
    /// was changed.</exception>
    /// <exception cref="TransactionConflictException">At each attempt a condition failed, and its key changed again
    /// before the second batch was applied.</exception>
    public async Task<TransactionResult> TransactAsync(
        TenantBatch batch, TenantBatch? otherwise = null, RequestOptions options = default, CancellationToken cancellationToken = default) =>
        (await TryTransactAsync(batch, otherwise, options, null, cancellationToken).ConfigureAwait(false))!;

    /// <summary>
    /// Applies one of two batches. A batch without writes runs only if the caller has room for its result, see <see cref="TryGetAsync"/>.
    /// A batch with writes runs in any case, and ends as unknown if the caller has no room for its result.
    /// <paramref name="roomOf"/> returns the check for each kind of batch.
    /// </summary>
    /// <returns>Null without room. Nothing was changed then.</returns>
    internal async Task<TransactionResult?> TryTransactAsync(
        TenantBatch batch,
        TenantBatch? otherwise,
        RequestOptions options,
        Func<OperationKind, Func<int, bool>>? roomOf,
        CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(batch);
        TenantChecks.NoLock(options);
        if (otherwise?.ConditionCount > 0)
            throw new ArgumentException(
                "The second batch has conditions: only the first batch can have them.", nameof(otherwise));
        var retry = new TransactionRetry(_executor, TenantChecks.Nanoseconds(options.Timeout, _timeout));
        while (true)
        {
            var (outcome, items) = await SendBatchAsync(batch).ConfigureAwait(false);
            if (items is null)
                return null;
            if (outcome.Succeeded || otherwise is null or { Count: 0 })
                return new TransactionResult(outcome.Succeeded, outcome.FailedCondition, items);
            using var instead = otherwise.WhileFailing(batch, outcome.FailedCondition, outcome.Revision);
            var (other, otherItems) = await SendBatchAsync(instead).ConfigureAwait(false);
            if (otherItems is null)
                return null;
            if (other.Succeeded)
                return new TransactionResult(false, outcome.FailedCondition, otherItems);
            await retry.PauseAsync(batch.ConditionAt(outcome.FailedCondition).Key, cancellationToken).ConfigureAwait(false);
        }

        ValueTask<(BatchOutcome, TransactionItem[]?)> SendBatchAsync(TenantBatch next) => SendAsync<(BatchOutcome, TransactionItem[]?)>(
            next, next.Kind, retry.Left, ReadItems, cancellationToken, roomOf?.Invoke(next.Kind));
    }

    /// <summary>
    /// Returns the outcome of a write that ended with <see cref="OutcomeUnknownException"/>. A write that was not applied
    /// yet is cancelled, so the answer is final. Works on any node.
    /// </summary>
    /// <param name="request">Value of <see cref="OutcomeUnknownException.Request"/>.</param>
    /// <param name="options">Timeout of this call.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <exception cref="ArgumentException">The id belongs to no write.</exception>
    public ValueTask<Outcome> GetOutcomeAsync(RequestId request, RequestOptions options = default, CancellationToken cancellationToken = default)
    {
        TenantChecks.NoLock(options);
        if (request.Session == 0 || request.Sequence == 0)
            throw new ArgumentException($"Request {request} names no write.", nameof(request));
        var operation = Rent<Outcome>(OperationKind.Write, options.Timeout);
        operation.Route = new PartitionRoute(request.Group, 0);
        operation.About = request;
        ResolveOutcomeCommand.Encode(operation.Command, request.Session, request.Sequence);
        return operation.RunAsync(_executor, ReadOutcome, cancellationToken);
    }

    private ValueTask<CompareAndSetResult> CompareAsync(
        ReadOnlyMemory<byte> key,
        ReadOnlyMemory<byte>? expectedValue,
        ulong expectedRevision,
        ReadOnlyMemory<byte>? value,
        WriteOptions options,
        CancellationToken cancellationToken)
    {
        CheckKey(key);
        TenantChecks.Value(_limits, Math.Max(value?.Length ?? 0, expectedValue?.Length ?? 0));
        TenantChecks.NoCondition(options);
        var expiry = TenantChecks.Expiry(options);
        var operation = Rent<CompareAndSetResult>(key.Span, OperationKind.Write, options.Timeout);
        var expected = expectedValue is { } bytes ? Expectation.OfValue(bytes.Span) : Expectation.OfRevision(expectedRevision);
        if (value is { } written)
            CompareAndSetCommand.Encode(operation.Command, key.Span, expected, written.Span, expiry);
        else
            CompareAndSetCommand.EncodeDelete(operation.Command, key.Span, expected);
        TenantChecks.Command(operation.Command.Length);
        return RunWriteAsync(operation, AddConditions(operation, key.Span, options.Lock, options.Lease), ReadCompared, cancellationToken);
    }

    private static CompareAndSetResult ReadCompared(PendingOperation<CompareAndSetResult> operation)
    {
        var result = ReadResult(operation);
        return result.Status switch
        {
            ResultStatus.Ok => new CompareAndSetResult(true, result.Revision, default),
            ResultStatus.ConditionFailed => new CompareAndSetResult(false, result.CurrentRevision, result.CurrentValue.ToArray()),
            _ => throw TenantChecks.ErrorOf(result, operation.Request),
        };
    }

    private ValueTask<T> SendAsync<T>(
        TenantBatch batch,
        OperationKind kind,
        TimeSpan? timeout,
        Func<PendingOperation<T>, T> read,
        CancellationToken cancellationToken,
        Func<int, bool>? hasRoomFor = null)
    {
        if (!batch.IsFor(_keys))
            throw new ArgumentException(
                "The batch was created by another tenant. Send it to the tenant that created it.", nameof(batch));
        var isAnnounced = FindObstacle(batch.CustomCommands) is null;
        var operation = Rent<T>(kind, timeout);
        operation.HasRoomFor = hasRoomFor;
        try
        {
            batch.CopyTo(operation.Command);
            // The request has counted as one operation, also if the batch has only conditions.
            if (operation.Refusal is null && batch.Count > 1)
                _limiter?.CountOperations(batch.Count - 1);
            batch.Address(operation);
        }
        catch
        {
            operation.Return();
            throw;
        }

        operation.HasDates = batch.HasDates;
        if (batch.HasCollections)
            return RunAtLevelAsync(operation, read, cancellationToken);
        return isAnnounced
            ? operation.RunAsync(_executor, read, cancellationToken)
            : RunWhenAnnouncedAsync(operation, [.. batch.CustomCommands], read, cancellationToken);
    }

    private static BatchOutcome ReadBatch<T>(PendingOperation<T> operation)
    {
        var result = ReadResult(operation);
        if (result.Status == ResultStatus.Ok)
            return new BatchOutcome(true, result.Revision, -1);
        if (result.Status == ResultStatus.ConditionFailed && result.FailedOnCondition)
            return new BatchOutcome(false, result.FailedRevision, (int)result.FailedNumber);
        throw result.Status == ResultStatus.ConditionFailed
            ? new WrongValueException($"The condition of the batch's write number {result.FailedNumber} did not hold; nothing was changed.")
            : TenantChecks.ErrorOfBatch(result, operation.Request);
    }

    /// <summary>Reads the result of a batch. The items are null if the caller has no room for them.</summary>
    private (BatchOutcome Outcome, TransactionItem[]? Items) ReadItems(PendingOperation<(BatchOutcome, TransactionItem[]?)> operation)
    {
        if (LacksRoom(operation))
            return default;
        // A lost lock is a condition like the others: the second batch handles it. A guard is no condition, so its
        // refusal becomes an exception.
        var whole = ReadResult(operation);
        if (whole.Status == ResultStatus.StaleToken && TokenRefusal.Read(whole).Shown != 0)
            return (new BatchOutcome(false, 0, (int)whole.FailedNumber), []);
        var outcome = ReadBatch(operation);
        if (!outcome.Succeeded)
            return (outcome, []);
        var results = new CommandResult(operation.Result.Span).Batch;
        var items = new TransactionItem[results.Count];
        BatchCommand.TryRead(operation.Command.Span[CommandEnvelope.Size..], out var batch);
        var parts = batch.Parts;
        for (var i = 0u; i < batch.ConditionCount; i++)
            BatchCommand.TryReadCondition(ref parts, out _, out _);
        for (var i = 0; results.MoveNext() && BatchCommand.TryReadCommand(ref parts, out var kind, out _); i++)
        {
            var result = results.Current;
            items[i] = kind switch
            {
                CommandKind.Get when result.Status == ResultStatus.Ok =>
                    new(ToEntry(operation.GroupOf(i), result.Value, result.Revision, result.ExpireAt), 0, result.Revision),
                CommandKind.Get => default,
                CommandKind.Custom => new(null, 0, result.Revision) { Reply = result.Body.ToArray() },
                CommandKind.Delete or CommandKind.Increment or CommandKind.Expire => new(null, result.Number, result.Revision),
                _ => new(null, 0, result.Revision),
            };
        }

        return (outcome, items);
    }

    private static Outcome ReadOutcome(PendingOperation<Outcome> operation)
    {
        if (operation.Status == OperationStatus.OutcomeUnknown)
            throw new OutcomeUnknownException(
                $"The outcome of write {operation.About} is still not known: {operation.Reason}. Repeat the call.",
                operation.About);
        var result = ReadResult(operation);
        return result.Status switch
        {
            // Every other status is a refusal: the caller would have got an exception, and the write changed nothing. For example, a
            // group from which the keys have moved answers Moved, and this node would have sent the write to their new group.
            ResultStatus.Ok when result.Outcome == RequestOutcome.Applied
                && result.OutcomeStatus is ResultStatus.Ok or ResultStatus.NotFound or ResultStatus.ConditionFailed =>
                new Outcome(OutcomeKind.Committed, result.OutcomeRevision, result.OutcomeStatus == ResultStatus.Ok),
            ResultStatus.Ok => new Outcome(OutcomeKind.NeverApplied, 0, false),
            ResultStatus.Forgotten or ResultStatus.UnknownSession => new Outcome(OutcomeKind.Unknown, 0, false),
            ResultStatus.Malformed =>
                throw new ArgumentException(
                    "The id belongs to no write: its number is far above those of its session."),
            _ => throw TenantChecks.ErrorOf(result, operation.Request),
        };
    }
}
