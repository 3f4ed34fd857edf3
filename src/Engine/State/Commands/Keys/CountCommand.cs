using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Keys;

/// <summary>
/// Counts the partition's user keys. Expired keys count until they are removed, as in Redis.
/// Result: Ok and the number. No body.
/// </summary>
public static class CountCommand
{
    internal static CommandDefinition Definition { get; } =
        new(CommandKind.Count, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.InBatch, TryApply);

    public static void Encode(PooledBuffer into) => into.WriteEnvelope(CommandKind.Count);

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        if (!body.IsEmpty)
            return false;
        return context.Reply.WriteNumber(context.Keys.Count());
    }
}
