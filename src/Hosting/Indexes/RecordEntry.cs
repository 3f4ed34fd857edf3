namespace RaftKv.Hosting.Indexes;

/// <summary>A record of a <see cref="RecordSet{T}"/> with its key.</summary>
/// <typeparam name="T">Type of the record.</typeparam>
public sealed class RecordEntry<T>
{
    /// <summary>The key, without the prefix of the set.</summary>
    public required string Key { get; init; }

    /// <inheritdoc cref="Entry{T}.Value"/>
    public required T Value { get; init; }

    /// <inheritdoc cref="Entry{T}.Revision"/>
    public ulong Revision { get; init; }

    /// <inheritdoc cref="Entry{T}.ExpiresAt"/>
    public DateTimeOffset? ExpiresAt { get; init; }
}
