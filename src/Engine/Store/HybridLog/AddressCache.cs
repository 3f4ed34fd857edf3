using System.Buffers.Binary;
using System.Numerics;
using System.Runtime.CompilerServices;
using RaftKv.Engine.Buffers;

namespace RaftKv.Engine.Store.HybridLog;

/// <summary>
/// A hash table with the addresses of most records in the pages, which saves the descent of a key index. A full bucket forgets its oldest
/// record. The shard's thread makes the changes, and any thread may search.
/// </summary>
/// <remarks>
/// A slot is <c>address / 8 (44 bits) tag (20)</c>. The tag has the bits of the hash that the smallest table does not use. So the table grows
/// and shrinks bucket by bucket (linear hashing), and reads no record for it.
/// Invariant: a slot that leads to a record of the searched key leads to its newest record (AddressCacheTests).
/// </remarks>
internal sealed unsafe class AddressCache
{
    private const int Slots = 8, BucketBytes = Slots * sizeof(ulong), TagBits = 20, AddressShift = 3;
    private const ulong TagMask = (1 << TagBits) - 1;

    /// <summary>The table takes at most one part in so many of the pages' memory.</summary>
    private const int PageShare = 8;

    /// <summary>The tag keeps six bits that tell the keys of a bucket apart.</summary>
    private const int MaxDoublings = TagBits - 6;

    private const int SampledBuckets = 64, ChangesPerSample = 2048, BucketsPerChange = 4, BucketsPerShrink = 2048;

    /// <summary>Records in an average bucket at which the table is halved or doubled. The fullest table lacks about 4 % of the records.</summary>
    private const double MinLoad = 2, MaxLoad = 5.5;

    private readonly VirtualMemory _memory;
    private readonly ulong* _slots;
    private readonly Func<long> _head;
    private readonly int _minBits;
    private uint _buckets, _wanted, _allowed;
    private uint _changes;

    /// <param name="head">Returns the lowest address in the pages.</param>
    public AddressCache(FasterStoreOptions options, Func<long> head)
    {
        _head = head;
        _buckets = _wanted = _allowed = (uint)options.StepBytes / PageShare / BucketBytes;
        _minBits = BitOperations.Log2(_buckets);
        _memory = new VirtualMemory(options.RingBytes / PageShare, LogMemory.IsOnHeap(options));
        _slots = (ulong*)_memory.AddressOf(0);
    }

    public long Bytes => (long)BitOperations.RoundUpToPowerOf2(_buckets) * BucketBytes;

    public bool ShouldShrink => _wanted < _buckets;

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static uint HashOf(Incarnation space, ReadOnlySpan<byte> key)
    {
        var hash = BitOperations.Crc32C(0, ((ulong)key.Length << 32) | space.Number);
        for (; key.Length >= sizeof(ulong); key = key[sizeof(ulong)..])
            hash = BitOperations.Crc32C(hash, BinaryPrimitives.ReadUInt64LittleEndian(key));
        foreach (var last in key)
            hash = BitOperations.Crc32C(hash, last);
        // A checksum is linear, so numbered keys would leave buckets empty.
        return (uint)((hash * 0x9E3779B97F4A7C15) >> 32);
    }

    /// <summary>Returns the address for a hash, or 0. The record can be evicted, or have another key.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public long Find(uint hash)
    {
        var bucket = BucketOf(hash);
        var tag = TagOf(hash);
        for (var i = 0; i < Slots; i++)
        {
            if (Volatile.Read(ref bucket[i]) is var slot and not 0 && (slot & TagMask) == tag)
                return AddressOf(slot);
        }

        return 0;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public ulong* BucketOf(uint hash)
    {
        var buckets = Volatile.Read(ref _buckets);
        var mask = uint.MaxValue >> BitOperations.LeadingZeroCount(buckets - 1);
        return BucketAt(hash & ((hash & mask) < buckets ? mask : mask >> 1));
    }

    public void Prefetch(uint hash) => ProcessorCache.PrefetchLine(new ReadOnlySpan<byte>(BucketOf(hash), BucketBytes), 0);

    /// <summary>Enters the newest record of a key; 0 if the key was removed.</summary>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public void Set(uint hash, long address)
    {
        var place = PlaceFor(BucketOf(hash), TagOf(hash));
        if (address != 0)
            Volatile.Write(ref *place, ((ulong)address >> AddressShift << TagBits) | TagOf(hash));
        else if ((*place & TagMask) == TagOf(hash))
            Volatile.Write(ref *place, 0);
        if (_wanted != _buckets)
            Resize(BucketsPerChange);
        else if (++_changes >= Math.Min(ChangesPerSample, _buckets / 2))
            ChooseSize();
    }

    /// <summary>Sets the limit of the pages, and notices the records that have left them.</summary>
    public void FitInto(long pageBytes)
    {
        _allowed = 1u << Math.Clamp(BitOperations.Log2((ulong)pageBytes / PageShare / BucketBytes), _minBits, _minBits + MaxDoublings);
        ChooseSize();
    }

    /// <summary>Takes a short step while <see cref="ShouldShrink"/>.</summary>
    public void Shrink() => Resize(BucketsPerShrink);

    /// <summary>Returns the memory. No thread may search meanwhile.</summary>
    public void Close() => _memory.TryDiscard(0, Bytes);

    private static long AddressOf(ulong slot) => (long)(slot >> TagBits << AddressShift);

    /// <summary>Returns the slot with a tag, or else the one with the lowest address.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static ulong* PlaceFor(ulong* bucket, ulong tag)
    {
        var oldest = bucket;
        for (var place = bucket; place < bucket + Slots; place++)
        {
            if ((*place & TagMask) == tag && *place != 0)
                return place;
            oldest = *place < *oldest ? place : oldest;
        }

        return oldest;
    }

    private ulong TagOf(uint hash) => (hash >> _minBits) & TagMask;

    private ulong* BucketAt(uint number) => _slots + ((long)number * Slots);

    private void ChooseSize()
    {
        var (head, buckets, records) = (_head(), _buckets, 0.0);
        var sampled = Math.Min(SampledBuckets, buckets);
        for (var i = 0; i < sampled * Slots; i++)
            records += _slots[i] != 0 && AddressOf(_slots[i]) >= head ? 1 : 0;
        // The first buckets are split first and merged last, so they have the load of this size.
        var size = BitOperations.RoundUpToPowerOf2(buckets);
        var wanted = records > sampled * MaxLoad ? 2 * size : records < sampled * MinLoad ? size / 2 : size;
        (_wanted, _changes) = (Math.Clamp(wanted, 1u << _minBits, _allowed), 0);
    }

    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private void Resize(int steps)
    {
        for (uint wanted; steps > 0 && (wanted = _wanted) != _buckets; steps--)
        {
            var grows = wanted > _buckets;
            var last = grows ? _buckets : _buckets - 1;
            var half = 1u << BitOperations.Log2(last);
            Move(BucketAt(grows ? last - half : last), BucketAt(grows ? last : last - half), half >> _minBits);
            Volatile.Write(ref _buckets, grows ? last + 1 : last);
            if (_buckets == half)
                _memory.ReleaseZeros((long)half * BucketBytes, (long)half * BucketBytes);
        }
    }

    /// <summary>Moves the slots whose tag has a bit. A search can miss them meanwhile.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static void Move(ulong* from, ulong* to, ulong tagBit)
    {
        for (var slot = from; slot < from + Slots; slot++)
        {
            if ((*slot & tagBit) == 0)
                continue;
            var place = PlaceFor(to, *slot & TagMask);
            Volatile.Write(ref *place, Math.Max(*place, *slot));
            Volatile.Write(ref *slot, 0);
        }
    }
}
