using System.Runtime.CompilerServices;
using System.Runtime.Intrinsics.X86;
using FASTER.core;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Store.Keys;

namespace RaftKv.Engine.Store.Checkpoints;

/// <summary>
/// Fills FASTER's empty hash index before any session uses it. FASTER's own recovery would read the whole log once more, page by page, and
/// wait for the memory of each bucket.
/// </summary>
internal sealed unsafe class RecoveredHashIndex(FasterKV<SpanByte, SpanByte> kv, long keys)
{
    /// <summary>Number of buckets that are prefetched at once.</summary>
    private const int Prefetched = 32;

    private readonly HashIndex _index = new(kv, keys);

    /// <summary>Adds the next records, which are in the order of the log.</summary>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public void Add(KeyBatch records)
    {
        Span<long> hashes = stackalloc long[Prefetched];
        for (var first = 0; first < records.Count; first += Prefetched)
        {
            var count = Math.Min(Prefetched, records.Count - first);
            for (var i = 0; i < count; i++)
            {
                var key = records.KeyAt(first + i);
                fixed (byte* bytes = key)
                    hashes[i] = Utility.HashBytes(bytes, key.Length);
                if (Sse.IsSupported)
                    Sse.Prefetch0(_index.BucketOf(hashes[i]));
            }

            for (var i = 0; i < count; i++)
                _index.Set(hashes[i], records.EntryAt(first + i).Address);
        }
    }
}
