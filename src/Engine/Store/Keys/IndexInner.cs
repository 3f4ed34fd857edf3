using System.Buffers.Binary;

namespace RaftKv.Engine.Store.Keys;

/// <summary>
/// An inner node of a <see cref="KeyIndex"/>, with children and separators. An array contains eight bytes of each
/// separator, behind the prefix that all have in common. So a search needs few cache lines (Graefe and Larson,
/// "B-tree indexes and CPU caches", ICDE 2001, section 4).
/// </summary>
/// <remarks>
/// Invariant: the array and the prefix match the separators. Each change of separators ends with
/// <see cref="OnSeparatorsChanged"/> (KeyIndexProperties).
/// </remarks>
internal sealed class IndexInner : IndexNode
{
    /// <summary>Maximum number of children.</summary>
    public const int MaxChildren = 64;

    /// <summary>Memory of a node with its three arrays.</summary>
    private const int ObjectBytes = 1_700;

    private readonly ulong[] _heads = new ulong[MaxChildren];
    private int _common;

    /// <summary>Creates a root above two nodes.</summary>
    public IndexInner(int generation, IndexNode left, byte[] separator, IndexNode right)
        : this(generation)
    {
        Children[0] = left;
        Children[1] = right;
        Separators[0] = separator;
        Count = 2;
        Keys = left.Keys + right.Keys;
        Surplus = left.Surplus + right.Surplus;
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
            Keys += child.Keys;
            Surplus += child.Surplus;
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

    public override long FrozenBytes => field != 0 ? field : field = ObjectBytes + Children.Take(Count).Sum(child => child!.FrozenBytes);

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
        var (low, high) = (0, Count - 1);
        while (low < high)
        {
            var middle = (low + high) >>> 1;
            if (head < _heads[middle] || (head == _heads[middle] && key.SequenceCompareTo(Separators[middle]) < 0))
                high = middle;
            else
                low = middle + 1;
        }
        return low;
    }

    /// <summary>Counts the elements of the children from one index to before another.</summary>
    public long CountElements(int from, int to)
    {
        var count = 0L;
        for (var i = from; i < to; i++)
            count += Children[i]!.Elements;
        return count;
    }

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
        for (var i = 0; i < right.Count; i++)
            right.Keys += right.Children[i]!.Keys;
        Keys -= right.Keys;
        right.Surplus = right.CountElements(0, right.Count) - right.Keys;
        Surplus -= right.Surplus;
        OnSeparatorsChanged();
        right.OnSeparatorsChanged();
        return right;
    }

    public override IndexNode Clone(int generation)
    {
        var clone = new IndexInner(generation) { Count = Count, Keys = Keys, Surplus = Surplus };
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
        Keys += other.Keys;
        Surplus += other.Surplus;
        OnSeparatorsChanged();
    }

    /// <summary>Returns the first eight bytes as a number with the same order. Missing bytes count as zeros.</summary>
    public static ulong HeadOf(ReadOnlySpan<byte> bytes)
    {
        if (bytes.Length >= sizeof(ulong))
            return BinaryPrimitives.ReadUInt64BigEndian(bytes);
        Span<byte> padded = stackalloc byte[sizeof(ulong)];
        padded.Clear();
        bytes.CopyTo(padded);
        return BinaryPrimitives.ReadUInt64BigEndian(padded);
    }

    private void OnSeparatorsChanged()
    {
        // Separators are in ascending order, so the prefix of the first and the last one is common to all.
        _common = Count < 2 ? 0 : Separators[0].AsSpan().CommonPrefixLength(Separators[Count - 2]);
        for (var i = 0; i < Count - 1; i++)
            _heads[i] = HeadOf(Separators[i].AsSpan(_common));
    }
}
