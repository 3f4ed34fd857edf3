namespace RaftKv.Hosting.Transactions;

/// <summary>The part of each record that a transaction learns from a range.</summary>
internal enum RangeDetail
{
    /// <summary>Only the key, so a new value is no conflict.</summary>
    Keys,
    Headers,
    Values,
}

/// <summary>Identifies a read of a range. Equal queries of one attempt share their records.</summary>
internal readonly record struct RangeQuery(KeyRange Range, RangeDetail Detail, bool HasCollections, bool IsReverse)
{
    /// <summary>Compares keys in the order of the scan.</summary>
    public int Compare(ReadOnlyMemory<byte> one, ReadOnlyMemory<byte> other) =>
        IsReverse ? other.Span.SequenceCompareTo(one.Span) : one.Span.SequenceCompareTo(other.Span);

    /// <summary>Returns the part that the scan lists after a key; the whole range for null.</summary>
    public KeyRange After(ReadOnlyMemory<byte>? key) => key is { } last ? Range.After(last.Span, IsReverse) : Range;

    /// <summary>Returns the part that the scan lists up to a key, inclusive.</summary>
    public KeyRange Through(ReadOnlyMemory<byte> key) => IsReverse ? KeyRange.Between(key, Range.End)
        : After(key) is { IsEmpty: false } rest ? KeyRange.Between(Range.From, rest.From) : Range;
}
