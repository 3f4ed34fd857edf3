using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Transfers;

/// <summary>
/// Read-only: returns the digest of the next records of a partition, in the order of their keys. Below feature level 7, a restore
/// compares it with the backup before the group serves the partition. Records with a short time to live do not count: some may have expired.
/// Result: Ok, the last key that was read (<see cref="RecordName.WriteAsLast"/>), number of records (8), <see cref="ContentDigest"/>
/// (16). Moved if the group does not know the partition.
/// Body: log time of the sender when the import began (8), time to live from then on up to which records do not count, in milliseconds (8),
/// MaxBytes (4), the start (<see cref="RecordName.WriteBehind"/>).
/// </summary>
public static class DigestCommand
{
    internal static CommandDefinition Definition { get; } = new(
        CommandKind.Digest,
        CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.ForAnyPartition | CommandTraits.IgnoresTransactions,
        TryApply);

    /// <summary>
    /// Appends the command to <paramref name="into"/>. <paramref name="behind"/> is the last key of the previous page; the first page has none.
    /// </summary>
    public static void Encode(PooledBuffer into, long time, long shortLife, uint maxBytes, RecordName? behind)
    {
        into.WriteEnvelope(CommandKind.Digest);
        into.WriteInt64(time);
        into.WriteInt64(shortLife);
        into.WriteUInt32(maxBytes);
        RecordName.WriteBehind(into, behind);
    }

    /// <summary>Reads a result that is Ok. Returns the digest.</summary>
    /// <exception cref="InvalidDataException">The bytes are not such a result.</exception>
    public static ContentDigest ReadResult(in CommandResult result, out long count, out bool hasMore, out RecordName last)
    {
        var reader = new ByteReader(result.Body);
        if (!RecordName.TryReadLast(ref reader, out last, out hasMore) || !reader.TryReadInt64(out count)
            || !reader.TryReadExactly(16, out var digest))
            throw CommandResult.InvalidResult();
        return new ContentDigest(BinaryPrimitives.ReadUInt128LittleEndian(digest));
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        if (!reader.TryReadInt64(out var time) || !reader.TryReadInt64(out var shortLife) || !reader.TryReadUInt32(out var maxBytes)
            || !RecordName.TryReadBehind(ref reader, out var behind) || !reader.AtEnd)
            return false;
        if (!context.IsPartitionKnown)
            return context.Reply.Write(ResultStatus.Moved);

        var keys = new List<RecordName>();
        var more = context.Transfer.ListKeys(
            context.PartitionNumber, onlyChanged: false, behind, Math.Min(maxBytes, ExportCommand.PageCeiling), keys);
        context.Reply.Write(ResultStatus.Ok);
        (keys.Count > 0 ? keys[^1] : behind ?? new([])).WriteAsLast(context.Reply.Buffer, more);
        // The import has shifted the expiry times to this group's clock.
        time += context.Partition.Transfer.TimeShift;
        if (!context.DefersDiskReads)
        {
            context.Transfer.WriteDigest(context.PartitionNumber, keys, time, shortLife, context.Reply.Buffer);
            return true;
        }

        context.Reply.Buffer.WriteInt64(time);
        context.Reply.Buffer.WriteInt64(shortLife);
        RecordTransfer.WriteKeys(keys, context.Reply.Buffer);
        return true;
    }
}
