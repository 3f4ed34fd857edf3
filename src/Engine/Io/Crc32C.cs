using System.Buffers.Binary;
using System.Numerics;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace RaftKv.Engine.Io;

/// <summary>
/// CRC-32C (Castagnoli, RFC 3720), the checksum of all stored data. Uses the processor's instruction where available. Detects every burst
/// of up to 32 bits, and up to three flipped bits in records of our sizes.
/// </summary>
public static class Crc32C
{
    /// <summary>The processor computes three checksums in the time of one. Three lanes nearly fill a block of 4 KiB.</summary>
    private const int LaneBytes = 1360;

    /// <summary>For each value of each four bits of a state, the state after a lane of zeros.</summary>
    private static readonly uint[] AfterLane = CreateAfterLane();

    /// <summary>Returns the checksum of <paramref name="data"/>. "123456789" has the checksum E3069283.</summary>
    public static uint Compute(ReadOnlySpan<byte> data) => Append(0, data);

    /// <summary>Extends a checksum by more data.</summary>
    public static uint Append(uint checksum, ReadOnlySpan<byte> data)
    {
        var state = ~checksum;
        ref var start = ref MemoryMarshal.GetReference(data);
        var i = 0;
        for (; i <= data.Length - (3 * LaneBytes); i += 3 * LaneBytes)
            state = AppendLanes(state, ref Unsafe.Add(ref start, i));
        for (; i <= data.Length - sizeof(ulong); i += sizeof(ulong))
            state = BitOperations.Crc32C(state, WordAt(ref start, i));
        for (; i < data.Length; i++)
            state = BitOperations.Crc32C(state, Unsafe.Add(ref start, i));
        return ~state;
    }

    /// <summary>The checksum is linear: the state after a lane is that of the lane alone, xor the earlier state after as many zeros.</summary>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private static uint AppendLanes(uint state, ref byte start)
    {
        var second = 0u;
        var third = 0u;
        for (var i = 0; i < LaneBytes; i += sizeof(ulong))
        {
            state = BitOperations.Crc32C(state, WordAt(ref start, i));
            second = BitOperations.Crc32C(second, WordAt(ref start, i + LaneBytes));
            third = BitOperations.Crc32C(third, WordAt(ref start, i + (2 * LaneBytes)));
        }

        return SkipLane(SkipLane(state) ^ second) ^ third;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static uint SkipLane(uint state)
    {
        var after = 0u;
        for (var i = 0; i < 8; i++)
            after ^= AfterLane[(16 * i) + ((state >> (4 * i)) & 15)];
        return after;
    }

    private static uint[] CreateAfterLane()
    {
        var table = new uint[8 * 16];
        for (var i = 0; i < table.Length; i++)
        {
            table[i] = (uint)(i % 16) << (4 * (i / 16));
            for (var done = 0; done < LaneBytes; done += sizeof(ulong))
                table[i] = BitOperations.Crc32C(table[i], 0UL);
        }

        return table;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static ulong WordAt(ref byte start, int offset)
    {
        var word = Unsafe.ReadUnaligned<ulong>(ref Unsafe.Add(ref start, offset));
        return BitConverter.IsLittleEndian ? word : BinaryPrimitives.ReverseEndianness(word);
    }
}
