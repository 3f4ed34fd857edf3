using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Encoding;

/// <summary>
/// Records of a partition on their way to another group, in stored form with revisions, expiry times and kinds. For each: key
/// (length, bytes), flags (1; bit 0: there is a record, bit 1: an element of a large collection), and if there is a record its header (16) and
/// value (length, bytes). A key without a record was removed. Elements follow all user keys, and exist from feature level 3 on.
/// </summary>
public ref struct TransferredRecords(ReadOnlySpan<byte> bytes)
{
    private const byte ExistsFlag = 1, ElementFlag = 2;

    private ByteReader _reader = new(bytes);

    /// <summary>True for a group's own records. They can be longer than the keys and values of users, which they may contain.</summary>
    public bool AllowsAnyLength { get; init; }

    public ReadOnlySpan<byte> Key { get; private set; }

    /// <summary>True if there is a record; false if the key was removed.</summary>
    public bool Exists { get; private set; }

    /// <summary>True for a record of <see cref="Keyspace.Elements"/>. Its header has only a revision, and the kind of a run.</summary>
    public bool IsElement { get; private set; }

    /// <summary>True for an <see cref="ElementRun"/>.</summary>
    public readonly bool IsRun => IsElement && Header.Kind == ValueKind.Run;

    /// <summary>The record's header, if there is one.</summary>
    public RecordHeader Header { get; private set; }

    /// <summary>The record's value, if there is one.</summary>
    public ReadOnlySpan<byte> Value { get; private set; }

    public ReadOnlySpan<byte> Encoded { get; private set; }

    /// <summary>
    /// True if no bytes are left. If <see cref="MoveNext"/> returned false and this is false, the bytes are malformed.
    /// </summary>
    public readonly bool AtEnd => _reader.AtEnd;

    /// <summary>Appends a record.</summary>
    public static void Write(PooledBuffer into, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value, bool isElement = false)
    {
        into.WriteBytes(key);
        into.WriteByte(isElement ? (byte)(ExistsFlag | ElementFlag) : ExistsFlag);
        header.Write(into.GetSpan(RecordHeader.Size));
        into.Advance(RecordHeader.Size);
        into.WriteBytes(value);
    }

    /// <summary>Appends a key that was removed.</summary>
    public static void WriteRemoved(PooledBuffer into, ReadOnlySpan<byte> key, bool isElement = false)
    {
        into.WriteBytes(key);
        into.WriteByte(isElement ? ElementFlag : (byte)0);
    }

    /// <summary>Moves to the next record. Returns false if there is none, or the bytes are malformed.</summary>
    public bool MoveNext()
    {
        var before = _reader.Rest;
        if (!TryRead())
            return false;
        Encoded = before[..^_reader.Rest.Length];
        return true;
    }

    /// <summary>Appends the record to <paramref name="into"/> with another expiry.</summary>
    public readonly void WriteWithExpiry(PooledBuffer into, long expireAt) => WriteWith(into, Header with { ExpireAt = expireAt });

    /// <summary>Appends the current record with another header.</summary>
    public readonly void WriteWith(PooledBuffer into, RecordHeader header)
    {
        if (Exists)
            Write(into, Key, header, Value, IsElement);
        else
            WriteRemoved(into, Key, IsElement);
    }

    private bool TryRead()
    {
        var rest = _reader;
        Exists = false;
        Header = default;
        Value = default;
        if (!rest.TryReadBytes(out var key) || (key.Length > CommandLimits.KeyCeiling && !AllowsAnyLength)
            || !rest.TryReadByte(out var flag) || flag > (ExistsFlag | ElementFlag))
            return false;
        IsElement = (flag & ElementFlag) != 0;
        if ((flag & ExistsFlag) != 0)
        {
            if (!rest.TryReadExactly(RecordHeader.Size, out var head) || !rest.TryReadBytes(out var value)
                || (value.Length > CommandLimits.ValueCeiling && !AllowsAnyLength))
                return false;
            Exists = true;
            Header = RecordHeader.Read(head);
            Value = value;
        }

        if (IsElement && (key.Length < CollectionHead.IdSize || Header.ExpireAt != 0
            || (IsRun ? !ElementRun.IsWellFormed(key, Value) : Header.Kind != ValueKind.Bytes)))
            return false;
        Key = key;
        _reader = rest;
        return true;
    }
}
