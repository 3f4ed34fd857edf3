using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Streams;

/// <summary>Reads and writes the parts of streams' formats. Parts that are missing read as 0, because a stored value can have any bytes.</summary>
internal static class StreamBytes
{
    public static void WriteId(this PooledBuffer into, StreamId id)
    {
        id.Write(into.GetSpan(StreamId.Size));
        into.Advance(StreamId.Size);
    }

    public static void WriteFlag(this PooledBuffer into, bool flag) => into.WriteByte(flag ? (byte)1 : (byte)0);

    public static void WriteRange(this PooledBuffer into, StreamRange range)
    {
        into.WriteId(range.From);
        into.WriteId(range.To);
        into.WriteInt64(range.MaxCount);
    }

    /// <summary>Begins a block: length (4), bytes. Returns a value for <see cref="EndBlock"/>.</summary>
    public static int BeginBlock(this PooledBuffer into)
    {
        into.WriteUInt32(0);
        return into.Length;
    }

    public static void EndBlock(this PooledBuffer into, int start) =>
        BinaryPrimitives.WriteInt32LittleEndian(into.WritableSpan[(start - sizeof(int))..], into.Length - start);

    public static bool TryReadId(this ref ByteReader reader, out StreamId id)
    {
        var isRead = reader.TryReadExactly(StreamId.Size, out var bytes);
        id = StreamId.Read(bytes);
        return isRead;
    }

    public static bool TryReadFlag(this ref ByteReader reader, out bool flag)
    {
        var isRead = reader.TryReadByte(out var number);
        flag = number == 1;
        return isRead && number <= 1;
    }

    public static bool TryReadRange(this ref ByteReader reader, out StreamRange range)
    {
        var isRead = reader.TryReadId(out var from) & reader.TryReadId(out var to) & reader.TryReadInt64(out var maxCount);
        range = new(from, to, maxCount);
        return isRead && maxCount >= 0;
    }

    /// <summary>Reads the name of a group or a consumer.</summary>
    public static bool TryReadName(this scoped ref ByteReader reader, out ReadOnlySpan<byte> name) =>
        reader.TryReadBytes(out name) && name.Length <= StreamNames.MaxLength;

    public static StreamId ReadId(this ref ByteReader reader) => reader.TryReadId(out var id) ? id : default;

    public static long ReadInt64(this ref ByteReader reader) => reader.TryReadInt64(out var number) ? number : 0;

    public static ReadOnlySpan<byte> ReadBlock(this scoped ref ByteReader reader) =>
        reader.TryReadUInt32(out var length) && reader.TryReadExactly((int)length, out var bytes) ? bytes : default;
}
