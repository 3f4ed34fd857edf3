using RaftKv.Engine;

namespace RaftKv.Hosting;

/// <summary>Options of a scan. The default returns keys and values. Each page is a linearizable read.</summary>
public readonly record struct ScanOptions
{
    internal const int DefaultPageSize = 1_000;
    private const int MaxPageSize = 100_000;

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

    /// <summary>True if the scan lists the entry. A caller that expects values would take a collection for an empty one.</summary>
    internal bool Includes(KeyEntry entry) => KeysOnly || IncludeCollections || entry.Entry.Kind == KeyKind.Value;
}
