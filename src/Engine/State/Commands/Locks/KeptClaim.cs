using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;

namespace RaftKv.Engine.State.Commands.Locks;

/// <summary>The claim for which a request waits, as <see cref="KeepClaimsCommand"/> names it.</summary>
/// <param name="Name">Name of the lock.</param>
/// <param name="Owner">The owner; empty if the fencing token names it.</param>
/// <param name="Token">Fencing token of the holder, if the owner is empty; else 0.</param>
/// <param name="TimeToLive">Milliseconds; 0 for the time of a claim that was granted after a wait.</param>
public sealed record KeptClaim(byte[] Name, byte[] Owner, ulong Token, uint TimeToLive)
{
    /// <summary>Milliseconds: more than a node parks an <see cref="AwaitLockCommand"/>, and less than half the shortest life of a waiter.</summary>
    private const long WaiterInterval = 400;

    private const long LongestInterval = 1_000;

    /// <summary>Upper bound of the numbers and lengths of an encoded claim.</summary>
    private const int FixedBytes = 20;

    /// <summary>True if the request only renews the claim.</summary>
    public bool IsRenewal { get; init; }

    /// <summary>Milliseconds between two renewals. The owner has about three quarters of its time left when it gets its answer.</summary>
    public long Interval => TimeToLive == 0 ? WaiterInterval : Math.Min(TimeToLive / 4, LongestInterval);

    /// <summary>Milliseconds until the first renewal. An owner that renews after half its time can have only a quarter left.</summary>
    public long FirstInterval => IsRenewal ? Math.Min(TimeToLive / 8, LongestInterval) : Interval;

    /// <summary>Upper bound of the encoded length.</summary>
    public int Bytes => Name.Length + Owner.Length + FixedBytes;

    /// <summary>True if an encoded command acquires, renews or awaits one claim.</summary>
    public static bool IsRequest(ReadOnlySpan<byte> command) => command.Length >= CommandEnvelope.Size && CommandEnvelope.Kind(command)
        is var kind && (Acquires(kind) || kind is CommandKind.RenewLock or CommandKind.AwaitLock);

    /// <summary>Returns the claim of such a command; null if the command is malformed.</summary>
    public static KeptClaim? Of(ReadOnlySpan<byte> command)
    {
        var body = command[CommandEnvelope.Size..];
        return CommandEnvelope.Kind(command) switch
        {
            CommandKind.RenewLock when RenewLockCommand.TryRead(body, out var renew) =>
                new(renew.Name.ToArray(), renew.Owner.ToArray(), renew.Token, renew.TimeToLive) { IsRenewal = true },
            CommandKind.AwaitLock when AwaitLockCommand.TryRead(body, out var wait) => new(wait.Name.ToArray(), wait.Owner.ToArray(), 0, 0),
            var kind when Acquires(kind) && AcquireLockCommand.TryRead(body, out var acquire) =>
                new(acquire.Name.ToArray(), acquire.Owner.ToArray(), 0,
                    acquire.ShouldWait ? Math.Min(acquire.TimeToLive, (uint)LockValue.WaitingTimeToLive) : acquire.TimeToLive),
            _ => null,
        };
    }

    private static bool Acquires(CommandKind kind) =>
        kind is CommandKind.AcquireLock or CommandKind.AcquireLockBeyondQuota or CommandKind.AcquireLockWithinAllowance;
}
