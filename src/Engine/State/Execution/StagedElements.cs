using System.Numerics;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Keys;

namespace RaftKv.Engine.State.Execution;

/// <summary>The order of a partition's elements while a transaction is being prepared: the stored keys with its additions and removals.</summary>
/// <remarks>Invariant: no added key is stored, and each removed key is (<c>ElementPositionTests</c>).</remarks>
internal sealed class StagedElements(IGroupState stored, Space space)
{
    private readonly KeyIndex _added = new();
    private readonly KeyIndex _removed = new();

    /// <summary>Accesses that <see cref="TryGetAt"/> counts as below feature level 4.</summary>
    public int SearchSteps => BitOperations.Log2((ulong)_added.Count) + BitOperations.Log2((ulong)_removed.Count) + 2;

    public void Set(ReadOnlySpan<byte> key, bool exists)
    {
        var isStored = stored.GetValueLength(space, key) >= 0;
        var changes = isStored ? _removed : _added;
        if (exists == isStored)
            changes.Remove(key, out _);
        else
            changes.Set(key, default, out _);
    }

    public long CountBelow(ReadOnlySpan<byte> key) => stored.CountBelow(space, key) + _added.CountBelow(key) - _removed.CountBelow(key);

    /// <summary>Finds the next key. Removed ones are found too, so that the caller can count each step.</summary>
    public bool TryGetNext(ReadOnlySpan<byte> from, bool exclusive, PooledBuffer key, out bool isRemoved)
    {
        var isStored = stored.TryGetNextKey(space, from, exclusive, key);
        var added = PooledBuffer.Rent(0);
        var isAdded = _added.TryGetNext(from, exclusive, added, out _) && (!isStored || added.Span.SequenceCompareTo(key.Span) < 0);
        if (isAdded)
        {
            key.Clear();
            key.Write(added.Span);
        }

        added.Return();
        isRemoved = isStored && _removed.TryGet(key.Span, out _);
        return isStored || isAdded;
    }

    public bool TryGetAt(long position, PooledBuffer key)
    {
        // The added keys before the position. The next one may be at the position.
        var (added, high) = (0L, _added.Count);
        while (added < high)
        {
            var middle = NextProbe(added, high, _added.Count);
            var found = CountBelow(KeyAt(_added, middle, key));
            if (found == position)
                return true;
            (added, high) = found < position ? (middle + 1, high) : (added, middle);
        }

        // The removed keys before the stored key that is wanted.
        var (kept, removed) = (position - added, 0L);
        for (high = _removed.Count; removed < high;)
        {
            var middle = NextProbe(removed, high, _removed.Count);
            (removed, high) = stored.CountBelow(space, KeyAt(_removed, middle, key)) - middle <= kept ? (middle + 1, high) : (removed, middle);
        }

        return stored.TryGetKeyAt(space, kept + removed, key);
    }

    /// <summary>A binary search that tries both ends first: lists and streams change there, so all changes lie on one side of the position.</summary>
    private static long NextProbe(long low, long high, long count) => high == count ? high - 1 : low == 0 ? 0 : (low + high) / 2;

    private static ReadOnlySpan<byte> KeyAt(KeyIndex index, long position, PooledBuffer key)
    {
        key.Clear();
        index.TryGetAt(position, key);
        return key.Span;
    }
}
