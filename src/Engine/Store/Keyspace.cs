namespace RaftKv.Engine.Store;

/// <summary>Separates the keys of users from the engine's own records. Persisted: numbers never change.</summary>
public enum Keyspace : byte
{
    /// <summary>Records of the group, in partition 0 only: client sessions, configuration and skipped entries.</summary>
    System = 0,

    /// <summary>Keys of users.</summary>
    User = 1,

    /// <summary>Elements of large collections.</summary>
    Elements = 2,

    /// <summary>Properties of a partition: its limits, and the offset between its revisions and the log index.</summary>
    Partition = 3,

    /// <summary>
    /// The user keys that changed while their partition is moved to another group, without values. The revision is
    /// the index of the last entry that changed the key.
    /// </summary>
    Changes = 4,

    /// <summary>Records of a partition that a transaction has prepared.</summary>
    Prepared = 5,

    /// <summary>Committed transactions whose groups must still be informed, in partition 0 only.</summary>
    Decisions = 6,

    /// <summary>The large collections to which keys refer.</summary>
    Collections = 7,

    /// <summary>Large collections to which no key refers, until their elements are removed.</summary>
    Garbage = 8,

    /// <summary>Like <see cref="Changes"/>, for <see cref="Elements"/>.</summary>
    ChangedElements = 9,

    /// <summary>The keys of a partition that are guarded by locks, in one record.</summary>
    Guards = 16,

    /// <summary>Requests that wait for a lock of a partition.</summary>
    Waits = 17,
}
