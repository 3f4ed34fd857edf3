namespace RaftKv.Hosting;

/// <summary>The next items of a range, and the place at which the range continues.</summary>
/// <typeparam name="T">Type of the items.</typeparam>
public sealed class RangePage<T>
{
    /// <summary>The items, in the order of the scan.</summary>
    public IReadOnlyList<T> Items { get; init; } = [];

    /// <summary>
    /// Value of <see cref="ScanOptions.Continuation"/> for the next page; null if this page is the last. It is safe in a URL, valid on every
    /// node, and never expires. It reveals the key of the last item.
    /// </summary>
    public string? Continuation { get; init; }
}
