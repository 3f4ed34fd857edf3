using RaftKv.Consensus.Groups.Turns;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;

namespace RaftKv.Consensus.Groups.Proposing;

/// <summary>
/// Connects a replica's <see cref="LogClock"/> with its Raft core. The clock learns the log time from Raft messages and
/// roles; the core stamps entries and heartbeats with it. Used by the shard's thread only.
/// </summary>
/// <remarks>
/// Invariant: a leader serves no read before an entry of its term carries the log time. So keys that expired while no
/// node ran stay invisible (ClockTests).
/// </remarks>
internal sealed class ReplicaTime(uint group, RaftCore core, ShardContext context)
{
    private readonly LogClock _clock = new(context.Configuration.Raft.DriftPerMille);

    /// <summary>
    /// Log time as this node knows it, in milliseconds since the Unix epoch; 0 if unknown. A leader stamps its next
    /// entry with it.
    /// </summary>
    public long Now => _clock.TimeAt(context.Now);

    /// <inheritdoc cref="LogClock.Offset"/>
    public long Offset => _clock.Offset;

    /// <inheritdoc cref="LogClock.SyncedAt"/>
    public long SyncedAt => _clock.SyncedAt;

    /// <summary>
    /// Term of the leader from which this node, as the present leader, has taken over the log time; 0 if no running node
    /// knew it.
    /// </summary>
    public ulong InheritedTerm { get; private set; }

    /// <inheritdoc cref="LogClock.StartedInTerm"/>
    public ulong StartedInTerm => _clock.StartedInTerm;

    /// <summary>
    /// Call before the core handles a message. A granted vote may make this node the leader in that step, and its first
    /// entry needs the log time that the voter has kept.
    /// </summary>
    public void BeforeStep(Message message)
    {
        if (message is not VoteResponse { IsGranted: true } vote || vote.Term != core.Term || core.Role != RaftRole.Candidate)
            return;
        _clock.ObserveVoter(vote.LogTimeTerm, vote.LogTime, core.TermOf(core.LastIndex), context.Now);
        if (_clock.IsSet)
            UpdateCore();
    }

    /// <summary>Call after the core has handled a message. A follower adopts the log time of its leader.</summary>
    public void AfterStep(Message message)
    {
        if (message.Term != core.Term || core.Role is not (RaftRole.Follower or RaftRole.Learner))
            return;
        if (message is Heartbeat heartbeat)
            ObserveLeader(heartbeat.LogTime);
        // Entries of an earlier term were stamped by another leader. A no-op may precede the moment at which the leader
        // learns the log time, so only commands count.
        else if (message is AppendEntries { Entries: { Count: > 0 } entries })
            ObserveLeader(LastStamp(entries, message.Term));
    }

    /// <summary>
    /// Returns true if this node leads and knows the log time. If no node knows it, as after a restart of all nodes,
    /// the leader waits for the wall clocks, for two election timeouts at most.
    /// </summary>
    public bool EnsureLeaderTime()
    {
        if (core.Role != RaftRole.Leader)
            return false;
        if (!_clock.IsLeading || _clock.Term != core.Term)
        {
            if (core.Owner.LogTimeOffset == LogClock.Unknown)
                core.SuspendReadsUntilLogTime();
            InheritedTerm = _clock.IsSet ? _clock.Term : 0;
            _clock.StartLeading(core.Term, core.LastTimestamp, context.Now);
        }

        if (!_clock.IsSet)
            FollowWallClocks();
        UpdateCore();
        if (_clock.IsSet)
            core.OnLogTimeKnown(context.Now);
        return _clock.IsSet;
    }

    /// <summary>
    /// Moves the leader's log time towards the wall clocks. If no node knew the log time, it starts from the record of
    /// the last run.
    /// </summary>
    public void FollowWallClocks()
    {
        var clocks = context.WallClocks;
        var (offset, isCertain) = _clock.IsSet ? (clocks.Reference, true) : clocks.Memory.StartOffsetOf(group);
        var own = LogClock.OffsetOf(clocks.Own, context.Now);
        _clock.FollowWallClocks(offset, own, isCertain, context.Now, context.Configuration.Raft.ElectionTimeout);
    }

    /// <inheritdoc cref="LogClock.AdvanceTo"/>
    public void AdvanceTo(long time)
    {
        _clock.AdvanceTo(time, context.Now);
        UpdateCore();
    }

    /// <summary>Call at the end of a turn, before a vote can make a candidate the leader.</summary>
    /// <remarks>
    /// A candidate that knows the log time stamps its no-op with it, and serves no read before that is committed. So
    /// keys that expired while no node ran stay invisible. If the time is unknown, a later no-op carries it.
    /// </remarks>
    public void PrepareForElection()
    {
        if (core.Role != RaftRole.Candidate)
            return;
        _clock.PrepareForElection(core.TermOf(core.LastIndex));
        UpdateCore();
        if (!_clock.IsSet && context.WallClocks.Memory.StartOffsetOf(group) is (var offset, true))
            core.Owner.LogTimeOffset = offset;
    }

    private void ObserveLeader(long time)
    {
        _clock.ObserveLeader(core.Term, time, context.Now);
        UpdateCore();
    }

    private void UpdateCore()
    {
        core.Owner.LogTimeOffset = _clock.Offset;
        core.Owner.LogTimeTerm = _clock.IsSet ? _clock.Term : 0;
    }

    /// <summary>Returns the stamp of the last command that the leader of this term has proposed; 0 if there is none.</summary>
    private static long LastStamp(IReadOnlyList<LogEntry> entries, ulong term)
    {
        for (var i = entries.Count - 1; i >= 0 && entries[i].Term == term; i--)
        {
            if (entries[i].Kind == EntryKind.Command)
                return entries[i].Timestamp;
        }

        return 0;
    }
}
