using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Previews;

/// <summary>
/// All records of one key, as they are stored. Encoded: 0 if they are not copied, else their number + 1 (length). Then the key's own record and
/// those of its elements, each as name (length, bytes), header (16) and value (length, bytes).
/// </summary>
public static class KeyCopy
{
    /// <summary>The highest useful limit of records.</summary>
    public const uint MaxRecords = 65_536;

    private const int ShortBytes = 16 << 10, RecordBytes = 1 << 10, MaxBytes = 8 << 20;

    /// <summary>True if a record is short, and commands on its key need no other record.</summary>
    public static bool IsShort(ValueKind kind, ReadOnlySpan<byte> value) =>
        value.Length <= ShortBytes && IsData(kind) && !CollectionHead.TryRead(kind, value, out _);

    internal static long MaxBytesOf(uint maxRecords) => Math.Min((long)maxRecords * RecordBytes, MaxBytes);

    /// <summary>Appends a copy to the reply, unless the key has more records of elements, or the reply would be too long for their number.</summary>
    internal static void Write(CommandContext context, ReadOnlySpan<byte> key, uint maxRecords)
    {
        var (result, value, name, state) = (context.Reply.Buffer, context.Scratch, context.KeyScratch, context.Staged);
        if (key.Length > CommandLimits.KeyCeiling || !context.Keys.TryGetListed(key, out var listed))
        {
            result.WriteLength(1);
            return;
        }

        value.Clear();
        var (start, room) = (result.Length, Math.Max(ShortBytes, MaxBytesOf(maxRecords) - result.Length));
        result.WriteLength(0);
        if (!IsData(listed.Kind) || state.GetValueLength(new Space(context.PartitionNumber, Keyspace.User), key) > room
            || !context.Keys.TryReadStored(key, value, out var header))
            return;
        var (elements, first, end) = (new Space(context.PartitionNumber, Keyspace.Elements), 0L, 0L);
        if (CollectionHead.TryRead(header.Kind, value.Span, out var head))
        {
            if (maxRecords == 0 || head.Bytes > room || head.Id == ulong.MaxValue)
                return;
            (first, end) = (CountBelow(head.Id), CountBelow(head.Id + 1));
            if (end - first > maxRecords)
                return;
        }

        result.SetLength(start);
        result.WriteLength((int)(end - first) + 2);
        WriteRecord(result, key, header, value.Span);
        for (var position = first; position < end && context.Meter.CountAccess(); position++)
        {
            value.Clear();
            state.TryGetKeyAt(elements, position, name);
            state.Read(elements, name.Span, value, out header);
            WriteRecord(result, name.Span, header, value.Span);
        }

        long CountBelow(ulong id)
        {
            CollectionHead.WriteElementKey(name, id, []);
            return state.CountBelow(elements, name.Span);
        }
    }

    internal static RecordHeader ReadRecord(scoped ref ByteReader copy, out ReadOnlySpan<byte> name, out ReadOnlySpan<byte> value) =>
        copy.TryReadBytes(out name) && copy.TryReadExactly(RecordHeader.Size, out var header) && copy.TryReadBytes(out value)
            ? RecordHeader.Read(header) : throw CommandResult.InvalidResult();

    private static bool IsData(ValueKind kind) => kind is not (ValueKind.Lock or ValueKind.Queue);

    private static void WriteRecord(PooledBuffer into, ReadOnlySpan<byte> name, RecordHeader header, ReadOnlySpan<byte> value)
    {
        into.WriteBytes(name);
        header.Write(into.GetSpan(RecordHeader.Size));
        into.Advance(RecordHeader.Size);
        into.WriteBytes(value);
    }
}
