namespace RaftKv.Engine.Store.Keys;

/// <summary>Records with keys in [From, To) and with addresses below <paramref name="Below"/> are removed.</summary>
internal readonly record struct RemovedRange(byte[] From, byte[] To, long Below);

/// <summary>
/// The ranges of a space that were removed without tombstones. Their records stay in the log and the address cache until the log's begin passes
/// them, so reads by key and recovery ask <see cref="Contains"/>. The shard's thread makes the changes.
/// </summary>
/// <remarks>
/// Invariant: the ranges are in ascending order and do not overlap (RangeRemovalTests).
/// Invariant: a new range absorbs its neighbours up to the next live keys. So the number of ranges follows the live data, not the number of
/// removals (RangeRemovalTests).
/// </remarks>
internal sealed class RemovedRanges(IReadOnlyList<RemovedRange> ranges)
{
    private readonly Lock _gate = new();
    private readonly List<RemovedRange> _ranges = [.. ranges];

    // No range has ever included this address or a higher one.
    private long _end = ranges.Count == 0 ? 0 : ranges.Max(range => range.Below);
    private long _forgottenBelow;

    /// <summary>True if the record of a key at an address is removed. Thread-safe.</summary>
    public bool Contains(ReadOnlySpan<byte> key, long address) => address < Volatile.Read(ref _end) && Search(key, address);

    /// <summary>Adds a range whose keys have just left <paramref name="keys"/>. Returns an action that undoes it.</summary>
    public Action Add(RemovedRange added, KeyIndex keys)
    {
        var gap = keys.CountBelow(added.From);
        var start = FindFirstEndingAfter(added.From);
        var end = start;
        while (start > 0 && IsInGap(_ranges[start - 1].From))
            start--;
        while (end < _ranges.Count && (IsBefore(_ranges[end].From, added.To) || IsInGap(_ranges[end].To)))
            end++;
        var before = _ranges.GetRange(start, end - start);
        List<RemovedRange> after = [added];
        if (before is [var first, ..] && IsBefore(first.From, added.From))
        {
            if (IsInGap(first.From))
                after[0] = added with { From = first.From };
            else
                after.Insert(0, first with { To = added.From });
        }

        if (before is [.., var last] && IsBefore(added.To, last.To))
        {
            if (IsInGap(last.To))
                after[^1] = after[^1] with { To = last.To };
            else
                after.Add(last with { From = added.To });
        }

        Volatile.Write(ref _end, added.Below);
        Replace(start, before.Count, after);
        return () => Replace(start, after.Count, before);

        bool IsInGap(byte[] key) => keys.CountBelow(key) == gap;
    }

    /// <summary>Forgets the ranges whose records the log no longer has, and returns the others. Call it between two entries.</summary>
    public RemovedRange[] KeepFrom(long logBegin)
    {
        lock (_gate)
        {
            _forgottenBelow = logBegin;
            _ranges.RemoveAll(range => range.Below <= logBegin);
            return [.. _ranges];
        }
    }

    private static bool IsBefore(ReadOnlySpan<byte> one, ReadOnlySpan<byte> other) => one.SequenceCompareTo(other) < 0;

    private bool Search(ReadOnlySpan<byte> key, long address)
    {
        lock (_gate)
        {
            // Another thread has read the record just before the log's begin passed it. That thread reads again.
            if (address < _forgottenBelow)
                return true;
            var index = FindFirstEndingAfter(key);
            return index < _ranges.Count && address < _ranges[index].Below && !IsBefore(key, _ranges[index].From);
        }
    }

    private int FindFirstEndingAfter(ReadOnlySpan<byte> key)
    {
        var low = 0;
        for (var high = _ranges.Count; low < high;)
        {
            var middle = (low + high) >>> 1;
            if (IsBefore(key, _ranges[middle].To))
                high = middle;
            else
                low = middle + 1;
        }

        return low;
    }

    private void Replace(int start, int count, List<RemovedRange> instead)
    {
        lock (_gate)
        {
            _ranges.RemoveRange(start, count);
            _ranges.InsertRange(start, instead);
        }
    }
}
