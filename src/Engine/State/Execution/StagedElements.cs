using System.Numerics;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Keys;

namespace RaftKv.Engine.State.Execution;

/// <summary>The order of a partition's elements while a transaction is being prepared: the stored keys with its additions and removals.</summary>
/// <remarks>
/// Invariant: each removed key is stored. An added key is stored only if it is removed too: its run has another number of elements
/// (<c>ElementPositionTests</c>).
/// </remarks>
internal sealed class StagedElements(IGroupState stored, Space space)
{
    private readonly KeyIndex _added = new();
    private readonly KeyIndex _removed = new();

    /// <summary>Accesses that <see cref="TryGetAt"/> counts as below feature level 4.</summary>
    public int SearchSteps => BitOperations.Log2((ulong)_added.Count) + BitOperations.Log2((ulong)_removed.Count) + 2;

    /// <summary>Sets the number of elements in a record; 0 if it is removed.</summary>
    public void Set(ReadOnlySpan<byte> key, int elements)
    {
        var before = !stored.TryGetListed(space, key, out var listed) ? 0 : listed.Kind != ValueKind.Run ? 1
            : (int)(stored.CountElementsBelow(space, [.. key, 0]) - stored.CountElementsBelow(space, key));
        Set(_removed, key, before == elements ? 0 : before);
        Set(_added, key, before == elements ? 0 : elements);
    }

    /// <inheritdoc cref="IGroupState.CountElementsBelow"/>
    public long CountBelow(ReadOnlySpan<byte> key) =>
        stored.CountElementsBelow(space, key) + _added.CountElementsBelow(key) - _removed.CountElementsBelow(key);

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
        isRemoved = isStored && _removed.TryGet(key.Span, out _) && !_added.TryGet(key.Span, out _);
        return isStored || isAdded;
    }

    /// <inheritdoc cref="IGroupState.TryGetElementAt"/>
    public bool TryGetAt(long position, PooledBuffer key, out ElementPlace place)
    {
        // The added elements before the position. The next added record may be at the position.
        var added = 0L;
        for (var high = _added.Elements; added < high;)
        {
            var (start, end) = RecordAt(_added, NextProbe(added, high, _added.Elements), key);
            var before = position - CountBelow(key.Span);
            if (before >= 0 && before < end - start)
            {
                place = new ElementPlace((int)before, (int)(end - start - before - 1));
                return true;
            }

            (added, high) = before > 0 ? (end, high) : (added, start);
        }

        // The removed elements before the stored one that is wanted.
        var (kept, removed) = (position - added, 0L);
        for (var high = _removed.Elements; removed < high;)
        {
            var (start, end) = RecordAt(_removed, NextProbe(removed, high, _removed.Elements), key);
            (removed, high) = stored.CountElementsBelow(space, key.Span) - start <= kept ? (end, high) : (removed, start);
        }

        return stored.TryGetElementAt(space, kept + removed, key, out place);
    }

    private static void Set(KeyIndex index, ReadOnlySpan<byte> key, int elements)
    {
        if (elements == 0)
            index.Remove(key, out _);
        else
            index.Set(key, IndexEntry.OfElements(elements), out _);
    }

    /// <summary>A binary search that tries both ends first: lists and streams change there, so all changes lie on one side of the position.</summary>
    private static long NextProbe(long low, long high, long count) => high == count ? high - 1 : low == 0 ? 0 : (low + high) / 2;

    /// <summary>Copies the key of the record that holds an element, and returns the positions of its elements.</summary>
    private static (long Start, long End) RecordAt(KeyIndex index, long position, PooledBuffer key)
    {
        key.Clear();
        index.TryGetElementAt(position, key, out var place);
        return (position - place.Before, position + place.After + 1);
    }
}
