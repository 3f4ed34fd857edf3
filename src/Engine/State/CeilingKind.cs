namespace RaftKv.Engine.State;

/// <summary>Ceilings of <see cref="CommandLimits"/> for a whole command. In encoded results: numbers never change.</summary>
public enum CeilingKind : byte
{
    /// <summary><see cref="CommandLimits.CommandCeiling"/>.</summary>
    Command = 0,

    /// <summary><see cref="CommandLimits.ResultCeiling"/>.</summary>
    Result = 1,

    /// <summary><see cref="CommandLimits.WriteCeiling"/>.</summary>
    Writes = 2,

    /// <summary><see cref="CommandLimits.ReadCeiling"/>.</summary>
    Reads = 3,

    /// <summary><see cref="CommandLimits.AccessCeiling"/>.</summary>
    Accesses = 4,

    /// <summary><see cref="CommandLimits.ValueCeiling"/> for the names of a prepared transaction's locks. From feature level 3.</summary>
    LockNames = 5,

    /// <summary><see cref="CommandLimits.CopiedElementsCeiling"/>. From feature level 3.</summary>
    CopiedElements = 6,

    /// <summary>Any ceiling, exceeded by trimming a stream without a limit. From feature level 3.</summary>
    TrimmedEntries = 7,

    /// <summary>Any ceiling, exceeded by removing a group or consumer of a stream. From feature level 3.</summary>
    PendingEntries = 8,

    /// <summary><see cref="CommandLimits.AccessCeiling"/>, exceeded by storing a combination of sets. From feature level 4.</summary>
    CombinedMembers = 9,

    /// <summary>The working memory for one command. Entries have this ceiling from feature level 4.</summary>
    Memory = 10,
}
