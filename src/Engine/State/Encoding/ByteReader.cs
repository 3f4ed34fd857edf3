using System.Buffers.Binary;

namespace RaftKv.Engine.State.Encoding;

/// <summary>
/// Reads commands and results from front to back. Each read checks the remaining length: malformed bytes return false, never an
/// exception or bytes past the end. Numbers are little-endian.
/// </summary>
/// <remarks>After a read has returned false, the position is undefined.</remarks>
public ref struct ByteReader(ReadOnlySpan<byte> bytes)
{
    private ReadOnlySpan<byte> _rest = bytes;

    /// <summary>The bytes that are not read yet.</summary>
    public readonly ReadOnlySpan<byte> Rest => _rest;

    public readonly bool AtEnd => _rest.IsEmpty;

    public bool TryReadByte(out byte value)
    {
        value = 0;
        if (_rest.IsEmpty)
            return false;
        value = _rest[0];
        _rest = _rest[1..];
        return true;
    }

    public bool TryReadUInt32(out uint value)
    {
        if (!BinaryPrimitives.TryReadUInt32LittleEndian(_rest, out value))
            return false;
        _rest = _rest[4..];
        return true;
    }

    public bool TryReadUInt64(out ulong value)
    {
        if (!BinaryPrimitives.TryReadUInt64LittleEndian(_rest, out value))
            return false;
        _rest = _rest[8..];
        return true;
    }

    public bool TryReadInt64(out long value)
    {
        var read = TryReadUInt64(out var bits);
        value = unchecked((long)bits);
        return read;
    }

    /// <summary>
    /// Reads a length of 1 to 5 bytes with 7 bits each, least significant first. Only the shortest form is valid, so that equal
    /// commands have equal bytes.
    /// </summary>
    public bool TryReadLength(out int value)
    {
        value = 0;
        for (var i = 0; i < 5; i++)
        {
            if (!TryReadByte(out var b))
                return false;
            if (i == 4 && b > 0x07)
                return false;
            value |= (b & 0x7F) << (7 * i);
            if (b < 0x80)
                return i == 0 || b != 0;
        }
        return false;
    }

    /// <summary>Reads a length and that many bytes.</summary>
    public bool TryReadBytes(out ReadOnlySpan<byte> bytes)
    {
        bytes = default;
        return TryReadLength(out var length) && TryReadExactly(length, out bytes);
    }

    /// <summary>True if <see cref="TryReadBytes"/> can read to the end. Counts the calls, and does not change the position.</summary>
    public readonly bool TryCountBytes(out int count)
    {
        var rest = this;
        for (count = 0; !rest.AtEnd; count++)
        {
            if (!rest.TryReadBytes(out _))
                return false;
        }

        return true;
    }

    public bool TryReadExactly(int length, out ReadOnlySpan<byte> bytes)
    {
        bytes = default;
        if ((uint)length > (uint)_rest.Length)
            return false;
        bytes = _rest[..length];
        _rest = _rest[length..];
        return true;
    }
}
