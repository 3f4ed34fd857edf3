using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Requests;
using static RaftKv.Hosting.Requests.TenantClient;

namespace RaftKv.Hosting.Keys;

/// <summary>Makes a single write depend on a lock or a lease.</summary>
internal static class WriteFences
{
    public static BatchOutcome ReadBatch<T>(PendingOperation<T> operation)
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

    /// <summary>
    /// Adds a required lock and a lease to a write: the command becomes a batch of one write with these conditions. The
    /// result is read as for a single write. With <paramref name="check"/>, that query precedes the write. The batch fails as a whole, so that
    /// <see cref="WriteOutcomes.GetOutcomeAsync"/> finds the status of a refused write.
    /// </summary>
    /// <returns>The locks, if they are in other partitions than the key, or a split on the way can put them there; otherwise null.</returns>
    public static LockToken[]? AddConditions<T>(
        this TenantClient client,
        PendingOperation<T> operation,
        ReadOnlySpan<byte> key,
        LockToken held,
        LockToken lease = default,
        byte[]? check = null)
    {
        if (held == default && lease == default && check is null)
            return null;
        using var write = new PooledBuffer();
        write.Write(operation.Command.Span);
        operation.Command.Clear();
        var batch = new BatchBuilder(operation.Command, allOrNothing: true);
        var found = new RequestKeys(client.Keys);
        var areTogether = found.TryAdd(key);
        LockToken[] locks = held == lease ? [held] : [held, lease];
        foreach (var shown in locks)
        {
            if (shown == default)
                continue;
            var name = StrictText.Encode(shown.Lock, nameof(WriteOptions.Lock));
            batch.AddCondition(name, shown.FencingToken | BatchCommand.LockFlag);
            areTogether &= found.TryAdd(name);
        }

        if (check is not null)
            batch.Add(check);
        batch.Add(write.Span);
        operation.Wrapped = CommandEnvelope.Kind(write.Span);
        if (areTogether)
            operation.Address(found);
        else
            operation.AddressTransaction(client.Keys);
        return found.HaveSingleHash ? null : Array.FindAll(locks, shown => shown != default);
    }

    /// <summary>Runs a write of a plain key. <paramref name="locksApart"/> is the result of <see cref="AddConditions"/>.</summary>
    public static ValueTask<T> RunWriteAsync<T>(
        this TenantClient client,
        PendingOperation<T> operation,
        LockToken[]? locksApart,
        Func<PendingOperation<T>, T> read,
        CancellationToken cancellationToken) =>
        locksApart is null
            ? client.RunAsync(operation, read, cancellationToken)
            : client.RunAcrossPartitionsAsync(operation, locksApart, read, cancellationToken);

    /// <summary>
    /// Runs a write whose locks can be in other partitions. A lost lock takes precedence over a refusal, as within one partition. The key's
    /// partition can refuse the write before the others answer, so the locks are read after a refusal.
    /// </summary>
    public static async ValueTask<T> RunAcrossPartitionsAsync<T>(
        this TenantClient client,
        PendingOperation<T> operation,
        LockToken[] locks,
        Func<PendingOperation<T>, T> read,
        CancellationToken cancellationToken)
    {
        var (deadline, isRefused) = (operation.Deadline, false);
        try
        {
            return await client.RunAtLevelAsync(operation, ReadAndNote, cancellationToken).ConfigureAwait(false);
        }
        finally
        {
            foreach (var held in isRefused ? locks : [])
                await client.RequireLockAsync(held, deadline, cancellationToken).ConfigureAwait(false);
        }

        T ReadAndNote(PendingOperation<T> done)
        {
            TenantChecks.ThrowUnlessCompleted(done);
            isRefused = done.IsTransaction && HasFailedCommand(new CommandResult(done.Result.Span));
            return read(done);
        }
    }

    /// <summary>Throws a <see cref="StaleFencingTokenException"/> unless the lock is held. Changes nothing.</summary>
    private static ValueTask<BatchOutcome> RequireLockAsync(
        this TenantClient client, LockToken held, long deadline, CancellationToken cancellationToken)
    {
        var name = StrictText.Encode(held.Lock, nameof(held));
        var operation = client.Rent<BatchOutcome>(name, OperationKind.Read, null, continues: true);
        operation.Deadline = deadline;
        var batch = new BatchBuilder(operation.Command);
        batch.AddCondition(name, held.FencingToken | BatchCommand.LockFlag);
        return client.RunAsync(operation, ReadBatch, cancellationToken);
    }
}
