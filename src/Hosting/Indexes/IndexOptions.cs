namespace RaftKv.Hosting.Indexes;

/// <summary>Options of a new index. The default allows equal values, and distinguishes upper from lower case.</summary>
public readonly record struct IndexOptions
{
    /// <summary>True to refuse a second record with the same values. A record with a null among them is never refused.</summary>
    public bool Unique { get; init; }

    /// <summary>True to compare all texts of the index in lower case, without a culture.</summary>
    public bool IgnoreCase { get; init; }

    /// <summary>Gets the state of the build after each step.</summary>
    public IProgress<IndexDescription>? Progress { get; init; }
}
