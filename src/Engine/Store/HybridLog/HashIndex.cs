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
    private const string Allocator = "FASTER.core.MallocFixedPageSize`1[[FASTER.core.HashBucket, FASTER.core]], FASTER.core";
    private const int Entries = 7;
    private const int HashTagShift = 50;
    private const int EntryTagShift = 48;
    private const long AddressMask = (1L << EntryTagShift) - 1;

    private readonly long* _buckets;
    private readonly long _bucketMask;
    private readonly Func<long, long> _locateOverflow;
    private readonly FasterKV<SpanByte, SpanByte> _kv;
    private byte[] _key = new byte[256];

    public HashIndex(FasterKV<SpanByte, SpanByte> kv, long keys)
    {
        _kv = kv;
        _buckets = TableOf(kv);
        _bucketMask = kv.IndexSize - 1;
        // This many keys touch all memory of the table anyway.
        if (keys > kv.IndexSize / 16)
            MemoryAdvice.UseHugePages((nint)_buckets, kv.IndexSize * (Entries + 1) * sizeof(long));
        var overflow = FasterInternals.Get(kv, "overflowBucketsAllocator");
        // Native AOT keeps a method for reflection only if the call names type and method as constants.
        var allocate = Type.GetType(Allocator)!.GetMethod("Allocate")!.CreateDelegate<Func<long>>(overflow);
        _locateOverflow = Type.GetType(Allocator)!.GetMethod("GetPhysicalAddress")!.CreateDelegate<Func<long, long>>(overflow);
        var free = Type.GetType(Allocator)!.GetMethod("Free")!.CreateDelegate<Action<long>>(overflow);
        Overflow = new OverflowAllocator(overflow!, () => kv.OverflowBucketCount, allocate, free, PooledArrays.CompactHeap);
    }

    public OverflowAllocator Overflow { get; }

    public long Buckets => _bucketMask + 1;

    /// <summary>Number of allocated overflow buckets. It includes free ones, because FASTER keeps their memory.</summary>
    public long OverflowBuckets => _kv.OverflowBucketCount;

    public static long* TableOf(FasterKV<SpanByte, SpanByte> kv) =>
        (long*)Pointer.Unbox(FasterInternals.Get(((Array)FasterInternals.Get(kv, "state")!).GetValue(0), "tableAligned")!);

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
        for (var bucket = BucketOf(hash); bucket != null; bucket = NextOf(bucket, out _))
        {
            for (var i = 0; i < Entries; i++)
            {
                var entry = bucket[i];
                if (entry >> EntryTagShift == tag && entry != 0)
                    return entry & AddressMask;
            }
        }

        return 0;
    }

    public long* BucketOf(long hash) => _buckets + ((hash & _bucketMask) * (Entries + 1));

    /// <summary>Returns the number of entries above which those of removed keys are worth a search.</summary>
    public long MaxEntries(long liveKeys) => Math.Max(4 * Buckets, liveKeys + Math.Max(liveKeys / 4, Buckets));

    /// <summary>Enters the newest record of a hash, before any session uses the index. True if the entry is new.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public bool Set(long hash, long address)
    {
        var tag = hash >>> HashTagShift;
        for (var bucket = BucketOf(hash); ; bucket = (long*)_locateOverflow(bucket[Entries]))
        {
            for (var i = 0; i < Entries; i++)
            {
                // No single entry has been removed yet, so the tag cannot follow a free entry.
                var isFree = bucket[i] == 0;
                if (isFree || bucket[i] >> EntryTagShift == tag)
                {
                    bucket[i] = (tag << EntryTagShift) | address;
                    return isFree;
                }
            }

            if (bucket[Entries] == 0)
                bucket[Entries] = Overflow.Allocate();
        }
    }

    /// <summary>Removes all entries, before any session uses the index.</summary>
    public void Clear()
    {
        for (var bucket = 0L; bucket < Buckets; bucket++)
            RemoveUnmarked(bucket, [], long.MaxValue);
    }

    /// <summary>Returns a cleared bit for each present entry: a byte for each bucket, and then one for each overflow bucket.</summary>
    public byte[] CreateMarks() => new byte[Buckets + OverflowBuckets];

    /// <summary>Marks the entry of a hash, unless its bucket is newer than the marks.</summary>
    public void Mark(long hash, byte[] marks)
    {
        var tag = hash >>> HashTagShift;
        var number = hash & _bucketMask;
        for (var bucket = BucketOf(hash); bucket != null; bucket = NextOf(bucket, out number))
        {
            for (var i = 0; i < Entries; i++)
            {
                if (bucket[i] >> EntryTagShift == tag && bucket[i] != 0 && number < marks.Length)
                {
                    marks[number] |= (byte)(1 << i);
                    return;
                }
            }
        }
    }

    /// <summary>
    /// Removes the unmarked entries below an address from a bucket and its overflow buckets, and frees the empty ones at the end.
    /// Returns the number of visited buckets.
    /// </summary>
    public int RemoveUnmarked(long number, byte[] marks, long below)
    {
        var visited = 0;
        var lastUsed = BucketOf(number);
        for (var bucket = lastUsed; bucket != null; bucket = NextOf(bucket, out number), visited++)
        {
            var marked = number < marks.Length ? marks[number] : 0;
            for (var i = 0; i < Entries; i++)
            {
                if ((marked & (1 << i)) != 0 || (bucket[i] & AddressMask) >= below)
                    lastUsed = bucket;
                else
                    bucket[i] = 0;
            }
        }

        for (long overflow = lastUsed[Entries], next; overflow != 0; overflow = next)
        {
            next = ((long*)_locateOverflow(overflow))[Entries];
            Overflow.Free(overflow);
        }

        lastUsed[Entries] = 0;
        return visited;
    }

    /// <summary>Returns the overflow bucket of a bucket, or null, and its place in the marks.</summary>
    private long* NextOf(long* bucket, out long number)
    {
        var overflow = bucket[Entries] & AddressMask;
        number = Buckets + overflow;
        return overflow == 0 ? null : (long*)_locateOverflow(overflow);
    }
}
