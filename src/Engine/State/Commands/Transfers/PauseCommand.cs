using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Partitions;

namespace RaftKv.Engine.State.Commands.Transfers;

/// <summary>
/// Makes requests for the partition wait for its <see cref="ReplaceCommand"/>. A restore pauses all partitions before it replaces any, so
/// no client sees old data after it has seen restored data. Repeating the command does no harm, however late.
/// Result: Ok, also if the partition is already replaced; Conflict if a transaction holds keys of the partition.
/// Body: the partition with the restored records (4), the order of the restore (8).
/// </summary>
public static class PauseCommand
{
    /// <summary>Neither a full disk nor the waiting writes of a session may delay the commands that begin and end a pause.</summary>
    internal const CommandTraits Traits = CommandTraits.ForAnyPartition | CommandTraits.ChangesSeveral | CommandTraits.NeedsNoSpace
        | CommandTraits.ChangesTransactions | CommandTraits.Internal | CommandTraits.Urgent;

    internal static CommandDefinition Definition { get; } = new(CommandKind.Pause, Traits, TryApply);

    public static void Encode(PooledBuffer into, uint restored, ulong order)
    {
        into.WriteEnvelope(CommandKind.Pause);
        into.WriteUInt32(restored);
        into.WriteUInt64(order);
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        if (!context.PartitionWriter.CanImport || !reader.TryReadUInt32(out var restored) || !reader.TryReadUInt64(out var order) || !reader.AtEnd
            || restored == 0 || restored == context.PartitionNumber)
            return false;
        if (context.PartitionWriter.FindRestored(restored, order) is null)
            return context.Reply.Write(ResultStatus.Ok);
        if (context.Holds.IsAnyHeld(context.PartitionNumber))
            return context.Reply.Write(ResultStatus.Conflict);
        context.PartitionWriter.Write(0, context.Partition.Quota, new PartitionTransfer(PartitionPhase.Paused, 0, restored, Order: order));
        return context.Reply.Write(ResultStatus.Ok);
    }
}
