using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Transactions;

/// <summary>
/// Ranges of keys in bounded memory. The set widens long bounds and joins surplus ranges, which can cause an unnecessary wait, but no failed
/// condition. Encoded as partition (4), start and end (each length, bytes) for each range.
/// </summary>
/// <remarks>Invariant: the set covers every key that was added (<c>RangeSetTests</c>).</remarks>
internal sealed class RangeSet
{
    /// <summary>A range beyond this number is joined with a neighbour in its partition. Both limits are constants of the format.</summary>
    private const int MaxSeparate = 256, MaxBoundBytes = 256;

    private readonly List<HeldRange> _ranges = [];

    /// <summary>The ranges, ordered by partition and start.</summary>
    public IReadOnlyList<HeldRange> Ranges => _ranges;

    public static RangeSet Read(ReadOnlySpan<byte> bytes)
    {
        var set = new RangeSet();
        for (var reader = new ByteReader(bytes); !reader.AtEnd;)
        {
            var isWhole = reader.TryReadUInt32(out var partition) & reader.TryReadBytes(out var from) & reader.TryReadBytes(out var end);
            Invariant.That(isWhole, "the ranges of a vote are damaged");
            set._ranges.Add(new HeldRange(partition, from.ToArray(), end.ToArray()));
        }

        return set;
    }

    /// <summary>Appends the set as one field (length, bytes).</summary>
    public void Write(PooledBuffer into)
    {
        using var bytes = new PooledBuffer();
        foreach (var range in _ranges)
        {
            bytes.WriteUInt32(range.Partition);
            bytes.WriteBytes(range.From);
            bytes.WriteBytes(range.End);
        }

        into.WriteBytes(bytes.Span);
    }

    public void Add(uint partition, ReadOnlySpan<byte> key)
    {
        Span<byte> next = stackalloc byte[Math.Min(key.Length, MaxBoundBytes) + 1];
        key[..(next.Length - 1)].CopyTo(next);
        next[^1] = 0;
        Add(partition, key, next);
    }

    public void Add(uint partition, ReadOnlySpan<byte> from, ReadOnlySpan<byte> end)
    {
        var start = from[..Math.Min(from.Length, MaxBoundBytes)];
        var (place, high) = (0, _ranges.Count);
        while (place < high)
        {
            var middle = (place + high) / 2;
            (place, high) = _ranges[middle].BeginsAfter(partition, start) ? (place, middle) : (middle + 1, high);
        }

        var isFull = _ranges.Count >= MaxSeparate;
        if (isFull && place > 0 && _ranges[place - 1].Partition == partition)
            _ranges[place - 1] = Extend(_ranges[place - 1], end);
        else if (isFull && place < _ranges.Count && _ranges[place].Partition == partition)
            _ranges[place] = Extend(_ranges[place], end) with { From = start.ToArray() };
        else
            _ranges.Insert(place, new HeldRange(partition, start.ToArray(), Shorten(end)));
    }

    public bool Overlaps(RangeSet? other)
    {
        for (var (i, j) = (0, 0); other is not null && i < _ranges.Count && j < other._ranges.Count;)
        {
            var (own, theirs) = (_ranges[i], other._ranges[j]);
            if (own.EndsBefore(theirs.Partition, theirs.From))
                i++;
            else if (theirs.EndsBefore(own.Partition, own.From))
                j++;
            else
                return true;
        }

        return false;
    }

    private static HeldRange Extend(HeldRange range, ReadOnlySpan<byte> end) =>
        range.End.Length > 0 && HeldRange.IsBeforeEnd(range.End, end) ? range with { End = Shorten(end) } : range;

    /// <summary>Returns the least end within the limit that is not before the given one.</summary>
    private static byte[] Shorten(ReadOnlySpan<byte> end)
    {
        if (end.Length <= MaxBoundBytes)
            return end.ToArray();
        var later = end[..MaxBoundBytes].TrimEnd(byte.MaxValue).ToArray();
        if (later.Length > 0)
            later[^1]++;
        return later;
    }
}
