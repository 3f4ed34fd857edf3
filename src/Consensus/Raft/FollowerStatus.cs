using RaftKv.Consensus.Raft.Messages;

namespace RaftKv.Consensus.Raft;

/// <summary>Replication status of a follower or learner, as its leader knows it. The default value if there is none.</summary>
/// <param name="MatchIndex">Index up to which the follower's durable log equals the leader's; 0 if it is not known.</param>
/// <param name="CanLead">Latest <see cref="OwnerState.CanLead"/> of the follower; null before its first heartbeat response
/// in this term.</param>
/// <param name="IsCaughtUp">True if the follower has acknowledged all committed entries, or all entries that were sent to
/// it. The leader sends the remaining ones on demand (<see cref="RaftOptions.SpareDelay"/>).</param>
/// <param name="IsWaitingForSnapshot">True if the follower lacks entries that the leader's log no longer has.</param>
public readonly record struct FollowerStatus(ulong MatchIndex, bool? CanLead, bool IsCaughtUp, bool IsWaitingForSnapshot)
{
    /// <summary>Latest <see cref="OwnerState.StateRequest"/> of the follower.</summary>
    public StateRequest StateRequest { get; init; }

    /// <summary>Latest <see cref="HeartbeatAcknowledged.LostVoters"/> of the follower.</summary>
    public int LostVoters { get; init; }

    /// <summary>Latest <see cref="OwnerState.IsShortOfSpace"/> of the follower.</summary>
    public bool IsShortOfSpace { get; init; }

    /// <summary>
    /// True if the follower has no sound state, or if it waits for a snapshot and one of this index has entries that it
    /// lacks.
    /// </summary>
    public bool NeedsSnapshot(ulong index) => StateRequest != StateRequest.None || (IsWaitingForSnapshot && MatchIndex < index);
}
