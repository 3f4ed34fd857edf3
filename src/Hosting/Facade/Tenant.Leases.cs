using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting;

/// <content>Leases: keys that are removed when their owner ends.</content>
public sealed partial class Tenant
{
    /// <summary>
    /// Creates a lease and renews it in the background: <c>await using var lease = await
    /// tenant.CreateLeaseAsync(TimeSpan.FromSeconds(10));</c>
    /// </summary>
    /// <remarks>
    /// Keys that are written with <see cref="WriteOptions.Lease"/> are removed when the lease ends: when it is disposed,
    /// or when its time to live has passed since the last renewal. Time without a leader does not count. A lease is a
    /// lock with a random name. Any other lock that is held can serve as a lease too.
    /// </remarks>
    /// <param name="timeToLive">Time for which the keys remain after this process ends, 100 ms to 1 day.</param>
    /// <param name="near">One of the lease's keys, for a tenant with several partitions. All keys of a lease need the
    /// same {tag}, because one log entry ends the lease and removes them.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    public Task<HeldLock> CreateLeaseAsync(TimeSpan timeToLive, string? near = null, CancellationToken cancellationToken = default)
    {
        var tag = System.Text.Encoding.UTF8.GetString(KeyPartitioner.TagOf(StrictText.Encode(near ?? "", nameof(near))));
        if (tag.Contains('}', StringComparison.Ordinal))
            throw new ArgumentException(
                $"'{near}' has a closing brace and no {{tag}}: give it one, so that other keys can share its partition.", nameof(near));
        // For a lock, zero stands for the default.
        if (timeToLive == TimeSpan.Zero)
            throw new ArgumentOutOfRangeException(nameof(timeToLive), timeToLive, "The time to live of a lock is 100 ms to 1 day.");
        return LockAsync(
            $"{(tag.Length == 0 ? "" : $"{{{tag}}}")}lease-{Guid.NewGuid():N}", new LockOptions { TimeToLive = timeToLive }, cancellationToken);
    }

    /// <summary>
    /// Restarts the time to live of a lease, or of an exclusive lock. Returns false if it has ended. The result of
    /// <see cref="CreateLeaseAsync"/> renews itself.
    /// </summary>
    public async Task<bool> KeepLeaseAsync(LockToken lease, TimeSpan timeToLive, CancellationToken cancellationToken = default)
    {
        var (key, _, milliseconds) = EncodeClaim(TenantChecks.Token(lease).Lock, "lease", timeToLive);
        var operation = Rent<LockState>(key, OperationKind.Write, null);
        operation.Refusal = null;
        RenewLockCommand.Encode(operation.Command, key, lease.FencingToken, milliseconds);
        return (await operation.RunAsync(_executor, ReadLock, cancellationToken).ConfigureAwait(false)).IsHeld;
    }

    /// <summary>Ends a lease and removes its keys. Returns false if it had ended before.</summary>
    public ValueTask<bool> RevokeLeaseAsync(LockToken lease, CancellationToken cancellationToken = default)
    {
        var (key, _, _) = EncodeClaim(TenantChecks.Token(lease).Lock, "lease", LongestTimeToLive);
        var operation = Rent<bool>(key, OperationKind.Write, null);
        operation.Refusal = null;
        ReleaseLockCommand.Encode(operation.Command, key, lease.FencingToken);
        return operation.RunAsync(_executor, ReadReleased, cancellationToken);
    }

    /// <summary>
    /// Adds a required lock and a lease to a write: the command becomes a batch of one write with these conditions. The
    /// result is read as for a single write. With <paramref name="check"/>, that query precedes the write. The batch fails as a whole, so that
    /// <see cref="GetOutcomeAsync"/> finds the status of a refused write.
    /// </summary>
    /// <returns>The locks, if the batch concerns several partitions; otherwise null.</returns>
    private LockToken[]? AddConditions<T>(
        PendingOperation<T> operation, ReadOnlySpan<byte> key, LockToken held, LockToken lease = default, byte[]? check = null)
    {
        if (held == default && lease == default && check is null)
            return null;
        using var write = new PooledBuffer();
        write.Write(operation.Command.Span);
        operation.Command.Clear();
        var batch = new BatchBuilder(operation.Command, allOrNothing: true);
        var found = new RequestKeys(_keys);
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
            operation.AddressTransaction(_keys);
        return areTogether ? null : Array.FindAll(locks, shown => shown != default);
    }

    /// <summary>Runs a write of a plain key. <paramref name="locksApart"/> is the result of <see cref="AddConditions"/>.</summary>
    private ValueTask<T> RunWriteAsync<T>(
        PendingOperation<T> operation, LockToken[]? locksApart, Func<PendingOperation<T>, T> read, CancellationToken cancellationToken) =>
        locksApart is null
            ? operation.RunAsync(_executor, read, cancellationToken)
            : RunAcrossPartitionsAsync(operation, locksApart, read, cancellationToken);

    /// <summary>
    /// Runs a write whose locks are in other partitions. A lost lock takes precedence over a refusal, as within one partition. The key's partition
    /// can refuse the write before the others answer, so the locks are read after a refusal.
    /// </summary>
    private async ValueTask<T> RunAcrossPartitionsAsync<T>(
        PendingOperation<T> operation, LockToken[] locks, Func<PendingOperation<T>, T> read, CancellationToken cancellationToken)
    {
        var (deadline, isRefused) = (operation.Deadline, false);
        try
        {
            return await RunAtLevelAsync(operation, ReadAndNote, cancellationToken).ConfigureAwait(false);
        }
        finally
        {
            foreach (var held in isRefused ? locks : [])
                await RequireLockAsync(held, deadline, cancellationToken).ConfigureAwait(false);
        }

        T ReadAndNote(PendingOperation<T> done)
        {
            TenantChecks.ThrowUnlessCompleted(done);
            isRefused = HasFailedCommand(new CommandResult(done.Result.Span));
            return read(done);
        }
    }

    /// <summary>Throws a <see cref="StaleFencingTokenException"/> unless the lock is held. Changes nothing.</summary>
    private ValueTask<BatchOutcome> RequireLockAsync(LockToken held, long deadline, CancellationToken cancellationToken)
    {
        var name = StrictText.Encode(held.Lock, nameof(held));
        var operation = Rent<BatchOutcome>(OperationKind.Read, null, continues: true);
        operation.Deadline = deadline;
        operation.Address(_keys, _keys.HashOf(name));
        var batch = new BatchBuilder(operation.Command);
        batch.AddCondition(name, held.FencingToken | BatchCommand.LockFlag);
        return operation.RunAsync(_executor, ReadBatch, cancellationToken);
    }

    /// <summary>Returns the result of a write from that of the batch around it.</summary>
    private static CommandResult Unwrap(CommandResult batch) =>
        batch.Status == ResultStatus.Ok ? batch.Batch.First : HasFailedCommand(batch) ? batch.FailedResult : batch;

    /// <summary>True if a command has failed its batch. False for a failed condition, and for a refusal of the whole batch.</summary>
    private static bool HasFailedCommand(CommandResult batch) =>
        batch is { Status: not (ResultStatus.Ok or ResultStatus.Conflict), Body.Length: > CommandResult.HeadSize, FailedOnCondition: false };
}
