using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Locks;

namespace RaftKv.Engine.State.Commands.Locks;

/// <summary>
/// Releases a lock once or completely, or withdraws a claim that waits. The same entry grants the lock to the next waiting owner.
/// Result: Ok and the new <see cref="LockClaimResult"/>; NotFound if the owner has no claim.
/// Body: flags (1; bit 0: completely, bit 1: only a claim with this token), owner (length, bytes), the token (8) if the owner is
/// empty or bit 1 is set, name (the rest).
/// Invariant: with a token, the command releases only the claim that was granted with it, not a later one of the same
/// owner (<c>ApiMisuseTests</c>).
/// </summary>
public readonly ref struct ReleaseLockCommand : IRecordCommand<ReleaseLockCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.ForRecord<ReleaseLockCommand>(CommandKind.ReleaseLock, CommandTraits.ChangesSeveral | CommandTraits.NeedsNoSpace) with
        {
            PassesRanges = true,
            ForClients = static (ref _, body) => TryRead(body, out var command) && command.Owner.Length <= AcquireLockCommand.MaxOwnerBytes,
        };

    private const byte CompletelyFlag = 1, TokenFlag = 2;

    /// <summary>True to release once, false to release completely.</summary>
    public bool IsOnce { get; private init; }

    /// <summary>The owner; empty if <see cref="Token"/> names it.</summary>
    public ReadOnlySpan<byte> Owner { get; private init; }

    /// <summary>Fencing token of the holder, if <see cref="Owner"/> is empty; else 0.</summary>
    public ulong Token { get; private init; }

    /// <summary>Fencing token that the owner's claim must have; 0 for any.</summary>
    public ulong RequiredToken { get; private init; }

    public ReadOnlySpan<byte> Name { get; private init; }

    ReadOnlySpan<byte> IRecordCommand<ReleaseLockCommand>.Key => Name;

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> name, ReadOnlySpan<byte> owner, bool completely = false)
    {
        into.WriteEnvelope(CommandKind.ReleaseLock);
        into.WriteByte(completely ? CompletelyFlag : (byte)0);
        into.WriteBytes(owner);
        into.Write(name);
    }

    /// <summary>
    /// Appends a command that releases the claim with this token once. It does not release a later claim of the same owner.
    /// </summary>
    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> name, ReadOnlySpan<byte> owner, ulong token)
    {
        into.WriteEnvelope(CommandKind.ReleaseLock);
        into.WriteByte(TokenFlag);
        into.WriteBytes(owner);
        into.WriteUInt64(token);
        into.Write(name);
    }

    /// <summary>Appends a command for the holder with this token.</summary>
    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> name, ulong token)
    {
        into.WriteEnvelope(CommandKind.ReleaseLock);
        into.WriteByte(CompletelyFlag);
        into.WriteBytes([]);
        into.WriteUInt64(token);
        into.Write(name);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out ReleaseLockCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadByte(out var flags) || flags > (CompletelyFlag | TokenFlag) || !reader.TryReadBytes(out var owner)
            || !RenewLockCommand.TryReadToken(ref reader, owner, out var token))
            return false;
        var requiredToken = 0UL;
        if ((flags & TokenFlag) != 0 && (owner.IsEmpty || !reader.TryReadUInt64(out requiredToken)))
            return false;
        command = new ReleaseLockCommand
        {
            IsOnce = (flags & CompletelyFlag) == 0,
            Owner = owner,
            Token = token,
            RequiredToken = requiredToken,
            Name = reader.Rest,
        };
        return true;
    }

    void ICommand<ReleaseLockCommand>.Apply(CommandContext context)
    {
        if (context.Reply.RefusesSize(Name.Length, 0))
            return;
        var value = context.Locks.Read(Name) ?? new LockValue();
        var owner = Token == 0 ? Owner : value.OwnerOf(Token);
        var (held, waits) = (LockValue.IndexOfOwner(value.Holders, owner), LockValue.IndexOfOwner(value.Waiters, owner));
        if (RequiredToken != 0)
            (held, waits) = (held >= 0 && value.Holders[held].Token == RequiredToken ? held : -1, -1);
        Release(context, Name, value, owner, (held, waits), IsOnce);
    }

    /// <summary>Releases a claim, and writes the result.</summary>
    /// <param name="place">Index of the claim among the holders and among the waiters, or -1.</param>
    internal static void Release(
        CommandContext context, ReadOnlySpan<byte> name, LockValue value, ReadOnlySpan<byte> owner, (int Held, int Waits) place, bool isOnce)
    {
        var (held, waits) = place;
        if (held >= 0 && isOnce && value.Holders[held].Depth > 1)
            value.Holders[held] = value.Holders[held] with { Depth = value.Holders[held].Depth - 1 };
        else if (held >= 0)
        {
            context.Locks.EndLease(name, value, value.Holders[held]);
            value.Holders.RemoveAt(held);
        }
        else if (waits >= 0 && isOnce && value.Waiters[waits].Depth > 1)
            value.Waiters[waits] = value.Waiters[waits] with { Depth = value.Waiters[waits].Depth - 1 };
        else if (waits >= 0)
            value.Waiters.RemoveAt(waits);
        if (held >= 0 || waits >= 0)
            context.Locks.Write(name, value);
        context.Reply.Write(held >= 0 || waits >= 0 ? ResultStatus.Ok : ResultStatus.NotFound);
        LockClaimResult.Write(context.Reply.Buffer, value, owner, context.Locks.Paused);
    }
}
