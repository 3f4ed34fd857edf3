using System.Runtime.CompilerServices;
using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.State.Machine;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting;

/// <content>Locks.</content>
public sealed partial class Tenant
{
    private const int MostPermits = 1_000_000;

    private static readonly TimeSpan ShortestTimeToLive = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan LongestTimeToLive = TimeSpan.FromMilliseconds(AcquireLockCommand.MaxTimeToLive);

    /// <summary>
    /// Acquires a lock and holds it until the result is disposed: <c>await using var held = await
    /// tenant.LockAsync("orders");</c>
    /// </summary>
    /// <remarks>
    /// Owners that wait get the lock in the order of their calls. A lock is a key of the tenant. A key that holds a value
    /// cannot be a lock.
    /// </remarks>
    /// <exception cref="TimeoutException">The lock was not free within <see cref="LockOptions.Wait"/>. The message names
    /// its holder.</exception>
    /// <exception cref="UnavailableException">The cluster did not answer in time: see <see cref="LockOptions.Wait"/>.</exception>
    /// <exception cref="LockMismatchException">The key holds a value, or a lock of another kind.</exception>
    public async Task<HeldLock> LockAsync(string name, LockOptions options = default, CancellationToken cancellationToken = default)
    {
        var (held, state) = await HoldAsync(name, options, cancellationToken).ConfigureAwait(false);
        return held
            ?? throw new TimeoutException(
                $"Lock {name} was not free in time{(state.Holder is null ? "" : $": {state.Holder} has held it since {state.HeldSince:O}")}.");
    }

    /// <summary>
    /// Acquires a lock if it is free. Returns null if it is not free within <see cref="LockOptions.Wait"/>, which
    /// defaults to zero here.
    /// </summary>
    /// <remarks>
    /// If the cluster has no majority, the call ends after <see cref="RaftKvOptions.RequestTimeout"/>, 5 s by default, or
    /// when <paramref name="cancellationToken"/> fires.
    /// </remarks>
    /// <exception cref="UnavailableException">The cluster did not answer in time.</exception>
    /// <exception cref="LockMismatchException">The key holds a value, or a lock of another kind.</exception>
    public async Task<HeldLock?> TryLockAsync(string name, LockOptions options = default, CancellationToken cancellationToken = default) =>
        (await HoldAsync(name, options with { Wait = options.Wait ?? TimeSpan.Zero }, cancellationToken).ConfigureAwait(false)).Held;

    /// <summary>
    /// Acquires a lock that the caller renews and releases itself, with <see cref="RenewLockAsync"/> and
    /// <see cref="ReleaseLockAsync"/>, perhaps from another process.
    /// </summary>
    /// <remarks><see cref="LockAsync"/> does both automatically. If the lock is not free in time, the owner leaves the queue.</remarks>
    /// <exception cref="LockMismatchException">The key holds a value, or a lock of another kind.</exception>
    public async Task<LockState> AcquireLockAsync(
        string name, string owner, LockOptions options = default, CancellationToken cancellationToken = default) =>
        await new LockAcquisition(new LockCommands(this, name, options with { Owner = owner }), _renewer, name, options, _timeout)
            .RunAsync(cancellationToken).ConfigureAwait(false);

    /// <summary>Restarts the time to live of an owner's claim, whether the owner holds the lock or waits for it.</summary>
    public ValueTask<LockState> RenewLockAsync(
        string name, string owner, TimeSpan timeToLive, RequestOptions options = default, CancellationToken cancellationToken = default)
    {
        TenantChecks.NoLock(options);
        var (key, who, milliseconds) = EncodeClaim(name, owner, timeToLive);
        var operation = Rent<LockState>(key, OperationKind.Write, options.Timeout);
        operation.Refusal = null;
        RenewLockCommand.Encode(operation.Command, key, who, milliseconds);
        return operation.RunAsync(_executor, ReadLock, cancellationToken);
    }

    /// <summary>Releases a lock once, or removes a waiting owner from the queue. Returns false if the owner had no claim.</summary>
    public ValueTask<bool> ReleaseLockAsync(
        string name, string owner, RequestOptions options = default, CancellationToken cancellationToken = default)
    {
        TenantChecks.NoLock(options);
        var (key, who, _) = EncodeClaim(name, owner, LongestTimeToLive);
        var operation = Rent<bool>(key, OperationKind.Write, options.Timeout);
        // A used-up quota must not delay the next owner.
        operation.Refusal = null;
        ReleaseLockCommand.Encode(operation.Command, key, who);
        return operation.RunAsync(_executor, ReadReleased, cancellationToken);
    }

    /// <summary>Releases a lock once, if it still has the fencing token of this holder. Another holder can have the same name.</summary>
    internal ValueTask<bool> ReleaseAsync(HeldLock held)
    {
        var operation = Rent<bool>(held.Key, OperationKind.Write, null);
        operation.Refusal = null;
        ReleaseLockCommand.Encode(operation.Command, held.Key, held.OwnerKey, held.FencingToken);
        return operation.RunAsync(_executor, ReadReleased, default);
    }

    /// <summary>Lists the locks whose names start with a prefix, sorted by name. An empty prefix lists all locks.</summary>
    public IAsyncEnumerable<LockDescription> ListLocksAsync(string prefix = "", CancellationToken cancellationToken = default) =>
        new GuardedEnumerable<LockDescription>(ListLocksAsync(StrictText.Encode(prefix, nameof(prefix)).ToArray(), cancellationToken));

    private async IAsyncEnumerable<LockDescription> ListLocksAsync(byte[] from, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        await foreach (var entry in MergeAsync(from, from, [], default, cancellationToken, locks: true).ConfigureAwait(false))
            yield return LockDescription.Of(entry, _executor.TimeOf(_keys.RouteOf(_keys.HashOf(entry.Key.Span)).Group));
    }

    private async Task<(HeldLock? Held, LockState State)> HoldAsync(string name, LockOptions options, CancellationToken cancellationToken)
    {
        options = options with { Owner = options.Owner ?? Guid.NewGuid().ToString("N") };
        var claim = new LockAcquisition(new LockCommands(this, name, options), _renewer, name, options, _timeout);
        var state = await claim.RunAsync(cancellationToken).ConfigureAwait(false);
        var held = state.IsHeld
            ? new HeldLock(this, _renewer, name, options.Owner, state.FencingToken, options.EffectiveTimeToLive, claim.SentAt)
            : null;
        return (held, state);
    }

    private (byte[] Key, byte[] Owner, uint Milliseconds) EncodeClaim(string name, string owner, TimeSpan timeToLive)
    {
        var (key, who) = (LockKey(name, nameof(name)), StrictText.Encode(owner, nameof(owner)));
        if (who.Length is 0 or > AcquireLockCommand.MaxOwnerBytes)
            throw new ArgumentException($"The owner of a lock has 1 to {AcquireLockCommand.MaxOwnerBytes} bytes, not {who.Length}.", nameof(owner));
        if (timeToLive < ShortestTimeToLive || timeToLive > LongestTimeToLive)
            throw new ArgumentOutOfRangeException(nameof(timeToLive), timeToLive, "The time to live of a lock is 100 ms to 1 day.");
        return (key, who, (uint)timeToLive.TotalMilliseconds);
    }

    private byte[] LockKey(string name, string parameter)
    {
        var key = StrictText.Encode(name, parameter);
        TenantChecks.Key(_limits, key.Length);
        return key.Length > 0 ? key : throw new ArgumentException("The name of a lock is empty; it has at least 1 character.", parameter);
    }

    private static (int Permits, int Of) PermitsOf(LockOptions options)
    {
        if (options.Wait is { } wait && (wait < TimeSpan.Zero || wait > LongestTimeToLive))
            throw new ArgumentOutOfRangeException(nameof(options), wait, "The time to wait for a lock is 0 to 1 day.");
        if (options.Permits is < 0 or > MostPermits)
            throw new ArgumentOutOfRangeException(nameof(options), options.Permits, $"A semaphore has 1 to {MostPermits} permits.");
        if (options.Permits > 0)
            return options.IsShared
                ? throw new ArgumentException(
                    $"IsShared is true and Permits is {options.Permits}, but they exclude each other: a semaphore is always shared.",
                    nameof(options))
                : (1, options.Permits);
        return (options.IsShared ? 1 : LockValue.SharedPermits, LockValue.SharedPermits);
    }

    /// <summary>Returns false if the owner had no claim.</summary>
    private static bool ReadReleased(PendingOperation<bool> operation) =>
        ReadResult(operation).Status != ResultStatus.NotFound && ReadOk(operation).Status == ResultStatus.Ok;

    private LockState ReadLock(PendingOperation<LockState> operation)
    {
        var result = ReadResult(operation);
        return result.Status switch
        {
            ResultStatus.Ok or ResultStatus.NotYet => LockState.Of(LockClaimResult.Read(result), time => ToTime(operation.Group, time)),
            ResultStatus.ConditionFailed => throw new LockMismatchException(LockRefusal.Read(result).Describe($"Lock {NameOf(operation)}") + "."),
            ResultStatus.WrongKind =>
                throw new LockMismatchException(
                    $"Key {NameOf(operation)} holds a value, and only a key without one can be a lock; nothing was changed."),
            _ => throw TenantChecks.ErrorOf(result, operation.Request, _executor.TimeOf(operation.Group)),
        };
    }

    private static string NameOf(Operation operation)
    {
        var command = operation.Command.Span;
        foreach (var name in CommandTable.ReadKeys(CommandEnvelope.Kind(command), command[CommandEnvelope.Size..]))
            return Encoding.UTF8.GetString(name);
        return "";
    }

    /// <summary>Sends the commands of a claim through this node.</summary>
    private sealed class LockCommands(Tenant tenant, string name, LockOptions options) : ILockCommands
    {
        public Task<LockState> AcquireAsync(TimeSpan timeout)
        {
            var (permits, of) = PermitsOf(options);
            var (key, owner, milliseconds) = tenant.EncodeClaim(name, options.Owner!, options.EffectiveTimeToLive);
            var operation = tenant.Rent<LockState>(key, OperationKind.Write, timeout);
            AcquireLockCommand.Encode(operation.Command, key, owner, milliseconds, options.Wait != TimeSpan.Zero, permits, of);
            if (options.IsBeyondQuota)
                tenant.WaiveQuota(operation.Command.WritableSpan, CommandKind.AcquireLockBeyondQuota);
            return operation.RunAsync(tenant._executor, tenant.ReadLock, default).AsTask();
        }

        public Task<LockState> RenewAsync(CancellationToken cancellationToken) =>
            tenant.RenewLockAsync(name, options.Owner!, options.EffectiveTimeToLive, cancellationToken: cancellationToken).AsTask();

        public Task<LockState> AwaitChangeAsync(CancellationToken cancellationToken)
        {
            var (key, owner, _) = tenant.EncodeClaim(name, options.Owner!, LongestTimeToLive);
            // The tenant's quota does not count this operation: it counts calls of the user, and this one repeats several times a second.
            var operation = PendingOperation<LockState>.Rent();
            (operation.Kind, operation.Deadline) = (OperationKind.Read, tenant._executor.Now + TenantChecks.Nanoseconds(null, tenant._timeout));
            operation.Address(tenant._keys, tenant._keys.HashOf(key));
            AwaitLockCommand.Encode(operation.Command, key, owner);
            return operation.RunAsync(tenant._executor, tenant.ReadLock, cancellationToken).AsTask();
        }

        public Task ReleaseAsync() => tenant.ReleaseLockAsync(name, options.Owner!).AsTask();

        public Task<Outcome> GetOutcomeAsync(RequestId request) => tenant.GetOutcomeAsync(request).AsTask();
    }
}
