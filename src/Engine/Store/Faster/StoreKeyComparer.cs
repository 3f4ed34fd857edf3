using FASTER.core;
using RaftKv.Engine.Buffers;

namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// FASTER's own comparison of keys, with a place for a barrier. A method that enters the epoch by itself calls no other code of ours
/// between that step and its first load of an address.
/// </summary>
internal sealed class StoreKeyComparer : IFasterEqualityComparer<SpanByte>
{
    [ThreadStatic]
    private static bool s_needsBarrier;

    /// <summary>Puts a full barrier before the next hash of this thread.</summary>
    public static void RequestBarrier() => s_needsBarrier = true;

    public long GetHashCode64(ref SpanByte k)
    {
        if (s_needsBarrier)
        {
            s_needsBarrier = false;
            MemoryOrder.FullBarrier();
        }

        return SpanByteComparer.StaticGetHashCode64(ref k);
    }

    public bool Equals(ref SpanByte k1, ref SpanByte k2) => default(SpanByteComparer).Equals(ref k1, ref k2);
}
