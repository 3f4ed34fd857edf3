using RaftKv.Engine.Buffers;

namespace RaftKv.Engine.State.Encoding;

/// <summary>Reads elements of a collection. For each: name (length, bytes), value (length, bytes).</summary>
public ref struct ElementList(ReadOnlySpan<byte> bytes)
{
    private ByteReader _reader = new(bytes);

    public ReadOnlySpan<byte> Name { get; private set; }

    public ReadOnlySpan<byte> Value { get; private set; }

    /// <summary>Appends an element.</summary>
    public static void Write(PooledBuffer into, ReadOnlySpan<byte> name, ReadOnlySpan<byte> value)
    {
        into.WriteBytes(name);
        into.WriteBytes(value);
    }

    /// <summary>Counts the elements. Returns false if other bytes follow them.</summary>
    public static bool TryCount(ReadOnlySpan<byte> bytes, out int count)
    {
        var list = new ElementList(bytes);
        for (count = 0; list.MoveNext();)
            count++;
        return list._reader.AtEnd;
    }

    /// <summary>Moves to the next element. Returns false if there is none, or the bytes are malformed.</summary>
    public bool MoveNext()
    {
        var rest = _reader;
        if (!rest.TryReadBytes(out var name) || !rest.TryReadBytes(out var value))
            return false;
        Name = name;
        Value = value;
        _reader = rest;
        return true;
    }
}
