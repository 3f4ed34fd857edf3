using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine;

namespace RaftKv.Consensus.Raft;

/// <summary>
/// One term of leadership: accepts proposals, counts acknowledgements, advances the commit index and runs the
/// leader's timers. <see cref="Replicator"/> sends messages once per set of effects, so everything that happened in a
/// turn leaves together.
/// Invariant: a leader never overwrites or removes entries of its log (RaftSafetyTests).
/// Invariant: the commit index advances only to an entry of the leader's own term (thesis 3.6.2) that is durable on a
/// quorum of the current configuration. The leader counts for itself only entries that its own disk has confirmed
/// (TranscriptTests: single_voter_waits_for_its_own_disk).
/// Invariant: a leader commits nothing while an earlier leader may hold a lease, so readers under that lease miss
/// nothing (LeaderLeaseTests).
/// Invariant: there is at most one configuration change at a time, and none before an entry of the term is committed
/// (TranscriptTests: one_change_at_a_time).
/// Invariant: leadership is transferred only when no older lease can exist, so the next leader need not wait for one. A
/// transfer needs no commit, because a leader whose disk hangs may be unable to commit (LeaderLeaseTests).
/// </summary>
internal sealed class Leader
{
    /// <summary>Time in nanoseconds for which the lease is renewed after the latest read.</summary>
    private const long LeaseLinger = 50_000_000;

    private readonly RaftState _state;
    private readonly LeaderLease _lease;
    private readonly LeaseLength _leaseLength;
    private readonly ReadIndexRounds _reads;
    private readonly LeadershipTransfer _transfer = new();
    private readonly LeaderQuiescence _quiescence;
    private readonly UncommittedLimit _uncommitted;
    private readonly Func<ulong, long> _matchOf;
    private readonly Func<ulong, long> _echoOf;
    private readonly QuorumCheck _quorum;
    private readonly Func<ulong, long> _roundOf;
    private readonly Func<ulong, long> _selfOnly;
    private readonly Func<ulong, long> _spaceOf;
    private bool _wasAnyFollowerShort;
    private long _heartbeatAt;
    private long _heartbeatToAllAt = long.MinValue;
    private long _oldLeaseUntil;
    private ulong _reportIndex;
    private long _renewLeaseUntil = long.MinValue;

    public Leader(RaftState state, long oldLeaseUntil)
    {
        _state = state;
        _oldLeaseUntil = oldLeaseUntil > state.Now ? oldLeaseUntil : long.MinValue;
        _reads = new ReadIndexRounds(state);
        _leaseLength = new LeaseLength(state.Options);
        Replicator = new Replicator(state, _reads, _leaseLength);
        _lease = new LeaderLease(state.Options, _leaseLength);
        _quiescence = new LeaderQuiescence(state, Replicator);
        _uncommitted = new UncommittedLimit(state.Options);
        FirstIndex = state.Log.LastIndex + 1;
        _matchOf = node => node == state.Self ? (long)Log.Disk.Index : (long)(Replicator.ProgressOf(node)?.MatchIndex ?? 0);
        _echoOf = node => node == state.Self ? state.Now : Replicator.ProgressOf(node)?.LastHeartbeatEcho ?? long.MinValue;
        _quorum = new QuorumCheck(state, Replicator);
        _roundOf = node => node == state.Self ? (long)_reads.Round : (long)(Replicator.ProgressOf(node)?.ReadRound ?? 0);
        _selfOnly = node => node == state.Self ? 1 : 0;
        _spaceOf = node => node == state.Self || (state.IsConnected(node) && Replicator.ProgressOf(node) is { IsShortOfSpace: false }) ? 1 : 0;
    }

    public Replicator Replicator { get; }

    /// <summary>Index of the no-op that begins the term. When it is committed, so are all entries before it.</summary>
    public ulong FirstIndex { get; }

    public bool IsQuiescent => _quiescence.IsQuiescent;

    public long LeaseUntil => _lease.Until;

    public long QuorumContactAt => Quorums.HighestReached(_state.Configuration, _echoOf);

    public long QuorumHeardAt => _quorum.HeardAt;

    /// <summary>True from an outage until its report is committed, and can no longer be lost.</summary>
    public bool HasUnreportedWait => _state.Owner.HasUnreportedWait || Log.CommitIndex < _reportIndex;

    /// <summary>See <see cref="RaftCore.IsQuorumShortOfSpace"/>.</summary>
    public bool IsQuorumShortOfSpace =>
        _wasAnyFollowerShort && Quorums.HighestReached(_state.Configuration, _spaceOf) == 0 && _quiescence.HasConnectedQuorum;

    public ulong TransferTarget => _transfer.Target;

    public long NextDeadline => IsQuiescent
        ? long.MaxValue
        : Math.Min(Math.Min(_heartbeatAt, _transfer.Deadline), Math.Min(Replicator.DueAt, CanCommit ? long.MaxValue : _oldLeaseUntil));

    private RaftLog Log => _state.Log;

    /// <summary>True if no earlier leader can hold a lease.</summary>
    private bool CanCommit => _oldLeaseUntil == long.MinValue;

    private bool HasCommittedInTerm => Log.CommitIndex >= FirstIndex;

    private bool CanRead => Log.CommitIndex >= _reads.FirstReadableIndex;

    /// <summary>
    /// Begins the term with a no-op. Entries of earlier terms are committed only together with an entry of this term
    /// (thesis 3.6.2).
    /// </summary>
    public void BeginTerm()
    {
        _state.Append(EntryKind.NoOp, _state.LogTime, []);
        Replicator.Reconfigure(FirstIndex);
        foreach (var progress in Replicator.Peers)
        {
            if (_state.Election.FindLogEnd(progress.Id) is { } end)
                progress.AssumeMatch(end);
        }

        Replicator.HeartbeatDue = true;
        _heartbeatAt = NextHeartbeat();
        _quiescence.Wake();
    }

    /// <summary>See <see cref="RaftCore.SuspendReadsUntilLogTime"/>.</summary>
    public void SuspendReadsUntilLogTime() => _reads.FirstReadableIndex = ulong.MaxValue;

    /// <summary>See <see cref="RaftCore.OnLogTimeKnown"/>.</summary>
    public void OnLogTimeKnown()
    {
        if (_reads.FirstReadableIndex != ulong.MaxValue)
            return;
        Wake();
        _reads.FirstReadableIndex = _state.Append(EntryKind.NoOp, _state.LogTime, []);
        Replicator.HasWork = true;
    }

    public void OnWaitReported() => _reportIndex = Log.LastIndex;

    /// <summary>
    /// Returns 0 instead of a log time while a wait is not reported. Replicas take the time of a heartbeat or an
    /// entry as one until which locks could be renewed.
    /// </summary>
    public long WithholdUntilReport(long logTime) => HasUnreportedWait ? 0 : logTime;

    public void OnDeposed()
    {
        if (_transfer is { Target: not 0, IsTimeoutNowSent: true })
            Sometimes.Reached(Sometimes.TransferCompleted);
        _lease.Suspend();
        _reads.RefuseAll();
    }

    public ProposeStatus Propose(ReadOnlySpan<byte> payload, long timestamp, out ulong index)
    {
        index = 0;
        if (_transfer.Target != 0)
            return ProposeStatus.TransferInProgress;
        if (!_uncommitted.TryReserve(payload.Length, _state.Now))
        {
            Sometimes.Reached(Sometimes.ProposalOverloaded);
            return ProposeStatus.Overloaded;
        }

        _quiescence.OnActivity();
        Wake();
        index = _state.Append(EntryKind.Command, timestamp, payload);
        Replicator.HasWork = true;
        return ProposeStatus.Accepted;
    }

    public ProposeStatus ProposeConfiguration(ConfigurationChange change, long timestamp, out ulong index)
    {
        index = 0;
        if (_transfer.Target != 0)
            return ProposeStatus.TransferInProgress;
        // Two changes at once, or a change on top of an unfinished one of an earlier term, can lead to two majorities
        // without a common member.
        if (!HasCommittedInTerm || !_state.IsConfigurationCommitted || _state.Configuration.IsJoint)
            return ProposeStatus.ConfigurationRefused;
        if (ConfigurationChanger.Compute(_state.Configuration, change, out _) is not { } next)
            return ProposeStatus.ConfigurationRefused;
        Wake();
        index = Reconfigure(next, timestamp);
        return ProposeStatus.Accepted;
    }

    public ReadIndexStatus ReadIndex(ulong context, ulong from)
    {
        if (!CanRead)
        {
            Sometimes.Reached(Sometimes.ReadIndexBeforeOwnCommit);
            return ReadIndexStatus.NotReady;
        }

        Wake();
        OnRead();
        // The follower serves the read after it has applied the commit index.
        if (from != _state.Self)
            Replicator.SendWithoutDelay();
        // A single voter needs no confirmation: its commit index covers only what its own disk has confirmed.
        if (Quorums.HighestReached(_state.Configuration, _selfOnly) == 1 || _state.Now < _lease.Until)
        {
            ReadIndexRounds.Answer(_state, from, context, Log.CommitIndex);
            return ReadIndexStatus.Pending;
        }

        _reads.Add(context, from);
        Replicator.HasWork = true;
        return ReadIndexStatus.Pending;
    }

    public bool Transfer(ulong target)
    {
        if (target == _state.Self || !_state.Configuration.Voters.Contains(target) || Replicator.ProgressOf(target) is not { } progress)
            return false;
        if (_transfer.Target == target)
            return true;
        Wake();
        _transfer.Begin(target, _state.Now + _state.Options.ElectionTimeout);
        _lease.Suspend();
        Replicator.SendWithoutDelay();
        SendTimeoutNow(progress);
        return true;
    }

    public void OnAppendAccepted(AppendAccepted message)
    {
        if (RecordResponse(message.From, message.ReadRound) is not { } progress)
            return;
        // A follower of version 0.1.0 acknowledges its committed entries, which may be missing in a leader's log that
        // was restored from an old copy.
        if (message.MatchIndex > Log.LastIndex)
            return;
        Replicator.HasWork = true;
        if (!progress.OnAccepted(message.MatchIndex, Log.StartIndex, _state.Now))
            return;
        SendTimeoutNow(progress);
        AdvanceCommit();
    }

    public void OnAppendRejected(AppendRejected message)
    {
        if (RecordResponse(message.From, message.ReadRound) is not { } progress)
            return;
        var candidate = Log.FindMatchCandidate(message.HintIndex, message.HintTerm).Index;
        Replicator.HasWork |= progress.TryRewind(message.RejectedIndex, candidate);
    }

    public void OnHeartbeatAcknowledged(HeartbeatAcknowledged message)
    {
        if (RecordResponse(message.From, message.ReadRound) is not { } progress)
            return;
        progress.OnHeartbeatEcho(_state.Now, message.SentAtEcho);
        var quorumEcho = QuorumContactAt;
        _leaseLength.Measure(quorumEcho, _state.Now);
        _lease.Renew(quorumEcho);
        progress.CanLead = message.CanLead;
        progress.StateRequest = message.StateRequest;
        progress.LostVoters = message.LostVoters;
        progress.IsShortOfSpace = message.IsShortOfSpace;
        _wasAnyFollowerShort |= message.IsShortOfSpace;
        if (message.StateRequest != StateRequest.None)
            _state.Outbox.SendSnapshot(progress.Id);
        if (!message.CanLead && _transfer.Target == message.From)
            CancelTransfer();
        // The follower received this heartbeat after the latest append, but has not acknowledged the append: it was
        // lost, or the follower's disk is slow. A probe is repeated. In the pipeline an empty append finds out which
        // of the two is true.
        if (message.SentAtEcho > progress.LastAppendAt && (progress.HasUnacknowledged || progress.State == ProgressState.Probe))
        {
            progress.ProbeForLoss();
            Replicator.HasWork = true;
        }

        if (_quiescence.OnAcknowledged(progress, message))
            _lease.Suspend();
    }

    public void OnSnapshotAnswer(Message message)
    {
        if (Replicator.ProgressOf(message.From) is not { } progress)
            return;
        progress.LastContact = _state.Now;
        _state.Outbox.ReceiveSnapshotAnswer(message);
    }

    /// <summary>Returns the status of a follower or learner; the default value if it is no member.</summary>
    public FollowerStatus StatusOf(ulong replica) => Replicator.ProgressOf(replica) is not { } progress ? default : new(
        progress.MatchIndex, progress.CanLead,
        IsCaughtUp: progress.MatchIndex >= Log.CommitIndex || progress is { State: ProgressState.Replicate, HasUnacknowledged: false },
        IsWaitingForSnapshot: progress.State == ProgressState.Snapshot)
    {
        StateRequest = progress.StateRequest,
        LostVoters = progress.LostVoters,
        IsShortOfSpace = progress.IsShortOfSpace,
    };

    /// <summary>
    /// The transmission of a snapshot has ended. Probing starts after the next heartbeat response, which limits the
    /// rate of repeated failures.
    /// </summary>
    public void OnSnapshotEnded(ulong peer)
    {
        if (Replicator.ProgressOf(peer) is not { State: ProgressState.Snapshot } progress)
            return;
        progress.BecomeProbe();
        progress.Pause();
    }

    public void OnPeerConnected(ulong node)
    {
        if (Replicator.ProgressOnNode(node) is not { } progress)
            return;
        Wake();
        // Messages on the old connection may be lost. A probe continues at its position: starting again from the
        // match index, which may be 0, could lead to a snapshot that the follower does not need.
        if (progress.State == ProgressState.Replicate)
            progress.BecomeProbe();
        else
            progress.ProbeForLoss();
        Replicator.HeartbeatDue = true;
    }

    public void OnPeerDisconnected(ulong node)
    {
        // A spare follower may be needed for the quorum now.
        Replicator.HasWork = true;
        if (ReplicaId.NodeOf(_transfer.Target) == node && !_transfer.IsTimeoutNowSent)
            CancelTransfer();
        // The awake leader notices that it has no quorum, and steps down. An idle group must not show a leader that
        // cannot commit.
        if (IsQuiescent && !_quiescence.HasConnectedQuorum)
            Wake();
    }

    /// <summary>This node's writes are durable, so its own match index has grown.</summary>
    public void OnDurable() => AdvanceCommit();

    public void Tick()
    {
        if (_state.Now >= _transfer.Deadline)
            CancelTransfer();
        Replicator.HasWork |= _state.Now >= Replicator.DueAt;
        if (!CanCommit && _state.Now >= _oldLeaseUntil)
        {
            _oldLeaseUntil = long.MinValue;
            if (Replicator.ProgressOf(_transfer.Target) is { } target)
                SendTimeoutNow(target);
            AdvanceCommit();
        }

        if (IsQuiescent || _state.Now < _heartbeatAt)
            return;
        if (!_quorum.Check())
        {
            Sometimes.Reached(Sometimes.LeaderWithoutQuorum);
            _state.BecomeFollower(_state.Term, 0);
            return;
        }

        ConfirmReads();
        _heartbeatAt = NextHeartbeat();
        SendDueHeartbeat();
        if (_quiescence.TryQuiesce(!_state.Owner.MustStayAwake && _transfer.Target == 0 && _reads.IsEmpty))
            _lease.Suspend();
        else
            RenewLease();
    }

    /// <summary>Keeps the group awake and renews the lease, because reads often follow each other.</summary>
    public void OnRead()
    {
        _quiescence.OnActivity();
        _renewLeaseUntil = _state.Now + LeaseLinger;
        _heartbeatAt = Math.Min(_heartbeatAt, NextHeartbeat());
    }

    public void Wake()
    {
        if (!_quiescence.Wake())
            return;
        // Followers sent nothing while the group was quiescent. Their silence does not count.
        foreach (var progress in Replicator.Peers)
            progress.LastContact = _state.Now;
        _heartbeatAt = NextHeartbeat();
        Replicator.HeartbeatDue = true;
        ResumeLease();
    }

    /// <summary>
    /// Returns the next multiple of the interval. All groups that this node leads then send heartbeats at the same
    /// time, in one frame per peer.
    /// </summary>
    private long NextHeartbeat()
    {
        var (interval, lease) = (_state.Options.HeartbeatInterval, _state.Options.LeaderLeaseDuration);
        if (lease > 0 && _state.Now < _renewLeaseUntil)
            interval = Math.Clamp(lease / 3, 1, interval);
        return (_state.Now / interval + 1) * interval;
    }

    /// <summary>The additional heartbeats for the lease skip the spare followers, unless the last one has not extended it.</summary>
    private void SendDueHeartbeat()
    {
        var options = _state.Options;
        if (_state.Now < Math.Min(_heartbeatToAllAt, _renewLeaseUntil) && _lease.Until > _state.Now + (options.LeaderLeaseDuration / 2))
        {
            Replicator.SendLeaseRenewal();
            return;
        }

        _heartbeatToAllAt = (_state.Now / options.HeartbeatInterval + 1) * options.HeartbeatInterval;
        Replicator.HeartbeatDue = true;
    }

    private FollowerProgress? RecordResponse(ulong from, ulong readRound)
    {
        if (Replicator.ProgressOf(from) is not { } progress)
            return null;
        progress.OnResponse(_state.Now, readRound);
        ConfirmReads();
        return progress;
    }

    private void ConfirmReads()
    {
        if (!_reads.IsEmpty)
            _reads.Confirm((ulong)Quorums.HighestReached(_state.Configuration, _roundOf));
    }

    private void RenewLease() => _lease.Renew(QuorumContactAt);

    private void ResumeLease()
    {
        if (CanRead && _transfer.Target == 0 && !IsQuiescent)
        {
            _lease.Resume(_state.Now);
            RenewLease();
        }
    }

    private void AdvanceCommit()
    {
        if (!CanCommit)
        {
            Sometimes.Reached(Sometimes.CommitWaitedForLease);
            return;
        }

        var reached = (ulong)Quorums.HighestReached(_state.Configuration, _matchOf);
        if (reached <= Log.CommitIndex || Log.TermAt(reached) != _state.Term)
            return;
        _uncommitted.Release(Log.PayloadBytes(Math.Max(Log.CommitIndex, FirstIndex), reached));
        var mightRead = CanRead;
        _state.CommitTo(reached);
        Replicator.HasWork = true;
        if (CanRead && !mightRead)
            ResumeLease();

        if (_state.IsConfigurationCommitted)
            OnConfigurationCommitted();
    }

    private void OnConfigurationCommitted()
    {
        var configuration = _state.Configuration;
        if (configuration.IsJoint && configuration.AutoLeave && _transfer.Target == 0)
        {
            var next = ConfigurationChanger.LeaveJoint(configuration, out _);
            Invariant.That(next is not null, "the joint configuration cannot be left");
            Sometimes.Reached(Sometimes.JointLeft);
            Reconfigure(next, _state.LogTime);
        }
        else if (!configuration.IsVoter(_state.Self))
        {
            // This leader was removed. The entry that removes it was committed without its vote (thesis 4.2.2).
            Sometimes.Reached(Sometimes.RemovedLeaderWent);
            Resign();
            _state.BecomeFollower(_state.Term, 0);
        }
    }

    /// <summary>
    /// Sends the last messages before stepping down: the commit index, and TimeoutNow for the most complete follower.
    /// </summary>
    public void Resign()
    {
        _lease.EndForTerm();
        Replicator.AnnounceResignation();
    }

    private ulong Reconfigure(Configuration next, long timestamp)
    {
        var index = _state.AppendConfiguration(next, WithholdUntilReport(timestamp));
        _uncommitted.Reserve(Log.PayloadBytes(index - 1, index));
        Replicator.Reconfigure(index);
        Replicator.HasWork = true;
        if (next.IsJoint)
            Sometimes.Reached(Sometimes.JointEntered);
        return index;
    }

    private void SendTimeoutNow(FollowerProgress progress)
    {
        if (_transfer.Target != progress.Id || _transfer.IsTimeoutNowSent || progress.MatchIndex != Log.LastIndex || !CanCommit)
            return;
        // The target's election ends this term in any case. An entry that is appended before that would make it fail too.
        _transfer.Begin(progress.Id, _state.Now + _state.Options.ElectionTimeout);
        _transfer.IsTimeoutNowSent = true;
        _lease.EndForTerm();
        _state.SendInTerm(new TimeoutNow { From = _state.Self, To = progress.Id, Term = _state.Term });
    }

    private void CancelTransfer()
    {
        Sometimes.Reached(Sometimes.TransferGivenUp);
        _transfer.End();
        ResumeLease();
        if (_state.IsConfigurationCommitted && _state.Configuration.IsJoint)
            OnConfigurationCommitted();
    }
}
