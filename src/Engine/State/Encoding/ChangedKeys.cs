using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Encoding;

/// <summary>
/// Changes of one entry to the keys of a partition, in their order. For each: kind (1 byte), key (length, bytes), and for a new
/// value its header (16) and the value (length, bytes). From feature level 3, bit 7 of the kind can announce events (length, bytes) behind the key.
/// </summary>
public ref struct ChangedKeys(ReadOnlySpan<byte> bytes)
{
    private const byte EventsFlag = 0x80;

    private ByteReader _reader = new(bytes);

    public ChangeKind Kind { get; private set; }

    /// <summary>The key; empty if all keys were removed.</summary>
    public ReadOnlySpan<byte> Key { get; private set; }

    /// <summary>The causes of the change in their order, a <see cref="KeyEvent"/> in each byte; empty if they are unknown.</summary>
    public ReadOnlySpan<byte> Events { get; private set; }

    /// <summary>Revision, kind and expiry time of a new value.</summary>
    public RecordHeader Header { get; private set; }

    /// <summary>The new value; empty for kinds whose values watches do not get (<see cref="ValueKindTable"/>).</summary>
    public ReadOnlySpan<byte> Value { get; private set; }

    public ReadOnlySpan<byte> Encoded { get; private set; }

    /// <summary>
    /// True if no bytes are left. If <see cref="MoveNext"/> returned false and this is false, the bytes are malformed.
    /// </summary>
    public readonly bool AtEnd => _reader.AtEnd;

    /// <summary>Moves to the next change. Returns false if there is none, or the bytes are malformed.</summary>
    public bool MoveNext()
    {
        var rest = _reader;
        var events = ReadOnlySpan<byte>.Empty;
        if (!rest.TryReadByte(out var kind) || (kind & ~EventsFlag) > (byte)ChangeKind.Cleared || !rest.TryReadBytes(out var key)
            || key.Length > CommandLimits.KeyCeiling || (kind >= EventsFlag && !rest.TryReadBytes(out events)))
            return false;
        Kind = (ChangeKind)(kind & ~EventsFlag);
        Events = events;
        Key = key;
        Header = default;
        Value = default;
        if (Kind == ChangeKind.Put)
        {
            if (!rest.TryReadExactly(RecordHeader.Size, out var header) || !rest.TryReadBytes(out var value)
                || value.Length > CommandLimits.ValueCeiling)
                return false;
            Header = RecordHeader.Read(header);
            Value = value;
        }

        Encoded = _reader.Rest[..^rest.Rest.Length];
        _reader = rest;
        return true;
    }

    internal static void WritePut(
        PooledBuffer into, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value, ReadOnlySpan<byte> events = default)
    {
        Write(into, ChangeKind.Put, key, events);
        header.Write(into.GetSpan(RecordHeader.Size));
        into.Advance(RecordHeader.Size);
        into.WriteBytes(value);
    }

    internal static void Write(PooledBuffer into, ChangeKind kind, ReadOnlySpan<byte> key, ReadOnlySpan<byte> events = default)
    {
        into.WriteByte((byte)((byte)kind | (events.IsEmpty ? 0 : EventsFlag)));
        into.WriteBytes(key);
        if (!events.IsEmpty)
            into.WriteBytes(events);
    }
}
