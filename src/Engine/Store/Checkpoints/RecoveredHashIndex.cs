using System.Reflection;
using System.Runtime.CompilerServices;
using System.Runtime.Intrinsics.X86;
using FASTER.core;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Store.Keys;

namespace RaftKv.Engine.Store.Checkpoints;

/// <summary>
/// Fills FASTER's empty hash index before any session uses it. FASTER's own recovery would read the whole log once more, page by page, and
/// wait for the memory of each bucket.
/// A bucket has seven entries of <c>address (48 bits) tag (14)</c>, and the number of its overflow bucket. An entry names the newest record
/// with its bucket and tag, and each record names the one before.
/// </summary>
/// <remarks>Invariant: FASTER finds the newest record of each added key, also in overflow buckets (StoreOpeningTests).</remarks>
internal sealed unsafe class RecoveredHashIndex
{
    private const string OverflowBuckets = "FASTER.core.MallocFixedPageSize`1[[FASTER.core.HashBucket, FASTER.core]], FASTER.core";
    private const int Entries = 7;
    private const int HashTagShift = 50;
    private const int EntryTagShift = 48;

    /// <summary>Number of buckets that are prefetched at once.</summary>
    private const int Prefetched = 32;

    private readonly long* _buckets;
    private readonly long _bucketMask;
    private readonly Func<long> _allocateOverflow;
    private readonly Func<long, long> _locateOverflow;

    public RecoveredHashIndex(FasterKV<SpanByte, SpanByte> kv, long keys)
    {
        var table = ((Array)FasterInternals.Get(kv, "state")!).GetValue(0);
        _buckets = (long*)Pointer.Unbox(FasterInternals.Get(table, "tableAligned")!);
        _bucketMask = kv.IndexSize - 1;
        // This many keys touch all memory of the table anyway.
        if (keys > kv.IndexSize / 16)
            MemoryAdvice.UseHugePages((nint)_buckets, kv.IndexSize * (Entries + 1) * sizeof(long));
        var overflow = FasterInternals.Get(kv, "overflowBucketsAllocator");
        // Native AOT keeps a method for reflection only if the call names type and method as constants.
        _allocateOverflow = Type.GetType(OverflowBuckets)!.GetMethod("Allocate")!.CreateDelegate<Func<long>>(overflow);
        _locateOverflow = Type.GetType(OverflowBuckets)!.GetMethod("GetPhysicalAddress")!.CreateDelegate<Func<long, long>>(overflow);
    }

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
                    Sse.Prefetch0(BucketOf(hashes[i]));
            }

            for (var i = 0; i < count; i++)
                Set(hashes[i], records.EntryAt(first + i).Address);
        }
    }

    private long* BucketOf(long hash) => _buckets + ((hash & _bucketMask) * (Entries + 1));

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private void Set(long hash, long address)
    {
        var tag = hash >>> HashTagShift;
        for (var bucket = BucketOf(hash); ; bucket = (long*)_locateOverflow(bucket[Entries]))
        {
            for (var i = 0; i < Entries; i++)
            {
                // No entry is removed, so the tag cannot follow a free entry.
                if (bucket[i] == 0 || bucket[i] >> EntryTagShift == tag)
                {
                    bucket[i] = (tag << EntryTagShift) | address;
                    return;
                }
            }

            if (bucket[Entries] == 0)
                bucket[Entries] = _allocateOverflow();
        }
    }
}
