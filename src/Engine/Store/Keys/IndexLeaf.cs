using System.Buffers.Binary;
using System.IO.Hashing;
using System.Runtime.CompilerServices;

namespace RaftKv.Engine.Store.Keys;

/// <summary>
/// A leaf of a <see cref="KeyIndex"/>, in one array. From the front: one byte of hash for each key, then a slot of 16
/// bytes for each key, both in key order. From the back: the bytes of the keys, each followed by 8 bytes with the expiry
/// time if the record has one.
/// A slot has two words: <c>address / 8 (46 bits) expires (1) key length (17)</c> and <c>size of the value (28) kind
/// (4) key offset from the array's end (32)</c>.
/// A search compares only keys with the same hash byte, usually one. A binary search would need a dozen cache lines
/// (Oukid et al., "FPTree", SIGMOD 2016, section 4.2).
/// </summary>
/// <remarks>Invariant: hash bytes, slots and keys do not overlap (KeyIndexProperties).</remarks>
internal sealed class IndexLeaf(int generation) : IndexNode(generation)
{
    /// <summary>Size at which a leaf with more than one key is split.</summary>
    private const int MaxSlab = 4096;
    private const int FirstSlab = 128;
    private const int Slot = 16;

    /// <summary>Memory of a leaf without the content of its array.</summary>
    private const int ObjectBytes = 96;

    /// <summary>Addresses are multiples of eight, so 46 bits are enough for all of FASTER's addresses.</summary>
    private const int AddressShift = 3;

    private const int ExpiryBytes = 8;

    /// <summary>Marks a record with an expiry time in the word with the address.</summary>
    private const ulong ExpiryBit = 1UL << 46;

    /// <summary>Position of the kind in the word with the value's length.</summary>
    private const int KindShift = 28;

    /// <summary>Number of keys with the same hash byte that are compared before the binary search.</summary>
    private const int MaxCompared = 4;

    private byte[] _slab = [];
    private int _maxCount;
    private int _heap;
    private int _live;

    /// <summary>Creates an empty leaf of the first generation in an array, for <see cref="TryAppend"/>.</summary>
    public IndexLeaf(byte[] slab)
        : this(0) => _slab = slab;

    public int Count { get; private set; }

    public override long Keys
    {
        get => Count;
        set => throw new InvariantViolationException("a leaf counts its keys itself");
    }

    public override long FrozenBytes => ObjectBytes + _slab.Length;

    public override bool IsSparse => BytesOf(Count, _live) < MaxSlab / 4;

    private Span<byte> HashBytes => _slab.AsSpan(0, _maxCount);

    private Span<byte> Slots => _slab.AsSpan(_maxCount);

    public ReadOnlySpan<byte> KeyAt(int position)
    {
        var slot = Slots.Slice(position * Slot, Slot);
        var length = (int)(BinaryPrimitives.ReadUInt64LittleEndian(slot) >> 47);
        var offset = (int)(BinaryPrimitives.ReadUInt64LittleEndian(slot[8..]) >> 32);
        return _slab.AsSpan(_slab.Length - offset, length);
    }

    public IndexEntry EntryAt(int position)
    {
        var slot = Slots.Slice(position * Slot, Slot);
        var first = BinaryPrimitives.ReadUInt64LittleEndian(slot);
        var length = BinaryPrimitives.ReadUInt32LittleEndian(slot[8..]);
        return new IndexEntry(
            (long)(first & ((1UL << 46) - 1)) << AddressShift,
            (int)(length & ((1U << KindShift) - 1)),
            HasExpiry(slot) ? BinaryPrimitives.ReadInt64LittleEndian(BytesAt(slot)[^ExpiryBytes..]) : 0,
            (ValueKind)(length >> KindShift));
    }

    /// <inheritdoc cref="IndexEntry.Elements"/>
    public int ElementsAt(int position)
    {
        if (Surplus == 0)
            return 1;
        var word = BinaryPrimitives.ReadUInt32LittleEndian(Slots[((position * Slot) + 8)..]);
        return new IndexEntry(0, (int)(word & ((1U << KindShift) - 1)), 0, (ValueKind)(word >> KindShift)).Elements;
    }

    /// <summary>Counts the elements from one slot to before another.</summary>
    public int CountElements(int from, int to)
    {
        var count = to - from;
        for (var i = from; i < to && Surplus > 0; i++)
            count += ElementsAt(i) - 1;
        return count;
    }

    /// <summary>Replaces the entry of a key. The leaf may then exceed the size at which it is split.</summary>
    public void SetEntry(int position, IndexEntry entry)
    {
        Surplus += entry.Elements - ElementsAt(position);
        var slot = Slots.Slice(position * Slot, Slot);
        var (had, has) = (HasExpiry(slot), entry.ExpireAt != 0);
        if (has && !had)
        {
            // The bytes behind the key belong to another one, so the key moves.
            var key = KeyAt(position).ToArray();
            Reserve(Count, key.Length + ExpiryBytes);
            _live -= key.Length;
            slot = Slots.Slice(position * Slot, Slot);
            Append(key, entry.ExpireAt);
            WriteSlot(slot, entry, key.Length, _heap);
            return;
        }

        var length = BinaryPrimitives.ReadUInt64LittleEndian(slot) >> 47;
        if (has)
            BinaryPrimitives.WriteInt64LittleEndian(BytesAt(slot)[^ExpiryBytes..], entry.ExpireAt);
        else if (had)
            _live -= ExpiryBytes;
        WriteSlot(slot, entry, (int)length, (int)(BinaryPrimitives.ReadUInt64LittleEndian(slot[8..]) >> 32));
    }

    /// <summary>Returns the first slot whose key is not less than <paramref name="key"/>.</summary>
    public int FindSlot(ReadOnlySpan<byte> key, out bool found)
    {
        var marks = HashBytes[..Count];
        var mark = HashByteOf(key);
        for (var (tries, from) = (0, 0); tries < MaxCompared; tries++)
        {
            var next = marks[from..].IndexOf(mark);
            if (next < 0)
                break;
            if (KeyAt(from + next).SequenceEqual(key))
            {
                found = true;
                return from + next;
            }

            from += next + 1;
        }

        var (low, high) = (0, Count);
        found = false;
        while (low < high)
        {
            var middle = (low + high) >>> 1;
            var order = KeyAt(middle).SequenceCompareTo(key);
            found |= order == 0;
            if (order < 0)
                low = middle + 1;
            else
                high = middle;
        }
        return low;
    }

    /// <summary>Inserts a key at its position. False if the leaf must be split first.</summary>
    public bool TryInsert(int position, ReadOnlySpan<byte> key, IndexEntry entry)
    {
        if (Count > 1 && BytesOf(Count + 1, _live + HeapBytesOf(key, entry)) > MaxSlab)
            return false;
        Insert(position, key, entry);
        return true;
    }

    /// <summary>Adds a key behind all others. False if the array is full. It grows only if long keys would leave much of it unused.</summary>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public bool TryAppend(ReadOnlySpan<byte> key, in IndexEntry entry)
    {
        var maxCount = Math.Max(_maxCount, RoomFor(Count + 1));
        var bytes = HeapBytesOf(key, entry);
        if (maxCount + ((Count + 1) * Slot) + _heap + bytes > _slab.Length)
            return BytesOf(Count, _live) < _slab.Length * 3 / 4 && TryInsert(Count, key, entry);
        if (maxCount > _maxCount)
            Slots[..(Count * Slot)].CopyTo(_slab.AsSpan(maxCount));
        _maxCount = maxCount;
        _heap += bytes;
        _live += bytes;
        var into = _slab.AsSpan(_slab.Length - _heap);
        key.CopyTo(into);
        if (entry.HasExpiry)
            BinaryPrimitives.WriteInt64LittleEndian(into[key.Length..], entry.ExpireAt);
        _slab[Count] = HashByteOf(key);
        WriteSlot(Slots.Slice(Count * Slot, Slot), entry, key.Length, _heap);
        Surplus += entry.Elements - 1;
        Count++;
        return true;
    }

    private void Insert(int position, ReadOnlySpan<byte> key, IndexEntry entry)
    {
        Reserve(Count + 1, HeapBytesOf(key, entry));
        Slots.Slice(position * Slot, (Count - position) * Slot).CopyTo(Slots[((position + 1) * Slot)..]);
        HashBytes[position..Count].CopyTo(HashBytes[(position + 1)..]);
        HashBytes[position] = HashByteOf(key);
        Append(key, entry.ExpireAt);
        WriteSlot(Slots.Slice(position * Slot, Slot), entry, key.Length, _heap);
        Surplus += entry.Elements - 1;
        Count++;
    }

    /// <summary>Removes the key in a slot. Its bytes are reclaimed later.</summary>
    public void RemoveAt(int position)
    {
        _live -= HeapBytesAt(position);
        Surplus -= ElementsAt(position) - 1;
        Slots.Slice((position + 1) * Slot, (Count - position - 1) * Slot).CopyTo(Slots[(position * Slot)..]);
        HashBytes[(position + 1)..Count].CopyTo(HashBytes[position..]);
        Count--;
        if (_slab.Length > MaxSlab)
            Trim();
    }

    /// <summary>Moves the keys of consecutive slots to a new leaf, which belongs to no tree.</summary>
    public IndexLeaf Cut(int first, int count)
    {
        var cut = new IndexLeaf(Generation);
        cut.AppendAll(this, first, first + count);
        for (var position = first + count - 1; position >= first; position--)
            RemoveAt(position);
        return cut;
    }

    /// <summary>
    /// Moves the upper half of the bytes to a new leaf. With <paramref name="atEnd"/>, moves only the last key: keys
    /// that arrive in order then fill their leaves. Returns the shortest possible separator.
    /// </summary>
    public IndexLeaf Split(int generation, bool atEnd, out byte[] separator)
    {
        var keep = Count - 1;
        if (!atEnd)
        {
            var half = ((Count * Slot) + _live) / 2;
            var bytes = 0;
            for (keep = 0; keep < Count - 1 && (keep == 0 || bytes < half); keep++)
                bytes += Slot + HeapBytesAt(keep);
        }
        var right = new IndexLeaf(generation);
        right.Rebuild(Math.Min(MaxSlab, (Count - keep) * Slot * 4), Count - keep);
        right.AppendAll(this, keep, Count);
        var above = KeyAt(keep);
        separator = above[..(KeyAt(keep - 1).CommonPrefixLength(above) + 1)].ToArray();
        for (var i = keep; i < Count; i++)
            _live -= HeapBytesAt(i);
        Count = keep;
        Surplus -= right.Surplus;
        if (Count <= 2)
            Trim();
        return right;
    }

    public override IndexNode Clone(int generation)
    {
        var clone = new IndexLeaf(generation);
        clone.Rebuild(BytesOf(Count, _live), Count);
        clone.AppendAll(this, 0, Count);
        return clone;
    }

    public override bool CanMerge(IndexNode right) => BytesOf(Count + ((IndexLeaf)right).Count, _live + ((IndexLeaf)right)._live) <= MaxSlab * 3 / 4;

    public override void Merge(byte[] separator, IndexNode right)
    {
        var other = (IndexLeaf)right;
        AppendAll(other, 0, other.Count);
    }

    private static void WriteSlot(Span<byte> slot, IndexEntry entry, int keyLength, int offset)
    {
        var expires = entry.ExpireAt != 0 ? ExpiryBit : 0;
        BinaryPrimitives.WriteUInt64LittleEndian(slot, (ulong)entry.Address >> AddressShift | expires | ((ulong)keyLength << 47));
        BinaryPrimitives.WriteUInt64LittleEndian(slot[8..], (uint)entry.Size | ((uint)entry.Kind << KindShift) | ((ulong)offset << 32));
    }

    private void AppendAll(IndexLeaf other, int from, int to)
    {
        for (var i = from; i < to; i++)
            Insert(Count, other.KeyAt(i), other.EntryAt(i));
    }

    private static bool HasExpiry(ReadOnlySpan<byte> slot) => (BinaryPrimitives.ReadUInt64LittleEndian(slot) & ExpiryBit) != 0;

    private static int HeapBytesOf(ReadOnlySpan<byte> key, in IndexEntry entry) => key.Length + (entry.ExpireAt != 0 ? ExpiryBytes : 0);

    private int HeapBytesAt(int position) => BytesAt(Slots.Slice(position * Slot, Slot)).Length;

    /// <summary>Returns the bytes of a key and of its expiry time.</summary>
    private Span<byte> BytesAt(ReadOnlySpan<byte> slot) => BytesAt(_slab, slot);

    private static Span<byte> BytesAt(Span<byte> slab, ReadOnlySpan<byte> slot)
    {
        var length = (int)(BinaryPrimitives.ReadUInt64LittleEndian(slot) >> 47) + (HasExpiry(slot) ? ExpiryBytes : 0);
        var offset = (int)(BinaryPrimitives.ReadUInt64LittleEndian(slot[8..]) >> 32);
        return slab.Slice(slab.Length - offset, length);
    }

    private void Append(ReadOnlySpan<byte> key, long expireAt)
    {
        if (expireAt != 0)
        {
            Append(stackalloc byte[ExpiryBytes]);
            BinaryPrimitives.WriteInt64LittleEndian(_slab.AsSpan(_slab.Length - _heap), expireAt);
        }

        Append(key);
    }

    private void Append(ReadOnlySpan<byte> bytes)
    {
        _heap += bytes.Length;
        _live += bytes.Length;
        bytes.CopyTo(_slab.AsSpan(_slab.Length - _heap));
    }

    /// <summary>Makes room for a number of keys, and for further bytes of keys.</summary>
    private void Reserve(int count, int bytes)
    {
        if (count > _maxCount || _maxCount + (count * Slot) + _heap + bytes > _slab.Length)
            Rebuild(BytesOf(count, _live + bytes), count);
    }

    /// <summary>Frees the room that a long key has left. The memory budget assumes that leaves are two thirds full.</summary>
    private void Trim()
    {
        var need = BytesOf(Count, _live);
        if (need < _slab.Length / 3 * 2)
            Rebuild(need, Count, Math.Max(FirstSlab, need));
    }

    private static byte HashByteOf(ReadOnlySpan<byte> key) => (byte)XxHash3.HashToUInt64(key);

    /// <summary>Returns the size of an array with this many keys.</summary>
    private static int BytesOf(int count, int keyBytes) => RoomFor(count) + (count * Slot) + keyBytes;

    // Slots are aligned to cache lines.
    private static int RoomFor(int count) => (count + Slot - 1) & -Slot;

    /// <summary>Drops the bytes of removed keys, and moves to a larger array if this one has fewer than <paramref name="need"/> bytes.</summary>
    private void Rebuild(int need, int count)
    {
        var size = Math.Max(FirstSlab, _slab.Length);
        while (size < need)
            size += size < 1024 ? size : size / 2;
        Rebuild(need, count, need <= MaxSlab ? Math.Min(size, MaxSlab) : need);
    }

    private void Rebuild(int need, int count, int size)
    {
        var oldSlots = _maxCount;
        // Each split leads here. A new array would make the old one garbage in the oldest generation, which is rarely collected.
        var isReused = size == _slab.Length && size <= MaxSlab;
        var old = isReused ? stackalloc byte[size] : _slab.AsSpan();
        if (isReused)
            _slab.CopyTo(old);
        else
            _slab = new byte[size];
        // Hash bytes for as many keys as fit if further keys have the same average length.
        _maxCount = Math.Max(RoomFor(count), (int)((long)_slab.Length * count / Math.Max(need, 1)) & -Slot);
        old[..Count].CopyTo(_slab);
        (_heap, _live) = (0, 0);
        for (var i = 0; i < Count; i++)
        {
            var slot = old.Slice(oldSlots + (i * Slot), Slot);
            Append(BytesAt(old, slot));
            slot.CopyTo(Slots[(i * Slot)..]);
            var valueWord = BinaryPrimitives.ReadUInt32LittleEndian(slot[8..]);
            BinaryPrimitives.WriteUInt64LittleEndian(Slots[((i * Slot) + 8)..], valueWord | ((ulong)_heap << 32));
        }
    }
}
