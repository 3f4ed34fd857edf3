namespace RaftKv.Hosting;

/// <summary>One page of a collection, as bytes.</summary>
/// <param name="Entry">Kind, revision and expiry of the key.</param>
/// <param name="Count">Number of elements in the whole collection.</param>
/// <param name="Bytes">Bytes that the whole collection counts against a quota.</param>
/// <param name="Elements">Elements of the page.</param>
/// <param name="HasMore">True if more elements follow.</param>
internal sealed record ListedElements(Entry Entry, long Count, long Bytes, IReadOnlyList<(byte[] Name, byte[] Value)> Elements, bool HasMore)
{
    /// <summary>A page ends with the element that reaches this number of bytes.</summary>
    public const int PageBytes = 256 << 10;
}
