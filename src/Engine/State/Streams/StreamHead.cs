using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Streams;

/// <summary>The data of a stream itself, stored in this order. All are 0 for an absent key.</summary>
/// <param name="LastId">Each new entry gets a greater id.</param>
/// <param name="MaxDeletedId">Greatest id of an entry that was deleted by its id.</param>
/// <param name="MaxTrimmedId">Greatest id of an entry that was trimmed. A reader whose place is before it has missed entries.</param>
/// <param name="EntriesAdded">Number of all entries that were ever added.</param>
/// <param name="Identity">Tells a stream from another under the same key. It never changes, and copies, moves and backups keep it.</param>
public readonly record struct StreamHead(StreamId LastId, StreamId MaxDeletedId, StreamId MaxTrimmedId, long EntriesAdded, long Identity = 0)
{
    public const int Size = (3 * StreamId.Size) + (2 * sizeof(long));

    public static StreamHead Read(ReadOnlySpan<byte> bytes)
    {
        var reader = new ByteReader(bytes);
        return new(reader.ReadId(), reader.ReadId(), reader.ReadId(), reader.ReadInt64(), reader.ReadInt64());
    }

    internal void Write(PooledBuffer into)
    {
        into.WriteId(LastId);
        into.WriteId(MaxDeletedId);
        into.WriteId(MaxTrimmedId);
        into.WriteInt64(EntriesAdded);
        into.WriteInt64(Identity);
    }
}
