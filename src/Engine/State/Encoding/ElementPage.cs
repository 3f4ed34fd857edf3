namespace RaftKv.Engine.State.Encoding;

/// <summary>Selects elements of a collection, in the order of their names.</summary>
public readonly ref struct ElementPage
{
    /// <summary>All elements with their values. A command that cannot read so many ends as LimitExceeded.</summary>
    public static ElementPage All => new() { MaxCount = uint.MaxValue, MaxBytes = uint.MaxValue };

    /// <summary>Beginning of all names.</summary>
    public ReadOnlySpan<byte> Prefix { get; init; }

    /// <summary>The first name, or the last one of the previous page.</summary>
    public ReadOnlySpan<byte> From { get; init; }

    /// <summary>True if the element <see cref="From"/> is left out.</summary>
    public bool Exclusive { get; init; }

    /// <summary>True for empty values. They are not read then.</summary>
    public bool NamesOnly { get; init; }

    /// <summary>Number of elements after which the page of a large collection ends.</summary>
    public uint MaxCount { get; init; }

    /// <summary>Bytes after which it ends.</summary>
    public uint MaxBytes { get; init; }
}
