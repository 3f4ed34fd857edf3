namespace RaftKv.Hosting;

/// <summary>One page of a collection, as bytes.</summary>
/// <param name="Entry">Kind, revision and expiry of the key.</param>
/// <param name="Count">Number of elements in the whole collection.</param>
/// <param name="Bytes">Bytes that the whole collection counts against a quota.</param>
/// <param name="Elements">Elements of the page.</param>
/// <param name="Next">Place of the next page: the kind (1), and the stored name of the last element. Null if no more elements follow.</param>
internal sealed record ListedElements(Entry Entry, long Count, long Bytes, IReadOnlyList<ListedElement> Elements, byte[]? Next)
{
    /// <summary>A page ends with the element that reaches this number of bytes.</summary>
    public const int PageBytes = 256 << 10;

    /// <summary>The error for a place that no page has named.</summary>
    public const string UnknownPlace = "The parameter 'after' must be the 'next' of the previous page.";
}
