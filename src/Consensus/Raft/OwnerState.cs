using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine;

namespace RaftKv.Consensus.Raft;

/// <summary>State that the owner of a <see cref="RaftCore"/> sets. The core only reads it.</summary>
public sealed class OwnerState
{
    /// <summary>
    /// True while the state machine cannot apply entries, for example on a full disk. The core then delivers no
    /// committed entries.
    /// </summary>
    public bool IsApplyPaused { get; set; }

    /// <summary>
    /// False while this node should not lead: its disk is full or hangs, or the node is stopping. Heartbeat responses
    /// tell the leader, and this replica refuses leadership transfers. It can still win an election: its log may be
    /// the only complete one.
    /// </summary>
    public bool CanLead { get; set; } = true;

    /// <summary>
    /// True while this node would be a slow leader, because its code is not compiled yet. Heartbeat responses tell the leader. The replica
    /// still campaigns and accepts transfers. Set by <see cref="RaftCore.SetWarmingUp"/>.
    /// </summary>
    public bool IsWarmingUp { get; internal set; }

    /// <summary>
    /// True while this node's disk has space for removals only. Heartbeat responses tell the leader. The group does not become quiescent
    /// meanwhile, so the leader also learns of the end.
    /// </summary>
    public bool IsShortOfSpace { get; set; }

    /// <summary>
    /// True before the node stops. The replica then campaigns only after the other voters have had an election timeout for it,
    /// because its election would have to be repeated.
    /// </summary>
    public bool IsStopping { get; set; }

    /// <summary>
    /// Hash of the state machine at the latest comparison of replicas. Heartbeat responses carry it to the leader.
    /// </summary>
    public StateMark StateMark { get; set; }

    /// <summary>
    /// Set while this replica has no sound state. Heartbeat responses then ask the leader for a snapshot, although the
    /// log needs none. The group does not become quiescent meanwhile.
    /// </summary>
    public StateRequest StateRequest { get; set; }

    /// <summary>
    /// False if the leader's node runs the first released version, which refuses heartbeat responses with a
    /// <see cref="HeartbeatAcknowledged.StateRequest"/> or <see cref="HeartbeatAcknowledged.LostVoters"/>.
    /// </summary>
    public bool IsLeaderUpgraded { get; set; }

    /// <summary>
    /// Difference between log time and the monotonic clock, in microseconds; <see cref="long.MinValue"/> while it is
    /// not known. Heartbeats and the no-op of a new term carry log time to the followers.
    /// </summary>
    public long LogTimeOffset { get; set; } = long.MinValue;

    /// <summary>
    /// Term of the leader from which <see cref="LogTimeOffset"/> comes; 0 if it does not come from a leader. Votes
    /// carry log time and this term, so that a restarted node that wins an election continues from a voter's log time.
    /// </summary>
    public ulong LogTimeTerm { get; set; }

    /// <summary>True until the replica has once kept up with its leader. The leader learns of it as of <see cref="IsWarmingUp"/>.</summary>
    internal bool IsReplaying { get; set; }

    /// <summary>True from the moment at which the owner notices an outage of a group with locks, until it proposes its report.</summary>
    internal bool HasUnreportedWait { get; set; }

    /// <summary>True if the leader must not let the group become quiescent.</summary>
    internal bool MustStayAwake { get; set; }
}
