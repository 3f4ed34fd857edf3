using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Partitions;

namespace RaftKv.Engine.State.Commands.Transfers;

/// <summary>
/// Writes the next part of a partition that the group imports. Records keep the stored format of the other group. Repeating the
/// command does no harm, however late.
/// Result: Ok; ConditionFailed without a change if this transfer is not the current one, or a part is missing. From feature level 7 on, Ok for
/// a part of a backup has a receipt: the number of records in the partition (8), and the <see cref="ContentDigest"/> of the part (16).
/// Body: the other group (4), the transfer's number (8), the part's number from 1 (8), the records
/// (<see cref="RecordTransfer"/>).
/// </summary>
public static class ImportCommand
{
    /// <summary>
    /// Senders put at most this many records into one part. A shard sends no heartbeats while it applies an entry, and 10,000 small records
    /// take a node that has just started about half an election timeout.
    /// Only parts with the changes of a long move can have more (<see cref="ExportCommand"/>).
    /// </summary>
    public const int PartKeys = 2000;

    private const int ReceiptLevel = 7;

    internal static CommandDefinition Definition { get; } =
        new(CommandKind.Import, CommandTraits.ForAnyPartition | CommandTraits.ChangesSeveral | CommandTraits.IgnoresTransactions, TryApply);

    public static void Encode(PooledBuffer into, uint from, ulong number, ulong part, ReadOnlySpan<byte> records)
    {
        into.WriteEnvelope(CommandKind.Import);
        into.WriteUInt32(from);
        into.WriteUInt64(number);
        into.WriteUInt64(part);
        into.Write(records);
    }

    /// <summary>True if an encoded command of this kind belongs to a restore, and not to a move.</summary>
    public static bool IsFromBackup(ReadOnlySpan<byte> command) =>
        new ByteReader(command[CommandEnvelope.Size..]).TryReadUInt32(out var from) && from == BeginImportCommand.Backup;

    /// <summary>Reads the receipt of a result that is Ok; null if it has none. The digest takes expiry times as sent, at log time 0.</summary>
    public static (long Count, ContentDigest Digest)? ReadReceipt(in CommandResult result)
    {
        var reader = new ByteReader(result.Body);
        return reader.TryReadInt64(out var count) && reader.TryReadExactly(16, out var digest)
            ? (count, new(BinaryPrimitives.ReadUInt128LittleEndian(digest))) : null;
    }

    /// <summary>Stores arriving records. A move converts equal expiry times with different shifts, so index entries need a margin.</summary>
    internal static void WriteRecords(CommandContext context, PartitionTransfer transfer, ReadOnlySpan<byte> records, bool renewsLocks)
    {
        using var extended = new PooledBuffer();
        var isExtended = context.Level >= EntryMargin.Level && transfer.Peer != BeginImportCommand.Backup
            && EntryMargin.TryAdd(records, context.Time - transfer.TimeShift, extended);
        context.Transfer.Write(context.PartitionNumber, transfer.TimeShift, isExtended ? extended.Span : records, renewsLocks);
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        if (!reader.TryReadUInt32(out var from) || !reader.TryReadUInt64(out var number) || !reader.TryReadUInt64(out var part)
            || !RecordTransfer.IsReadable(reader.Rest, context.Level))
            return false;
        var transfer = context.Partition.Transfer;
        if (!transfer.IsImport(from, number) || part > transfer.Parts + 1)
            return context.Reply.Write(ResultStatus.ConditionFailed);

        if (part == transfer.Parts + 1)
        {
            WriteRecords(context, transfer, reader.Rest, renewsLocks: false);
            context.PartitionWriter.Write(0, default, transfer with { Parts = part });
        }

        context.Reply.Write(ResultStatus.Ok);
        if (from == BeginImportCommand.Backup && context.Level >= ReceiptLevel)
            WriteReceipt(context.Transfer.Count(context.PartitionNumber), reader.Rest, context.Reply.Buffer);
        return true;
    }

    private static void WriteReceipt(long count, ReadOnlySpan<byte> records, PooledBuffer into)
    {
        var digest = default(ContentDigest);
        for (var read = new TransferredRecords(records); read.MoveNext();)
            digest.Add(read, logTime: 0);
        into.WriteInt64(count);
        BinaryPrimitives.WriteUInt128LittleEndian(into.GetSpan(16), digest.Value);
        into.Advance(16);
    }
}
