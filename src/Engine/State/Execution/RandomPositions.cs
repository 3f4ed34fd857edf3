using System.Buffers.Binary;
using System.IO.Hashing;

namespace RaftKv.Engine.State.Execution;

/// <summary>Draws positions in a collection. The same seed gives the same positions on every replica and in every version.</summary>
internal static class RandomPositions
{
    /// <param name="count">Positive: so many different positions, at most <paramref name="size"/>. Negative: so many, which may repeat.</param>
    public static long[] Draw(long count, long size, long seed)
    {
        var (positions, taken) = (new long[Math.Abs(count)], new HashSet<long>());
        for (var i = 0L; i < positions.Length; i++)
        {
            // Different positions by Floyd's sampling: one draw for each, and every choice is equally likely.
            var last = count < 0 ? size - 1 : size - count + i;
            var position = DrawOne(i, last + 1, seed);
            if (count > 0 && !taken.Add(position))
                taken.Add(position = last);
            positions[i] = position;
        }

        return positions;
    }

    private static long DrawOne(long number, long below, long seed)
    {
        Span<byte> bytes = stackalloc byte[sizeof(long)];
        BinaryPrimitives.WriteInt64LittleEndian(bytes, number);
        return (long)Math.BigMul(XxHash3.HashToUInt64(bytes, seed), (ulong)below, out _);
    }
}
