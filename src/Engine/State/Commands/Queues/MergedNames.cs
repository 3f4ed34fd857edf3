namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>Finds positions in the merge of sorted sequences of names by binary searches. Neighbouring positions need no search.</summary>
/// <remarks>Invariant: sequences that are not sorted give wrong elements, but no exception (<c>QueueCommandTests</c>).</remarks>
internal sealed class MergedNames(params MergedNames.Source[] sources)
{
    // For each source, the number of its elements before the last position.
    private readonly long[] _next = new long[sources.Length];

    public long CountBelow(byte[] name) => sources.Sum(source => source.CountBelow(name));

    public byte[]? GetAt(long position)
    {
        var step = position - _next.Sum();
        if (step is 1 or -1 && FindNeighbour(isBefore: step < 0) is >= 0 and var passed)
            _next[passed] += step;
        else if (step != 0)
            Seek(position);
        return FindNeighbour(isBefore: false) is >= 0 and var first ? sources[first][_next[first]] : null;
    }

    private static int Compare(byte[] a, byte[] b) => a.AsSpan().SequenceCompareTo(b);

    /// <summary>The last source gets the rest of the position, so it needs no search by index.</summary>
    private void Seek(long position)
    {
        foreach (var (i, source) in sources[..^1].Index())
            _next[i] = source.CountWhile(at => at + sources.Sum(other => other == source ? 0 : other.CountBelow(source[at])) < position);
        _next[^1] = position - _next[..^1].Sum();
    }

    /// <summary>Returns the source that has the element at the last position, or the one before it; -1 if there is none.</summary>
    private int FindNeighbour(bool isBefore)
    {
        var (best, name) = (-1, default(byte[]));
        for (var i = 0; i < sources.Length; i++)
        {
            var at = _next[i] - (isBefore ? 1 : 0);
            if (at >= 0 && at < sources[i].Count && (name is null || (Compare(sources[i][at], name) > 0) == isBefore))
                (best, name) = (i, sources[i][at]);
        }

        return best;
    }

    /// <summary>A sorted sequence. It reads each name once.</summary>
    internal sealed class Source(long count, Func<long, byte[]> read, Func<byte[], long>? countBelow = null)
    {
        private readonly Dictionary<long, byte[]> _known = [];

        public long Count => count;

        public byte[] this[long index] => _known.TryGetValue(index, out var known) ? known : _known[index] = read(index);

        public long CountBelow(byte[] name) => Math.Clamp(countBelow?.Invoke(name) ?? CountWhile(at => Compare(this[at], name) < 0), 0, count);

        public long CountWhile(Func<long, bool> isBelow)
        {
            var (low, high) = (0L, count);
            while (low < high)
            {
                var middle = low + ((high - low) / 2);
                (low, high) = isBelow(middle) ? (middle + 1, high) : (low, middle);
            }

            return low;
        }
    }
}
