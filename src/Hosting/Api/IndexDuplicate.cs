namespace RaftKv.Hosting;

/// <summary>Two records with the same values in a unique index.</summary>
public sealed class IndexDuplicate
{
    /// <summary>Maximum number of duplicates that a build or a verification lists.</summary>
    internal const int MaxListed = 100;

    /// <summary>Name of the index.</summary>
    public required string Index { get; init; }

    /// <summary>The value as text, up to 512 characters. Commas separate the values of several properties.</summary>
    public required string Value { get; init; }

    /// <summary>Key of the record that the index has refused, without the prefix.</summary>
    public required string Key { get; init; }

    /// <summary>Key of the record that the index has for the value, without the prefix.</summary>
    public required string OtherKey { get; init; }
}
