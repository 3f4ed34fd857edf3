using System.Buffers.Binary;
using System.Numerics;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using RaftKv.Engine.Buffers;

namespace RaftKv.Engine.Store.Keys;

/// <summary>
/// A leaf of a <see cref="KeyIndex"/>, in one array. A key has three parts: the prefix of all keys of the leaf, a head of up to six bytes,
/// and a tail. From the front, the array has the prefix, and a slot for each key in key order. From the back, it has a <see cref="LeafCell"/>
/// for each key. A slot is <c>head (48 bits) length of the head, or 7 with a tail (3) offset of the cell (13)</c>, so slots compare like
/// their keys, and a search reads a cell only if the heads are equal.
/// </summary>
/// <remarks>
/// Invariant: prefix, slots and cells do not overlap (KeyIndexProperties).
/// Invariant: an array above <see cref="MaxSlab"/> has one key and no free bytes, so each offset fits its slot (KeyIndexProperties).
/// Invariant: removals leave an array about two thirds full (IndexMemoryTests).
/// Invariant: a removal never enlarges an index, and the same keys in another order take little more memory (IndexSizeProperties).
/// </remarks>
internal sealed class IndexLeaf(int generation) : IndexNode(generation)
{
    public const int MaxSlab = 4096;

    private const int FirstSlab = 128, MaxMerged = MaxSlab * 3 / 4;

    /// <summary>A fuller leaf is split instead of compacted, because it would be compacted again after a few changes.</summary>
    private const int MaxCompacted = MaxSlab * 15 / 16;

    /// <summary>Keys of this size get no room in advance.</summary>
    private const int LongKeyBytes = 512;

    private const int MaxPrefix = 64, HeadBytes = 6, WithTail = 7, Slot = sizeof(ulong), OffsetBits = 13;
    private const ulong OffsetMask = (1 << OffsetBits) - 1;

    /// <summary>Memory of a leaf without the content of its array.</summary>
    public const int ObjectBytes = 104;

    // The source while a leaf is rebuilt in its own array. A new array would leave garbage in the oldest generation, which is rarely collected.
    [ThreadStatic]
    private static IndexLeaf? s_copy;

    [ThreadStatic]
    private static byte[]? s_key;

    private byte[] _slab = [];
    private int _prefix;
    private int _firstCell;

    // Without the cells of removed keys.
    private int _cellBytes;
    private int _lastInserted;

    // Insertions since the last split, counted up to the number of keys.
    private int _insertions;

    /// <summary>Creates an empty leaf of the first generation in an array, for <see cref="TryAppend"/>.</summary>
    public IndexLeaf(byte[] slab)
        : this(0) => _slab = slab;

    public int Count { get; private set; }

    public override long Keys
    {
        get => Count;
        set => throw new InvariantViolationException("a leaf counts its keys itself");
    }

    public override long Bytes => ObjectBytes + _slab.Length;

    public override bool IsSparse => UsedBytes < MaxMerged / 2;

    private int SlotsEnd => Pad(_prefix) + (Count * Slot);

    private int UsedBytes => SlotsEnd + _cellBytes;

    private ReadOnlySpan<byte> Prefix => _slab.AsSpan(0, _prefix);

    /// <summary>A key that shares less of the prefix would cost the other keys more than a leaf of its own.</summary>
    private int KeptPrefix => _prefix - (LeafDivision.LeafBytes / Math.Max(1, Count - 1));

    private Span<ulong> Slots
    {
        [MethodImpl(MethodImplOptions.AggressiveInlining)]
        get => MemoryMarshal.Cast<byte, ulong>(_slab.AsSpan(Pad(_prefix), Count * Slot));
    }

    public int KeyLengthAt(int position) => _prefix + Math.Min(HeadBytes, LengthIn(Slots[position])) + TailOf(Slots[position], out _).Length;

    /// <summary>Returns a key in a buffer, which is created or replaced if it is too short.</summary>
    public ReadOnlySpan<byte> KeyAt(int position, scoped ref byte[]? buffer)
    {
        var room = KeyLengthAt(position) + Slot;
        if (buffer is null || buffer.Length < room)
            buffer = new byte[BitOperations.RoundUpToPowerOf2((uint)room)];
        return buffer.AsSpan(0, CopyKey(position, buffer));
    }

    /// <summary>Appends a key to a buffer, and returns its entry.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public IndexEntry WriteKey(int position, PooledBuffer into)
    {
        var tail = TailOf(Slots[position], out var offset);
        into.Advance(CopyKey(position, into.GetSpan(_prefix + tail.Length + Slot)));
        return LeafCell.ReadEntry(_slab, offset);
    }

    public IndexEntry EntryAt(int position)
    {
        TailOf(Slots[position], out var offset);
        return LeafCell.ReadEntry(_slab, offset);
    }

    /// <summary>Returns a tally with the keys of consecutive slots added.</summary>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public KeyTally AddTo(KeyTally tally, int first, int count)
    {
        foreach (var slot in Slots.Slice(first, count))
        {
            TailOf(slot, out var offset);
            var entry = LeafCell.ReadEntry(_slab, offset);
            tally.Add(new ListedKey(entry.ExpireAt, entry.Kind));
        }

        return tally;
    }

    /// <summary>Counts the elements from one slot to before another.</summary>
    public int CountElements(int from, int to)
    {
        var count = to - from;
        for (var i = from; i < to && Surplus > 0; i++)
            count += ElementsAt(i) - 1;
        return count;
    }

    /// <summary>Returns the slot that holds an element. The search begins at the nearer end.</summary>
    public int FindElement(int element, out ElementPlace place)
    {
        place = default;
        if (Surplus == 0)
            return element;
        var (slot, step, rest) = 2 * element < Elements ? (0, 1, element) : (Count - 1, -1, (int)Elements - 1 - element);
        int elements;
        for (; rest >= (elements = ElementsAt(slot)); slot += step)
            rest -= elements;
        place = step > 0 ? new ElementPlace(rest, elements - rest - 1) : new ElementPlace(elements - rest - 1, rest);
        return slot;
    }

    /// <summary>Returns the first slot whose key is not less than <paramref name="key"/>.</summary>
    public int FindSlot(ReadOnlySpan<byte> key, out bool found)
    {
        found = false;
        ProcessorCache.PrefetchStart(_slab, SlotsEnd);
        if (!key.StartsWith(Prefix))
            return key.SequenceCompareTo(Prefix) < 0 ? 0 : Count;
        var sought = SlotOf(key[_prefix..], out var tail);
        var slots = Slots;
        var (low, high) = IndexInner.FindBetween(slots, sought, sought | OffsetMask);
        while (low < high)
        {
            var middle = (low + high) >>> 1;
            var order = TailOf(slots[middle], out _).SequenceCompareTo(tail);
            if (order == 0)
            {
                found = true;
                return middle;
            }

            (low, high) = order < 0 ? (middle + 1, high) : (low, middle);
        }

        return low;
    }

    /// <summary>Replaces the entry of a key. False if the leaf must be split first.</summary>
    public bool TryReplace(int position, ReadOnlySpan<byte> key, in IndexEntry entry)
    {
        TailOf(Slots[position], out var offset);
        var growth = offset + LeafCell.SizeOf(entry) - LeafCell.SkipEntry(_slab, offset);
        if (growth == 0 || (growth < 0 && _slab.Length <= MaxSlab))
        {
            Surplus += entry.Elements - ElementsAt(position);
            LeafCell.Write(_slab.AsSpan(offset), [], entry);
            _cellBytes += growth;
            return true;
        }

        if (Count > 1 && UsedBytes + growth > MaxCompacted)
            return false;
        Remove(position, position + 1);
        var isInserted = TryInsert(position, key, entry, MaxCompacted, mayDivide: false);
        Invariant.That(isInserted, "a leaf has no room for a key that it had");
        return true;
    }

    /// <summary>Inserts a key at its position. False if the leaf must be split first.</summary>
    /// <param name="isRoot">True to stay one leaf until it is full, because a second one would need an inner node too.</param>
    public bool TryInsert(int position, ReadOnlySpan<byte> key, in IndexEntry entry, bool isRoot) =>
        TryInsert(position, key, entry, MaxCompacted, mayDivide: !isRoot);

    /// <summary>Adds a key behind all others. False if the array is full. It grows only if long keys would leave much of it unused.</summary>
    public bool TryAppend(ReadOnlySpan<byte> key, in IndexEntry entry) =>
        TryInsert(Count, key, entry, UsedBytes < _slab.Length * 3 / 4 ? MaxCompacted : Math.Min(_slab.Length, MaxCompacted), mayDivide: true);

    /// <summary>Gives up the room for further keys, if it is much.</summary>
    public void Trim()
    {
        var prefix = PrefixOf(0, Count);
        var need = Pad(prefix) + BytesOf(0, Count, prefix);
        // Arrays of round sizes are used again.
        var size = need > 4 * FirstSlab && need < Count * LongKeyBytes ? (need + FirstSlab - 1) & -FirstSlab : need;
        if (Count > 0 && size < _slab.Length / 16 * 15)
            Rebuild(prefix, size);
    }

    /// <inheritdoc cref="LeafDivision.FindFirstPart"/>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public int? FindDivision()
    {
        if (_cellBytes - (Count * LeafCell.MinBytes) <= LeafDivision.LeafBytes)
            return null;
        var slots = Slots;
        Span<byte> shared = stackalloc byte[Count];
        var sum = 0;
        for (var i = 1; i < slots.Length; i++)
            sum += shared[i] = (byte)SharedBytes(slots[i - 1], slots[i]);
        return sum > LeafDivision.LeafBytes ? LeafDivision.FindFirstPart(shared[1..], fewBytes: UsedBytes / 16) : null;
    }

    /// <summary>Removes the key in a slot. Its cell is reclaimed later.</summary>
    public void RemoveAt(int position)
    {
        Remove(position, position + 1);
        if (!IsDraining(position))
            ShrinkIfRoomy();
    }

    /// <summary>Moves the keys of consecutive slots to a new leaf, which belongs to no tree.</summary>
    public IndexLeaf Cut(int first, int count)
    {
        var cut = Copy(Generation, first, first + count, _prefix);
        Remove(first, first + count);
        if (!IsDraining(first))
            ShrinkIfRoomy();
        return cut;
    }

    /// <summary>
    /// Moves the upper keys to a new leaf, so that a key fits at its position. The leaf is divided where that saves memory. Otherwise keys that
    /// arrive in ascending or descending order divide it there, and so leave full leaves behind. Other keys halve it.
    /// </summary>
    /// <remarks>A leaf that is full again soon after a split is halved. Otherwise each few keys could get a leaf of their own.</remarks>
    public IndexLeaf Split(int position, ReadOnlySpan<byte> key, bool isNew, out byte[] separator)
    {
        var isInOrder = isNew && _insertions >= Count / 4 && (position == 0 || position == Count || position - _lastInserted is 0 or 1);
        // A leaf has few long keys, so a key in random order often lands behind them.
        var isAppended = isInOrder && position == Count
            && (UsedBytes < Count * LongKeyBytes || (_lastInserted == Count - 1 && _insertions >= Count - 1));
        _insertions = 0;
        var division = key.CommonPrefixLength(Prefix) < KeptPrefix ? position : FindDivision();
        var keep = division ?? (Count == 1 || isAppended ? position : Math.Clamp(isInOrder ? position : FindMiddle(), 1, Count - 1));
        byte[]? buffer = null;
        separator = keep == 0 || keep == Count ? SeparatorFrom(key, isBelow: keep == 0) : SeparatorAfter(keep - 1, KeyAt(keep, ref buffer));
        if (keep == 0)
            return MoveAll();
        var right = Copy(Generation, keep, Count, PrefixOf(keep, Count));
        Remove(keep, Count);
        if (division is not null)
            right.Trim();
        if (division is not null || isAppended)
            Trim();
        else
            FitAfterSplit(keepsRoom: isInOrder && UsedBytes < Count * LongKeyBytes);
        return right;
    }

    /// <summary>Returns the shortest start of a greater key that is greater than the key at a position.</summary>
    public byte[] SeparatorAfter(int position, ReadOnlySpan<byte> above) =>
        above[..(KeyAt(position, ref s_key).CommonPrefixLength(above) + 1)].ToArray();

    public override IndexNode Clone(int generation)
    {
        var clone = Copy(generation, 0, Count, _prefix);
        (clone._lastInserted, clone._insertions) = (_lastInserted, _insertions);
        return clone;
    }

    /// <remarks>No budget can refuse a removal, so a merge must not give up prefixes that save more than a leaf.</remarks>
    public override bool CanMerge(IndexNode right) =>
        BytesWith((IndexLeaf)right, out _) is <= MaxMerged and var need && SnugSize(need, Count + (int)right.Keys) <= _slab.Length + right.Bytes;

    public override void Merge(byte[] separator, IndexNode right)
    {
        var other = (IndexLeaf)right;
        var need = BytesWith(other, out var prefix);
        Rebuild(prefix, Math.Max(SnugSize(need, Count + other.Count), _slab.Length));
        AppendAll(other, 0, other.Count);
        Surplus += other.Surplus;
        // A leaf of an older generation still belongs to a snapshot.
        if (other.Generation == Generation)
            SpareSlabs.Return(other.DetachSlab());
    }

    /// <summary>Returns the array for reuse. The leaf must not be used afterwards.</summary>
    public byte[] DetachSlab()
    {
        var slab = _slab;
        _slab = [];
        return slab;
    }

    private static int Pad(int prefix) => (prefix + Slot - 1) & -Slot;

    private static int LengthIn(ulong slot) => (int)(slot >> OffsetBits) & WithTail;

    /// <summary>Returns the slot, without an offset, for the bytes of a key behind the prefix.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static ulong SlotOf(ReadOnlySpan<byte> rest, out ReadOnlySpan<byte> tail)
    {
        tail = rest[Math.Min(rest.Length, HeadBytes)..];
        return (IndexInner.HeadOf(rest) & ~0xFFFFUL) | ((ulong)Math.Min(rest.Length, WithTail) << OffsetBits);
    }

    /// <summary>Returns the size of an array for keys that need so many bytes, with room for more.</summary>
    private static int SizeFor(int need, int count)
    {
        var roomy = need + (need / 16);
        var step = roomy <= MaxSlab / 4 ? FirstSlab : 4 * FirstSlab;
        return need >= count * LongKeyBytes ? need : Math.Min(MaxSlab, (roomy + step - 1) & -step);
    }

    /// <summary>Like <see cref="SizeFor"/>, for a leaf that is losing keys.</summary>
    private static int SnugSize(int need, int count) => Math.Min(SizeFor(need, count), Math.Max(FirstSlab, Pad(need + (need / 6))));

    /// <summary>True if the first of many keys was removed, as in a queue. Such a leaf is soon merged, and needs no smaller array.</summary>
    private bool IsDraining(int position) => position == 0 && Count > 16;

    /// <summary>A short array stays, so that a few keys that come and go allocate nothing.</summary>
    private void ShrinkIfRoomy()
    {
        if (_slab.Length > MaxSlab / 4 && UsedBytes < _slab.Length * 2 / 3)
            Rebuild(_prefix, SnugSize(UsedBytes, Count));
    }

    private IndexLeaf MoveAll()
    {
        var all = (IndexLeaf)MemberwiseClone();
        (_slab, _prefix, Count, Surplus, _firstCell, _cellBytes) = ([], 0, 0, 0, 0, 0);
        return all;
    }

    private void FitAfterSplit(bool keepsRoom)
    {
        var prefix = PrefixOf(0, Count);
        var size = SizeFor(Pad(prefix) + BytesOf(0, Count, prefix), Count);
        var shouldShrink = size <= _slab.Length / 2 || (size < _slab.Length && !keepsRoom);
        if (shouldShrink || prefix > _prefix)
            Rebuild(prefix, shouldShrink ? size : Math.Max(size, _slab.Length));
    }

    /// <summary>Returns a separator between all keys and a new one. It is close to the keys, so that further ones split nothing.</summary>
    private byte[] SeparatorFrom(ReadOnlySpan<byte> key, bool isBelow)
    {
        var edge = KeyAt(isBelow ? 0 : Count - 1, ref s_key);
        var length = Math.Max(KeptPrefix, key.CommonPrefixLength(edge) + 1);
        if (isBelow)
            return edge[..length].ToArray();
        if (length > edge.Length)
            return [.. edge, 0];
        var separator = edge[..length].TrimEnd(byte.MaxValue).ToArray();
        separator[^1]++;
        return separator;
    }

    /// <summary>Returns the bytes that the second of two neighbours would save by a longer prefix; 0 if they are few.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private int SharedBytes(ulong first, ulong second)
    {
        var inHeads = BitOperations.LeadingZeroCount(first ^ second) / 8;
        if (inHeads < HeadBytes / 2)
            return 0;
        var one = TailOf(first, out _);
        var other = TailOf(second, out _);
        var shared = inHeads < HeadBytes ? inHeads : HeadBytes + one.CommonPrefixLength(other);
        // Only tails become shorter.
        return Math.Min(Math.Min(shared, MaxPrefix - _prefix), Math.Min(one.Length, other.Length));
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private ReadOnlySpan<byte> TailOf(ulong slot, out int entryOffset)
    {
        entryOffset = (int)(slot & OffsetMask);
        return LengthIn(slot) == WithTail ? LeafCell.ReadTail(_slab, ref entryOffset) : default;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private ReadOnlySpan<byte> CellOf(ulong slot)
    {
        TailOf(slot, out var offset);
        return _slab.AsSpan()[(int)(slot & OffsetMask)..LeafCell.SkipEntry(_slab, offset)];
    }

    /// <summary>Copies a key and returns its length. The target needs room for a slot behind the key.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private int CopyKey(int position, Span<byte> into)
    {
        var slot = Slots[position];
        var tail = TailOf(slot, out _);
        Prefix.CopyTo(into);
        BinaryPrimitives.WriteUInt64BigEndian(into[_prefix..], slot);
        tail.CopyTo(into[(_prefix + HeadBytes)..]);
        return _prefix + Math.Min(HeadBytes, LengthIn(slot)) + tail.Length;
    }

    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private bool TryInsert(int position, ReadOnlySpan<byte> key, in IndexEntry entry, int maxBytes, bool mayDivide)
    {
        var prefix = Count == 0 ? Math.Clamp(key.Length - HeadBytes, 0, MaxPrefix) : key.CommonPrefixLength(Prefix);
        var bytes = Slot + LeafCell.SizeOf(key.Length - prefix - HeadBytes, entry);
        if (Count == 0 || prefix < _prefix || SlotsEnd + bytes > _firstCell)
        {
            var need = Pad(prefix) + BytesOf(0, Count, prefix) + bytes;
            var size = need + (need / 16) <= _slab.Length ? _slab.Length : Math.Max(_slab.Length, SizeFor(need, Count + 1));
            if (Count > 0 && need > maxBytes)
                return false;
            if (Count > 0 && mayDivide && (prefix < KeptPrefix || (size > _slab.Length && FindDivision() is not null)))
                return false;
            if (Count == 0)
                Reset(key[..prefix], size);
            else
                Rebuild(prefix, size);
        }

        Insert(position, key[prefix..], entry);
        _lastInserted = position;
        _insertions = Math.Min(_insertions + 1, Count);
        Surplus += entry.Elements - 1;
        return true;
    }

    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private void Insert(int position, ReadOnlySpan<byte> rest, in IndexEntry entry)
    {
        var slot = SlotOf(rest, out var tail);
        LeafCell.Write(AddSlot(position, slot, LeafCell.SizeOf(tail.Length, entry)), tail, entry);
    }

    /// <summary>Inserts a slot, and returns the room for its cell.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private Span<byte> AddSlot(int position, ulong slot, int cellBytes)
    {
        Count++;
        _firstCell -= cellBytes;
        _cellBytes += cellBytes;
        Invariant.That(SlotsEnd <= _firstCell && _firstCell < MaxSlab, "a key does not fit into its leaf");
        var slots = Slots;
        if (position < slots.Length - 1)
            slots[position..^1].CopyTo(slots[(position + 1)..]);
        slots[position] = slot | (uint)_firstCell;
        return _slab.AsSpan(_firstCell, cellBytes);
    }

    private void Remove(int from, int to)
    {
        Surplus -= CountElements(from, to) - (to - from);
        var slots = Slots;
        foreach (var slot in slots[from..to])
            _cellBytes -= CellOf(slot).Length;
        slots[to..].CopyTo(slots[from..]);
        Count -= to - from;
        if (Count == 0 && _slab.Length > FirstSlab)
            Reset([], 0);
    }

    private int ElementsAt(int position) => Surplus == 0 ? 1 : EntryAt(position).Elements;

    private int FindMiddle()
    {
        var middle = 0;
        for (var bytes = 0; bytes < ((Count * Slot) + _cellBytes) / 2; middle++)
            bytes += Slot + CellOf(Slots[middle]).Length;
        return middle;
    }

    /// <summary>
    /// Returns the length of the prefix for consecutive keys. It leaves whole heads, which cost no memory, so that further keys rarely
    /// shorten it.
    /// </summary>
    private int PrefixOf(int from, int to)
    {
        if (from == to)
            return _prefix;
        Span<byte> start = stackalloc byte[MaxPrefix];
        var first = KeyAt(from, ref s_key);
        start = start[..Math.Clamp(first.Length - HeadBytes, _prefix, MaxPrefix)];
        first[..start.Length].CopyTo(start);
        return KeyAt(to - 1, ref s_key).CommonPrefixLength(start);
    }

    /// <summary>Returns the bytes of the slots and cells that consecutive keys would have behind a prefix of this length.</summary>
    private int BytesOf(int from, int to, int prefix)
    {
        var bytes = (to - from) * Slot;
        if (prefix == _prefix && to - from == Count)
            return bytes + _cellBytes;
        for (var i = from; i < to; i++)
            bytes += prefix == _prefix ? CellOf(Slots[i]).Length : LeafCell.SizeOf(KeyLengthAt(i) - prefix - HeadBytes, EntryAt(i));
        return bytes;
    }

    /// <summary>Returns an upper bound for the bytes of both leaves in one.</summary>
    private int BytesWith(IndexLeaf other, out int prefix)
    {
        prefix = Prefix.CommonPrefixLength(other.Prefix);
        return MaxBytesBehind(prefix) + other.MaxBytesBehind(prefix);
    }

    /// <summary>A shorter prefix adds its lost bytes to each tail, and at most one to the tail's length.</summary>
    private int MaxBytesBehind(int prefix) => UsedBytes + (prefix == _prefix ? 0 : Count * (_prefix - prefix + 1));

    private IndexLeaf Copy(int generation, int from, int to, int prefix)
    {
        var copy = new IndexLeaf(generation) { Surplus = CountElements(from, to) - (to - from) };
        var need = Pad(prefix) + BytesOf(from, to, prefix);
        if (from < to)
            copy.Reset(KeyAt(from, ref s_key)[..prefix], Math.Min(SizeFor(need, to - from), Math.Max(need, _slab.Length)));
        copy.AppendAll(this, from, to);
        return copy;
    }

    /// <summary>Drops the cells of removed keys, and changes the length of the prefix and the size of the array.</summary>
    private void Rebuild(int prefix, int size)
    {
        if (prefix == _prefix && _firstCell + _cellBytes == _slab.Length && size != _slab.Length && Math.Max(size, _slab.Length) <= MaxSlab)
        {
            Resize(size);
            return;
        }

        var old = s_copy ??= new IndexLeaf(new byte[MaxSlab]);
        _slab.CopyTo(old._slab, 0);
        (old._prefix, old.Count) = (_prefix, Count);
        Reset(KeyAt(0, ref s_key)[..prefix], size);
        AppendAll(old, 0, old.Count);
    }

    /// <summary>Moves slots and cells to an array of another size, each as a whole.</summary>
    private void Resize(int size)
    {
        var (old, slab, shift) = (_slab, SpareSlabs.Rent(size), size - _slab.Length);
        old.AsSpan(0, SlotsEnd).CopyTo(slab);
        old.AsSpan(_firstCell).CopyTo(slab.AsSpan(_firstCell + shift));
        (_slab, _firstCell) = (slab, _firstCell + shift);
        foreach (ref var slot in Slots)
            slot += (ulong)shift;
        SpareSlabs.Return(old);
    }

    private void Reset(ReadOnlySpan<byte> prefix, int size)
    {
        if (size != _slab.Length)
        {
            var slab = SpareSlabs.Rent(size);
            SpareSlabs.Return(_slab);
            _slab = slab;
        }

        prefix.CopyTo(_slab);
        (_prefix, Count, _firstCell, _cellBytes) = (prefix.Length, 0, size, 0);
    }

    private void AppendAll(IndexLeaf other, int from, int to)
    {
        if (other._prefix != _prefix)
        {
            for (var i = from; i < to; i++)
                Insert(Count, other.KeyAt(i, ref s_key)[_prefix..], other.EntryAt(i));
            return;
        }

        foreach (var slot in other.Slots[from..to])
        {
            var cell = other.CellOf(slot);
            cell.CopyTo(AddSlot(Count, slot & ~OffsetMask, cell.Length));
        }
    }
}
