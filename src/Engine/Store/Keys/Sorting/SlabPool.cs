using System.Collections.Concurrent;

namespace RaftKv.Engine.Store.Keys;

/// <summary>Passes the arrays of sorted runs on to the leaves that are built from them, so that no key is in memory twice. Thread-safe.</summary>
internal sealed class SlabPool
{
    /// <summary>Three quarters of the largest leaf. A full leaf of this size grows with the next key, where the largest one would double.</summary>
    public const int SlabBytes = 3072;

    private readonly ConcurrentQueue<byte[]> _free = [];

    /// <summary>Returns an array with any content.</summary>
    public byte[] Rent(int minBytes = SlabBytes) =>
        minBytes <= SlabBytes && _free.TryDequeue(out var slab) ? slab : GC.AllocateUninitializedArray<byte>(Math.Max(minBytes, SlabBytes));

    public void Return(byte[] slab)
    {
        if (slab.Length == SlabBytes)
            _free.Enqueue(slab);
    }
}
