namespace RaftKv.Hosting;

/// <summary>Whether a write was applied.</summary>
public enum OutcomeKind
{
    /// <summary>The outcome is no longer known, because the write is too old, or because a full heap has failed its node.</summary>
    Unknown = 0,

    /// <summary>The write was applied once, at <see cref="Outcome.Revision"/>.</summary>
    Committed = 1,

    /// <summary>The write was not applied, and never will be.</summary>
    NeverApplied = 2,
}
