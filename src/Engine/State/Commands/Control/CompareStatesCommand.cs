using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Control;

/// <summary>
/// Proposed by the leader: compares the state hash of the replicas. The command has the hash that a quorum had right before an
/// earlier command of this kind. A replica with another hash halts. Each replica then stores its current hash for the next
/// comparison.
/// Result: Ok.
/// Body: index of the earlier command (8; 0: nothing to compare yet), hash (8). Belongs to no session.
/// </summary>
public static class CompareStatesCommand
{
    internal static CommandDefinition Definition { get; } = new(
        CommandKind.CompareStates,
        CommandTraits.NeedsNoSpace | CommandTraits.IgnoresTransactions | CommandTraits.KeepsData | CommandTraits.RunsAtOnce,
        TryApply);

    public static void Encode(PooledBuffer into, StateMark agreed)
    {
        into.WriteEnvelope(CommandKind.CompareStates);
        into.WriteUInt64(agreed.Index);
        into.WriteUInt64(agreed.Hash);
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        if (!reader.TryReadUInt64(out var index) || !reader.TryReadUInt64(out var hash) || !reader.AtEnd)
            return false;
        var own = context.Hash.Mark;
        // Another leader may have set a later mark after the hashes were collected.
        var isComparable = index != 0 && index == own.Index;
        if (isComparable && hash != own.Hash)
            throw new StatesDifferException(context.Group, own, hash);
        context.Hash.SetMark(context.Index, isComparable ? index : 0);
        return context.Reply.Write(ResultStatus.Ok);
    }
}
