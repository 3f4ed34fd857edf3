using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Keys;

/// <summary>
/// Returns the size of a partition. Expired keys count until they are removed.
/// Result: Ok, the number of keys (8), the bytes of keys and values (8), and from feature level 4 on the elements (8). No body.
/// </summary>
public static class UsageCommand
{
    internal static CommandDefinition Definition { get; } =
        new(CommandKind.Usage, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.InBatch | CommandTraits.IgnoresTransactions, TryApply);

    public static void Encode(PooledBuffer into) => into.WriteEnvelope(CommandKind.Usage);

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        if (!body.IsEmpty)
            return false;
        context.Reply.WriteNumber(context.Keys.Count());
        context.Reply.Buffer.WriteInt64(context.Keys.CountBytes());
        if (QuotaCheck.CountsElements(context.Level))
            context.Reply.Buffer.WriteInt64(context.Garbage.CountLiveElements(context.PartitionNumber));
        return true;
    }
}
