namespace RaftKv.Hosting.Collections;

/// <summary>A <see cref="Range"/> as the commands name it. Both ends are included, and -1 is the last element.</summary>
internal readonly record struct Places(long Start, long Stop)
{
    private static Places None => new(1, 0);

    /// <summary>Null stands for all elements.</summary>
    public static Places Of(Range? range)
    {
        var (start, end) = (range?.Start ?? Index.Start, range?.End ?? Index.End);
        return start.Equals(Index.End) || end.Equals(Index.Start) ? None : new(OffsetOf(start), OffsetOf(end) - 1);
    }

    public static Places Of(Index index) => index.Equals(Index.End) ? None : new(OffsetOf(index), OffsetOf(index));

    /// <summary>
    /// Returns the most elements that a scan lists of a collection with so many. A range whose end counts from the last element has no limit:
    /// an element that is added between two pages must not displace another.
    /// </summary>
    public long LimitFor(long count) => Stop < 0 ? long.MaxValue : Stop + 1 - (Start < 0 ? Math.Max(Start + count, 0) : Start);

    private static long OffsetOf(Index index) => index.IsFromEnd ? -index.Value : index.Value;
}
