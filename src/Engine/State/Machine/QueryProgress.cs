namespace RaftKv.Engine.State.Machine;

/// <summary>How far one run of a query has come.</summary>
public enum QueryProgress
{
    /// <summary>The result is complete.</summary>
    Done,

    /// <summary>The query needs records on disk: see <see cref="StateMachine.TryQuery"/>.</summary>
    NeedsRecords,

    /// <summary>The query has listed its keys, and <see cref="StateMachine.CompleteLongQuery"/> must follow.</summary>
    HasListedKeys,

    /// <summary>The query needs more work than was allowed. It has no result.</summary>
    NeedsSlices,
}
