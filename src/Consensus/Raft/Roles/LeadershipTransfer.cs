namespace RaftKv.Consensus.Raft;

/// <summary>
/// A leadership transfer in progress (thesis 3.10).
/// Invariant: during a transfer there is no lease and proposals are refused. It ends with the leadership, or an election
/// timeout after its start or after TimeoutNow (RaftSafetyTests, TranscriptTests: transfer_target_unreachable).
/// Invariant: a joint configuration that is committed during a transfer ends after it, also if the transfer fails
/// (LeadershipTests).
/// </summary>
/// <remarks>
/// Heartbeat responses tell whether a follower is a good target for a leadership transfer. A separate message would need retries, while a lost
/// response costs only 25 ms.
/// </remarks>
internal sealed class LeadershipTransfer
{
    /// <summary>Id of the replica that is to lead; 0 if there is no transfer.</summary>
    public ulong Target { get; private set; }

    /// <summary>Time at which the transfer is cancelled.</summary>
    public long Deadline { get; private set; } = long.MaxValue;

    /// <summary>True if TimeoutNow was sent to the target.</summary>
    public bool IsTimeoutNowSent { get; set; }

    public void Begin(ulong target, long deadline)
    {
        Target = target;
        Deadline = deadline;
        IsTimeoutNowSent = false;
    }

    public void End()
    {
        Target = 0;
        Deadline = long.MaxValue;
    }
}
