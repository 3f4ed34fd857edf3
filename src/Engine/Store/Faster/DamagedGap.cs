using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Store.Keys;

namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// A part of the store's log that a scan cannot read. The key indexes tell where it ends, and which of its records are live. Compaction passes
/// it when these have been written again or removed.
/// </summary>
/// <remarks>Invariant: compaction drops no live record, also if it is unreadable (DamagedPageTests).</remarks>
internal sealed class DamagedGap
{
    /// <summary>With more lost records, another gap follows.</summary>
    private const int MaxRecords = 256;

    private readonly Queue<Candidate> _live = [];

    /// <summary>Searches frozen key indexes for the gap that begins at an address. Any thread.</summary>
    /// <param name="limit">A boundary between records, at which the gap ends at the latest.</param>
    /// <param name="add">Gets the stored key and value of a record at <paramref name="from"/> of which only a scan needs the damaged part.</param>
    public DamagedGap(
        FasterStateStore store, IReadOnlyList<(StoreSpace Space, IndexNode Keys)> indexes, long from, long limit,
        Action<ReadOnlySpan<byte>, ReadOnlySpan<byte>> add)
    {
        End = limit;
        using var value = new PooledBuffer();
        foreach (var record in FindFirstRecords(indexes, from, limit))
        {
            if (_live.Count < MaxRecords && !TryRead(store, record.Entry.Address, value))
            {
                _live.Enqueue(record);
                continue;
            }

            End = record.Entry.Address;
            if (End == from)
            {
                byte[] key = [.. new byte[Incarnation.Size], .. record.Key];
                record.Space.Incarnation.Write(key);
                add(key, value.Span);
                End += StoreSpace.RecordSize(record.Key.Length, record.Entry.ValueLength);
            }

            break;
        }

        Lost = [.. _live.Select(record => new LostRecord(record.Space.Group, record.Space.Name, record.Key, record.Entry.Kind))];
    }

    /// <summary>The boundary between records at which a scan continues. It is behind the gap's start.</summary>
    public long End { get; }

    /// <summary>The unreadable records that were live when the indexes were frozen.</summary>
    public IReadOnlyList<LostRecord> Lost { get; }

    /// <summary>For the shard's thread.</summary>
    public bool HasLiveRecords(FasterStateStore store)
    {
        while (_live.TryPeek(out var record) && !IsLive(record))
            _live.Dequeue();
        return _live.Count > 0;

        bool IsLive(Candidate record) =>
            store.Spaces.ContainsKey(record.Space.Incarnation) && record.Space.Keys.TryGet(record.Key, out var entry)
            && entry.Address == record.Entry.Address;
    }

    private static IEnumerable<Candidate> FindFirstRecords(IReadOnlyList<(StoreSpace Space, IndexNode Keys)> indexes, long from, long limit)
    {
        // The highest address leaves first.
        var first = new PriorityQueue<Candidate, long>();
        foreach (var (space, keys) in indexes)
        {
            for (var cursor = new KeyIndex.Cursor(keys); cursor.IsValid; cursor.Next())
            {
                if (cursor.Entry is var entry && (entry.Address < from || entry.Address >= limit))
                    continue;
                first.Enqueue(new(space, cursor.Key.ToArray(), entry), -entry.Address);
                if (first.Count > MaxRecords + 1)
                    limit = first.Dequeue().Entry.Address;
            }
        }

        return first.UnorderedItems.Select(item => item.Element).OrderBy(record => record.Entry.Address);
    }

    /// <summary>Reads the header and the value of a record.</summary>
    private static bool TryRead(FasterStateStore store, long address, PooledBuffer into)
    {
        try
        {
            into.SetLength(RecordHeader.Size);
            var header = store.ReadAt(address, into);
            header.Write(into.WritableSpan);
            return true;
        }
        catch (UnreadableRecordException)
        {
            return false;
        }
    }

    private sealed record Candidate(StoreSpace Space, byte[] Key, IndexEntry Entry);
}
