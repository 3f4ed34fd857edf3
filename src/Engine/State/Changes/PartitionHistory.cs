using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Changes;

/// <summary>
/// Latest changes of one partition's keys, in memory, in the format of <see cref="ChangedEntries"/>. Used by the applying thread only.
/// </summary>
/// <remarks>
/// Invariant: the history contains every change after <see cref="Since"/>. Only the oldest entries are dropped, and only as a whole
/// (<c>WatchCommandTests</c>).
/// </remarks>
internal sealed class PartitionHistory
{
    /// <summary>Maximum size of one entry's changes; more would not fit one result.</summary>
    private const int MaxEntryBytes = CommandLimits.ResultCeiling - 1024;

    /// <summary>Maximum number of bytes that one read scans, matching or not. Takes about a millisecond.</summary>
    private const int MaxScannedBytes = 4 << 20;

    private const int SmallestChunk = 512, LargestChunk = 64 << 10;

    /// <summary>Maximum number of ranges of skipped revisions. Each restart of all nodes adds one, and no budget counts them.</summary>
    private const int MaxSkipped = 16;

    private readonly HistoryBudget _budget;
    private readonly List<Chunk> _chunks = [];

    // A dropped chunk, reused without its memory, so that constant writes do not allocate.
    private Chunk? _spare;
    private (ulong First, ulong End)[] _skipped = [];

    public PartitionHistory(HistoryBudget budget, ulong since)
    {
        (_budget, Since) = (budget, since);
        budget.Add(this);
    }

    /// <summary>Position in the list of <see cref="HistoryBudget"/>.</summary>
    public int Place { get; set; }

    /// <summary>Memory in use, in bytes.</summary>
    public long Bytes { get; private set; }

    /// <summary>Revision after which the changes are known.</summary>
    public ulong Since { get; private set; }

    /// <summary>Appends the changes of an entry. Without memory for them, the history restarts after this entry.</summary>
    public void Append(ulong revision, ReadOnlySpan<byte> changes)
    {
        var size = changes.Length + ChangedEntries.HeadSize;
        if (size > MaxEntryBytes || !TryMakeRoom(size))
        {
            RestartAfter(revision);
            return;
        }

        var chunk = _chunks[^1];
        ChangedEntries.Write(chunk.Bytes, revision, changes);
        ProcessorCache.PrefetchAfter(chunk.Bytes.Span[^size..]);
        chunk.Last = revision;
    }

    /// <summary>Notes that the partition has never had the revisions from the first one until before the end.</summary>
    /// <remarks>The two oldest ranges are merged if there are too many. Watches are then refused between them too.</remarks>
    public void Skip(ulong first, ulong end)
    {
        _skipped = [.. _skipped.Where(s => s.End > Since), (first, end)];
        if (_skipped is { Length: > MaxSkipped } and [var oldest, var next, .. var rest])
            _skipped = [(Math.Min(oldest.First, next.First), Math.Max(oldest.End, next.End)), .. rest];
    }

    public bool WasSkipped(ulong revision)
    {
        foreach (var (first, end) in _skipped)
        {
            if (first <= revision && revision < end)
                return true;
        }

        return false;
    }

    /// <summary>Drops all changes and starts again after a revision.</summary>
    public void RestartAfter(ulong revision)
    {
        Sometimes.Reached(Sometimes.ChangeTooLargeToTell);
        BeginAfter(revision);
    }

    /// <summary>Drops all changes up to a revision, which is the latest.</summary>
    public void BeginAfter(ulong revision)
    {
        Clear();
        Since = revision;
    }

    /// <summary>
    /// Appends the changes after a revision that pass the filter: at least one entry, then as many as fit <paramref name="maxBytes"/>.
    /// </summary>
    /// <returns>Revision up to which the result is complete; <paramref name="current"/> if nothing is left.</returns>
    public ulong Read(ulong from, ulong current, in ChangeFilter filter, uint maxBytes, PooledBuffer into)
    {
        var (start, lookedAt, through) = (into.Length, 0L, from);
        for (var i = FindChunk(from); i < _chunks.Count; i++)
        {
            for (var entries = new ChangedEntries(_chunks[i].Bytes.Span); entries.MoveNext();)
            {
                if (entries.Revision <= from)
                    continue;
                if (lookedAt > MaxScannedBytes || (into.Length > start && into.Length - start + (long)entries.Changes.Length > maxBytes))
                    return through;
                filter.Write(entries.Revision, entries.Changes, into);
                through = entries.Revision;
                lookedAt += entries.Changes.Length + ChangedEntries.HeadSize;
            }
        }

        return current;
    }

    /// <summary>False if no change after a revision passes the filter. True also if changes are missing, or the search runs out of bytes.</summary>
    public bool MayHaveChanged(ulong from, in ChangeFilter filter, ref long bytesLeft)
    {
        for (var i = FindChunk(from); i < _chunks.Count; i++)
        {
            if ((bytesLeft -= _chunks[i].Bytes.Length) < 0)
                return true;
            for (var entries = new ChangedEntries(_chunks[i].Bytes.Span); entries.MoveNext();)
            {
                for (var keys = new ChangedKeys(entries.Changes); entries.Revision > from && keys.MoveNext();)
                {
                    if (filter.Passes(keys.Kind, keys.Key))
                        return true;
                }
            }
        }

        return from < Since;
    }

    /// <summary>
    /// Appends the newest entries, as many as fit <paramref name="maxBytes"/>. Returns the revision after which they start.
    /// Two entries without changes, before the others, are the bounds of skipped revisions.
    /// </summary>
    public ulong ReadNewest(uint maxBytes, PooledBuffer into)
    {
        foreach (var skipped in _skipped)
        {
            ChangedEntries.Write(into, skipped.First, []);
            ChangedEntries.Write(into, skipped.End, []);
        }

        var (first, excess) = (_chunks.Count, -(long)maxBytes);
        while (first > 0 && excess < 0)
            excess += _chunks[--first].Bytes.Length;
        var since = first == 0 ? Since : _chunks[first - 1].Last;
        for (var i = first; i < _chunks.Count; i++)
        {
            // Only the oldest chunk can have entries that do not fit.
            var bytes = _chunks[i].Bytes.Span;
            for (var entries = new ChangedEntries(bytes); excess > 0 && entries.MoveNext(); since = entries.Revision)
            {
                var size = ChangedEntries.HeadSize + entries.Changes.Length;
                bytes = bytes[size..];
                excess -= size;
            }

            into.Write(bytes);
        }

        return since;
    }

    /// <summary>
    /// Writes <see cref="Since"/> (8), the number of skipped ranges (4) and their bounds (8 each), the number of chunks (4), and for each its last
    /// revision (8), its length (4) and its <see cref="ChangedEntries"/>.
    /// </summary>
    public void WriteTo(BinaryWriter writer)
    {
        writer.Write(Since);
        writer.Write(_skipped.Length);
        foreach (var (first, end) in _skipped)
        {
            writer.Write(first);
            writer.Write(end);
        }

        writer.Write(_chunks.Count);
        foreach (var chunk in _chunks)
        {
            writer.Write(chunk.Last);
            writer.Write(chunk.Bytes.Length);
            writer.Write(chunk.Bytes.Span);
        }
    }

    /// <summary>Fills an empty history with the bytes of <see cref="WriteTo"/>, as far as the budget allows.</summary>
    public void ReadFrom(BinaryReader reader)
    {
        Since = reader.ReadUInt64();
        _skipped = new (ulong, ulong)[reader.ReadInt32()];
        for (var i = 0; i < _skipped.Length; i++)
            _skipped[i] = (reader.ReadUInt64(), reader.ReadUInt64());
        using var dropped = new PooledBuffer();
        for (var left = reader.ReadInt32(); left > 0; left--)
        {
            var (last, length) = (reader.ReadUInt64(), reader.ReadInt32());
            if (TryMakeRoom(length))
            {
                _chunks[^1].Last = last;
                reader.BaseStream.ReadExactly(_chunks[^1].Bytes.GetSpan(length)[..length]);
                _chunks[^1].Bytes.Advance(length);
                continue;
            }

            reader.BaseStream.ReadExactly(dropped.GetSpan(length)[..length]);
            RestartAfter(last);
        }
    }

    /// <summary>Drops all changes and releases their memory.</summary>
    public void Clear()
    {
        while (_chunks.Count > 0)
            DropOldest();
    }

    /// <summary>Ends the history and leaves the budget.</summary>
    public void Release()
    {
        Clear();
        _budget.Remove(this);
    }

    /// <summary>Returns the first chunk with changes after a revision.</summary>
    private int FindChunk(ulong from)
    {
        var (low, high) = (0, _chunks.Count);
        while (low < high)
        {
            var middle = (low + high) / 2;
            if (_chunks[middle].Last <= from)
                low = middle + 1;
            else
                high = middle;
        }

        return low;
    }

    private bool TryMakeRoom(int size)
    {
        if (_chunks.Count > 0 && _chunks[^1].Bytes is var last && last.Capacity - last.Length >= size)
            return true;
        // Partitions that rarely change use small chunks: there may be thousands of them.
        var chunk = _spare ?? new Chunk();
        _spare = null;
        chunk.Bytes.GetSpan(Math.Max(size, (int)Math.Clamp(Bytes / 4, SmallestChunk, LargestChunk)));
        if (!_budget.TryReserve(this, chunk.Bytes.Capacity))
        {
            chunk.Bytes.Dispose();
            return false;
        }

        Bytes += chunk.Bytes.Capacity;
        _chunks.Add(chunk);
        return true;
    }

    public void DropOldest()
    {
        var oldest = _chunks[0];
        _chunks.RemoveAt(0);
        Since = oldest.Last;
        Bytes -= oldest.Bytes.Capacity;
        _budget.Release(oldest.Bytes.Capacity);
        oldest.Bytes.Dispose();
        _spare = oldest;
    }

    private sealed class Chunk
    {
        public PooledBuffer Bytes { get; } = new();

        /// <summary>Revision of the chunk's last entry.</summary>
        public ulong Last { get; set; }
    }
}
