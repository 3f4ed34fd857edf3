using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Streams;

/// <summary>Reads entries or pending entries in a result. For each: id (16), value (length, bytes).</summary>
public ref struct StreamEntries(ReadOnlySpan<byte> bytes)
{
    private ByteReader _reader = new(bytes);

    public StreamId Id { get; private set; }

    /// <summary>The fields of an entry (<see cref="ElementList"/>), or a <see cref="PendingEntry"/>.</summary>
    public ReadOnlySpan<byte> Value { get; private set; }

    /// <summary>True for an entry that is pending, but no longer in the stream.</summary>
    public readonly bool IsDeleted => Value.IsEmpty;

    /// <summary>The value of an entry whose fields were not requested.</summary>
    internal static ReadOnlySpan<byte> NoFields => [0];

    /// <summary>Counts the items that <see cref="MoveNext"/> has not read yet.</summary>
    public readonly int Count()
    {
        var count = 0;
        for (var rest = this; rest.MoveNext();)
            count++;
        return count;
    }

    public bool MoveNext()
    {
        if (!_reader.TryReadId(out var id) || !_reader.TryReadBytes(out var value))
            return false;
        Id = id;
        Value = value;
        return true;
    }

    internal static void Write(PooledBuffer into, StreamId id, ReadOnlySpan<byte> value)
    {
        into.WriteId(id);
        into.WriteBytes(value);
    }
}
