using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Streams;

/// <summary>The place of a consumer group, stored in this order.</summary>
/// <param name="LastId">Id of the last entry that was delivered.</param>
/// <param name="EntriesRead">Number of the entries that were ever added up to that id, or <see cref="Unknown"/>.</param>
public readonly record struct StreamGroup(StreamId LastId, long EntriesRead)
{
    public const long Unknown = -1;

    public static StreamGroup Read(ReadOnlySpan<byte> bytes)
    {
        var reader = new ByteReader(bytes);
        return new(reader.ReadId(), reader.ReadInt64());
    }

    internal void Write(PooledBuffer into)
    {
        into.WriteId(LastId);
        into.WriteInt64(EntriesRead);
    }
}
