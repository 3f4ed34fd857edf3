namespace RaftKv.Engine.Wal;

/// <summary>State of a group's log after recovery.</summary>
/// <remarks>
/// Invariant: the entries after StartIndex, up to LastIndex, are readable, and <see cref="Terms"/> has their terms (LogCrashes).
/// </remarks>
public sealed record WalRecoveredGroup
{
    public required uint Group { get; init; }

    public ulong Term { get; init; }

    /// <summary>Id of the replica that got the vote in <see cref="Term"/>; 0 for none.</summary>
    public ulong Vote { get; init; }

    /// <summary>Id of this node's replica; 0 if it never took part.</summary>
    public ulong Replica { get; init; }

    /// <summary>Index of the last entry before the log. The store covers all entries up to this one.</summary>
    public ulong StartIndex { get; init; }

    /// <summary>Term of the entry at <see cref="StartIndex"/>.</summary>
    public ulong StartTerm { get; init; }

    /// <summary>True if only a damaged frame had <see cref="StartTerm"/>. The log can take it from the group's checkpoint.</summary>
    public bool IsStartTermLost { get; init; }

    /// <summary>Index of the last entry. Equal to <see cref="StartIndex"/> if the log is empty.</summary>
    public ulong LastIndex { get; init; }

    /// <summary>Runs of entries with the same term, in ascending order.</summary>
    public IReadOnlyList<WalTermRun> Terms { get; init; } = [];

    /// <summary>Indexes of the entries whose kind is not 0, such as configuration changes, in ascending order.</summary>
    public IReadOnlyList<ulong> SpecialIndexes { get; init; } = [];
}
