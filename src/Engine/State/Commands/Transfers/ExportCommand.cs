using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Partitions;

namespace RaftKv.Engine.State.Commands.Transfers;

/// <summary>
/// Read-only: returns records of a partition that is being exported, in the order of their keys and in the format of
/// <see cref="ImportCommand"/>: all records, or only changed ones. A page has at least one record and ends when its records exceed MaxBytes,
/// or with <see cref="ImportCommand.PartKeys"/> keys. A page of changes above <see cref="LargePageBytes"/> can have as many keys as a release.
/// Result: Ok, the applied index (8), the last key that was read (<see cref="RecordName.WriteAsLast"/>), the records.
/// ConditionFailed if this transfer is not the current one.
/// Body: the transfer's number (8), whether only changed records (1), MaxBytes (4), the start (<see cref="RecordName.WriteBehind"/>).
/// </summary>
public static class ExportCommand
{
    internal static CommandDefinition Definition { get; } =
        new(CommandKind.Export, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.IgnoresTransactions, TryApply);

    /// <summary>Upper limit for MaxBytes.</summary>
    public const uint PageCeiling = 8 << 20;

    /// <summary>
    /// A mover asks for more bytes only after many rounds of changes. It releases the partition when one page has all changes, so pages of
    /// <see cref="ImportCommand.PartKeys"/> keys would stop the move of a partition with more busy keys whose writes are not throttled.
    /// </summary>
    private const uint LargePageBytes = 1 << 20;

    /// <summary>
    /// Appends the command to <paramref name="into"/>. <paramref name="behind"/> is the last key of the previous page; the first
    /// page has none.
    /// </summary>
    public static void Encode(PooledBuffer into, ulong number, bool onlyChanged, uint maxBytes, RecordName? behind)
    {
        into.WriteEnvelope(CommandKind.Export);
        into.WriteUInt64(number);
        into.WriteByte(onlyChanged ? (byte)1 : (byte)0);
        into.WriteUInt32(maxBytes);
        RecordName.WriteBehind(into, behind);
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        if (!reader.TryReadUInt64(out var number) || !reader.TryReadByte(out var onlyChanged) || onlyChanged > 1
            || !reader.TryReadUInt32(out var maxBytes) || !RecordName.TryReadBehind(ref reader, out var behind) || !reader.AtEnd)
            return false;
        if (context.Partition.Transfer is not { Phase: PartitionPhase.Exporting } transfer || transfer.Number != number)
            return context.Reply.Write(ResultStatus.ConditionFailed);

        var keys = new List<RecordName>();
        var maxKeys = onlyChanged == 1 && maxBytes > LargePageBytes ? RecordTransfer.MaxKeys : ImportCommand.PartKeys;
        var more = context.Transfer.ListKeys(context.PartitionNumber, onlyChanged == 1, behind, Math.Min(maxBytes, PageCeiling), keys, maxKeys);
        context.Reply.Write(ResultStatus.Ok);
        context.Reply.Buffer.WriteUInt64(context.Index);
        (keys.Count > 0 ? keys[^1] : behind ?? new([])).WriteAsLast(context.Reply.Buffer, more);
        if (context.DefersDiskReads)
            RecordTransfer.WriteKeys(keys, context.Reply.Buffer);
        else
            context.PartitionWriter.Read(keys, onlyChanged == 1, context.Reply.Buffer);
        return true;
    }

    /// <summary>True if an encoded command reads changed records only.</summary>
    internal static bool IsOnlyChanged(ReadOnlySpan<byte> command) => command[CommandEnvelope.Size + 8] == 1;
}
