using System.Buffers.Binary;
using System.Numerics;

namespace RaftKv.Engine.State.Commands.HyperLogLogs;

/// <summary>The hash of the elements of a <see cref="HyperLogLog"/>: MurmurHash64A with the seed of Redis.</summary>
internal static class ElementHash
{
    private const ulong Seed = 0xADC83B19, Multiplier = 0xC6A4A7935BD1E995;

    /// <summary>Returns the register of an element, the low bits of the hash, and its rank, the position of the next bit that is 1.</summary>
    public static (int Index, int Rank) Locate(ReadOnlySpan<byte> element)
    {
        var hash = Compute(element);
        return ((int)(hash % HyperLogLog.RegisterCount),
            Math.Min(BitOperations.TrailingZeroCount(hash >> HyperLogLog.IndexBits) + 1, HyperLogLog.MaxRank));
    }

    private static ulong Compute(ReadOnlySpan<byte> bytes)
    {
        var hash = Seed ^ ((ulong)bytes.Length * Multiplier);
        for (; bytes.Length >= sizeof(ulong); bytes = bytes[sizeof(ulong)..])
            hash = (hash ^ (Fold(BinaryPrimitives.ReadUInt64LittleEndian(bytes) * Multiplier) * Multiplier)) * Multiplier;
        for (var i = 0; i < bytes.Length; i++)
            hash ^= (ulong)bytes[i] << (8 * i);
        return Fold(Fold(bytes.IsEmpty ? hash : hash * Multiplier) * Multiplier);
    }

    private static ulong Fold(ulong bits) => bits ^ (bits >> 47);
}
