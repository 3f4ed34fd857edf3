namespace RaftKv.Hosting.Indexes;

/// <summary>The stored definition of an index, and the state of its build.</summary>
public sealed class IndexDescription
{
    /// <summary>Prefix of the records.</summary>
    public required string Prefix { get; init; }

    /// <summary>Name of the index.</summary>
    public required string Name { get; init; }

    /// <summary>The properties with their names in JSON, such as <c>address.city</c>.</summary>
    public IReadOnlyList<string> Properties { get; init; } = [];

    /// <inheritdoc cref="IndexOptions.Unique"/>
    public bool Unique { get; init; }

    /// <inheritdoc cref="IndexOptions.IgnoreCase"/>
    public bool IgnoreCase { get; init; }

    /// <summary>True if the index answers reads.</summary>
    public bool IsReady { get; init; }

    /// <summary>Number of records that the build has passed. Later writes do not change it.</summary>
    public long IndexedRecords { get; init; }

    /// <summary>Up to 100 duplicates that the build has found. They keep the index from becoming ready.</summary>
    public IReadOnlyList<IndexDuplicate> Duplicates { get; init; } = [];
}
