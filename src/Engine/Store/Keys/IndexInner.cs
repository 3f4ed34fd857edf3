using System.Buffers.Binary;
using System.Runtime.CompilerServices;

namespace RaftKv.Engine.Store.Keys;

/// <summary>
/// An inner node of a <see cref="KeyIndex"/>, with children and separators. An array contains eight bytes of each
/// separator, behind the prefix that all have in common. So a search needs few cache lines (Graefe and Larson,
/// "B-tree indexes and CPU caches", ICDE 2001, section 4).
/// </summary>
/// <remarks>
/// Invariant: the array and the prefix match the separators, and the counts match the children. Each change of separators ends with
/// <see cref="OnSeparatorsChanged"/> (KeyIndexProperties).
/// </remarks>
internal sealed class IndexInner : IndexNode
{
    /// <summary>Maximum number of children.</summary>
    public const int MaxChildren = 64;

    /// <summary>Memory of a node with its five arrays.</summary>
    public const int ObjectBytes = 2_800;

    /// <summary>Memory of a separator beside its bytes, with the average padding.</summary>
    private const int ArrayBytes = 28;

    private readonly ulong[] _heads = new ulong[MaxChildren];

    // Keys and elements of each child, so that a search by position loads no other children.
    private readonly long[] _counts = new long[MaxChildren + 1];
    private readonly long[] _elements = new long[MaxChildren + 1];
    private int _common;
    private long _bytes;

    /// <summary>Creates a root above two nodes.</summary>
    public IndexInner(int generation, IndexNode left, byte[] separator, IndexNode right)
        : this(generation)
    {
        Children[0] = left;
        Children[1] = right;
        Separators[0] = separator;
        Count = 2;
        OnSeparatorsChanged();
    }

    /// <summary>Creates a node of the first generation. Each child comes with the separator before it.</summary>
    public IndexInner(ReadOnlySpan<(byte[] Separator, IndexNode Node)> children)
        : this(0)
    {
        foreach (var (separator, child) in children)
        {
            if (Count > 0)
                Separators[Count - 1] = separator;
            Children[Count++] = child;
        }

        OnSeparatorsChanged();
    }

    private IndexInner(int generation)
        : base(generation)
    {
    }

    public int Count { get; private set; }

    public override long Keys { get; set; }

    public IndexNode?[] Children { get; } = new IndexNode?[MaxChildren + 1];

    /// <summary>Separator i is greater than all keys of child i and not greater than any key of child i + 1.</summary>
    public byte[]?[] Separators { get; } = new byte[]?[MaxChildren];

    public override long Bytes => _bytes;

    public override bool IsSparse => Count < MaxChildren / 4;

    /// <summary>Returns the index of the child that can contain a key.</summary>
    public int ChildFor(ReadOnlySpan<byte> key)
    {
        if (Count < 2)
            return 0;
        var common = Separators[0].AsSpan(0, _common);
        var order = key[..Math.Min(key.Length, _common)].SequenceCompareTo(common);
        if (order != 0)
            return order < 0 ? 0 : Count - 1;
        var head = HeadOf(key[_common..]);
        var (low, high) = FindBetween(_heads.AsSpan(0, Count - 1), head, head);
        while (low < high)
        {
            var middle = (low + high) >>> 1;
            if (key.SequenceCompareTo(Separators[middle]) < 0)
                high = middle;
            else
                low = middle + 1;
        }
        return low;
    }

    /// <summary>Returns the child with a position, and makes the position relative to it.</summary>
    public IndexNode ChildAt(ref long position, bool ofElements)
    {
        var counts = ofElements ? _elements : _counts;
        var (child, rest) = (0, position);
        while (rest >= counts[child])
            rest -= counts[child++];
        position = rest;
        return Children[child]!;
    }

    public long CountBefore(int child, bool ofElements)
    {
        var sum = 0L;
        foreach (var count in (ofElements ? _elements : _counts).AsSpan(0, child))
            sum += count;
        return sum;
    }

    /// <summary>Counts keys that a child has gained, or lost if the number is negative.</summary>
    public void AddKeys(int child, long keys, long surplus)
    {
        _counts[child] += keys;
        _elements[child] += keys + surplus;
        Keys += keys;
        Surplus += surplus;
    }

    /// <summary>Counts memory that a child has gained or lost.</summary>
    public void AddBytes(long bytes) => _bytes += bytes;

    /// <summary>Inserts a child that was split off from its left neighbour. The number of keys does not change.</summary>
    public void Insert(int index, byte[] separator, IndexNode child)
    {
        Array.Copy(Children, index, Children, index + 1, Count - index);
        Array.Copy(Separators, index - 1, Separators, index, Count - index);
        Children[index] = child;
        Separators[index - 1] = separator;
        Count++;
        OnSeparatorsChanged();
    }

    /// <summary>Removes an empty child, or one whose keys were moved.</summary>
    public void RemoveChild(int index)
    {
        var separator = Math.Max(index - 1, 0);
        Array.Copy(Children, index + 1, Children, index, Count - index - 1);
        if (Count > 1)
            Array.Copy(Separators, separator + 1, Separators, separator, Count - 2 - separator);
        Count--;
        Children[Count] = null;
        Separators[Math.Max(Count - 1, 0)] = null;
        OnSeparatorsChanged();
    }

    /// <summary>Moves the upper half of the children to a new node.</summary>
    public IndexInner Split(int generation, out byte[] separator)
    {
        var right = new IndexInner(generation);
        var keep = Count / 2;
        right.Count = Count - keep;
        Array.Copy(Children, keep, right.Children, 0, right.Count);
        Array.Copy(Separators, keep, right.Separators, 0, right.Count - 1);
        separator = Separators[keep - 1]!;
        Array.Clear(Children, keep, right.Count);
        Array.Clear(Separators, keep - 1, right.Count);
        Count = keep;
        OnSeparatorsChanged();
        right.OnSeparatorsChanged();
        return right;
    }

    public override IndexNode Clone(int generation)
    {
        var clone = new IndexInner(generation) { Count = Count };
        Array.Copy(Children, clone.Children, Count);
        Array.Copy(Separators, clone.Separators, Count - 1);
        clone.OnSeparatorsChanged();
        return clone;
    }

    public override bool CanMerge(IndexNode right) => Count + ((IndexInner)right).Count <= MaxChildren * 3 / 4;

    public override void Merge(byte[] separator, IndexNode right)
    {
        var other = (IndexInner)right;
        Separators[Count - 1] = separator;
        Array.Copy(other.Children, 0, Children, Count, other.Count);
        Array.Copy(other.Separators, 0, Separators, Count, other.Count - 1);
        Count += other.Count;
        OnSeparatorsChanged();
    }

    /// <summary>Returns the first eight bytes as a number with the same order. Missing bytes count as zeros.</summary>
    public static ulong HeadOf(ReadOnlySpan<byte> bytes)
    {
        if (bytes.Length >= sizeof(ulong))
            return BinaryPrimitives.ReadUInt64BigEndian(bytes);
        var head = 0UL;
        for (var i = 0; i < bytes.Length; i++)
            head |= (ulong)bytes[i] << (56 - (8 * i));
        return head;
    }

    /// <summary>Returns the range of ascending numbers that lie between two bounds, both included. An empty range has their position.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static (int From, int To) FindBetween(ReadOnlySpan<ulong> numbers, ulong least, ulong most)
    {
        var from = CountBelow(numbers, least);
        var to = from < numbers.Length && numbers[from] <= most ? from + 1 : from;
        return (from, to == numbers.Length || numbers[to] > most ? to : most == ulong.MaxValue ? numbers.Length : CountBelow(numbers, most + 1));
    }

    /// <summary>A binary search without branches, which the processor would mispredict at every second step.</summary>
    private static int CountBelow(ReadOnlySpan<ulong> numbers, ulong bound)
    {
        var low = 0;
        for (var length = numbers.Length; length > 0; length >>= 1)
            low += ((length + 1) >> 1) & -Unsafe.BitCast<bool, byte>(numbers[low + (length >> 1)] < bound);
        return low;
    }

    private void OnSeparatorsChanged()
    {
        // Separators are in ascending order, so the prefix of the first and the last one is common to all.
        _common = Count < 2 ? 0 : Separators[0].AsSpan().CommonPrefixLength(Separators[Count - 2]);
        for (var i = 0; i < Count - 1; i++)
            _heads[i] = HeadOf(Separators[i].AsSpan(_common));
        (Keys, Surplus, _bytes) = (0, 0, ObjectBytes);
        for (var i = 0; i < Count; i++)
        {
            (_counts[i], _elements[i]) = (0, 0);
            AddKeys(i, Children[i]!.Keys, Children[i]!.Surplus);
            _bytes += Children[i]!.Bytes + (i == 0 ? 0 : ArrayBytes + Separators[i - 1]!.Length);
        }
    }
}
