using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Cuts;

/// <summary>
/// Ends the wait of clients' commands behind a <see cref="CutCommand"/>. For partition 0.
/// Result: Ok if no entry has changed data between the cut and this entry; else ConditionFailed.
/// Body: log index of the cut (8).
/// </summary>
public static class ResumeCutCommand
{
    internal static CommandDefinition Definition { get; } = new(
        CommandKind.ResumeCut,
        CommandTraits.IgnoresTransactions | CommandTraits.Internal | CommandTraits.Urgent | CommandTraits.NeedsNoSpace | CommandTraits.KeepsData
        | CommandTraits.RunsAtOnce,
        TryApply);

    public static void Encode(PooledBuffer into, ulong index)
    {
        into.WriteEnvelope(CommandKind.ResumeCut);
        into.WriteUInt64(index);
    }

    /// <summary>Reads an encoded command. Returns false if it is of another kind or malformed.</summary>
    public static bool TryReadCommand(ReadOnlySpan<byte> command, out ulong index)
    {
        index = 0;
        return command.Length >= CommandEnvelope.Size && CommandEnvelope.Kind(command) == CommandKind.ResumeCut
            && TryRead(command[CommandEnvelope.Size..], out index);
    }

    private static bool TryRead(ReadOnlySpan<byte> body, out ulong index)
    {
        var reader = new ByteReader(body);
        return reader.TryReadUInt64(out index) && reader.AtEnd;
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        if (context.PartitionNumber != 0 || !TryRead(body, out var index))
            return false;
        return context.Reply.Write(context.Cuts.TryResume(index) ? ResultStatus.Ok : ResultStatus.ConditionFailed);
    }
}
