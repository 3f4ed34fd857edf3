using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Partitions;

namespace RaftKv.Engine.State.Commands.Transfers;

/// <summary>
/// Gives a paused partition the keys and guards of the restored one that its <see cref="PauseCommand"/> has named, in constant time, and ends
/// the pause. The partition keeps its number and its quota, so no route changes. Repeating the command does no harm, however late.
/// Result: Ok.
/// Body: the order of the restore (8).
/// </summary>
public static class ReplaceCommand
{
    // No transaction holds keys of a paused partition.
    internal static CommandDefinition Definition { get; } = new(
        CommandKind.Replace,
        PauseCommand.Traits | CommandTraits.IgnoresTransactions | CommandTraits.RunsAtOnce,
        TryApply);

    public static void Encode(PooledBuffer into, ulong order)
    {
        into.WriteEnvelope(CommandKind.Replace);
        into.WriteUInt64(order);
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        if (!reader.TryReadUInt64(out var order) || !reader.AtEnd)
            return false;
        var transfer = context.Partition.Transfer;
        if (transfer.Phase != PartitionPhase.Paused || transfer.Order != order)
            return context.Reply.Write(ResultStatus.Ok);

        if (context.PartitionWriter.FindRestored((uint)transfer.Number, order) is { } restored)
            context.PartitionWriter.TakeRecords(restored);
        context.PartitionWriter.Write(0, context.Partition.Quota, transfer.AtRest);
        return context.Reply.Write(ResultStatus.Ok);
    }
}
