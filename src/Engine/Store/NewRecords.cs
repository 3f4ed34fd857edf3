using System.Runtime.CompilerServices;

namespace RaftKv.Engine.Store;

/// <summary>
/// Short records of plain bytes without an expiry, in ascending order, for <see cref="IGroupState.Add"/>. Their keys and values are parts of
/// one buffer.
/// </summary>
public ref struct NewRecords(ReadOnlySpan<byte> source)
{
    public const int MaxCount = 32;

    private const int MaxBytes = 16 << 10;

    private readonly ReadOnlySpan<byte> _source = source;
    private Items _items;

    public int Count { readonly get; private set; }

    /// <summary>Sum of the lengths of keys and values.</summary>
    public int Bytes { readonly get; private set; }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public readonly ReadOnlySpan<byte> KeyAt(int position) => _source.Slice(_items[position].KeyStart, _items[position].KeyLength);

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public readonly ReadOnlySpan<byte> ValueAt(int position) => _source.Slice(_items[position].ValueStart, _items[position].ValueLength);

    public readonly RecordHeader HeaderAt(int position) => new(_items[position].Revision, 0);

    /// <summary>Appends a record. False if there is no room for it, or if its key is not greater than the last one.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public bool TryAppend(scoped ReadOnlySpan<byte> key, ulong revision, scoped ReadOnlySpan<byte> value)
    {
        if (Count == MaxCount || (long)Bytes + key.Length + value.Length > MaxBytes || (Count > 0 && key.SequenceCompareTo(KeyAt(Count - 1)) <= 0))
            return false;
        _items[Count++] = new Item(revision, StartOf(key), key.Length, StartOf(value), value.Length);
        Bytes += key.Length + value.Length;
        return true;
    }

    /// <summary>Drops the records whose keys are not less than a key.</summary>
    public void KeepBelow(scoped ReadOnlySpan<byte> key)
    {
        for (; Count > 0 && KeyAt(Count - 1).SequenceCompareTo(key) >= 0; Count--)
            Bytes -= KeyAt(Count - 1).Length + ValueAt(Count - 1).Length;
    }

    public void Clear() => (Count, Bytes) = (0, 0);

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private readonly int StartOf(scoped ReadOnlySpan<byte> part)
    {
        Invariant.That(_source.Overlaps(part, out var start) || part.IsEmpty, "a record is no part of its buffer");
        return start;
    }

    private readonly record struct Item(ulong Revision, int KeyStart, int KeyLength, int ValueStart, int ValueLength);

    [InlineArray(MaxCount)]
    private struct Items
    {
        private Item _first;
    }
}
