namespace RaftKv.Consensus.Raft.Messages;

/// <summary>Tells a follower that the leader is alive, and which entries are committed.</summary>
public sealed record Heartbeat : Message
{
    /// <summary>Commit index, but not above the follower's match index.</summary>
    public required ulong CommitIndex { get; set; }

    /// <summary>Send time on the leader's clock. The response returns it, which extends the leader's lease.</summary>
    public required long SentAt { get; set; }

    /// <summary>Length in nanoseconds of the lease that the follower grants from the receipt of this message.</summary>
    public long LeaseDuration { get; set; }

    /// <summary>Read-index round that a response confirms; 0 for none.</summary>
    public ulong ReadRound { get; set; }

    /// <summary>
    /// True if the group is about to become quiescent. A follower that has committed everything up to LastIndex may
    /// stop its election timer.
    /// </summary>
    public bool Quiesce { get; set; }

    /// <summary>Last log index of the leader.</summary>
    public ulong LastIndex { get; set; }

    /// <summary>
    /// Log time at the leader when it sent this message, in milliseconds since the Unix epoch; 0 if it is not known,
    /// or if the leader hears no quorum.
    /// </summary>
    public long LogTime { get; set; }
}
