using System.Buffers.Binary;
using System.Numerics;
using System.Runtime.CompilerServices;

namespace RaftKv.Engine.Store.Keys;

/// <summary>
/// The bytes of a key in an <see cref="IndexLeaf"/> beside its slot: the tail of the key with its length, unless it is empty; then
/// <c>address / 8 (44 bits) kind (4)</c>; twice the value's size, plus 1 if an expiry time (8) follows. Lengths have 7 bits in each byte.
/// </summary>
internal static class LeafCell
{
    /// <summary>Size of the shortest cell, which has no tail.</summary>
    public const int MinBytes = AddressBytes + 1;

    /// <summary>FASTER's addresses have 47 bits, and are multiples of eight.</summary>
    private const int AddressBytes = 6, AddressShift = 3, KindBits = 4;

    public static int SizeOf(int tailLength, in IndexEntry entry) => (tailLength > 0 ? SizeOfLength(tailLength) + tailLength : 0) + SizeOf(entry);

    public static int SizeOf(in IndexEntry entry) => AddressBytes + SizeOfLength(2 * entry.Size) + (entry.HasExpiry ? sizeof(long) : 0);

    public static void Write(Span<byte> cell, ReadOnlySpan<byte> tail, in IndexEntry entry)
    {
        if (!tail.IsEmpty)
        {
            cell = cell[WriteLength(cell, tail.Length)..];
            tail.CopyTo(cell);
        }

        var into = cell[tail.Length..];
        var word = (entry.Address >> AddressShift << KindBits) | (byte)entry.Kind;
        BinaryPrimitives.WriteUInt32LittleEndian(into, (uint)word);
        BinaryPrimitives.WriteUInt16LittleEndian(into[sizeof(uint)..], (ushort)(word >> 32));
        var end = AddressBytes + WriteLength(into[AddressBytes..], (2 * entry.Size) + (entry.HasExpiry ? 1 : 0));
        if (entry.HasExpiry)
            BinaryPrimitives.WriteInt64LittleEndian(into[end..], entry.ExpireAt);
    }

    /// <summary>Reads a tail, and moves the offset behind it.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static ReadOnlySpan<byte> ReadTail(byte[] slab, scoped ref int offset)
    {
        var length = ReadLength(slab, ref offset);
        offset += length;
        return slab.AsSpan(offset - length, length);
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static IndexEntry ReadEntry(byte[] slab, int offset)
    {
        var bytes = slab.AsSpan(offset, AddressBytes);
        var word = BinaryPrimitives.ReadUInt32LittleEndian(bytes) | ((long)BinaryPrimitives.ReadUInt16LittleEndian(bytes[sizeof(uint)..]) << 32);
        offset += AddressBytes;
        var length = ReadLength(slab, ref offset);
        var expireAt = (length & 1) == 0 ? 0 : BinaryPrimitives.ReadInt64LittleEndian(slab.AsSpan(offset));
        return new IndexEntry(word >> KindBits << AddressShift, length >> 1, expireAt, (ValueKind)(word & ((1 << KindBits) - 1)));
    }

    /// <summary>Returns the offset behind the entry at an offset.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static int SkipEntry(byte[] slab, int offset)
    {
        offset += AddressBytes;
        var expiryBytes = (ReadLength(slab, ref offset) & 1) * sizeof(long);
        return offset + expiryBytes;
    }

    private static int SizeOfLength(int length) => 1 + (BitOperations.Log2((uint)length) / 7);

    private static int WriteLength(Span<byte> into, int length)
    {
        var size = 0;
        for (; length >= 0x80; length >>= 7)
            into[size++] = (byte)(length | 0x80);
        into[size] = (byte)length;
        return size + 1;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static int ReadLength(byte[] slab, ref int offset)
    {
        var length = 0;
        for (var shift = 0; ; shift += 7)
        {
            var next = slab[offset++];
            length |= (next & 0x7F) << shift;
            if (next < 0x80)
                return length;
        }
    }
}
