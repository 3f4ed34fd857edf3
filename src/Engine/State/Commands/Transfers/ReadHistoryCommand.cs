using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Partitions;

namespace RaftKv.Engine.State.Commands.Transfers;

/// <summary>
/// Read-only: returns the latest changes of a released partition that this replica still has, so that watches can continue in the
/// next group.
/// Result: Ok, then in the format of <see cref="ActivateCommand"/> the revision after which they begin (8), and the changes
/// (<see cref="ChangedEntries"/>). ConditionFailed if the partition is not released. Malformed as an entry, because replicas do
/// not store the same changes.
/// Body: maximum bytes of changes (4).
/// </summary>
public static class ReadHistoryCommand
{
    internal static CommandDefinition Definition { get; } = new(
        CommandKind.ReadHistory,
        CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.ForAnyPartition | CommandTraits.IgnoresTransactions
        | CommandTraits.RunsAtOnce,
        TryApply);

    public static void Encode(PooledBuffer into, uint maxBytes)
    {
        into.WriteEnvelope(CommandKind.ReadHistory);
        into.WriteUInt32(maxBytes);
    }

    /// <summary>Returns the revision after which the changes of a result begin. The result must be Ok.</summary>
    public static ulong SinceOf(ReadOnlySpan<byte> body) => BinaryPrimitives.ReadUInt64LittleEndian(body);

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        if (context.MayWrite || !reader.TryReadUInt32(out var maxBytes) || !reader.AtEnd)
            return false;
        if (context.Partition.Transfer.Phase != PartitionPhase.Released)
            return context.Reply.Write(ResultStatus.ConditionFailed);

        context.Reply.Write(ResultStatus.Ok);
        context.Reply.Buffer.WriteUInt64(0);
        var since = context.Reply.Buffer.Length - 8;
        // Written after the changes, because the result may move to larger memory while they are added.
        var begin = context.Records.History.ReadNewest(context.Partition, maxBytes, context.Reply.Buffer);
        BinaryPrimitives.WriteUInt64LittleEndian(context.Reply.Buffer.WritableSpan[since..], begin);
        return true;
    }
}
