using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine;

namespace RaftKv.Consensus.Raft;

/// <summary>
/// Stops the timers of an idle group, so that thousands of groups cost nothing while they are not used. The leader
/// announces quiescence with a heartbeat. When all connected members have confirmed that they have stopped their
/// election timers, the leader stops its heartbeats.
/// Invariant: a group is quiescent only while all connected members have the whole log and know that it is committed
/// (TranscriptTests: quiescence). Any later event wakes the group.
/// Invariant: a group is quiescent only while the leader is connected to a quorum. Without heartbeats, a lost
/// connection is the only sign that it can no longer commit (TranscriptTests: idle_leader_without_a_quorum_steps_down).
/// </summary>
/// <remarks>
/// A woken follower wakes the leader too. Otherwise it would miss heartbeats and replace a living leader.
/// </remarks>
internal sealed class LeaderQuiescence(RaftState state, Replicator replicator)
{
    private readonly Func<ulong, long> _connectedOf = node => node == state.Self || state.IsConnected(node) ? 1 : 0;
    // A new leader starts without recent activity. Otherwise each election, as after the start or the failure of a
    // node, would keep thousands of idle groups awake for seconds at the same time.
    private long _lastActivityAt = state.Now - state.Options.QuiesceAfter;
    private long _announcedAt = long.MaxValue;

    public bool IsQuiescent { get; private set; }

    /// <summary>True if this node is connected to enough members for a quorum.</summary>
    public bool HasConnectedQuorum => Quorums.HighestReached(state.Configuration, _connectedOf) == 1;

    /// <summary>Records a request. The group stays awake for <see cref="RaftOptions.QuiesceAfter"/>.</summary>
    public void OnActivity() => _lastActivityAt = state.Now;

    /// <summary>Wakes the group. Returns true if it was quiescent.</summary>
    public bool Wake()
    {
        CancelAnnouncement();
        var was = IsQuiescent;
        IsQuiescent = false;
        if (was)
            Sometimes.Reached(Sometimes.GroupWoke);
        return was;
    }

    /// <summary>Announces quiescence if the group is idle. Called with each heartbeat.</summary>
    /// <returns>True if the group is quiescent at once, because no other member is connected.</returns>
    public bool TryQuiesce(bool hasNoOtherWork)
    {
        if (!hasNoOtherWork || !IsIdle())
        {
            CancelAnnouncement();
            return false;
        }

        if (!replicator.AnnounceQuiescence)
            _announcedAt = state.Now;
        replicator.AnnounceQuiescence = true;
        return Quiesce();
    }

    /// <summary>
    /// Processes a heartbeat response. Returns true if it was the last confirmation, and the group is quiescent.
    /// </summary>
    public bool OnAcknowledged(FollowerProgress progress, HeartbeatAcknowledged message)
    {
        progress.IsQuiesced = message.IsQuiesced && message.SentAtEcho >= _announcedAt;
        return replicator.AnnounceQuiescence && IsIdle() && Quiesce();
    }

    private bool Quiesce()
    {
        foreach (var progress in replicator.Peers)
        {
            if (state.IsConnected(progress.Id) && !progress.IsQuiesced)
                return false;
        }

        Sometimes.Reached(Sometimes.GroupQuiesced);
        IsQuiescent = true;
        return true;
    }

    private bool IsIdle()
    {
        var log = state.Log;
        if (state.Options.QuiesceAfter <= 0 || state.Now < _lastActivityAt + state.Options.QuiesceAfter
            || state.Configuration.IsJoint || !HasConnectedQuorum)
            return false;
        if (log.CommitIndex != log.LastIndex || log.AppliedIndex != log.LastIndex || log.Disk.Index != log.LastIndex)
            return false;
        foreach (var progress in replicator.Peers)
        {
            if (state.IsConnected(progress.Id) && progress.MatchIndex != log.LastIndex)
                return false;
        }

        return true;
    }

    private void CancelAnnouncement()
    {
        replicator.AnnounceQuiescence = false;
        _announcedAt = long.MaxValue;
        foreach (var progress in replicator.Peers)
            progress.IsQuiesced = false;
    }
}
