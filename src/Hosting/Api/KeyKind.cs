namespace RaftKv.Hosting;

/// <summary>Kind of a key. Later versions add further collections.</summary>
public enum KeyKind
{
    /// <summary>One value.</summary>
    Value = 0,

    /// <summary>Fields with values.</summary>
    Hash = 1,

    /// <summary>A sequence of values.</summary>
    List = 2,

    /// <summary>Different members.</summary>
    Set = 3,

    /// <summary>Different members, ordered by score.</summary>
    SortedSet = 4,

    /// <summary>A log of entries.</summary>
    Stream = 5,

    /// <summary>The messages of a work queue.</summary>
    Queue = 6,
}
