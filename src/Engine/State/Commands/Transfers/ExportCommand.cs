using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Partitions;

using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Transfers;

/// <summary>
/// Read-only: returns records of a partition that is being exported, in the order of their keys and in the format of
/// <see cref="ImportCommand"/>: all records, or only changed ones. A page has at least one record and ends when its records exceed MaxBytes,
/// or with <see cref="ImportCommand.PartKeys"/> keys. A page of changes above <see cref="LargePageBytes"/> can have as many keys as a release.
/// Result: Ok, the applied index (8), whether there are more (1), the last key that was read (length, bytes), the records.
/// ConditionFailed if this transfer is not the current one.
/// Body: the transfer's number (8), whether only changed records (1), MaxBytes (4), whether the page starts behind a key (1), and
/// that key (length, bytes) if so.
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
    public static void Encode(PooledBuffer into, ulong number, bool onlyChanged, uint maxBytes, bool isFirst, ReadOnlySpan<byte> behind)
    {
        into.WriteEnvelope(CommandKind.Export);
        into.WriteUInt64(number);
        into.WriteByte(onlyChanged ? (byte)1 : (byte)0);
        into.WriteUInt32(maxBytes);
        into.WriteByte(isFirst ? (byte)0 : (byte)1);
        if (!isFirst)
            into.WriteBytes(behind);
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        var behind = default(ReadOnlySpan<byte>);
        if (!reader.TryReadUInt64(out var number) || !reader.TryReadByte(out var onlyChanged) || onlyChanged > 1
            || !reader.TryReadUInt32(out var maxBytes) || !reader.TryReadByte(out var isBehind) || isBehind > 1
            || (isBehind == 1 && !reader.TryReadBytes(out behind)) || !reader.AtEnd)
            return false;
        if (context.Partition.Transfer is not { Phase: PartitionPhase.Exporting } transfer || transfer.Number != number)
            return context.Reply.Write(ResultStatus.ConditionFailed);

        var keys = new List<byte[]>();
        var keyspace = onlyChanged == 1 ? Keyspace.Changes : Keyspace.User;
        var maxKeys = onlyChanged == 1 && maxBytes > LargePageBytes ? RecordTransfer.MaxKeys : ImportCommand.PartKeys;
        var more = context.Transfer.ListKeys(
            context.PartitionNumber, keyspace, behind, isBehind == 1, Math.Min(maxBytes, PageCeiling), keys, maxKeys);
        context.Reply.Write(ResultStatus.Ok);
        context.Reply.Buffer.WriteUInt64(context.Index);
        context.Reply.Buffer.WriteByte(more ? (byte)1 : (byte)0);
        context.Reply.Buffer.WriteBytes(keys.Count > 0 ? keys[^1] : behind);
        if (!context.DefersDiskReads)
        {
            context.PartitionWriter.Read(keys, onlyChanged == 1, context.Reply.Buffer);
            return true;
        }

        foreach (var key in keys)
            context.Reply.Buffer.WriteBytes(key);
        return true;
    }

    /// <summary>True if an encoded command reads changed records only.</summary>
    internal static bool IsOnlyChanged(ReadOnlySpan<byte> command) => command[CommandEnvelope.Size + 8] == 1;
}
