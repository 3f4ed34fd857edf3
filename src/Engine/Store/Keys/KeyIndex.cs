using System.Runtime.CompilerServices;
using RaftKv.Engine.Buffers;

namespace RaftKv.Engine.Store.Keys;

/// <summary>
/// An ordered map from keys to <see cref="IndexEntry"/>: a B+tree. A 16-byte key takes 15 to 26 bytes in a full leaf, depending on
/// its neighbours. Inner nodes count the keys and elements below them, so a position is found in O(log n).
/// Used by one thread. <see cref="FreezeRoot"/> returns a snapshot in O(1), which any thread can read: later changes copy the nodes.
/// </summary>
/// <remarks>
/// Invariant: nodes of an older generation never change (KeyIndexProperties).
/// Invariant: keys are in strictly ascending order. Child i of an inner node contains exactly the keys in [separator i - 1,
/// separator i) (KeyIndexProperties).
/// Invariant: only the root can be an empty leaf (KeyIndexProperties).
/// </remarks>
internal sealed class KeyIndex
{
    /// <summary>Enough for <see cref="IndexInner.MaxChildren"/>.</summary>
    private const int ChildBits = 6, ChildMask = (1 << ChildBits) - 1;

    private IndexNode _root = new IndexLeaf(0);
    private int _generation;
    private ChangeCount _changes;

    // Stays above 0 if a change has failed, for example in a full heap. Keys can then be missing.
    private int _unfinished;

    // The children on the way to the last key, from the lowest bits on. After a change it can lead to any leaf.
    private ulong _path, _pathBefore;

    // The leaf of the last search for an element, and the position of its first element. Null after a change.
    private IndexLeaf? _recentLeaf;
    private long _recentFirst;

    // The results of FreezeAddresses that may not have ended. Null until the first one.
    private List<FrozenAddresses>? _frozenAddresses;

    /// <inheritdoc cref="IndexNode.Elements"/>
    public long Elements => _root.Elements;

    public long Count => _root.Keys;

    /// <summary>Memory beyond that of an empty index.</summary>
    public long Bytes => Count == 0 ? 0 : _root.Bytes - IndexLeaf.ObjectBytes;

    /// <summary>Memory of the nodes that changes have left to snapshots, since the last reset.</summary>
    public long CopiedBytes { get; set; }

    /// <summary>Number of searches that began at the root.</summary>
    public long Descents { get; private set; }

    /// <summary>Counts the changes of the tree and of the records that it names, for readers on other threads.</summary>
    public ref ChangeCount Changes => ref _changes;

    public bool TryGet(ReadOnlySpan<byte> key, out IndexEntry entry)
    {
        var leaf = Locate(key, out var position, out var found);
        entry = found ? leaf.EntryAt(position) : default;
        return found;
    }

    /// <summary>Finds a key on any thread. False if a change has interfered. The entry of an absent key is the default.</summary>
    /// <remarks>All bounds are checked, so a half-changed node causes a wrong entry or an exception, and nothing worse.</remarks>
    public bool TryGetBesideWrites(ReadOnlySpan<byte> key, out IndexEntry entry)
    {
        entry = default;
        var changes = _changes.Ended;
        try
        {
            var isWhole = _unfinished == 0;
            if (!_changes.IsUnchangedSince(changes))
                return false;
            if (!isWhole)
                throw new StoreFailedException("a change of the index of keys has failed");
            TryGet(_root, key, out entry);
            return _changes.IsUnchangedSince(changes);
        }
        catch (Exception) when (!_changes.IsUnchangedSince(changes))
        {
            return false;
        }
    }

    /// <summary>Fills an empty index with a tree of the first generation.</summary>
    public void Load(IndexNode root)
    {
        Invariant.That(Count == 0, "an index with keys was loaded");
        _root = root;
    }

    /// <summary>Finds a key in a snapshot.</summary>
    public static bool TryGet(IndexNode root, ReadOnlySpan<byte> key, out IndexEntry entry)
    {
        var leaf = LeafFor(root, key);
        var position = leaf.FindSlot(key, out var found);
        entry = found ? leaf.EntryAt(position) : default;
        return found;
    }

    /// <summary>Adds a key or replaces its entry. Returns true and the old entry if the key existed.</summary>
    public bool Set(ReadOnlySpan<byte> key, IndexEntry entry, out IndexEntry old)
    {
        using var change = ChangeCount.Begin(ref _changes);
        while (true)
        {
            Locate(key, out var position, out var found);
            _unfinished++;
            var outcome = Set(WritableRoot(), new Place(_path, position, found), key, entry, out old, out var right, out var separator);
            if (right is not null)
                _root = new IndexInner(_generation, _root, separator!, right);
            _unfinished--;
            if (outcome != SetOutcome.Retry)
                return outcome == SetOutcome.Replaced;
        }
    }

    /// <summary>Adds keys between which the index has none. Searches once for each leaf.</summary>
    public void Add(in NewRecords records, ReadOnlySpan<long> addresses)
    {
        using var change = ChangeCount.Begin(ref _changes);
        for (var next = 0; next < records.Count;)
        {
            Locate(records.KeyAt(next), out var position, out var found);
            Invariant.That(!found, "a new key is in the index");
            _unfinished++;
            next += Add(WritableRoot(), new Place(_path, position, found), end: null, records, next, addresses);
            _unfinished--;
            if (next == records.Count)
                return;
            // This key splits its leaf, or belongs to the next one.
            Set(records.KeyAt(next), new IndexEntry(addresses[next], records.ValueAt(next).Length), out _);
            next++;
        }
    }

    /// <summary>Removes a key. Returns true and its entry if the key existed.</summary>
    public bool Remove(ReadOnlySpan<byte> key, out IndexEntry old)
    {
        using var change = ChangeCount.Begin(ref _changes);
        var leaf = Locate(key, out var position, out var found);
        old = found ? leaf.EntryAt(position) : default;
        if (!found)
            return false;
        _unfinished++;
        Remove(WritableRoot(), new Place(_path, position, found), old.Elements);
        _unfinished--;
        while (_root is IndexInner { Count: 1 } inner)
            _root = inner.Children[0]!;
        return true;
    }

    /// <summary>Removes the keys at consecutive positions, and returns them as leaves in order. Changes only the nodes at both ends.</summary>
    public List<IndexLeaf> RemoveRange(long first, long count)
    {
        using var change = ChangeCount.Begin(ref _changes);
        var removed = new List<IndexLeaf>();
        Descents++;
        _unfinished++;
        _root = RemoveRange(WritableRoot(), first, first + count, removed) ?? new IndexLeaf(_generation);
        _unfinished--;
        while (_root is IndexInner { Count: 1 } inner)
            _root = inner.Children[0]!;
        foreach (var leaf in removed)
            OnReplaced(leaf);
        return removed;
    }

    /// <summary>Returns the bytes of the keys and values at consecutive positions.</summary>
    public long SumLengths(long first, long count) => SumLengths(Descend(), first, first + count);

    /// <summary>
    /// Appends the first key at or after <paramref name="from"/> to <paramref name="key"/>. With
    /// <paramref name="exclusive"/>, the first key after it. False if there is none.
    /// </summary>
    public bool TryGetNext(ReadOnlySpan<byte> from, bool exclusive, PooledBuffer key, out IndexEntry entry)
    {
        entry = default;
        var node = Descend();
        IndexNode? right = null;
        while (node is IndexInner inner)
        {
            var child = inner.ChildFor(from);
            right = child + 1 < inner.Count ? inner.Children[child + 1] : right;
            node = inner.Children[child]!;
        }

        var leaf = (IndexLeaf)node;
        var position = leaf.FindSlot(from, out var found);
        if (found && exclusive)
            position++;
        if (position == leaf.Count)
        {
            if (right is null)
                return false;
            while (right is IndexInner inner)
                right = inner.Children[0]!;
            (leaf, position) = ((IndexLeaf)right, 0);
        }

        entry = leaf.WriteKey(position, key);
        return true;
    }

    /// <summary>Appends the key at a position to <paramref name="key"/>. False if there is none.</summary>
    public bool TryGetAt(long position, PooledBuffer key)
    {
        if (position < 0 || position >= Count)
            return false;
        if (_root.Surplus == 0)
            return TryGetElementAt(position, key, out _);
        var node = Descend();
        while (node is IndexInner inner)
            node = inner.ChildAt(ref position, ofElements: false);
        ((IndexLeaf)node).WriteKey((int)position, key);
        return true;
    }

    /// <summary>Returns the number of keys before <paramref name="key"/>, which need not exist.</summary>
    public long CountBelow(ReadOnlySpan<byte> key)
    {
        var (node, count) = (Descend(), 0L);
        while (node is IndexInner inner)
        {
            var child = inner.ChildFor(key);
            count += inner.CountBefore(child, ofElements: false);
            node = inner.Children[child]!;
        }

        return count + ((IndexLeaf)node).FindSlot(key, out _);
    }

    /// <summary>Appends the last key before <paramref name="before"/> to <paramref name="key"/>. False if there is none.</summary>
    public bool TryGetPrevious(ReadOnlySpan<byte> before, PooledBuffer key, out IndexEntry entry)
    {
        entry = default;
        var node = Descend();
        IndexNode? left = null;
        while (node is IndexInner inner)
        {
            var child = inner.ChildFor(before);
            left = child > 0 ? inner.Children[child - 1] : left;
            node = inner.Children[child]!;
        }

        var leaf = (IndexLeaf)node;
        var position = leaf.FindSlot(before, out _);
        if (position == 0)
        {
            if (left is null)
                return false;
            while (left is IndexInner inner)
                left = inner.Children[inner.Count - 1]!;
            leaf = (IndexLeaf)left;
            position = leaf.Count;
        }

        entry = leaf.WriteKey(position - 1, key);
        return true;
    }

    /// <summary>Like <see cref="TryGetAt"/>, for a position among the elements.</summary>
    public bool TryGetElementAt(long position, PooledBuffer key, out ElementPlace place)
    {
        place = default;
        if (position < 0 || position >= Elements)
            return false;
        if (_recentLeaf is null || position < _recentFirst || position >= _recentFirst + _recentLeaf.Elements)
        {
            var (node, rest) = (Descend(), position);
            while (node is IndexInner inner)
                node = inner.ChildAt(ref rest, ofElements: true);
            (_recentLeaf, _recentFirst) = ((IndexLeaf)node, position - rest);
        }

        _recentLeaf.WriteKey(_recentLeaf.FindElement((int)(position - _recentFirst), out place), key);
        return true;
    }

    /// <summary>Like <see cref="CountBelow"/>, for the elements of these keys.</summary>
    public long CountElementsBelow(ReadOnlySpan<byte> key)
    {
        var (node, count) = (Descend(), 0L);
        while (node is IndexInner inner)
        {
            var child = inner.ChildFor(key);
            count += inner.CountBefore(child, ofElements: true);
            node = inner.Children[child]!;
        }

        var leaf = (IndexLeaf)node;
        var slot = leaf.FindSlot(key, out _);
        return count + (2 * slot <= leaf.Count ? leaf.CountElements(0, slot) : leaf.Elements - leaf.CountElements(slot, leaf.Count));
    }

    /// <summary>Returns a snapshot of the index. It never changes, and shares unchanged nodes with later snapshots.</summary>
    public IndexNode FreezeRoot()
    {
        _generation++;
        return _root;
    }

    /// <summary>Returns a snapshot of the addresses alone. Later changes cost it less memory than they cost a snapshot of the keys.</summary>
    public FrozenAddresses FreezeAddresses()
    {
        var addresses = new FrozenAddresses(FreezeRoot());
        (_frozenAddresses ??= []).RemoveAll(static frozen => frozen.IsEnded);
        _frozenAddresses.Add(addresses);
        return addresses;
    }

    /// <summary>Call it when the index is no longer used, and its memory no longer counted.</summary>
    public void OnDropped() => _frozenAddresses?.ForEach(static frozen => frozen.OnIndexDropped());

    /// <summary>Returns the memory that a snapshot of this index still shares with it. Visits only changed nodes and their children.</summary>
    public long BytesSharedWith(IndexNode snapshot) => BytesUpTo(_root, snapshot.Generation);

    /// <summary>Returns a cursor at the first key. It is valid until the next change.</summary>
    public Cursor First() => new(_root);

    /// <summary>Like <see cref="First"/>, at the first key after a key, which need not exist.</summary>
    public Cursor After(ReadOnlySpan<byte> key) => new(_root, key);

    /// <summary>Like <see cref="After"/>, at the key itself if it exists.</summary>
    public Cursor From(ReadOnlySpan<byte> key) => new(_root, key, isExclusive: false);

    /// <summary>Like <see cref="After"/>, at the last key before a key.</summary>
    public Cursor Before(ReadOnlySpan<byte> key) => new(_root, key, isExclusive: false, stepsBack: true);

    private enum SetOutcome
    {
        Added,
        Replaced,

        /// <summary>A leaf was split. The caller starts again at the root.</summary>
        Retry,
    }

    private IndexNode Descend()
    {
        Descents++;
        return _root;
    }

    /// <summary>Returns the leaf at the end of a path if the key belongs there, and otherwise null.</summary>
    private IndexLeaf? TryFollow(ulong path, ReadOnlySpan<byte> key, out int position, out bool found)
    {
        (position, found) = (0, false);
        var (node, isFirst, isLast) = (_root, true, true);
        for (; node is IndexInner inner && (int)(path & ChildMask) is var child && child < inner.Count; path >>= ChildBits)
            (node, isFirst, isLast) = (inner.Children[child]!, isFirst && child == 0, isLast && child == inner.Count - 1);
        if (node is not IndexLeaf leaf)
            return null;
        position = leaf.FindSlot(key, out found);
        return found || ((position > 0 || isFirst) && (position < leaf.Count || isLast)) ? leaf : null;
    }

    /// <summary>Tries the last two leaves first: a write usually follows a read of its key, and a member of a sorted set has two keys.</summary>
    private IndexLeaf Locate(ReadOnlySpan<byte> key, out int position, out bool found)
    {
        if (TryFollow(_path, key, out position, out found) is { } last)
            return last;
        (_path, _pathBefore) = (_pathBefore, _path);
        if (TryFollow(_path, key, out position, out found) is { } before)
            return before;
        (var node, _path) = (Descend(), 0);
        for (var shift = 0; node is IndexInner inner; shift += ChildBits)
        {
            var child = inner.ChildFor(key);
            _path |= (ulong)child << shift;
            node = inner.Children[child]!;
        }

        position = ((IndexLeaf)node).FindSlot(key, out found);
        return (IndexLeaf)node;
    }

    private IndexNode WritableRoot()
    {
        _recentLeaf = null;
        if (_root.Generation != _generation)
            _root = Copy(_root);
        return _root;
    }

    private IndexNode WritableChild(IndexInner inner, int index)
    {
        var child = inner.Children[index]!;
        return child.Generation == _generation ? child : inner.Children[index] = Copy(child);
    }

    private IndexNode MakeWritable(IndexNode node) => node.Generation == _generation ? node : Copy(node);

    private IndexNode Copy(IndexNode node)
    {
        CopiedBytes += node is IndexLeaf ? node.Bytes : IndexInner.ObjectBytes;
        if (node is IndexLeaf leaf)
            OnReplaced(leaf);
        return node.Clone(_generation);
    }

    private void OnReplaced(IndexLeaf leaf)
    {
        if (_frozenAddresses is null)
            return;
        foreach (var frozen in _frozenAddresses)
            frozen.OnReplaced(leaf);
        _frozenAddresses.RemoveAll(static frozen => frozen.IsEnded);
    }

    /// <summary>Returns the memory of the nodes up to a generation. No node is of a later generation than its parent.</summary>
    private static long BytesUpTo(IndexNode node, int generation)
    {
        if (node.Generation <= generation)
            return node.Bytes;
        var bytes = 0L;
        for (var i = 0; node is IndexInner inner && i < inner.Count; i++)
            bytes += BytesUpTo(inner.Children[i]!, generation);
        return bytes;
    }

    private static IndexLeaf LeafFor(IndexNode node, ReadOnlySpan<byte> key)
    {
        while (node is IndexInner inner)
            node = inner.Children[inner.ChildFor(key)]!;
        return (IndexLeaf)node;
    }

    private SetOutcome Set(
        IndexNode node, Place place, ReadOnlySpan<byte> key, IndexEntry entry, out IndexEntry old, out IndexNode? right, out byte[]? separator)
    {
        if (node is IndexLeaf leaf)
            return SetInLeaf(leaf, place, key, entry, out old, out right, out separator);
        var inner = (IndexInner)node;
        var index = place.Child;
        var bytes = inner.Children[index]!.Bytes;
        var child = WritableChild(inner, index);
        var outcome = Set(child, place.Below, key, entry, out old, out var newChild, out var newSeparator);
        inner.AddBytes(child.Bytes - bytes);
        if (outcome != SetOutcome.Retry)
            inner.AddKeys(index, outcome == SetOutcome.Added ? 1 : 0, entry.Elements - old.Elements);
        if (newChild is not null)
            inner.Insert(index + 1, newSeparator!, newChild);
        right = inner.Count > IndexInner.MaxChildren ? inner.Split(_generation, out separator) : NoSplit(out separator);
        return outcome;
    }

    /// <summary>Inserts keys into one leaf while they fit and are below the node's end. Returns their number.</summary>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private int Add(IndexNode node, Place place, byte[]? end, in NewRecords records, int first, ReadOnlySpan<long> addresses)
    {
        var added = 0;
        if (node is IndexLeaf leaf)
        {
            for (var i = first; i < records.Count && (end is null || records.KeyAt(i).SequenceCompareTo(end) < 0); i++, added++)
            {
                var entry = new IndexEntry(addresses[i], records.ValueAt(i).Length);
                if (!leaf.TryInsert(place.Position + added, records.KeyAt(i), entry, isRoot: leaf == _root))
                    break;
            }

            return added;
        }

        var inner = (IndexInner)node;
        var index = place.Child;
        var bytes = inner.Children[index]!.Bytes;
        var child = WritableChild(inner, index);
        added = Add(child, place.Below, index + 1 < inner.Count ? inner.Separators[index] : end, records, first, addresses);
        inner.AddBytes(child.Bytes - bytes);
        inner.AddKeys(index, added, 0);
        return added;
    }

    private SetOutcome SetInLeaf(
        IndexLeaf leaf, Place place, ReadOnlySpan<byte> key, IndexEntry entry, out IndexEntry old, out IndexNode? right, out byte[]? separator)
    {
        right = NoSplit(out separator);
        var (_, position, found) = place;
        old = found ? leaf.EntryAt(position) : default;
        if (found ? leaf.TryReplace(position, key, entry) : leaf.TryInsert(position, key, entry, isRoot: leaf == _root))
            return found ? SetOutcome.Replaced : SetOutcome.Added;
        right = leaf.Split(position, key, isNew: !found, out separator);
        return SetOutcome.Retry;
    }

    private static IndexNode? NoSplit(out byte[]? separator)
    {
        separator = null;
        return null;
    }

    private void Remove(IndexNode node, Place place, int elements)
    {
        if (node is IndexLeaf leaf)
        {
            leaf.RemoveAt(place.Position);
            return;
        }

        var inner = (IndexInner)node;
        var index = place.Child;
        var bytes = inner.Children[index]!.Bytes;
        var child = WritableChild(inner, index);
        Remove(child, place.Below, elements);
        inner.AddBytes(child.Bytes - bytes);
        inner.AddKeys(index, -1, 1 - elements);
        if (child.Keys == 0)
            inner.RemoveChild(index);
        else if (child.IsSparse)
            MergeWithNeighbour(inner, index);
    }

    /// <summary>Removes the positions [from, to) of a node, which can reach beyond both of its ends. Returns null if no key is left.</summary>
    private IndexNode? RemoveRange(IndexNode node, long from, long to, List<IndexLeaf> removed)
    {
        from = Math.Max(from, 0);
        to = Math.Min(to, node.Keys);
        if (from >= to)
            return node;
        if (to - from == node.Keys)
        {
            CopiedBytes += BytesUpTo(node, _generation - 1);
            AddLeaves(node, removed);
            return null;
        }

        node = MakeWritable(node);
        if (node is not IndexInner inner)
        {
            removed.Add(((IndexLeaf)node).Cut((int)from, (int)(to - from)));
            return node;
        }

        var index = 0;
        for (var start = 0L; start < to;)
        {
            var (keys, surplus, bytes) = (inner.Children[index]!.Keys, inner.Children[index]!.Surplus, inner.Children[index]!.Bytes);
            var rest = RemoveRange(inner.Children[index]!, from - start, to - start, removed);
            inner.AddKeys(index, (rest?.Keys ?? 0) - keys, (rest?.Surplus ?? 0) - surplus);
            inner.AddBytes((rest?.Bytes ?? 0) - bytes);
            if (rest is not null)
                inner.Children[index++] = rest;
            else
                inner.RemoveChild(index);
            start += keys;
        }

        // Only the last two children that were visited can have lost a part of their keys.
        for (var i = index - 1; i >= Math.Max(0, index - 2); i--)
        {
            if (inner.Children[i]!.IsSparse)
                MergeWithNeighbour(inner, i);
        }

        return inner;
    }

    private static void AddLeaves(IndexNode node, List<IndexLeaf> leaves)
    {
        if (node is IndexLeaf leaf)
            leaves.Add(leaf);
        for (var i = 0; node is IndexInner inner && i < inner.Count; i++)
            AddLeaves(inner.Children[i]!, leaves);
    }

    private static long SumLengths(IndexNode node, long from, long to)
    {
        var bytes = 0L;
        if (node is IndexLeaf leaf)
        {
            for (var i = (int)Math.Max(from, 0); i < Math.Min(to, leaf.Count); i++)
                bytes += leaf.EntryAt(i).RangeBytes(leaf.KeyLengthAt(i));
        }

        for (var i = 0; node is IndexInner inner && i < inner.Count && to > 0; i++)
        {
            var child = inner.Children[i]!;
            bytes += from < child.Keys ? SumLengths(child, from, to) : 0;
            from -= child.Keys;
            to -= child.Keys;
        }

        return bytes;
    }

    /// <summary>Merges a child with its left or else its right neighbour, if both fit into one node.</summary>
    private void MergeWithNeighbour(IndexInner parent, int index)
    {
        for (var left = Math.Max(index - 1, 0); left <= index && left + 1 < parent.Count; left++)
        {
            if (!parent.Children[left]!.CanMerge(parent.Children[left + 1]!))
                continue;
            if (parent.Children[left + 1] is IndexLeaf right && right.Generation != _generation)
            {
                CopiedBytes += right.Bytes;
                OnReplaced(right);
            }

            WritableChild(parent, left).Merge(parent.Separators[left]!, parent.Children[left + 1]!);
            parent.RemoveChild(left + 1);
            return;
        }
    }

    /// <summary>The way from a node to the slot of a key.</summary>
    private readonly record struct Place(ulong Path, int Position, bool Exists)
    {
        public int Child => (int)(Path & ChildMask);

        public Place Below => new(Path >> ChildBits, Position, Exists);
    }

    /// <summary>A position in the index. In a tree that is not frozen, it is valid until the next change.</summary>
    internal sealed class Cursor
    {
        private readonly List<(IndexInner Node, int Child)> _path = [];
        private IndexLeaf? _leaf;
        private int _position;
        private byte[]? _key;

        /// <summary>Creates a cursor at the first key below a node.</summary>
        public Cursor(IndexNode root) => _leaf = FindFirstLeaf(root);

        /// <summary>Creates a cursor at the first key after <paramref name="behind"/>, or at that key unless it is exclusive.</summary>
        /// <remarks>With <paramref name="stepsBack"/>, the cursor stands one key earlier.</remarks>
        public Cursor(IndexNode root, ReadOnlySpan<byte> behind, bool isExclusive = true, bool stepsBack = false)
        {
            while (root is IndexInner inner)
            {
                var child = inner.ChildFor(behind);
                _path.Add((inner, child));
                root = inner.Children[child]!;
            }

            _leaf = (IndexLeaf)root;
            _position = _leaf.FindSlot(behind, out var found) + (found && isExclusive ? 1 : 0);
            if (stepsBack)
                Previous();
            else if (_position == _leaf.Count)
                NextLeaf();
        }

        public bool IsValid => _leaf is not null && _position < _leaf.Count;

        /// <summary>Valid until the cursor moves.</summary>
        public ReadOnlySpan<byte> Key => _leaf!.KeyAt(_position, ref _key);

        public IndexEntry Entry => _leaf!.EntryAt(_position);

        /// <summary>Appends the key to a buffer, returns its entry, and moves to the next key.</summary>
        [MethodImpl(MethodImplOptions.AggressiveInlining)]
        public IndexEntry Read(PooledBuffer keys)
        {
            var entry = _leaf!.WriteKey(_position, keys);
            Next();
            return entry;
        }

        /// <summary>Like <see cref="Read"/>, but moves to the previous key.</summary>
        [MethodImpl(MethodImplOptions.AggressiveInlining)]
        public IndexEntry ReadBackward(PooledBuffer keys)
        {
            var entry = _leaf!.WriteKey(_position, keys);
            Previous();
            return entry;
        }

        [MethodImpl(MethodImplOptions.AggressiveInlining)]
        public void Next()
        {
            if (++_position == _leaf!.Count)
                NextLeaf();
        }

        /// <summary>See <see cref="IRangeReader.TryCount"/>. It compares the end with each leaf, and not with each key.</summary>
        public void Count(ReadOnlySpan<byte> end, int maxKeys, ref KeyTally tally, PooledBuffer last)
        {
            while (IsValid && (end.IsEmpty ? _leaf!.Count : _leaf!.FindSlot(end, out _)) - _position is > 0 and var inRange)
            {
                if (maxKeys == 0)
                {
                    Previous();
                    last.Write(Key);
                    return;
                }

                var taken = Math.Min(inRange, maxKeys);
                tally = _leaf.AddTo(tally, _position, taken);
                maxKeys -= taken;
                _position += taken - 1;
                Next();
            }
        }

        /// <summary>
        /// Moves two cursors behind all keys that follow in nodes of both trees. Such a node has the same keys and entries in both.
        /// </summary>
        public static void SkipShared(Cursor one, Cursor other)
        {
            while (one.IsValid && one._leaf == other._leaf && one._position == other._position)
            {
                // The highest node that both paths share, at the same child: the rest of this node is equal.
                var (i, j) = (one._path.Count, other._path.Count);
                while (i > 0 && j > 0 && one._path[i - 1] == other._path[j - 1])
                    (i, j) = (i - 1, j - 1);
                one.Leave(i);
                other.Leave(j);
            }
        }

        /// <summary>Moves behind the node at a depth of the path.</summary>
        private void Leave(int depth)
        {
            _path.RemoveRange(depth, _path.Count - depth);
            NextLeaf();
        }

        private void NextLeaf()
        {
            _leaf = null;
            _position = 0;
            while (_path.Count > 0 && _path[^1].Child + 1 == _path[^1].Node.Count)
                _path.RemoveAt(_path.Count - 1);
            if (_path.Count == 0)
                return;
            _path[^1] = (_path[^1].Node, _path[^1].Child + 1);
            _leaf = FindFirstLeaf(_path[^1].Node.Children[_path[^1].Child]!);
        }

        private void Previous()
        {
            if (--_position >= 0)
                return;
            _leaf = null;
            while (_path.Count > 0 && _path[^1].Child == 0)
                _path.RemoveAt(_path.Count - 1);
            if (_path.Count == 0)
                return;
            _path[^1] = (_path[^1].Node, _path[^1].Child - 1);
            var node = _path[^1].Node.Children[_path[^1].Child]!;
            while (node is IndexInner inner)
            {
                _path.Add((inner, inner.Count - 1));
                node = inner.Children[inner.Count - 1]!;
            }

            _leaf = (IndexLeaf)node;
            _position = _leaf.Count - 1;
        }

        private IndexLeaf FindFirstLeaf(IndexNode node)
        {
            while (node is IndexInner inner)
            {
                _path.Add((inner, 0));
                node = inner.Children[0]!;
            }

            return (IndexLeaf)node;
        }
    }
}
