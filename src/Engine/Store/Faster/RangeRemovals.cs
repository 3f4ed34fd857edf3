using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Store.Keys;

namespace RaftKv.Engine.Store.Faster;

/// <summary>Removes ranges of records for one entry, and can undo that until the entry is complete. A removal writes nothing to the log.</summary>
/// <remarks>Invariant: an undo also restores the records of keys that the entry has written again (RangeRemovalTests).</remarks>
internal sealed class RangeRemovals(FasterStateStore store)
{
    // Keys that the entry has added to a space after a removal. A start would take their new records for the valid ones.
    private readonly Dictionary<StoreSpace, KeyIndex> _written = [];

    /// <inheritdoc cref="IGroupState.RemoveRange"/>
    public Action Remove(StoreSpace space, long first, long count)
    {
        store.ThrowIfFailed();
        Invariant.That(space.Expiries.Count == 0 && first >= 0 && count > 0 && first + count <= space.Keys.Count,
            $"{count} records from position {first} of {space.Name} cannot be removed as a range");
        var range = new RemovedRange(BoundBefore(space.Keys, first), BoundBefore(space.Keys, first + count), store.TailAddress);
        using var change = ChangeCount.Begin(ref space.Keys.Changes);
        var leaves = space.RemoveRange(first, count);
        var forgetRange = space.Removed.Add(range, space.Keys);
        _written.TryAdd(space, new KeyIndex());
        return () =>
        {
            forgetRange();
            foreach (var leaf in leaves)
                Restore(space, leaf);
        };
    }

    /// <summary>Call it before the entry writes a record.</summary>
    public void OnWriting(StoreSpace space, ReadOnlySpan<byte> key)
    {
        if (_written.TryGetValue(space, out var written) && !space.Keys.TryGet(key, out _))
            written.Set(key, default, out _);
    }

    /// <summary>Returns a short key that separates the keys before a position from the others. Whole keys would make manifests long.</summary>
    private static byte[] BoundBefore(KeyIndex keys, long position)
    {
        using var previous = new PooledBuffer();
        using var next = new PooledBuffer();
        if (!keys.TryGetAt(position - 1, previous))
            return [];
        if (keys.TryGetAt(position, next))
            return next.Span[..(previous.Span.CommonPrefixLength(next.Span) + 1)].ToArray();
        var index = previous.Span.IndexOfAnyExcept(byte.MaxValue);
        return [.. index < 0 ? previous.Span : previous.Span[..index], byte.MaxValue];
    }

    private void WriteAgain(StoreSpace space, ReadOnlySpan<byte> key, long address)
    {
        using var value = new PooledBuffer();
        var header = store.ReadAt(address, value);
        store.PutRecord(space, key, header, value.Span, hadExpiry: false);
    }

    private void Restore(StoreSpace space, IndexLeaf leaf)
    {
        var written = _written[space];
        byte[]? buffer = null;
        for (var i = 0; i < leaf.Count; i++)
        {
            var entry = leaf.EntryAt(i);
            var key = leaf.KeyAt(i, ref buffer);
            space.Set(key, entry);
            store.Resident.OnMoved(space.Incarnation, key, entry.Address);
            store.Sweeper?.OnKeyRestored(space, key);
            if (written.TryGet(key, out _))
                WriteAgain(space, key, entry.Address);
        }
    }
}
