using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Cuts;

/// <summary>
/// The group's part of a consistent cut through all groups. The leader holds back the commands of clients behind this entry until it
/// proposes the <see cref="ResumeCutCommand"/>, or for the given time. The reading node's replica opens the state after this entry; if that
/// node has no replica, all replicas do. For partition 0. A repeated command makes another cut, so a late copy does no harm.
/// Result: Ok and log time (8). The result's revision identifies the cut in this group.
/// Body: node that reads the cut (8), maximum time for which commands wait, in milliseconds (4).
/// </summary>
public static class CutCommand
{
    internal static CommandDefinition Definition { get; } = new(
        CommandKind.Cut,
        CommandTraits.IgnoresTransactions | CommandTraits.Internal | CommandTraits.Urgent | CommandTraits.KeepsData | CommandTraits.RunsAtOnce,
        TryApply);

    public static void Encode(PooledBuffer into, ulong node, uint holdMilliseconds)
    {
        into.WriteEnvelope(CommandKind.Cut);
        into.WriteUInt64(node);
        into.WriteUInt32(holdMilliseconds);
    }

    /// <summary>Reads an encoded command. Returns false if it is of another kind or malformed.</summary>
    public static bool TryReadCommand(ReadOnlySpan<byte> command, out ulong node, out uint holdMilliseconds)
    {
        (node, holdMilliseconds) = (0, 0);
        return command.Length >= CommandEnvelope.Size && CommandEnvelope.Kind(command) == CommandKind.Cut
            && TryRead(command[CommandEnvelope.Size..], out node, out holdMilliseconds);
    }

    private static bool TryRead(ReadOnlySpan<byte> body, out ulong node, out uint holdMilliseconds)
    {
        var reader = new ByteReader(body);
        return reader.TryReadUInt64(out node) & reader.TryReadUInt32(out holdMilliseconds) & reader.AtEnd;
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        if (context.PartitionNumber != 0 || !TryRead(body, out _, out _))
            return false;
        context.Cuts.Add();
        // The revisions of partition 0 are ahead of the log after a restore of the default tenant.
        context.Reply.Write(ResultStatus.Ok, context.Index);
        context.Reply.Buffer.WriteInt64(context.Time);
        return true;
    }
}
