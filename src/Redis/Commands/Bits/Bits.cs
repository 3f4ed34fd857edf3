using System.Numerics;
using System.Runtime.InteropServices;

namespace RaftKv.Redis.Commands;

/// <summary>
/// Operations on the bits of a value, beginning with the highest bit of the first byte. Positions are in bits. Ranges
/// include both ends and lie within the value.
/// </summary>
internal static class Bits
{
    /// <summary>Returns a bit. Bits behind the value are 0.</summary>
    public static int At(ReadOnlySpan<byte> value, long position) =>
        position >> 3 < value.Length ? (value[(int)(position >> 3)] >> (7 - (int)(position & 7))) & 1 : 0;

    /// <summary>Counts the ones in a range.</summary>
    public static long Count(ReadOnlySpan<byte> value, long from, long to)
    {
        var bytes = value[(int)(from >> 3)..((int)(to >> 3) + 1)];
        // Subtracts the ones of the first and the last byte that are outside of the range.
        long count = -BitOperations.PopCount((uint)(bytes[0] >> (8 - (int)(from & 7)))) - BitOperations.PopCount(bytes[^1]
            & ((1u << (7 - (int)(to & 7))) - 1));
        var words = MemoryMarshal.Cast<byte, ulong>(bytes);
        foreach (var word in words)
            count += BitOperations.PopCount(word);
        foreach (var rest in bytes[(words.Length * sizeof(ulong))..])
            count += BitOperations.PopCount(rest);
        return count;
    }

    /// <summary>Returns the position of the first one or zero in a range; -1 if there is none.</summary>
    public static long Find(ReadOnlySpan<byte> value, bool one, long from, long to)
    {
        while (from <= to)
        {
            var index = (int)(from >> 3);
            var found = (one ? value[index] : (byte)~value[index]) & (0xFF >> (int)(from & 7));
            if (found != 0)
            {
                var position = ((long)index << 3) + BitOperations.LeadingZeroCount((uint)found) - 24;
                return position <= to ? position : -1;
            }

            var next = value[(index + 1)..((int)(to >> 3) + 1)].IndexOfAnyExcept(one ? (byte)0 : (byte)0xFF);
            if (next < 0)
                return -1;
            from = (index + 1L + next) << 3;
        }

        return -1;
    }
}
