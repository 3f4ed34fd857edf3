using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Locks;

namespace RaftKv.Engine.State.Commands.Locks;

/// <summary>
/// Acquires permits of a lock. The owner waits behind earlier ones if the command allows that. An owner that already holds the
/// lock, or waits for it, acquires it once more (re-entrant) and gets the longer of both times to live.
/// Result: Ok and the <see cref="LockClaimResult"/>. WrongKind if the key has a value; ConditionFailed and a <see cref="LockRefusal"/>;
/// Deadlock if the owner would wait for itself: <see cref="LockCycle"/>; StaleToken if another lock guards the key.
/// Body: flags (1; bit 0: wait), permits of the lock (4), permits to acquire (4), time to live in milliseconds (4), owner
/// (length, bytes), name (the rest).
/// </summary>
public readonly ref struct AcquireLockCommand : IRecordCommand<AcquireLockCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.ForRecord<AcquireLockCommand>(CommandKind.AcquireLock, CommandTraits.ChangesSeveral) with
        {
            PassesRanges = true,
            ForClients = CommandDefinition.IsWellFormed<AcquireLockCommand>,
        };

    private const byte WaitFlag = 1;

    public const int MaxOwnerBytes = 256;

    /// <summary>Maximum time to live: a day, in milliseconds.</summary>
    public const uint MaxTimeToLive = 86_400_000;

    public bool ShouldWait { get; private init; }

    public int LockPermits { get; private init; }

    public int Permits { get; private init; }

    /// <summary>Milliseconds for which the owner holds the lock unless it renews it.</summary>
    public uint TimeToLive { get; private init; }

    public ReadOnlySpan<byte> Owner { get; private init; }

    public ReadOnlySpan<byte> Name { get; private init; }

    ReadOnlySpan<byte> IRecordCommand<AcquireLockCommand>.Key => Name;

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> name, ReadOnlySpan<byte> owner, uint timeToLive, bool wait, int permits = 1,
        int lockPermits = 1)
    {
        into.WriteEnvelope(CommandKind.AcquireLock);
        into.WriteByte(wait ? WaitFlag : (byte)0);
        into.WriteUInt32((uint)lockPermits);
        into.WriteUInt32((uint)permits);
        into.WriteUInt32(timeToLive);
        into.WriteBytes(owner);
        into.Write(name);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out AcquireLockCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadByte(out var flags) || flags > WaitFlag
            || !reader.TryReadUInt32(out var lockPermits) || lockPermits is 0 or > LockValue.SharedPermits
            || !reader.TryReadUInt32(out var permits) || permits == 0 || permits > lockPermits
            || !reader.TryReadUInt32(out var timeToLive) || timeToLive is 0 or > MaxTimeToLive || !reader.TryReadBytes(out var owner)
            || owner.Length is 0 or > MaxOwnerBytes)
            return false;
        command = new AcquireLockCommand
        {
            ShouldWait = flags == WaitFlag,
            LockPermits = (int)lockPermits,
            Permits = (int)permits,
            TimeToLive = timeToLive,
            Owner = owner,
            Name = reader.Rest,
        };
        return true;
    }

    void ICommand<AcquireLockCommand>.Apply(CommandContext context)
    {
        if (context.Reply.RefusesSize(Name.Length, 0))
            return;
        // A lock is a key. An owner that must not write the key must not lock it either.
        if (!context.Guards.AllowsLock(Name))
        {
            context.Reply.Refuse(ResultStatus.StaleToken);
            return;
        }

        if (context.Locks.Read(Name) is not { } value)
        {
            context.Reply.Write(ResultStatus.WrongKind);
            return;
        }

        if (value.IsFree)
            value.Permits = LockPermits;
        var (held, waits) = (LockValue.IndexOfOwner(value.Holders, Owner), LockValue.IndexOfOwner(value.Waiters, Owner));
        if (FindMismatch(value, held, waits) is { } mismatch)
        {
            context.Locks.Write(Name, value);
            context.Reply.Write(ResultStatus.ConditionFailed);
            new LockRefusal(mismatch, value.Permits).Write(context.Reply.Buffer);
            return;
        }

        // If the owner already waits for the lock, an attempt that does not wait leaves that claim unchanged.
        if (!ShouldWait && held < 0 && waits >= 0)
        {
            WriteAndReply(context, value, []);
            return;
        }

        AddClaim(context, value, held, waits);
        context.Locks.ExpireAndGrant(Name, value);
        if (waits < 0 && LockValue.IndexOfOwner(value.Waiters, Owner) is var added and >= 0)
        {
            // The new claim is not granted. Only an attempt that waits keeps it.
            if (!ShouldWait)
                value.Waiters.RemoveAt(added);
            else if (context.Locks.FindCycle(Name, value, Owner) is { } cycle)
            {
                context.Reply.Write(ResultStatus.Deadlock);
                LockCycle.Write(context.Reply.Buffer, cycle);
                return;
            }
            else if (context.Level >= WithdrawClaimCommand.Level)
                value.Waiters[added] = value.Waiters[added] with { QueuedRevision = context.Revision };
        }

        value.Renew(Owner, context.Locks.Now, TimeToLive, context.Level);
        WriteAndReply(context, value, Owner);
    }

    /// <summary>Returns the reason why the lock refuses the claim; null if it does not.</summary>
    /// <param name="held">Index of the owner's claim among the holders, or -1.</param>
    /// <param name="waits">Index of the owner's claim among the waiters, or -1.</param>
    private LockMismatch? FindMismatch(LockValue value, int held, int waits)
    {
        if (value.Permits != LockPermits)
            return LockMismatch.OtherPermits;
        if (held < 0 && waits < 0)
            return value.Holders.Count + value.Waiters.Count >= LockValue.MaxClaims ? LockMismatch.TooManyClaims : null;
        return (held >= 0 && value.Holders[held].Permits != Permits) || (waits >= 0 && value.Waiters[waits].Permits != Permits)
            ? LockMismatch.HeldInOtherMode : null;
    }

    /// <summary>Deepens the claim that the owner has, or adds one as the last waiter.</summary>
    private void AddClaim(CommandContext context, LockValue value, int held, int waits)
    {
        var deadline = context.Locks.Now + Math.Min(TimeToLive, LockValue.WaitingTimeToLive);
        if (held >= 0)
            value.Holders[held] = value.Holders[held] with { Depth = value.Holders[held].Depth + 1 };
        else if (waits >= 0)
        {
            var claim = value.Waiters[waits];
            value.Waiters[waits] = claim with
            {
                Depth = claim.Depth + 1,
                TimeToLive = Math.Max(claim.TimeToLive, TimeToLive),
                Deadline = deadline,
            };
        }
        else
        {
            value.Waiters.Add(new LockClaim(Owner.ToArray())
            {
                Permits = Permits,
                TimeToLive = TimeToLive,
                Deadline = deadline,
                Since = context.Time,
            });
        }
    }

    private void WriteAndReply(CommandContext context, LockValue value, ReadOnlySpan<byte> owner)
    {
        context.Locks.Write(Name, value);
        context.Reply.Write(ResultStatus.Ok);
        LockClaimResult.Write(context.Reply.Buffer, value, owner, context.Locks.Paused);
    }
}
