using System.Buffers.Binary;
using System.Numerics;

namespace RaftKv.Engine.Store.Keys;

/// <summary>
/// The addresses of a frozen <see cref="KeyIndex"/>, for one pass in key order. It shares the leaves of the index, and keeps only the
/// addresses of a leaf that the index replaces. One thread reads while another one changes the index.
/// </summary>
/// <remarks>
/// Invariant: whatever is written, it takes about a third of the frozen index's memory at most (SnapshotMemoryTests).
/// Invariant: a subtree is replaced only by a complete one with the same addresses, so the reader needs no lock (SnapshotMemoryTests).
/// Invariant: one thread replaces subtrees: that of the index, and after <see cref="OnIndexDropped"/> the reader.
/// </remarks>
internal sealed class FrozenAddresses(IndexNode root) : IDisposable
{
    /// <summary>A packed leaf is <c>lowest address (8) width (1)</c>, and then each address's distance from the lowest, in words.</summary>
    private const int PackedHeader = sizeof(long) + 1, WordShift = 3;

    /// <summary>Memory of an array beside its content, with the average padding.</summary>
    private const int ArrayBytes = 28;

    /// <summary>More levels than a <see cref="KeyIndex"/> can have.</summary>
    private const int MaxDepth = 16;

    private readonly int _generation = root.Generation;

    // The reader's child at each depth. A reference to an inner node would keep the replaced leaves below it.
    private readonly int[] _path = new int[MaxDepth];

    // A subtree is a node of the frozen index, a Branch, or a packed leaf. Null after the end.
    private object? _root = root;

    // Memory of the branches and packed leaves, and of the frozen index without the leaves that were packed.
    private long _ownBytes, _frozenBytes = root.Bytes;
    private volatile bool _isIndexDropped, _isEnded;
    private bool _isPacked;

    // The packed leaf that is being read.
    private byte[] _current = [];
    private int _offset;

    /// <summary>Memory that the index does not count. Any thread.</summary>
    public long Bytes => _isEnded ? 0 : Volatile.Read(ref _ownBytes) + (_isIndexDropped ? Volatile.Read(ref _frozenBytes) : 0);

    /// <summary>True after the last address, and after <see cref="Dispose"/>. Any thread.</summary>
    public bool IsEnded => _isEnded;

    /// <summary>Returns the address of the next key. False at the end.</summary>
    public bool TryReadNext(out long address)
    {
        address = 0;
        while (_offset >= _current.Length)
        {
            if (_isEnded || FindNextLeaf(_root, 0) is not { } next)
            {
                Dispose();
                return false;
            }

            (_current, _offset) = (next as byte[] ?? Pack((IndexLeaf)next), PackedHeader);
        }

        for (var i = 0; i < _current[PackedHeader - 1]; i++)
            address |= (long)_current[_offset++] << (8 * i);
        address = BinaryPrimitives.ReadInt64LittleEndian(_current) + (address << WordShift);
        return true;
    }

    /// <summary>Packs a leaf that has left the index, unless it is newer than the frozen index.</summary>
    public void OnReplaced(IndexLeaf leaf)
    {
        if (_isIndexDropped || leaf.Generation > _generation || leaf.Count == 0)
            return;
        byte[]? buffer = null;
        var key = leaf.KeyAt(0, ref buffer);
        ref var subtree = ref _root;
        while (OpenBranch(ref subtree) is { } branch)
            subtree = ref branch.Children[branch.ChildFor(key)];
        if (subtree == leaf)
            PackAll(ref subtree);
    }

    /// <summary>The whole index was dropped. Packing all its leaves would stall the calling thread, so <see cref="PackIfDropped"/> does.</summary>
    public void OnIndexDropped() => _isIndexDropped = true;

    /// <summary>Packs all leaves if the index was dropped. For the reading thread.</summary>
    public void PackIfDropped()
    {
        if (!_isIndexDropped || _isPacked)
            return;
        _isPacked = true;
        PackAll(ref _root);
    }

    public void Dispose()
    {
        _isEnded = true;
        _root = null;
    }

    private static byte[] Pack(IndexLeaf leaf)
    {
        Span<long> addresses = stackalloc long[leaf.Count];
        var (lowest, highest) = (long.MaxValue, 0L);
        for (var i = 0; i < addresses.Length; i++)
        {
            addresses[i] = leaf.EntryAt(i).Address;
            (lowest, highest) = (Math.Min(lowest, addresses[i]), Math.Max(highest, addresses[i]));
        }

        var width = 1 + (BitOperations.Log2((ulong)(highest - lowest) >> WordShift) / 8);
        var packed = new byte[PackedHeader + (addresses.Length * width)];
        BinaryPrimitives.WriteInt64LittleEndian(packed, lowest);
        packed[PackedHeader - 1] = (byte)width;
        var offset = PackedHeader;
        foreach (var address in addresses)
        {
            for (var i = 0; i < width; i++)
                packed[offset++] = (byte)((address - lowest) >> (WordShift + (8 * i)));
        }

        return packed;
    }

    /// <summary>Returns the next leaf of a subtree, packed or not; null after the last one.</summary>
    private object? FindNextLeaf(object? subtree, int depth)
    {
        if (subtree is not (Branch or IndexInner))
            return _path[depth]++ == 0 ? subtree : null;
        var children = subtree is IndexInner inner ? new ReadOnlySpan<object?>(inner.Children, 0, inner.Count) : ((Branch)subtree).Children;
        for (; _path[depth] < children.Length; _path[depth]++)
        {
            if (FindNextLeaf(children[_path[depth]], depth + 1) is { } leaf)
                return leaf;
            _path[depth + 1] = 0;
        }

        return null;
    }

    private void PackAll(ref object? subtree)
    {
        if (subtree is IndexLeaf leaf)
        {
            var packed = Pack(leaf);
            Volatile.Write(ref subtree, packed);
            _ownBytes += ArrayBytes + packed.Length;
            _frozenBytes -= leaf.Bytes;
        }
        else if (OpenBranch(ref subtree) is { } branch)
        {
            for (var i = 0; i < branch.Children.Length; i++)
                PackAll(ref branch.Children[i]);
        }
    }

    /// <summary>Returns the branch at the top of a subtree, which replaces an inner node there; null if the subtree has no children.</summary>
    private Branch? OpenBranch(ref object? subtree)
    {
        if (subtree is IndexInner inner)
        {
            Volatile.Write(ref subtree, new Branch(inner));
            _ownBytes += Branch.Bytes;
        }

        return subtree as Branch;
    }

    /// <summary>A private copy of an inner node. The node itself must not change, because other frozen indexes can share it.</summary>
    private sealed class Branch(IndexInner node)
    {
        /// <summary>Memory of a full branch with its two arrays.</summary>
        public const int Bytes = 1_120;

        private readonly byte[]?[] _separators = node.Separators;

        public object?[] Children { get; } = [.. node.Children.AsSpan(0, node.Count)];

        /// <inheritdoc cref="IndexInner.ChildFor"/>
        public int ChildFor(ReadOnlySpan<byte> key)
        {
            var (low, high) = (0, Children.Length - 1);
            while (low < high)
            {
                var middle = (low + high) >>> 1;
                (low, high) = key.SequenceCompareTo(_separators[middle]) < 0 ? (low, middle) : (middle + 1, high);
            }

            return low;
        }
    }
}
