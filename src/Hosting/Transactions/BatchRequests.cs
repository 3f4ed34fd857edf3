using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;
using static RaftKv.Hosting.Requests.TenantClient;

namespace RaftKv.Hosting.Transactions;

/// <summary>Sends batches and reads their results.</summary>
internal static class BatchRequests
{
    public static TenantBatch CreateBatch(this TenantClient client) => new(client.Keys, client.Limits);

    public static ValueTask<BatchOutcome> BatchAsync(
        this TenantClient client, TenantBatch batch, RequestOptions options = default, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(batch);
        TenantChecks.NoLock(options);
        if (batch.IsFor(client.Keys) && batch.IsEmpty())
            return new(new BatchOutcome(true, 0, -1));
        return client.SendAsync<BatchOutcome>(batch, batch.Kind, options.Timeout, WriteFences.ReadBatch, cancellationToken);
    }

    /// <summary>
    /// Applies one of two batches. A batch without writes runs only if the caller has room for its result, see <see cref="KeyReads.TryGetAsync"/>.
    /// A batch with writes takes effect only if its result fits <paramref name="maxResultBytes"/>, rounded up; 0 for no limit.
    /// </summary>
    /// <returns>Null without room. Nothing was changed then.</returns>
    public static async Task<TransactionResult?> TryTransactAsync(
        this TenantClient client,
        TenantBatch batch,
        TenantBatch? otherwise,
        RequestOptions options,
        Func<int, bool>? hasRoomFor,
        long maxResultBytes,
        CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(batch);
        TenantChecks.NoLock(options);
        if (otherwise?.ConditionCount > 0)
            throw new ArgumentException(
                "The second batch has conditions: only the first batch can have them.", nameof(otherwise));
        if (batch.IsFor(client.Keys) && batch.IsEmpty())
            return new TransactionResult(true, -1, []);
        client = client.AdmitOnce(options.Timeout);
        using var retry = new TransactionRetry(client, TenantChecks.Nanoseconds(options.Timeout, client.Timeout));
        while (true)
        {
            var (outcome, items) = await SendBatchAsync(batch).ConfigureAwait(false);
            if (items is null)
                return null;
            if (outcome.Succeeded || otherwise is null or { Count: 0 })
                return new TransactionResult(outcome.Succeeded, outcome.FailedCondition, items);
            var failed = outcome.FailedCondition;
            while (!outcome.Succeeded)
            {
                using var instead = otherwise.WhileFailing(batch, failed, outcome.Revision);
                if (retry.HasConflicted)
                    retry.BeginCommit(instead);
                var (other, otherItems) = await SendFailureBranchAsync(instead).ConfigureAwait(false);
                if (otherItems is null)
                    return null;
                if (other.Succeeded)
                    return new TransactionResult(false, failed, otherItems[..otherwise.Count]);
                var key = batch.ConditionAt(failed).Key;
                var footprint = new TransactionFootprint { Reads = [key], Writes = otherwise.Kind == OperationKind.Write ? [key] : [] };
                await retry.WaitAsync(key, footprint, cancellationToken).ConfigureAwait(false);
                // The whole first batch could wait for the reservation, so only its failed condition is tested again.
                using var condition = batch.CopyCondition(failed);
                outcome = await client.BatchAsync(condition, new RequestOptions { Timeout = retry.Left }, cancellationToken).ConfigureAwait(false);
            }

            retry.Release();
        }

        async ValueTask<(BatchOutcome, TransactionItem[]?)> SendFailureBranchAsync(TenantBatch next)
        {
            try
            {
                return await SendBatchAsync(next).ConfigureAwait(false);
            }
            catch (OutcomeUnknownException unknown)
            {
                unknown.Role = WriteRole.Failure;
                throw;
            }
        }

        ValueTask<(BatchOutcome, TransactionItem[]?)> SendBatchAsync(TenantBatch next) => client.SendAsync<(BatchOutcome, TransactionItem[]?)>(
            next, next.Kind, retry.Left, ReadItems, cancellationToken, hasRoomFor, maxResultBytes);
    }

    public static ValueTask<T> SendAsync<T>(
        this TenantClient client,
        TenantBatch batch,
        OperationKind kind,
        TimeSpan? timeout,
        Func<PendingOperation<T>, T> read,
        CancellationToken cancellationToken,
        Func<int, bool>? hasRoomFor = null,
        long maxResultBytes = 0)
    {
        if (!batch.IsFor(client.Keys))
            throw new ArgumentException(
                "The batch was created by another tenant. Send it to the tenant that created it.", nameof(batch));
        var isAnnounced = client.FindObstacle(batch.CustomCommands) is null;
        var operation = client.Rent<T>(kind, timeout);
        operation.HasRoomFor = hasRoomFor;
        if (maxResultBytes > 0 && kind == OperationKind.Write && client.Executor.SupportsChains)
            operation.Place = ChainPlace.Alone(CommandLink.LimitFor(maxResultBytes));
        try
        {
            batch.CopyTo(operation.Command);
            // The request has counted as one operation, also if the batch has only conditions.
            if (batch.Count > 1)
                operation.Limiter?.CountOperations(batch.Count - 1);
            batch.Address(operation, client.Keys);
        }
        catch
        {
            operation.Return();
            throw;
        }

        operation.HasDates = batch.HasDates;
        if (batch.HasCollections)
            return client.RunAtLevelAsync(operation, read, cancellationToken);
        return isAnnounced
            ? client.RunAsync(operation, read, cancellationToken)
            : client.RunWhenAnnouncedAsync(operation, [.. batch.CustomCommands], read, cancellationToken);
    }

    /// <summary>Reads the result of a batch. The items are null if the caller has no room for them.</summary>
    private static (BatchOutcome Outcome, TransactionItem[]? Items) ReadItems(PendingOperation<(BatchOutcome, TransactionItem[]?)> operation)
    {
        if (LacksRoom(operation))
            return default;
        // A lost lock is a condition like the others: the second batch handles it. A guard is no condition, so its
        // refusal becomes an exception.
        var whole = ReadResult(operation);
        if (whole.Status == ResultStatus.StaleToken && TokenRefusal.Read(whole).Shown != 0)
            return (new BatchOutcome(false, 0, (int)whole.FailedNumber), []);
        var outcome = WriteFences.ReadBatch(operation);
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
                    new(operation.Client.ToEntry(operation.GroupOf(i), result.Value, result.Revision, result.ExpireAt), 0, result.Revision),
                CommandKind.Get => default,
                CommandKind.Custom => new(null, 0, result.Revision) { Reply = result.Body.ToArray() },
                CommandKind.Delete or CommandKind.Increment or CommandKind.Expire => new(null, result.Number, result.Revision),
                _ => new(null, 0, result.Revision),
            };
        }

        return (outcome, items);
    }

    /// <summary>Runs an operation when all members can apply its custom commands. Waits only for announcements that are under way.</summary>
    private static ValueTask<T> RunWhenAnnouncedAsync<T>(
        this TenantClient client,
        PendingOperation<T> operation,
        IReadOnlyList<string> commands,
        Func<PendingOperation<T>, T> read,
        CancellationToken cancellationToken) =>
        client.RunWhenAllowedAsync(
            operation, () => client.FindObstacle(commands), () => client.Context.Commands!.IsIncomplete, read, cancellationToken);

    private static string? FindObstacle(this TenantClient client, IReadOnlyList<string> commands)
    {
        foreach (var command in commands)
        {
            if (client.Context.Commands?.FindObstacle(command) is { } obstacle)
                return $"Command {command} cannot be called: {obstacle}. Nothing was changed.";
        }

        return null;
    }
}
