namespace RaftKv.Tests.Jepsenish.Simulation.Order;

/// <summary>Situations that <see cref="OrderScenario"/> counts when writes meet them.</summary>
internal enum Transition
{
    /// <summary>The tenant's record exists, and a group does not have its partition yet.</summary>
    Creation,

    /// <summary>A restore into the empty default tenant.</summary>
    RestoreOfDefault,

    /// <summary>A restore that creates the tenant.</summary>
    RestoreOfNew,

    /// <summary>A restore that replaces the tenant.</summary>
    Rollback,

    Split,

    /// <summary>A split puts the two keys of a waiting batch into different halves.</summary>
    SeparatedBatch,

    /// <summary>A partition moves, and returns at once.</summary>
    MoveBack,

    /// <summary>A partition moves, and at once moves on to a third group.</summary>
    SecondMove,

    /// <summary>One write waits through two hand-overs of its partition.</summary>
    WaitThroughTwoMoves,

    /// <summary>The caller's node has not learned of the partition's new group.</summary>
    UnknownGroup,

    /// <summary>The caller's node knows the partition's new group, and has no replica of it.</summary>
    RemoteGroup,

    /// <summary>A write has waited for more than 100 ms when the new record is written.</summary>
    SlowHandOver,

    /// <summary>A move has ended, and the catalogue on the caller's node does not have the new record.</summary>
    LaggingCatalogue,
}
