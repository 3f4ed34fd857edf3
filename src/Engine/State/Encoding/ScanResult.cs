using System.Runtime.CompilerServices;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Encoding;

/// <summary>Reads the items of a page in order: <c>while (page.MoveNext()) ...</c></summary>
public ref struct ScanResult
{
    private readonly bool _keysOnly;
    private ByteReader _rest;
    private uint _left;

    internal ScanResult(ReadOnlySpan<byte> body)
    {
        _rest = new ByteReader(body);
        if (!_rest.TryReadByte(out var flags) || !_rest.TryReadUInt32(out _left) || !_rest.TryReadBytes(out var cursor))
            throw CommandResult.InvalidResult();
        HasMore = (flags & 1) != 0;
        _keysOnly = (flags & 2) != 0;
        IsLasting = (flags & 4) != 0;
        Cursor = cursor;
        Count = _left;
    }

    public uint Count { get; }

    internal readonly bool HasValues => !_keysOnly;

    /// <summary>True if another page may follow.</summary>
    public bool HasMore { get; }

    /// <summary>True if a count confirms that none of its keys has an expiry time.</summary>
    public bool IsLasting { get; }

    /// <summary>Exclusive start of the next page; empty if there is none.</summary>
    public ReadOnlySpan<byte> Cursor { get; }

    public ReadOnlySpan<byte> Key { get; private set; }

    /// <summary>The current item's value; empty if the scan lists keys only.</summary>
    public ReadOnlySpan<byte> Value { get; private set; }

    public ulong Revision { get; private set; }

    /// <summary>The current item's expiry, milliseconds since the Unix epoch, 0 for never.</summary>
    public long ExpireAt { get; private set; }

    /// <summary>Kind of the current item's value. Not valid in a scan for names only, or for locks.</summary>
    public ValueKind Kind { get; private set; }

    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public bool MoveNext()
    {
        if (_left == 0)
            return false;
        _left--;
        if (!_rest.TryReadBytes(out var key) || !_rest.TryReadExactly(RecordHeader.Size, out var header))
            throw CommandResult.InvalidResult();
        var value = default(ReadOnlySpan<byte>);
        if (!_keysOnly && !_rest.TryReadBytes(out value))
            throw CommandResult.InvalidResult();
        Key = key;
        (Revision, ExpireAt, Kind) = RecordHeader.Read(header);
        Value = value;
        return true;
    }
}
