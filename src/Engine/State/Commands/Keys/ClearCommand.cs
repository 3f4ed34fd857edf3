using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Keys;

/// <summary>Removes all user keys of the partition. Result: Ok and the number of records. No body.</summary>
public static class ClearCommand
{
    internal static CommandDefinition Definition { get; } =
        new(CommandKind.Clear, CommandTraits.InBatch | CommandTraits.ChangesSeveral | CommandTraits.NeedsNoSpace, TryApply);

    public static void Encode(PooledBuffer into) => into.WriteEnvelope(CommandKind.Clear);

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        if (!body.IsEmpty)
            return false;
        return context.Reply.WriteNumber(context.PartitionWriter.ClearForClient());
    }
}
