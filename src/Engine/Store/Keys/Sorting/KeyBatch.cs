using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace RaftKv.Engine.Store.Keys;

/// <summary>Keys with their entries, few enough to be sorted in the processor's caches. Used by one thread at a time.</summary>
/// <remarks>Invariant: equal keys keep their order (RecoveredRecordsTests).</remarks>
internal sealed class KeyBatch(int capacity)
{
    /// <summary>Bytes of a key in a head. The eighth byte is the length.</summary>
    private const int HeadBytes = 7;

    /// <summary>Up to this number, keys are sorted by insertion.</summary>
    private const int MaxInserted = 48;

    private readonly Item[] _items = new Item[capacity];
    private readonly Item[] _spare = new Item[capacity];

    // Each entry, followed by its key.
    private byte[] _bytes = new byte[capacity * 64];
    private int _used;

    public int Count { get; private set; }

    private static int EntryBytes => Unsafe.SizeOf<IndexEntry>();

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public ReadOnlySpan<byte> KeyAt(int position) => KeyOf(_items[position]);

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public IndexEntry EntryAt(int position) => MemoryMarshal.Read<IndexEntry>(_bytes.AsSpan(_items[position].KeyAt - EntryBytes));

    /// <summary>Returns the length of the common prefix. The runtime's own method is not optimised yet while a process starts.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static int SharedLength(ReadOnlySpan<byte> one, ReadOnlySpan<byte> other)
    {
        var length = Math.Min(one.Length, other.Length);
        var shared = 0;
        while (shared + sizeof(long) <= length && MemoryMarshal.Read<long>(one[shared..]) == MemoryMarshal.Read<long>(other[shared..]))
            shared += sizeof(long);
        while (shared < length && one[shared] == other[shared])
            shared++;
        return shared;
    }

    /// <summary>Appends a key. False if the batch is full. An empty batch takes any key.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public bool TryAdd(ReadOnlySpan<byte> key, in IndexEntry entry)
    {
        var end = _used + EntryBytes + key.Length;
        if (Count == _items.Length || end > _bytes.Length)
        {
            if (Count > 0)
                return false;
            _bytes = new byte[end];
        }

        MemoryMarshal.Write(_bytes.AsSpan(_used), in entry);
        key.CopyTo(_bytes.AsSpan(_used + EntryBytes));
        _items[Count++] = new Item { KeyAt = _used + EntryBytes, Length = key.Length };
        _used = end;
        return true;
    }

    public void Clear()
    {
        Count = 0;
        _used = 0;
    }

    public void Sort()
    {
        if (Count > 1)
            Sort(_items.AsSpan(0, Count));
    }

    /// <summary>Sorts by the first bytes behind the common prefix. Keys in which these bytes are equal are sorted again.</summary>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private void Sort(Span<Item> items)
    {
        var common = KeyOf(items[0]);
        foreach (ref readonly var item in items)
            common = common[..SharedLength(common, KeyOf(item))];
        var differences = 0UL;
        foreach (ref var item in items)
        {
            item.Head = HeadOf(KeyOf(item)[common.Length..]);
            differences |= item.Head ^ items[0].Head;
        }

        if (items.Length <= MaxInserted)
            SortByInsertion(items);
        else
            SortByRadix(items, differences);
        for (int i = 0, end; i < items.Length; i = end)
        {
            for (end = i + 1; end < items.Length && items[end].Head == items[i].Head;)
                end++;
            if (end - i > 1 && (byte)items[i].Head > HeadBytes)
                Sort(items[i..end]);
        }
    }

    /// <summary>Returns a number with the order of the bytes. Its lowest byte is their count, or 8 if there are more than seven.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static ulong HeadOf(ReadOnlySpan<byte> bytes)
    {
        var head = (ulong)Math.Min(bytes.Length, HeadBytes + 1);
        for (var i = 0; i < bytes.Length && i < HeadBytes; i++)
            head |= (ulong)bytes[i] << (56 - (8 * i));
        return head;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static void SortByInsertion(Span<Item> items)
    {
        for (var i = 1; i < items.Length; i++)
        {
            var item = items[i];
            var place = i;
            for (; place > 0 && items[place - 1].Head > item.Head; place--)
                items[place] = items[place - 1];
            items[place] = item;
        }
    }

    /// <summary>Sorts by each byte in which the heads differ, the lowest first.</summary>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private void SortByRadix(Span<Item> items, ulong differences)
    {
        Span<int> places = stackalloc int[256];
        var source = items;
        var target = _spare.AsSpan(0, items.Length);
        for (var shift = 0; shift < 64; shift += 8)
        {
            if ((byte)(differences >> shift) == 0)
                continue;
            places.Clear();
            foreach (ref readonly var item in source)
                places[(byte)(item.Head >> shift)]++;
            var sum = 0;
            foreach (ref var place in places)
            {
                sum += place;
                place = sum - place;
            }

            foreach (ref readonly var item in source)
                target[places[(byte)(item.Head >> shift)]++] = item;
            var sorted = target;
            target = source;
            source = sorted;
        }

        source.CopyTo(items);
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private ReadOnlySpan<byte> KeyOf(in Item item) => _bytes.AsSpan(item.KeyAt, item.Length);

    private struct Item
    {
        public ulong Head;
        public int KeyAt;
        public int Length;
    }
}
