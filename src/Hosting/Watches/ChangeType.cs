namespace RaftKv.Hosting.Watches;

/// <summary>Kind of a change.</summary>
public enum ChangeType
{
    /// <summary>The key got a value or another expiry, or elements of its collection changed.</summary>
    Put = 0,

    /// <summary>The key was removed.</summary>
    Deleted = 1,

    /// <summary>The key expired.</summary>
    Expired = 2,

    /// <summary>
    /// All keys of a partition were removed at once. <see cref="Change.Key"/> is empty. A tenant with several partitions
    /// gets this change once for each.
    /// </summary>
    Cleared = 3,
}
