namespace RaftKv.Hosting.Backup;

/// <summary>Steps of a restore.</summary>
public enum RestoreStep
{
    /// <summary>The groups receive the records of the backup.</summary>
    Loading = 0,

    /// <summary>The records in the groups are compared with the backup.</summary>
    Comparing = 1,

    /// <summary>The tenants appear.</summary>
    Completing = 2,
}

/// <summary>Progress of a restore.</summary>
public sealed class RestoreProgress
{
    /// <summary>The present step.</summary>
    public RestoreStep Step { get; init; }

    /// <summary>Number of keys that have been loaded.</summary>
    public long Keys { get; init; }

    /// <summary>Bytes of keys and values that have been loaded.</summary>
    public long Bytes { get; init; }

    /// <summary>Approximate bytes of keys and values that the restore will load.</summary>
    public long TotalBytes { get; init; }

    /// <summary>Why the restore waits, for example because a disk is full; null while it goes on.</summary>
    public string? Obstacle { get; init; }
}
