using RaftKv.Engine;

namespace RaftKv.Hosting;

/// <summary>Options of a scan. The default returns keys and values. Each page is a linearizable read.</summary>
public readonly record struct ScanOptions
{
    internal const int DefaultPageSize = 1_000;
    private const int MaxPageSize = 100_000;
    private const int DefaultPageLimit = 100;

    /// <summary>True to list the greatest key first. Needs feature level 5.</summary>
    public bool Reverse { get; init; }

    /// <summary>Maximum number of items. Defaults to 0: a scan has no limit, and <c>GetPageAsync</c> returns up to 100.</summary>
    public int Limit { get; init => field = Allowed.AtLeast(value, 0); }

    /// <summary>
    /// The <see cref="RangePage{T}.Continuation"/> of the previous page; null or empty for the first page. It may come from an untrusted caller,
    /// because it never leads outside the range of the call. The call throws an <see cref="ArgumentException"/> if it is malformed.
    /// </summary>
    public string? Continuation { get; init; }

    /// <summary>True to return keys without their values. Such a scan lists collections too, with their <see cref="Entry.Kind"/>.</summary>
    public bool KeysOnly { get; init; }

    /// <summary>True if a scan with values also lists collections, with their <see cref="Entry.Kind"/> and an empty value.</summary>
    public bool IncludeCollections { get; init; }

    /// <summary>Consistency of each page. Defaults to linearizable.</summary>
    public ReadConsistency Consistency { get; init => field = Allowed.If(Enum.IsDefined(value), value, "Linearizable or Stale"); }

    /// <summary>Timeout of each page, above zero. Defaults to the node's <see cref="RaftKvOptions.RequestTimeout"/>.</summary>
    public TimeSpan? Timeout { get; init => field = Allowed.If(value is null || value > TimeSpan.Zero, value, "above 0"); }

    /// <summary>
    /// Maximum number of keys in a page, 1 to 100,000. Defaults to 0: the pages of a partition grow from 10 to 1,000 keys. A page also ends
    /// near 1 MiB.
    /// </summary>
    public int PageSize
    {
        get;
        init => field = Allowed.If(value is >= 0 and <= MaxPageSize, value, $"1 to {MaxPageSize}, or 0 for {DefaultPageSize}");
    }

    /// <summary>Maximum number of items in a <see cref="RangePage{T}"/>. One more is still a valid limit.</summary>
    internal int PageLimit => Limit == 0 ? DefaultPageLimit : Math.Min(Limit, int.MaxValue - 1);

    /// <summary>True if the scan lists the entry. A caller that expects values would take a collection for an empty one.</summary>
    internal bool Includes(KeyEntry entry) => KeysOnly || IncludeCollections || entry.Entry.Kind == KeyKind.Value;
}
