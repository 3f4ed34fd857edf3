namespace RaftKv.Engine.Store;

/// <summary>
/// Type of a record's value, stored in the record's header. Persisted in 4 bits: 0 to 15. Numbers never change. Each kind in use has a row
/// in <c>ValueKindTable</c>.
/// </summary>
public enum ValueKind : byte
{
    /// <summary>Bytes. Some commands treat them as text or as a number.</summary>
    Bytes = 0,

    /// <summary>Fields with values.</summary>
    Hash = 1,

    /// <summary>A sequence of values.</summary>
    List = 2,

    /// <summary>Different members.</summary>
    Set = 3,

    /// <summary>Different members, ordered by score.</summary>
    SortedSet = 4,

    /// <summary>A lock, with its holder and the waiting requests.</summary>
    Lock = 5,

    /// <summary>A log of entries, with its consumer groups.</summary>
    Stream = 6,

    /// <summary>The messages of a work queue, with their leases.</summary>
    Queue = 7,

    /// <summary>Neighbouring elements of a large collection: see <see cref="RunHead"/>. No key has this kind, so it has no row.</summary>
    Run = 8,
}
