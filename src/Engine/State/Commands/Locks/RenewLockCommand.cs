using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Locks;

namespace RaftKv.Engine.State.Commands.Locks;

/// <summary>
/// Renews an owner's claim, whether it holds the lock or waits. The claim of a holder never ends earlier by it.
/// Result: Ok and the <see cref="LockClaimResult"/>, also if the owner has no claim.
/// Body: time to live in milliseconds (4), owner (length, bytes), the holder's token (8) if the owner is empty, name (the rest).
/// </summary>
public readonly ref struct RenewLockCommand : IRecordCommand<RenewLockCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.ForRecord<RenewLockCommand>(CommandKind.RenewLock, CommandTraits.ChangesSeveral | CommandTraits.NeedsNoSpace) with
        {
            PassesRanges = true,
            ForClients = static (ref _, body) => TryRead(body, out var command) && command.Owner.Length <= AcquireLockCommand.MaxOwnerBytes,
        };

    /// <summary>Milliseconds from the entry's log time for which the claim lasts at least.</summary>
    public uint TimeToLive { get; private init; }

    /// <summary>The owner; empty if <see cref="Token"/> names it.</summary>
    public ReadOnlySpan<byte> Owner { get; private init; }

    /// <summary>The fencing token of the holder, if <see cref="Owner"/> is empty; else 0.</summary>
    public ulong Token { get; private init; }

    public ReadOnlySpan<byte> Name { get; private init; }

    ReadOnlySpan<byte> IRecordCommand<RenewLockCommand>.Key => Name;

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> name, ReadOnlySpan<byte> owner, uint timeToLive)
    {
        into.WriteEnvelope(CommandKind.RenewLock);
        into.WriteUInt32(timeToLive);
        into.WriteBytes(owner);
        into.Write(name);
    }

    /// <summary>Appends a command for the holder with this token.</summary>
    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> name, ulong token, uint timeToLive)
    {
        into.WriteEnvelope(CommandKind.RenewLock);
        into.WriteUInt32(timeToLive);
        into.WriteBytes([]);
        into.WriteUInt64(token);
        into.Write(name);
    }

    /// <summary>Reads the token that names the holder if the owner is empty.</summary>
    internal static bool TryReadToken(ref ByteReader reader, ReadOnlySpan<byte> owner, out ulong token)
    {
        token = 0;
        return !owner.IsEmpty || (reader.TryReadUInt64(out token) && token != 0);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out RenewLockCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadUInt32(out var timeToLive) || timeToLive is 0 or > AcquireLockCommand.MaxTimeToLive || !reader.TryReadBytes(out var owner)
            || !TryReadToken(ref reader, owner, out var token))
            return false;
        command = new RenewLockCommand { TimeToLive = timeToLive, Owner = owner, Token = token, Name = reader.Rest };
        return true;
    }

    void ICommand<RenewLockCommand>.Apply(CommandContext context)
    {
        if (context.Reply.RefusesSize(Name.Length, 0))
            return;
        var value = context.Locks.Read(Name) ?? new LockValue();
        var owner = Token == 0 ? Owner : value.OwnerOf(Token);
        value.Renew(owner, context.Locks.Now, TimeToLive, context.Level);
        if (!value.IsFree)
            context.Locks.Write(Name, value);
        context.Reply.Write(ResultStatus.Ok);
        LockClaimResult.Write(context.Reply.Buffer, value, owner, context.Locks.Paused);
    }
}
