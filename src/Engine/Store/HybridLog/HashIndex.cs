using System.Reflection;
using System.Runtime.CompilerServices;
using FASTER.core;
using RaftKv.Engine.Buffers;

namespace RaftKv.Engine.Store.HybridLog;

/// <summary>
/// Direct access to FASTER's hash index, for which FASTER has no API. For the thread that writes. The index does not move while it is open.
/// A bucket has seven entries of <c>address (48 bits) tag (14)</c>, and the number of its overflow bucket. An entry names the newest record
/// with its bucket and tag, and each record names the one before.
/// </summary>
/// <remarks>Invariant: FASTER finds the newest record of each added key, also in overflow buckets (StoreOpeningTests).</remarks>
internal sealed unsafe class HashIndex
{
    private const string OverflowBuckets = "FASTER.core.MallocFixedPageSize`1[[FASTER.core.HashBucket, FASTER.core]], FASTER.core";
    private const int Entries = 7;
    private const int HashTagShift = 50;
    private const int EntryTagShift = 48;
    private const long AddressMask = (1L << EntryTagShift) - 1;

    private readonly long* _buckets;
    private readonly long _bucketMask;
    private readonly Func<long> _allocateOverflow;
    private readonly Func<long, long> _locateOverflow;
    private byte[] _key = new byte[256];

    public HashIndex(FasterKV<SpanByte, SpanByte> kv, long keys)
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

    /// <summary>Returns FASTER's hash of a key.</summary>
    public long HashOf(Incarnation space, ReadOnlySpan<byte> key)
    {
        var length = Incarnation.Size + key.Length;
        if (length > _key.Length)
            _key = new byte[2 * length];
        space.Write(_key);
        key.CopyTo(_key.AsSpan(Incarnation.Size));
        fixed (byte* bytes = _key)
            return Utility.HashBytes(bytes, length);
    }

    /// <summary>Returns the address of the newest record with the bucket and the tag of a hash; 0 if there is none.</summary>
    public long Find(long hash)
    {
        var tag = hash >>> HashTagShift;
        for (var bucket = BucketOf(hash); ; bucket = (long*)_locateOverflow(bucket[Entries] & AddressMask))
        {
            for (var i = 0; i < Entries; i++)
            {
                if (bucket[i] >> EntryTagShift == tag && bucket[i] != 0)
                    return bucket[i] & AddressMask;
            }

            if ((bucket[Entries] & AddressMask) == 0)
                return 0;
        }
    }

    public long* BucketOf(long hash) => _buckets + ((hash & _bucketMask) * (Entries + 1));

    /// <summary>Enters the newest record of a hash, before any session uses the index.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public void Set(long hash, long address)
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
