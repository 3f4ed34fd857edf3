using RaftKv.Engine.Buffers;

namespace RaftKv.Engine.State.Encoding;

/// <summary>The rate at which permits return to a <see cref="TokenBucket"/>.</summary>
/// <param name="Permits">Permits per period, above 0.</param>
/// <param name="Ticks">Length of the period in units of 100 ns, above 0.</param>
public readonly record struct RefillRate(int Permits, long Ticks)
{
    internal static bool TryRead(ref ByteReader reader, out RefillRate rate)
    {
        var isComplete = reader.TryReadUInt32(out var permits) & reader.TryReadInt64(out var ticks);
        rate = new RefillRate((int)permits, ticks);
        return isComplete && rate is { Permits: > 0, Ticks: > 0 };
    }

    internal void Write(PooledBuffer into)
    {
        into.WriteUInt32((uint)Permits);
        into.WriteInt64(Ticks);
    }
}
