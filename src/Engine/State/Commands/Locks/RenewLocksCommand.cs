using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Locks;

namespace RaftKv.Engine.State.Commands.Locks;

/// <summary>Result for one of the locks that are renewed together. Persisted in results: numbers never change.</summary>
public enum LockRenewal : byte
{
    /// <summary>The owner no longer holds the lock with this token.</summary>
    Lost = 0,

    Done = 1,

    /// <summary>
    /// The partition has moved to another group, or a transaction holds the lock. The node must renew this lock by a separate
    /// command.
    /// </summary>
    RenewSeparately = 2,
}

/// <summary>
/// Renews all locks that a node holds in the partitions of a group by one entry. Addressed to partition 0.
/// Result: Ok and a <see cref="LockRenewal"/> (1 byte) for each lock.
/// Body, for each lock: partition (4), time to live in milliseconds (4), token (8), owner, name (length, bytes each).
/// Invariant: each lock is renewed only for the owner and the token that hold it (<c>LeaseTests</c>).
/// Invariant: a lock that a transaction requires is not renewed here, so that it stays as the transaction has seen it
/// (<c>LockTransactionTests</c>).
/// </summary>
public static class RenewLocksCommand
{
    internal static CommandDefinition Definition { get; } = new(
        CommandKind.RenewLocks,
        CommandTraits.ChangesSeveral | CommandTraits.NeedsNoSpace | CommandTraits.IgnoresTransactions | CommandTraits.Urgent,
        TryApply);

    /// <summary>Maximum number of locks in one command. Limits the time for which the entry delays its group.</summary>
    public const int MaxLocks = 1_000;

    /// <summary>Appends a command without locks.</summary>
    public static void EncodeEmpty(PooledBuffer into) => into.WriteEnvelope(CommandKind.RenewLocks);

    /// <summary>Adds a lock to the command at the end of <paramref name="into"/>.</summary>
    public static void Add(PooledBuffer into, uint partition, ReadOnlySpan<byte> name, ReadOnlySpan<byte> owner, ulong token, uint timeToLive)
    {
        into.WriteUInt32(partition);
        into.WriteUInt32(timeToLive);
        into.WriteUInt64(token);
        into.WriteBytes(owner);
        into.WriteBytes(name);
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var count = 0;
        for (var all = new ByteReader(body); !all.AtEnd; count++)
        {
            if (!TryRead(ref all, out _, out _, out _, out _, out _) || count == MaxLocks)
                return false;
        }

        context.Reply.Write(ResultStatus.Ok);
        for (var locks = new ByteReader(body); TryRead(ref locks, out var partition, out var timeToLive, out var token, out var owner, out var name);)
            context.Reply.Buffer.WriteByte((byte)(context.Meter.HasRoom && context.TrySelectPartition(partition) && !context.Keys.IsHeldByOther(name)
                ? Renew(context, name, owner, token, timeToLive) : LockRenewal.RenewSeparately));
        return true;
    }

    private static LockRenewal Renew(CommandContext context, ReadOnlySpan<byte> name, ReadOnlySpan<byte> owner, ulong token, uint timeToLive)
    {
        if (context.Locks.Read(name) is not { } value || LockValue.IndexOfOwner(value.Holders, owner) is not (>= 0 and var held)
            || value.Holders[held].Token != token)
            return LockRenewal.Lost;
        value.Renew(owner, context.Locks.Now, timeToLive, context.Level);
        context.Locks.Write(name, value);
        return LockRenewal.Done;
    }

    private static bool TryRead(ref ByteReader reader, out uint partition, out uint timeToLive, out ulong token, out ReadOnlySpan<byte> owner,
        out ReadOnlySpan<byte> name)
    {
        owner = name = default;
        return reader.TryReadUInt32(out partition) & reader.TryReadUInt32(out timeToLive) & reader.TryReadUInt64(out token)
            && reader.TryReadBytes(out owner) && reader.TryReadBytes(out name)
            && timeToLive is > 0 and <= AcquireLockCommand.MaxTimeToLive && name.Length <= CommandLimits.KeyCeiling;
    }
}
