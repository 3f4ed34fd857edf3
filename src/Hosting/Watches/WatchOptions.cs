namespace RaftKv.Hosting.Watches;

/// <summary>Options of a watch. The default watches from now on.</summary>
public readonly record struct WatchOptions
{
    /// <summary>Position after which the watch starts: <see cref="ChangeBatch.Position"/>. Defaults to null: now.</summary>
    public string? From { get; init; }

    /// <summary>True to watch a single key. False to watch all keys with the prefix.</summary>
    public bool IsKey { get; init; }

    /// <summary>True to get <see cref="Change.Events"/>, and every change of a key in a batch instead of the last one.</summary>
    internal bool HasEvents { get; init; }

    /// <summary>True to read only the partition of the single key. No watch can continue from the positions of such a watch.</summary>
    internal bool SkipsOtherPartitions { get; init; }
}
