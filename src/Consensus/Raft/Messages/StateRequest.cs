namespace RaftKv.Consensus.Raft.Messages;

/// <summary>Tells the leader why a follower needs the leader's state. The numbers never change.</summary>
public enum StateRequest : byte
{
    /// <summary>The follower has a sound state.</summary>
    None = 0,

    /// <summary>The follower's state is damaged or lost. Any replica with a state can replace it.</summary>
    Lost = 1,

    /// <summary>
    /// The follower's state has another hash than the leader's. The leader replaces it only if a quorum has the leader's
    /// hash.
    /// </summary>
    Differs = 2,

    /// <summary>
    /// The follower has a sound state, and no disk space for the next committed entries. A later state may be smaller. From feature level 4 on.
    /// </summary>
    NoSpace = 3,
}
