using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Transfers;

/// <summary>
/// Read-only: returns the digest of the next records of a partition, in the order of their keys. A restore compares it with the backup
/// before the group serves the partition. Records with a short time to live do not count: some of them have expired since the import.
/// Result: Ok, whether there are more (1), the last key that was read (length, bytes), number of records (8), <see cref="ContentDigest"/>
/// (16). Moved if the group does not know the partition.
/// Body: log time of the sender when the import began (8), time to live from then on up to which records do not count, in milliseconds (8),
/// MaxBytes (4), whether the page starts behind a key (1), and that key (length, bytes) if so.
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
    public static void Encode(PooledBuffer into, long time, long shortLife, uint maxBytes, bool isFirst, ReadOnlySpan<byte> behind)
    {
        into.WriteEnvelope(CommandKind.Digest);
        into.WriteInt64(time);
        into.WriteInt64(shortLife);
        into.WriteUInt32(maxBytes);
        into.WriteByte(isFirst ? (byte)0 : (byte)1);
        if (!isFirst)
            into.WriteBytes(behind);
    }

    /// <summary>Reads a result that is Ok. Returns the digest.</summary>
    /// <exception cref="InvalidDataException">The bytes are not such a result.</exception>
    public static ContentDigest ReadResult(in CommandResult result, out long count, out bool hasMore, out ReadOnlySpan<byte> lastKey)
    {
        var reader = new ByteReader(result.Body);
        if (!reader.TryReadByte(out var more) || !reader.TryReadBytes(out lastKey) || !reader.TryReadInt64(out count)
            || !reader.TryReadExactly(16, out var digest))
            throw CommandResult.InvalidResult();
        hasMore = more != 0;
        return new ContentDigest(BinaryPrimitives.ReadUInt128LittleEndian(digest));
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        var behind = default(ReadOnlySpan<byte>);
        if (!reader.TryReadInt64(out var time) || !reader.TryReadInt64(out var shortLife) || !reader.TryReadUInt32(out var maxBytes)
            || !reader.TryReadByte(out var isBehind) || isBehind > 1 || (isBehind == 1 && !reader.TryReadBytes(out behind)) || !reader.AtEnd)
            return false;
        if (!context.IsPartitionKnown)
            return context.Reply.Write(ResultStatus.Moved);

        var keys = new List<byte[]>();
        var more = context.Transfer.ListKeys(
            context.PartitionNumber, Keyspace.User, behind, isBehind == 1, Math.Min(maxBytes, ExportCommand.PageCeiling), keys);
        context.Reply.Write(ResultStatus.Ok);
        context.Reply.Buffer.WriteByte(more ? (byte)1 : (byte)0);
        context.Reply.Buffer.WriteBytes(keys.Count > 0 ? keys[^1] : behind);
        // The import has shifted the expiry times to this group's clock.
        time += context.Partition.Transfer.TimeShift;
        if (!context.DefersDiskReads)
        {
            context.Transfer.WriteDigest(context.PartitionNumber, keys, time, shortLife, context.Reply.Buffer);
            return true;
        }

        context.Reply.Buffer.WriteInt64(time);
        context.Reply.Buffer.WriteInt64(shortLife);
        foreach (var key in keys)
            context.Reply.Buffer.WriteBytes(key);
        return true;
    }
}
