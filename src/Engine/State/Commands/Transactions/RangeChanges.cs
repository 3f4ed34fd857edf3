using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Transactions;

/// <summary>
/// Reads the differences that a <see cref="RangeRequireCommand"/> has listed. Each has group (4), key (length, bytes), header (16) and value
/// (length, bytes), so the lists of several partitions can be concatenated.
/// </summary>
public ref struct RangeChanges(ReadOnlySpan<byte> body)
{
    private ByteReader _rest = new(body);

    /// <summary>The group whose log time applies to the expiry.</summary>
    public uint Group { get; private set; }

    public ReadOnlySpan<byte> Key { get; private set; }

    /// <summary>The record's header. Its revision is 0 if the key has left the range.</summary>
    public RecordHeader Header { get; private set; }

    public ReadOnlySpan<byte> Value { get; private set; }

    public bool MoveNext()
    {
        if (_rest.AtEnd)
            return false;
        if (!_rest.TryReadUInt32(out var group) || !_rest.TryReadBytes(out var key) || !_rest.TryReadExactly(RecordHeader.Size, out var header)
            || !_rest.TryReadBytes(out var value))
            throw CommandResult.InvalidResult();
        (Group, Header) = (group, RecordHeader.Read(header));
        Key = key;
        Value = value;
        return true;
    }

    internal static void Write(PooledBuffer into, uint group, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value)
    {
        into.WriteUInt32(group);
        into.WriteBytes(key);
        header.Write(into.GetSpan(RecordHeader.Size));
        into.Advance(RecordHeader.Size);
        into.WriteBytes(value);
    }
}
