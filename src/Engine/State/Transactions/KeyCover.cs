using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Transactions;

/// <summary>
/// A few short intervals that contain a set of keys, and perhaps more keys. They compare only the first <see cref="MaxKeyBytes"/> bytes.
/// Encoded: number of intervals (1), then the first and the last key of each (length, bytes), in ascending order.
/// </summary>
public sealed class KeyCover
{
    public const int MaxIntervals = 16, MaxKeyBytes = 128;

    private static readonly Comparer<byte[]> Order = Comparer<byte[]>.Create(static (a, b) => a.AsSpan().SequenceCompareTo(b));

    private readonly List<(byte[] First, byte[] Last)> _intervals;

    private KeyCover(List<(byte[] First, byte[] Last)> intervals) => _intervals = intervals;

    /// <summary>The last key of an interval without an end.</summary>
    public static ReadOnlyMemory<byte> NoEnd { get; } = Enumerable.Repeat(byte.MaxValue, MaxKeyBytes).ToArray();

    /// <summary>Number of intervals.</summary>
    public int Count => _intervals.Count;

    /// <summary>Covers intervals in any order. If there are too many, the neighbours with the longest common prefixes are joined.</summary>
    public static KeyCover Of(IEnumerable<(ReadOnlyMemory<byte> First, ReadOnlyMemory<byte> Last)> intervals)
    {
        var apart = new List<(byte[] First, byte[] Last)>();
        var shortened = intervals.Select(static i => (First: Shorten(i.First.Span).ToArray(), Last: Shorten(i.Last.Span).ToArray()));
        foreach (var next in shortened.Where(static i => Order.Compare(i.First, i.Last) <= 0).OrderBy(static i => i.First, Order))
        {
            if (apart.Count == 0 || Order.Compare(apart[^1].Last, next.First) < 0)
                apart.Add(next);
            else if (Order.Compare(apart[^1].Last, next.Last) < 0)
                apart[^1] = (apart[^1].First, next.Last);
        }

        if (apart.Count <= MaxIntervals)
            return new KeyCover(apart);
        var gaps = Enumerable.Range(1, apart.Count - 1).OrderBy(i => apart[i - 1].Last.AsSpan().CommonPrefixLength(apart[i].First))
            .Take(MaxIntervals - 1).Order().ToList();
        return new KeyCover([.. gaps.Prepend(0).Zip(gaps.Append(apart.Count), (start, end) => (apart[start].First, apart[end - 1].Last))]);
    }

    /// <summary>Returns null if the bytes are malformed.</summary>
    public static KeyCover? Read(ref ByteReader reader)
    {
        if (!reader.TryReadByte(out var count) || count > MaxIntervals)
            return null;
        var intervals = new List<(byte[] First, byte[] Last)>(count);
        for (var i = 0; i < count; i++)
        {
            if (!reader.TryReadBytes(out var first) || !reader.TryReadBytes(out var last) || Math.Max(first.Length, last.Length) > MaxKeyBytes
                || first.SequenceCompareTo(last) > 0 || (i > 0 && first.SequenceCompareTo(intervals[^1].Last) <= 0))
                return null;
            intervals.Add((first.ToArray(), last.ToArray()));
        }

        return new KeyCover(intervals);
    }

    public void Write(PooledBuffer into)
    {
        into.WriteByte((byte)_intervals.Count);
        foreach (var (first, last) in _intervals)
        {
            into.WriteBytes(first);
            into.WriteBytes(last);
        }
    }

    public bool Overlaps(ReadOnlySpan<byte> first, ReadOnlySpan<byte> last)
    {
        foreach (var interval in _intervals)
        {
            if (Shorten(first).SequenceCompareTo(interval.Last) <= 0)
                return Shorten(last).SequenceCompareTo(interval.First) >= 0;
        }

        return false;
    }

    public bool Overlaps(KeyCover other)
    {
        for (int i = 0, j = 0; i < _intervals.Count && j < other._intervals.Count;)
        {
            if (Order.Compare(_intervals[i].Last, other._intervals[j].First) < 0)
                i++;
            else if (Order.Compare(other._intervals[j].Last, _intervals[i].First) < 0)
                j++;
            else
                return true;
        }

        return false;
    }

    private static ReadOnlySpan<byte> Shorten(ReadOnlySpan<byte> key) => key[..Math.Min(key.Length, MaxKeyBytes)];
}
