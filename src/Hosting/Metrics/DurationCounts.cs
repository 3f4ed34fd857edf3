namespace RaftKv.Hosting.Metrics;

/// <summary>
/// Counts durations in buckets, from a microsecond to two minutes. A bucket's bounds differ by at most an eighth. Thread-safe.
/// </summary>
internal sealed class DurationCounts
{
    // The upper bits of a double are its exponent and the beginning of its fraction: 2^3 buckets for each power of two.
    private const int DroppedBits = 52 - 3;
    private const int Buckets = 27 << 3;

    private static readonly long FirstBucket = BitConverter.DoubleToInt64Bits(1e-6) >> DroppedBits;

    private readonly long[] _counts = new long[Buckets];

    public void Add(double seconds) =>
        Interlocked.Increment(ref _counts[Math.Clamp((BitConverter.DoubleToInt64Bits(seconds) >> DroppedBits) - FirstBucket, 0, Buckets - 1)]);

    /// <summary>Adds the counts of another node.</summary>
    public void Add(IReadOnlyList<long> counts)
    {
        for (var i = 0; i < Math.Min(counts.Count, Buckets); i++)
            Interlocked.Add(ref _counts[i], counts[i]);
    }

    /// <summary>Returns the counts of all buckets, and sets them to zero.</summary>
    public long[] Take()
    {
        var taken = new long[Buckets];
        for (var i = 0; i < Buckets; i++)
            taken[i] = Interlocked.Exchange(ref _counts[i], 0);
        return taken;
    }

    /// <summary>Returns the milliseconds within which a part of the requests ended; null without a request.</summary>
    /// <param name="counts">Counts of <see cref="Take"/>.</param>
    /// <param name="part">0.99 for the 99th percentile.</param>
    public static double? Percentile(long[] counts, double part)
    {
        var rest = (long)Math.Ceiling(part * counts.Sum());
        for (var i = 0; i < counts.Length && rest > 0; i++)
        {
            rest -= counts[i];
            if (rest <= 0)
                return Math.Round(1000 * BitConverter.Int64BitsToDouble((FirstBucket + i + 1) << DroppedBits), 4);
        }

        return null;
    }
}
