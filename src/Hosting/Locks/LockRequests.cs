using System.Runtime.CompilerServices;
using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.State.Machine;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;
using static RaftKv.Hosting.Requests.TenantClient;

namespace RaftKv.Hosting.Locks;

/// <summary>Acquires, renews, releases and lists locks.</summary>
internal static class LockRequests
{
    private const int MostPermits = 1_000_000;

    private static readonly TimeSpan ShortestTimeToLive = TimeSpan.FromMilliseconds(100);
    public static readonly TimeSpan LongestTimeToLive = TimeSpan.FromMilliseconds(AcquireLockCommand.MaxTimeToLive);

    public static async Task<HeldLock> LockAsync(
        this TenantClient client, string name, LockOptions options = default, CancellationToken cancellationToken = default)
    {
        var (held, state) = await client.HoldAsync(name, options, cancellationToken).ConfigureAwait(false);
        return held
            ?? throw new TimeoutException(
                $"Lock {name} was not free in time{(state.Holder is null ? "" : $": {state.Holder} has held it since {state.HeldSince:O}")}.");
    }

    public static async Task<HeldLock?> TryLockAsync(
        this TenantClient client, string name, LockOptions options = default, CancellationToken cancellationToken = default) =>
        (await client.HoldAsync(name, options with { Wait = options.Wait ?? TimeSpan.Zero }, cancellationToken).ConfigureAwait(false)).Held;

    public static async Task<LockState> AcquireLockAsync(
        this TenantClient client, string name, string owner, LockOptions options = default, CancellationToken cancellationToken = default) =>
        await client.Pin().CreateClaim(name, owner, options with { Owner = owner }).RunAsync(cancellationToken).ConfigureAwait(false);

    public static ValueTask<LockState> RenewLockAsync(
        this TenantClient client,
        string name,
        string owner,
        TimeSpan timeToLive,
        RequestOptions options = default,
        CancellationToken cancellationToken = default)
    {
        TenantChecks.NoLock(options);
        var (key, who, milliseconds) = client.EncodeClaim(name, owner, timeToLive);
        var operation = client.Rent<LockState>(key, OperationKind.Write, options.Timeout);
        operation.QuotaRefusal = null;
        RenewLockCommand.Encode(operation.Command, key, who, milliseconds);
        return client.RunAsync(operation, ReadLock, cancellationToken);
    }

    public static ValueTask<bool> ReleaseLockAsync(
        this TenantClient client, string name, string owner, RequestOptions options = default, CancellationToken cancellationToken = default)
    {
        TenantChecks.NoLock(options);
        return client.ReleaseAsync(name, owner, options.Timeout, cancellationToken: cancellationToken);
    }

    /// <summary>Releases a lock once, if it still has the fencing token of this holder. Another holder can have the same name.</summary>
    public static ValueTask<bool> ReleaseAsync(this TenantClient client, HeldLock held) =>
        client.ReleaseAsync(held.Name, held.Owner, timeout: null, held.FencingToken);

    /// <summary>Releases an owner's claim, and returns false if there is none. A fencing token limits it to that grant.</summary>
    public static ValueTask<bool> ReleaseAsync(
        this TenantClient client, string name, string owner, TimeSpan? timeout, ulong fencingToken = 0, bool completely = false,
        CancellationToken cancellationToken = default)
    {
        var (key, who, _) = client.EncodeClaim(name, owner, LongestTimeToLive);
        var operation = client.Rent<bool>(key, OperationKind.Write, timeout);
        // A used-up quota must not delay the next owner.
        operation.QuotaRefusal = null;
        if (fencingToken == 0)
            ReleaseLockCommand.Encode(operation.Command, key, who, completely);
        else
            ReleaseLockCommand.Encode(operation.Command, key, who, fencingToken);
        return client.RunAsync(operation, ReadReleased, cancellationToken);
    }

    public static IAsyncEnumerable<LockDescription> ListLocksAsync(
        this TenantClient client, string prefix = "", CancellationToken cancellationToken = default) =>
        new GuardedEnumerable<LockDescription>(client.ListLocksAsync(StrictText.Encode(prefix, nameof(prefix)).ToArray(), cancellationToken));

    public static (byte[] Key, byte[] Owner, uint Milliseconds) EncodeClaim(this TenantClient client, string name, string owner, TimeSpan timeToLive)
    {
        var (key, who) = (client.LockKey(name, nameof(name)), StrictText.Encode(owner, nameof(owner)));
        if (who.Length is 0 or > AcquireLockCommand.MaxOwnerBytes)
            throw new ArgumentException($"The owner of a lock has 1 to {AcquireLockCommand.MaxOwnerBytes} bytes, not {who.Length}.", nameof(owner));
        if (timeToLive < ShortestTimeToLive || timeToLive > LongestTimeToLive)
            throw new ArgumentOutOfRangeException(nameof(timeToLive), timeToLive, "The time to live of a lock is 100 ms to 1 day.");
        return (key, who, (uint)timeToLive.TotalMilliseconds);
    }

    public static byte[] LockKey(this TenantClient client, string name, string parameter)
    {
        var key = StrictText.Encode(name, parameter);
        TenantChecks.Key(client.Limits, key.Length);
        return key.Length > 0 ? key : throw new ArgumentException("The name of a lock is empty; it has at least 1 character.", parameter);
    }

    /// <summary>Returns false if the owner had no claim.</summary>
    public static bool ReadReleased(PendingOperation<bool> operation) =>
        ReadResult(operation).Status != ResultStatus.NotFound && ReadOk(operation).Status == ResultStatus.Ok;

    public static LockState ReadLock<T>(PendingOperation<T> operation)
    {
        var result = ReadResult(operation);
        return result.Status switch
        {
            ResultStatus.Ok or ResultStatus.NotYet =>
                LockState.Of(LockClaimResult.Read(result), time => operation.Client.ToTime(operation.Group, time)),
            ResultStatus.ConditionFailed => throw new LockMismatchException(LockRefusal.Read(result).Describe($"Lock {NameOf(operation)}") + "."),
            ResultStatus.WrongKind =>
                throw new LockMismatchException(
                    $"Key {NameOf(operation)} holds a value, and only a key without one can be a lock; nothing was changed."),
            _ => throw TenantChecks.ErrorOf(result, operation.Request, operation.Client.Executor.TimeOf(operation.Group)),
        };
    }

    private static async IAsyncEnumerable<LockDescription> ListLocksAsync(
        this TenantClient client, byte[] from, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var scan = new MergedScan(client, default, (operation, page) =>
            ScanCommand.Encode(operation.Command, from, page.From.Span, page.IsExclusive, [], page.Count, page.Bytes, keysOnly: false, locks: true));
        await foreach (var entry in scan.RunAsync(from, cancellationToken).ConfigureAwait(false))
            yield return LockDescription.Of(entry, client.Executor.TimeOf(client.RouteOf(entry.Key.Span).Group));
    }

    private static async Task<(HeldLock? Held, LockState State)> HoldAsync(
        this TenantClient client, string name, LockOptions options, CancellationToken cancellationToken)
    {
        var owner = options.Owner ?? $"{client.Context.InstanceName}/{Convert.ToHexStringLower(Ambient.RandomBytes(8))}";
        client = client.Pin();
        var claim = client.CreateClaim(name, owner, options);
        var state = await claim.RunAsync(cancellationToken).ConfigureAwait(false);
        var held = state.IsHeld
            ? new HeldLock(client, LockRenewer.Of(client), name, owner, state.FencingToken, options.EffectiveTimeToLive, claim.SentAt)
            : null;
        return (held, state);
    }

    private static LockAcquisition CreateClaim(this TenantClient client, string name, string owner, LockOptions options) =>
        new(new LockCommands(client, name, options with { Owner = owner }), LockRenewer.Of(client), name, options, client.Timeout);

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

    private static string NameOf(Operation operation)
    {
        var command = operation.Command.Span;
        foreach (var name in CommandTable.ReadKeys(CommandEnvelope.Kind(command), command[CommandEnvelope.Size..]))
            return Encoding.UTF8.GetString(name);
        return "";
    }

    /// <summary>Sends the commands of a claim through this node.</summary>
    private sealed class LockCommands(TenantClient client, string name, LockOptions options) : ILockCommands
    {
        public bool CanWithdraw => client.Context.IsRemote || client.Executor.FeatureLevel >= WithdrawClaimCommand.Level;

        public Task<(LockState State, ulong Revision)> AcquireAsync(TimeSpan timeout)
        {
            var (permits, of) = PermitsOf(options);
            var (key, owner, milliseconds) = client.EncodeClaim(name, options.Owner!, options.EffectiveTimeToLive);
            var operation = client.Rent<(LockState, ulong)>(key, OperationKind.Write, timeout);
            AcquireLockCommand.Encode(operation.Command, key, owner, milliseconds, options.Wait != TimeSpan.Zero, permits, of);
            if (options.IsBeyondQuota)
                client.WaiveQuota(operation.Command.WritableSpan, CommandKind.AcquireLockBeyondQuota);
            return client.RunAsync(operation, static o => (ReadLock(o), ReadResult(o).Revision), default).AsTask();
        }

        public Task<LockState> RenewAsync(CancellationToken cancellationToken) =>
            client.RenewLockAsync(name, options.Owner!, options.EffectiveTimeToLive, cancellationToken: cancellationToken).AsTask();

        public Task<LockState> AwaitChangeAsync(CancellationToken cancellationToken)
        {
            var (key, owner, _) = client.EncodeClaim(name, options.Owner!, LongestTimeToLive);
            var operation = client.RentWithoutQuota<LockState>(OperationKind.Read);
            operation.Address(client.Keys, client.Keys.HashOf(key));
            AwaitLockCommand.Encode(operation.Command, key, owner);
            return client.RunAsync(operation, ReadLock, cancellationToken).AsTask();
        }

        public Task ReleaseAsync(ulong fencingToken, TimeSpan timeout) => client.ReleaseAsync(name, options.Owner!, timeout, fencingToken).AsTask();

        public Task WithdrawAsync(ulong revision)
        {
            var (key, owner, _) = client.EncodeClaim(name, options.Owner!, LongestTimeToLive);
            var operation = client.Rent<bool>(key, OperationKind.Write, client.Timeout);
            operation.QuotaRefusal = null;
            WithdrawClaimCommand.Encode(operation.Command, key, owner, revision);
            return client.RunAsync(operation, ReadReleased, default).AsTask();
        }

        public Task<Outcome> GetOutcomeAsync(RequestId request) => client.GetOutcomeAsync(request).AsTask();
    }
}
