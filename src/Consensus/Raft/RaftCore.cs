using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine;

namespace RaftKv.Consensus.Raft;

/// <summary>
/// One replica of a Raft group as a deterministic state machine (Ongaro, "Consensus: Bridging Theory and Practice",
/// 2014; "thesis" below).
/// The owner passes inputs (messages, time, proposals, confirmed writes) and carries out the effects that
/// <see cref="TakeEffects"/> returns. The core does no IO, has no thread and reads no clock. Used by the shard's
/// thread only. <c>now</c> is the monotonic clock in nanoseconds. It never decreases.
/// The types behind it guarantee the five properties of the thesis (figure 3.2). RaftSafetyTests checks them with
/// knowledge of all replicas:
/// 1. Election safety: a term has at most one leader (<see cref="Election"/>, <see cref="Voter"/>).
/// 2. Leader append-only: a leader never changes or removes entries of its log (<see cref="Leader"/>).
/// 3. Log matching: two logs with an entry of the same index and term are equal up to that entry
/// (<see cref="Follower"/>).
/// 4. Leader completeness: a committed entry is in the log of every later leader (<see cref="Voter"/>).
/// 5. State machine safety: replicas apply the same entry at an index (<see cref="RaftLog"/>).
/// </summary>
/// <remarks>
/// Rules for the owner, beside the order that <see cref="RaftEffects"/> lists:
/// 1. Publish <see cref="LeaseUntil"/> before sending the messages of the same effects.
/// 2. Serve a lease read only after applying <see cref="CommitIndex"/> as of the lease check: a follower may answer its client before the
/// leader's disk has the entry.
/// 3. Call <see cref="BeginSnapshotInstall"/> before a snapshot changes state or log.
/// 4. Report disconnected nodes when a group is created.
/// </remarks>
public sealed class RaftCore
{
    private readonly RaftState _state;
    private readonly MessageDispatcher _dispatcher;
    private (ulong Term, ulong Vote, ulong Self) _writtenState;

    /// <summary>Starts a replica from the recovered log and state.</summary>
    /// <param name="initial">Recovered state; empty for a new replica.</param>
    /// <param name="seed">Seed of all randomness. Equal seeds and inputs give equal effects.</param>
    public RaftCore(RaftOptions options, RaftInitialState initial, ILogStorage storage, ulong seed, long now)
    {
        _state = new RaftState(options, initial, storage, seed, now);
        _dispatcher = new MessageDispatcher(_state);
        _writtenState = (initial.Log.Term, initial.Log.Vote, options.Self);
    }

    /// <summary>State of the core, for tests that check invariants across replicas.</summary>
    internal RaftState State => _state;

    public OwnerState Owner => _state.Owner;

    // ---- state

    /// <summary>Id of this replica: <see cref="ReplicaId"/>.</summary>
    public ulong Self => _state.Self;

    public RaftRole Role => _state.VisibleRole;

    public ulong Term => _state.Term;

    /// <summary>Id of the leader of the current term; 0 if it is not known.</summary>
    public ulong LeaderId => _state.LeaderId;

    /// <summary>True if the previous leader requested the election of this term (TimeoutNow): no leader has failed.</summary>
    public bool IsTransferTerm => _state.TransferTerm == _state.Term;

    /// <summary>Index of the first log entry; <see cref="LastIndex"/> + 1 if the log is empty.</summary>
    public ulong FirstIndex => _state.Log.StartIndex + 1;

    public ulong LastIndex => _state.Log.LastIndex;

    /// <summary>Returns the term of an entry from FirstIndex - 1 to LastIndex; 0 for other indices.</summary>
    public ulong TermOf(ulong index) => _state.Log.TermAt(index);

    /// <summary>Returns an entry if it is in memory. Its payload is valid until the next input.</summary>
    internal LogEntry? FindCached(ulong index) => _state.Log.FindCached(index);

    /// <summary>Commit index, as far as this replica knows it.</summary>
    public ulong CommitIndex => _state.Log.CommitIndex;

    public ulong AppliedIndex => _state.Log.AppliedIndex;

    /// <summary>Index up to which the log is durable on this node.</summary>
    public ulong DurableIndex => _state.Log.Disk.Index;

    /// <summary>Current configuration: the newest one in the log, committed or not.</summary>
    public Configuration Configuration => _state.Configuration;

    public bool IsConfigurationCommitted => _state.IsConfigurationCommitted;

    /// <summary>Log index from which the current configuration is in force.</summary>
    internal ulong ConfigurationIndex => _state.Configurations.CurrentIndex;

    /// <summary>
    /// End of the leader lease on the local monotonic clock, exclusive; <see cref="long.MinValue"/> without a lease.
    /// Before that time a local read is linearizable once the state machine has applied <see cref="CommitIndex"/>.
    /// </summary>
    public long LeaseUntil => _state.Leadership?.LeaseUntil ?? long.MinValue;

    /// <summary>
    /// Send time of the newest heartbeat that a quorum has answered; <see cref="long.MinValue"/> if there is none, or
    /// if this replica does not lead. This replica was the leader at that time.
    /// </summary>
    public long QuorumContactAt => _state.Leadership?.QuorumContactAt ?? long.MinValue;

    /// <summary>Latest time since which a quorum has answered this leader; <see cref="long.MinValue"/> if this replica does not lead.</summary>
    internal long QuorumHeardAt => _state.Leadership?.QuorumHeardAt ?? long.MinValue;

    /// <inheritdoc cref="Leader.HasUnreportedWait"/>
    internal bool HasUnreportedWait => _state.Leadership is { HasUnreportedWait: true };

    /// <summary>Time of the latest message from a leader, in any term. A long time ago if there was none.</summary>
    public long LeaderHeardAt => _state.Follower.HeardAt;

    /// <summary>
    /// Time at which the owner must call <see cref="Tick"/> next; <see cref="long.MaxValue"/> if no timer runs, as in
    /// a quiescent group.
    /// </summary>
    public long NextDeadline
    {
        get
        {
            if (_state.Leadership is { } leadership)
                return leadership.NextDeadline;
            return _state.Follower.IsQuiescent || !_state.CanCampaign ? long.MaxValue : _state.Timer.Deadline;
        }
    }

    /// <summary>
    /// Refuses reads until <see cref="OnLogTimeKnown"/>. The owner calls it when the no-op of the term had no log
    /// time, because <see cref="OwnerState.LogTimeOffset"/> was unknown. Otherwise readers could see keys again that
    /// expired while no node was running.
    /// </summary>
    public void SuspendReadsUntilLogTime() => _state.Leadership?.SuspendReadsUntilLogTime();

    /// <summary>
    /// <see cref="OwnerState.LogTimeOffset"/> is known. If reads were suspended, the leader appends another no-op,
    /// which carries log time.
    /// </summary>
    public void OnLogTimeKnown(long now)
    {
        _state.AdvanceTime(now);
        _state.Leadership?.OnLogTimeKnown();
    }

    /// <summary>Timestamp of the last entry, as far as it is known. New entries get at least this timestamp.</summary>
    public long LastTimestamp => _state.Log.LastTimestamp;

    /// <summary>True if the group is quiescent: no heartbeats and no election timer.</summary>
    public bool IsQuiescent => _state.Leadership?.IsQuiescent ?? _state.Follower.IsQuiescent;

    /// <summary>
    /// True if this replica has left the group for good, because its committed entries or its state differ from those
    /// of the other replicas. It does not vote, campaign, acknowledge or deliver committed entries. The group needs a
    /// new replica in its place.
    /// </summary>
    public bool IsWithdrawn => _state.IsWithdrawn;

    /// <summary>Number of voters that this replica is not connected to.</summary>
    public int LostVoters => _state.LostVoters;

    /// <summary>True while this replica is a candidate that can win, or waits for one.</summary>
    internal bool IsAwaitingElection => _state.Timer.Awaited != 0;

    /// <summary>Id of the other replica that has this one's durable vote, while its election lasts; otherwise 0.</summary>
    internal ulong SupportedCandidate =>
        _state.Timer.Awaited is var awaited && awaited != Self && _state.Timer.AwaitedTerm == Term
            && (_state.Log.Disk.Term, _state.Log.Disk.Vote) == (Term, awaited) ? awaited : 0;

    public ulong TransferTarget => _state.Leadership?.TransferTarget ?? 0;

    // ---- inputs

    /// <summary>
    /// Processes a message. The core copies its content, except the data of a snapshot chunk: that must stay valid
    /// until <see cref="TakeEffects"/>.
    /// </summary>
    public void Step(Message message, long now)
    {
        _state.AdvanceTime(now);
        // A late response to the announcement of quiescence does not wake the group.
        var hasWoken = message is not HeartbeatAcknowledged { IsQuiesced: true } && WakeRoles();
        _dispatcher.Step(message);
        // The election timer runs again, and a quiescent leader sends no heartbeats. Example: nodes 1 and 2 are not connected, and node 2 leads.
        // 1. Node 1 hears no leader and requests a pre-vote from node 3, which wakes and refuses.
        // 2. Node 3 hears nothing from node 2 for an election timeout and campaigns. Node 1 votes for it.
        // 3. The balancer returns the leadership to node 2, and step 1 follows.
        if (hasWoken && message.From != _state.LeaderId)
            _state.Follower.ReportToLeader();
    }

    /// <summary>The owner has proposed the report of an outage as the last entry.</summary>
    internal void OnWaitReported() => _state.Leadership?.OnWaitReported();

    /// <summary>Starts the election timer of a quiescent follower that needs its leader, and makes that leader send heartbeats.</summary>
    internal void WakeFollower(long now)
    {
        _state.AdvanceTime(now);
        if (_state.Follower.Wake())
            _state.Follower.ReportToLeader();
    }

    /// <summary>Runs the timers that are due. Additional calls are harmless.</summary>
    public void Tick(long now)
    {
        _state.AdvanceTime(now);
        if (now < NextDeadline)
            return;
        if (_state.Leadership is { } leadership)
            leadership.Tick();
        else
            _state.Election.OnTimeout();
    }

    /// <summary>
    /// Appends a command to the leader's log. The core copies <paramref name="payload"/> and raises
    /// <paramref name="timestamp"/> to that of the last entry.
    /// </summary>
    public ProposeStatus Propose(ReadOnlySpan<byte> payload, long timestamp, long now, out ulong index)
    {
        index = 0;
        _state.AdvanceTime(now);
        return _state.Leadership?.Propose(payload, timestamp, out index) ?? ProposeStatus.NotLeader;
    }

    /// <summary>
    /// Appends a configuration change, which takes effect at once (thesis 4.1). Refused while an earlier change is
    /// uncommitted or joint.
    /// </summary>
    public ProposeStatus ProposeConfiguration(ConfigurationChange change, long timestamp, long now, out ulong index)
    {
        index = 0;
        _state.AdvanceTime(now);
        return _state.Leadership?.ProposeConfiguration(change, timestamp, out index) ?? ProposeStatus.NotLeader;
    }

    /// <summary>
    /// Requests a read index (thesis 6.4). The answer is a <see cref="ReadState"/> with the same context. A follower
    /// forwards the request to the leader.
    /// </summary>
    /// <param name="context">Identifies the read; not 0. Must be unique, also across restarts, as long as an answer
    /// may be on its way.</param>
    public ReadIndexStatus ReadIndex(ulong context, long now)
    {
        Invariant.That(context != 0, "a read has context 0");
        _state.AdvanceTime(now);
        if (_state.Leadership is { } leadership)
            return leadership.ReadIndex(context, Self);
        WakeRoles();
        if (_state.LeaderId == 0 || !_state.Follower.HasMatchedLeader)
            return ReadIndexStatus.NotReady;
        _state.SendInTerm(new ReadIndexRequest { From = Self, To = _state.LeaderId, Term = Term, Context = context });
        return ReadIndexStatus.Pending;
    }

    /// <summary>
    /// Starts a leadership transfer (thesis 3.10). Proposals and lease reads stop until it succeeds, and for two
    /// election timeouts at most.
    /// </summary>
    /// <returns>False if this replica does not lead or the target is not a voter.</returns>
    public bool TransferLeadership(ulong target, long now)
    {
        _state.AdvanceTime(now);
        return _state.Leadership?.Transfer(target) ?? false;
    }

    /// <summary>
    /// Takes this replica out of the group, because its state differs from that of the other replicas:
    /// <see cref="IsWithdrawn"/>. A leader first transfers its leadership to the most complete follower.
    /// </summary>
    public void Withdraw(long now)
    {
        _state.AdvanceTime(now);
        _state.Withdraw();
    }

    /// <summary>
    /// The connection to a node is up. The core assumes that all nodes are connected until
    /// <see cref="OnPeerDisconnected"/>.
    /// </summary>
    public void OnPeerConnected(ulong node, long now)
    {
        _state.AdvanceTime(now);
        var lost = _state.LostVoters;
        _state.SetConnected(node, true);
        _state.Election.OnPeerConnected(node);
        _state.Leadership?.OnPeerConnected(node);
        // In an idle group, no heartbeat response would tell the leader that this replica reaches more voters, and can be preferred again.
        if (lost > _state.LostVoters && _state.Role == RaftRole.Follower && node != ReplicaId.NodeOf(_state.LeaderId))
            _state.Follower.ReportToLeader();
    }

    /// <summary>Sets <see cref="OwnerState.IsWarmingUp"/>. Reports a change to the leader at once: an idle group has no heartbeats.</summary>
    public void SetWarmingUp(bool isWarmingUp)
    {
        if (Owner.IsWarmingUp == isWarmingUp)
            return;
        Owner.IsWarmingUp = isWarmingUp;
        if (_state.Role == RaftRole.Follower && !_state.IsWithdrawn)
            _state.Follower.ReportToLeader();
    }

    /// <summary>Clears <see cref="OwnerState.IsReplaying"/>. A quiescent follower reports that at once, because no heartbeat will ask it.</summary>
    internal void OnReplayed()
    {
        Owner.IsReplaying = false;
        if (_state.Role == RaftRole.Follower && IsQuiescent && !_state.IsWithdrawn)
            _state.Follower.ReportToLeader();
    }

    /// <summary>The connection to a node is lost. If the leader is on that node, this replica campaigns at once.</summary>
    public void OnPeerDisconnected(ulong node, long now)
    {
        _state.AdvanceTime(now);
        _state.SetConnected(node, false);
        if (_state.Leadership is { } leadership)
            leadership.OnPeerDisconnected(node);
        else
            _state.Election.OnPeerDisconnected(node);
    }

    /// <summary>
    /// Another node knows a leader of a later term, so the leader known here has been replaced. A learner that
    /// receives no messages from its group cannot find out by itself while it is connected to the old leader's node.
    /// </summary>
    public void OnLeaderReplaced(ulong term, long now)
    {
        _state.AdvanceTime(now);
        if (_state.Role != RaftRole.Follower || term <= _state.Term)
            return;
        // A quiescent voter must campaign if the new leader cannot reach it.
        _state.Follower.Wake();
        _state.SetLeader(0);
    }

    /// <summary>
    /// Continues under a new replica id after this replica was removed and its node was added again. Log, term, vote
    /// and granted lease stay, so the node cannot vote twice in a term. The id is written with term and vote.
    /// </summary>
    public void AdoptReplicaId(ulong replica, long now)
    {
        _state.AdvanceTime(now);
        _state.AdoptReplicaId(replica);
    }

    /// <summary>All writes up to and including those of this token are durable.</summary>
    public void OnWritesDurable(StorageToken token, long now)
    {
        _state.AdvanceTime(now);
        _state.Log.Disk.Confirm(token);
        if (_state.Leadership is { } leadership)
            leadership.OnDurable();
        else
            _state.Election.OnDurable();
    }

    /// <summary>
    /// Returns a sent message of <see cref="RaftEffects.MessagesAfterDurable"/> for reuse. Only for callers that keep
    /// no reference to it.
    /// </summary>
    public void RecycleMessage(Message sent)
    {
        if (sent is AppendAccepted accepted)
            _state.Follower.RecycleAcknowledgement(accepted);
    }

    /// <summary>
    /// The state machine has applied all entries up to this index. Later ones are delivered with the next effects, also
    /// if they were delivered before.
    /// </summary>
    public void OnApplied(ulong index) => _state.Log.AppliedTo(index);

    /// <summary>
    /// Frees memory while <see cref="OwnerState.IsApplyPaused"/>: entries that are committed and durable are read from storage
    /// later. Call it after the latest effects have been carried out.
    /// </summary>
    public void TrimCache(long maxBytes = long.MaxValue) => _state.Log.TrimCache(maxBytes);

    /// <summary>Bytes of the entries in memory.</summary>
    public long CachedBytes => _state.Log.CachedBytes;

    /// <summary>
    /// Frees the memory of applied entries that were sent to all connected followers, and of further ones above <paramref name="maxBytes"/>.
    /// Call it after the latest effects have been carried out.
    /// </summary>
    public void ReleaseApplied(long maxBytes) => _state.Log.ReleaseApplied(LowestSentIndex, maxBytes);

    /// <summary>
    /// Entries requested with <see cref="ILogStorage.TryPrefetch"/> have been read. A follower is waiting for them.
    /// </summary>
    public void OnEntriesRead() => _state.Leadership?.Replicator.HasWork = true;

    /// <summary>
    /// Reads entries that are committed and durable, without delivering them, until their payloads exceed
    /// <paramref name="maxBytes"/>. The entries are valid until the next input.
    /// </summary>
    public void ReadCommitted(ulong first, long maxBytes, List<LogEntry> into) => _state.Log.ReadCommitted(first, maxBytes, into);

    /// <summary>
    /// Removes entries up to this index, which must be applied, from the core. The owner may delete the durable
    /// entries once no read needs them.
    /// </summary>
    public void Compact(ulong index) => _state.Log.Compact(index);

    /// <summary>
    /// Asks whether a complete snapshot may replace log and state. Call it before changing either of them. After
    /// true, the core accepts no entries and starts no election until <see cref="OnSnapshotInstalled"/>.
    /// </summary>
    /// <returns>False if the caller must discard the snapshot: the log has reached its index meanwhile, and later
    /// entries may have been acknowledged; or another snapshot is being installed.</returns>
    public bool BeginSnapshotInstall(ulong index, ulong term, long now)
    {
        _state.AdvanceTime(now);
        if (index <= CommitIndex || _state.Log.Matches(index, term))
        {
            Sometimes.Reached(Sometimes.SnapshotOvertakenByLog);
            return false;
        }

        if (_state.Role != RaftRole.Follower || _state.Follower.IsInstallingSnapshot)
            return false;
        _state.Follower.IsInstallingSnapshot = true;
        return true;
    }

    /// <summary>
    /// True if a snapshot may replace the state alone, because the log contains its last entry. Then call
    /// <see cref="OnStateReplaced"/>. The core continues to accept entries meanwhile.
    /// </summary>
    public bool CanReplaceState(ulong index, ulong term) => index >= AppliedIndex && index <= CommitIndex && _state.Log.Matches(index, term);

    /// <summary>
    /// The state of a snapshot has replaced the state machine's, and the log stays: later entries may have been
    /// acknowledged. The entries up to the snapshot must be durable here.
    /// </summary>
    public void OnStateReplaced(ulong index, Configuration configuration, long now)
    {
        _state.AdvanceTime(now);
        _state.Configurations.ReplaceCommitted(index, configuration);
        _state.Log.AppliedTo(index);
    }

    /// <summary>
    /// A snapshot is installed and durable, and the durable log starts after it. The core resets its log and
    /// acknowledges the snapshot.
    /// </summary>
    public void OnSnapshotInstalled(ulong index, ulong term, Configuration configuration, long now)
    {
        _state.AdvanceTime(now);
        Invariant.That(_state.Leadership is null, "a snapshot replaces the state of a leader");
        _state.Follower.OnSnapshotInstalled(index, term, configuration);
    }

    /// <summary>
    /// The owner has finished sending a snapshot to a follower, or given up. The leader probes the follower again.
    /// </summary>
    public void OnSnapshotEnded(ulong peer, long now)
    {
        _state.AdvanceTime(now);
        _state.Leadership?.OnSnapshotEnded(peer);
    }

    /// <summary>True if this replica leads, and can commit only with a follower that reports <see cref="OwnerState.IsShortOfSpace"/>.</summary>
    public bool IsQuorumShortOfSpace => _state.Leadership is { IsQuorumShortOfSpace: true };

    /// <summary>Returns the status of a follower or learner; the default value if this replica does not lead.</summary>
    public FollowerStatus StatusOf(ulong replica) => _state.Leadership?.StatusOf(replica) ?? default;

    /// <summary>
    /// Number of votes that arrived after this replica had started another election. It grows where responses take
    /// longer than the election timeout.
    /// </summary>
    public int LateVotes => _state.LateVotes;

    /// <summary>
    /// Highest index that was sent to all connected followers that replicate entries; the last index if this replica
    /// does not lead. Compaction beyond it would force a follower to load a snapshot.
    /// </summary>
    public ulong LowestSentIndex => _state.Leadership?.Replicator.LowestSentIndex ?? LastIndex;

    /// <summary>
    /// Sends entries and commit index to all followers at once, because a reader on a follower is waiting for them.
    /// </summary>
    public void SendWithoutDelay() => _state.Leadership?.Replicator.SendWithoutDelay();

    /// <summary>
    /// Reports reads under the lease, which the core does not see. They keep the group awake and the lease renewed.
    /// </summary>
    public void OnLeaseRead(long now)
    {
        _state.AdvanceTime(now);
        WakeRoles();
        _state.Leadership?.OnRead();
    }

    /// <summary>
    /// Starts an election at once, with a pre-vote. The owner uses it to spread leaders when groups start.
    /// </summary>
    public void Campaign(long now)
    {
        _state.AdvanceTime(now);
        WakeRoles();
        _state.Election.Campaign();
    }

    // ---- effects

    public bool HasEffects =>
        !_state.Outbox.IsEmpty || HasEntriesToWrite || (_state.Log.HasEntriesToApply && CanApply) || _writtenState != HardState
        || _state.Leadership is { Replicator.HasWork: true };

    /// <summary>True if entries are committed and durable on this node, and not yet applied.</summary>
    public bool HasEntriesToApply => _state.Log.HasEntriesToApply;

    /// <summary>True if the next effects contain entries to write.</summary>
    public bool HasEntriesToWrite => _state.Log.WrittenIndex < LastIndex;

    /// <summary>Replaces the content of <paramref name="effects"/> with the work that is due.</summary>
    public void TakeEffects(RaftEffects effects)
    {
        effects.Clear();
        _state.Outbox.Reclaim();
        _state.Leadership?.Replicator.Flush();
        if (_writtenState != HardState)
        {
            _writtenState = HardState;
            effects.HardState = (_writtenState.Term, _writtenState.Vote);
        }

        _state.Log.TakeUnwritten(effects.Entries);
        if (effects.HardState is not null || effects.Entries.Count > 0 || _state.Outbox.AwaitsDurability)
            effects.Token = _state.Log.Disk.BeginWrite(LastIndex, _state.Term, _state.Vote);
        _state.Outbox.MoveTo(effects);
        if (CanApply)
            _state.Log.ReadCommitted(_state.Log.AppliedIndex + 1, _state.Options.MaxCommittedBytes, effects.Committed);
    }

    private bool CanApply => !Owner.IsApplyPaused && !IsWithdrawn;

    private (ulong Term, ulong Vote, ulong Self) HardState => (_state.Term, _state.Vote, _state.Self);

    /// <returns>True if this replica was a quiescent follower.</returns>
    private bool WakeRoles()
    {
        if (_state.Leadership is { IsQuiescent: true } leadership)
            leadership.Wake();
        return _state.Follower.Wake();
    }
}
