using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Raft;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Machine;

namespace RaftKv.Consensus.Groups.Proposing;

/// <summary>
/// Measures how long a group had no leader. A new leader reports that time by an entry. The lease clock of locks does
/// not count it, because no client could renew a lock meanwhile. Used by the shard's thread only.
/// </summary>
/// <remarks>
/// A leader whose process stood still (SIGSTOP, a suspended machine) reports that time as well, and so does one whose group waited
/// for a long command or for busy followers.
/// Invariant: in a group with locks, this entry is the first command of each term. If one leader could not report an
/// outage, the next report includes it (LockOutageTests).
/// Invariant: a leader reports as soon as it can, also in an idle group. The time until the report counts as time
/// without a leader (LockOutageTests).
/// Invariant: the standstill of a quiescent follower counts as time without a leader, unless the leader sends a heartbeat
/// after it or stays connected. No heartbeat shows whether the leader stood still as well (LockOutageTests, NewLeaderTests).
/// Invariant: a new leader proposes nothing before it has applied the entries of earlier terms: they may hold locks and
/// prepared transactions (LockOutageTests).
/// </remarks>
internal sealed class LeaderlessTime(RaftCore core, StateMachine machine, ReplicaTime logTime, ShardTime shardTime)
{
    // Last time at which a leader is known to have led. In log time, not in the time of arrival: a heartbeat may have
    // waited here while this process stood still.
    private long _ledUntil;
    private ulong _reportedInTerm;

    // The part of the shard's standstill time that is reported or lies before this node's leadership.
    private long _reportedStandstill;

    // The shard's standstill time when the leader gave its last sign.
    private long _standstillAtSign;

    // Nanoseconds for which the group has waited for long commands since the last report.
    private long _waited;

    /// <summary>Monotonic time of the leader's last sign before the present event.</summary>
    public long LeaderSeenAt { get; private set; } = long.MinValue;

    /// <summary>Records, while this node leads, that it led when it sent the last heartbeat that a quorum has answered.</summary>
    /// <param name="isGateClosed">True while a long command keeps renewals from being proposed.</param>
    public void Tick(bool isGateClosed)
    {
        core.Owner.HasUnreportedWait = (isGateClosed || (_waited > 0 && _reportedInTerm == core.Term)) && machine.LeaseClock is not null;
        var answered = core.QuorumContactAt;
        LeaderSeenAt = Math.Max(LeaderSeenAt, Math.Max(answered, core.LeaderHeardAt));
        if (answered != long.MinValue && !core.HasUnreportedWait)
            RecordLed(core.Term, LogTimeAt(answered));
    }

    /// <summary>
    /// Call before an event that may wake a quiescent group. Such a group has a leader, although no heartbeat shows it.
    /// </summary>
    public void BeforeWake()
    {
        if (!core.IsQuiescent)
        {
            LeaderSeenAt = Math.Max(LeaderSeenAt, core.LeaderHeardAt);
            return;
        }

        var standstill = shardTime.HasJustWoken ? shardTime.StandstillTime - _standstillAtSign : 0;
        var ledUntil = standstill == 0 ? shardTime.Now : shardTime.AwakeSince - standstill;
        LeaderSeenAt = Math.Max(LeaderSeenAt, ledUntil);
        RecordLed(core.Term, LogTimeAt(ledUntil));
    }

    /// <summary>Records that the leader of a term was leading at a log time.</summary>
    public void RecordLed(ulong term, long time)
    {
        if (time >= LogTimeAt(shardTime.AwakeSince))
            _standstillAtSign = shardTime.StandstillTime;
        if (machine.LeaseClock is { } clock && clock.Term == term)
            _ledUntil = Math.Max(_ledUntil, time);
    }

    /// <summary>Adds nanoseconds in which a long command has kept the group from renewing locks.</summary>
    public void AddWait(long time) => _waited += time;

    /// <summary>Proposes the report if one is due. Returns false if the core does not accept it now.</summary>
    public bool TryReport(long now, bool isHalted)
    {
        // A report covers only the time since the previous entry, so nothing may be proposed during the wait.
        if (core.IsQuorumSilent && machine.LeaseClock is not null)
            return false;
        // A leader that stands still hears no quorum either, so the two times overlap.
        var outage = Math.Max(shardTime.StandstillTime - _reportedStandstill + _waited, core.TimeWithoutQuorum);
        if (_reportedInTerm == core.Term && outage == 0)
            return true;
        // An entry of an earlier term may create a lock. A halted group must still accept an operator's command.
        if (!isHalted && core.AppliedIndex < core.LastIndex && core.TermOf(core.AppliedIndex + 1) < core.Term)
            return false;
        var time = _reportedInTerm == core.Term ? outage / 1_000_000 : TimeWithoutLeader();
        if (machine.LeaseClock is not null && !Propose(time, now))
            return false;
        (_reportedInTerm, _reportedStandstill) = (core.Term, shardTime.StandstillTime);
        core.OnWaitReported();
        (_waited, core.Owner.HasUnreportedWait) = (0, false);
        return true;
    }

    // After a restart of this node only the time of the last entry is known.
    private long TimeWithoutLeader() => Math.Max(0, logTime.Now - Math.Max(_ledUntil, machine.LedUntil));

    private long LogTimeAt(long monotonic) => logTime.Now - ((shardTime.Now - monotonic) / 1_000_000);

    private bool Propose(long time, long now)
    {
        using var command = new PooledBuffer();
        NoteOutageCommand.Encode(command, time);
        if (core.Propose(command.Span, logTime.Now, now, out _) != ProposeStatus.Accepted)
            return false;
        Sometimes.Reached(Sometimes.LeaseClockStood);
        return true;
    }
}
