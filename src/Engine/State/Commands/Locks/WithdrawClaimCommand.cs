using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Locks;

namespace RaftKv.Engine.State.Commands.Locks;

/// <summary>
/// Undoes one acquisition whose caller has given up, whether its claim still waits or was granted.
/// Result: that of <see cref="ReleaseLockCommand"/>.
/// Body: revision of the acquisition (8), owner (length, bytes), name (the rest).
/// Invariant: however late the command is applied, it changes no claim that began after that revision (<c>LockCommandTests</c>).
/// </summary>
public readonly ref struct WithdrawClaimCommand : IRecordCommand<WithdrawClaimCommand>
{
    /// <summary>First feature level with this command.</summary>
    public const int Level = 5;

    internal static CommandDefinition Definition { get; } =
        CommandDefinition.ForRecord<WithdrawClaimCommand>(CommandKind.WithdrawClaim, CommandTraits.ChangesSeveral | CommandTraits.NeedsNoSpace) with
        {
            PassesRanges = true,
            ForClients = CommandDefinition.IsWellFormed<WithdrawClaimCommand>,
        };

    public ulong Revision { get; private init; }

    public ReadOnlySpan<byte> Owner { get; private init; }

    public ReadOnlySpan<byte> Name { get; private init; }

    ReadOnlySpan<byte> IRecordCommand<WithdrawClaimCommand>.Key => Name;

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> name, ReadOnlySpan<byte> owner, ulong revision)
    {
        into.WriteEnvelope(CommandKind.WithdrawClaim);
        into.WriteUInt64(revision);
        into.WriteBytes(owner);
        into.Write(name);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out WithdrawClaimCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadUInt64(out var revision) || !reader.TryReadBytes(out var owner) || owner.Length is 0 or > AcquireLockCommand.MaxOwnerBytes)
            return false;
        command = new WithdrawClaimCommand { Revision = revision, Owner = owner, Name = reader.Rest };
        return true;
    }

    void ICommand<WithdrawClaimCommand>.Apply(CommandContext context)
    {
        if (context.Reply.RefusesSize(Name.Length, 0))
            return;
        var value = context.Locks.Read(Name) ?? new LockValue();
        ReleaseLockCommand.Release(context, Name, value, Owner, (IndexIn(value.Holders), IndexIn(value.Waiters)), isOnce: true);
    }

    private int IndexIn(List<LockClaim> claims) =>
        LockValue.IndexOfOwner(claims, Owner) is >= 0 and var index && claims[index].FirstRevision <= Revision ? index : -1;
}
