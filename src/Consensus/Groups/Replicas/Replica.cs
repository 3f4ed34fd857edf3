using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Peers;
using RaftKv.Consensus.Groups.Proposing;
using RaftKv.Consensus.Groups.Requests;
using RaftKv.Consensus.Groups.Status;
using RaftKv.Consensus.Groups.Transactions;
using RaftKv.Consensus.Groups.Turns;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;

namespace RaftKv.Consensus.Groups.Replicas;

/// <summary>
/// This node's replica of one group. It carries out the effects of the Raft core (<see cref="Process"/>) and connects
/// the components that propose, apply and serve. Used by the shard's thread only.
/// </summary>
/// <remarks>
/// Invariant: a caller is answered only from applied entries (simulation).
/// Invariant: before a turn's messages leave, the view is published, and its lease is off while the commit index is
/// ahead of the applied index. So a lease read never misses a write that another node may have shown (simulation).
/// </remarks>
internal sealed class Replica : IReplicaAccess
{
    /// <summary>Nanoseconds between two updates of what the leader knows about its followers.</summary>
    private const long FollowersInterval = 200_000_000;

    private readonly ReplicaContext _context;
    private readonly AppendGate _appendGate;
    private readonly EntryApplier _applier;
    private readonly SnapshotSender _snapshotSender;
    private readonly SnapshotReceiver _snapshotReceiver;
    private readonly ExpiryProposer _expiryProposer;
    private readonly FeatureLevelProposer _levelProposer;
    private readonly WallLeadProposer _wallLeadProposer;
    private readonly StateComparer _stateComparer;
    private readonly ReplicaChanges _replicaChanges;
    private readonly OutageReporter _outages;
    private readonly LeaderSighting _sighting;
    private readonly LeaderSearch _leaderSearch;
    private readonly ApplyLag _lag = new();

    // Schedule as a delegate, so that posting it to the inbox allocates nothing.
    private readonly Action _schedule;
    private LongCommand? _longCommand;
    private Action? _whenNotBusy;
    private ulong _knownLeader;
    private long _cachedBytes;

    // Term of the last entry when this node started; 0 for a new group, and after the first commit that this node has seen.
    private ulong _recoveredTerm;

    // True from the beginning of a leadership to its first commit.
    private bool _awaitsFirstCommit;
    private long _publishFollowersAt = long.MinValue;

    public Replica(ReplicaContext context, uint group, StateMachine machine, RaftCore core)
    {
        _context = context;
        Group = group;
        Machine = machine;
        Core = core;
        core.Owner.IsReplaying = true;
        View = new GroupView(group, machine);
        Origins = new RequestOrigins(context.Configuration.Self, View);
        Time = new ReplicaTime(group, core, context);
        var inherited = new InheritedEntries(core, machine);
        _outages = new OutageReporter(core, machine, inherited, Time, context.Health, context);
        _sighting = new LeaderSighting(core, context.Time, _outages);
        Proposals = new Proposals(core, machine, Time, _outages, context.Health, context, inherited, HasRoomForRuns);
        machine.FindPreparedRoom = Proposals.Growth.FindPreparedRoom;
        Writes = new ClientWrites(this);
        Reads = new ClientReads(this, context, new DiskReads(machine, context));
        HeldWrites = new HeldWrites(this);
        PeerRequests = new PeerRequests(this, HeldWrites, context);
        _appendGate = new AppendGate(this, context);
        Backlog = new BacklogOrder(this, context);
        Results = new ResultExpiry(this, context);
        _applier = new EntryApplier(this, context);
        _snapshotSender = new SnapshotSender(this, context);
        _snapshotReceiver = new SnapshotReceiver(this, context);
        _expiryProposer = new ExpiryProposer(this, context.Queue, context.Health, _outages);
        _levelProposer = new FeatureLevelProposer(this, context.Host);
        _wallLeadProposer = new WallLeadProposer(this, context.WallClocks, _outages);
        _stateComparer = new StateComparer(this);
        _replicaChanges = new ReplicaChanges(this, context);
        _leaderSearch = new LeaderSearch(this, context);
        Transactions = new TransactionMonitor(this, context);
        Cuts = new CutMonitor(this, context);
        _schedule = Schedule;
        _recoveredTerm = core.TermOf(core.LastIndex);
    }

    public uint Group { get; }

    /// <summary>The group's configuration as long as its log contains none.</summary>
    public Configuration FirstConfiguration { get; init; } = new();

    /// <summary>This node's number.</summary>
    public ulong Node => _context.Configuration.Self;

    /// <summary>The number of the leader's node; 0 if unknown.</summary>
    public ulong Leader => ReplicaId.NodeOf(Core.LeaderId);

    public RaftCore Core { get; }

    public StateMachine Machine { get; }

    /// <summary>The state that other threads can read.</summary>
    public GroupView View { get; }

    public ReplicaTime Time { get; }

    /// <summary>Proposes commands while this node leads.</summary>
    public Proposals Proposals { get; }

    public ClientWrites Writes { get; private set; }

    /// <summary>Reads of this node's callers, and forwarded reads that this node serves.</summary>
    public ClientReads Reads { get; }

    /// <summary>Requests that peers forward to this node.</summary>
    public PeerRequests PeerRequests { get; }

    public HeldWrites HeldWrites { get; }

    /// <summary>The nodes from which requests come, while this node leads.</summary>
    public RequestOrigins Origins { get; }

    /// <summary>Recovery of transactions, and requests that wait for one.</summary>
    public TransactionMonitor Transactions { get; }

    /// <summary>Cuts that this replica has open.</summary>
    public CutMonitor Cuts { get; }

    public BacklogOrder Backlog { get; }

    public ResultExpiry Results { get; }

    public NodeConfiguration Configuration => _context.Configuration;

    public TenantWeights Weights => _context.Host.Weights;
    public PeerOutbox Outbox => _context.Outbox;

    /// <summary>True if the shard processes this replica in the current turn.</summary>
    public bool IsScheduled { get; set; }

    /// <summary>
    /// True if a checkpoint has begun since this replica was created. An earlier one may contain a previous replica of
    /// the group.
    /// </summary>
    public bool IsInCheckpoint { get; set; }

    /// <summary>True if the replica has left its shard.</summary>
    public bool IsRemoved { get; set; }

    /// <summary>Set while an entry that cannot be applied stops this replica.</summary>
    public ApplyHalt? Halt => _applier.Halt;

    public bool IsBusy => _longCommand is not null;

    /// <summary>True while the store has no room for the next committed entry. No entry is applied then.</summary>
    public bool IsWaitingForRoom { get; set { field = value; UpdateApplyPaused(); } }

    /// <summary>
    /// The reason why this replica neither proposes nor applies entries at the moment; null if it does. An entry cannot
    /// be applied, the log's disk hangs, or the store is full.
    /// </summary>
    public Refusal? RefusalOfProposals => Halt?.Refusal ?? _context.Health.RefusalOfProposals ?? (_appendGate.IsBehind ? DiskHealth.StoreFull : null);

    /// <inheritdoc cref="DiskHealth.IsStoreFull"/>
    public bool IsStoreFull => _context.Health.IsStoreFull;

    /// <summary>True if the store is short of space.</summary>
    public bool IsStoreShort => _context.Health.IsStoreShort;

    /// <remarks>If all disks are nearly full, the followers forward their reads, and no better leader will come.</remarks>
    public bool CanServePeerReads => RefusalOfProposals is null || (Core.Role == RaftRole.Leader && Halt is null && _context.Health.RefusesOnlyData);

    public long Now => _context.Now;

    /// <summary>Monotonic time of the next <see cref="Tick"/>.</summary>
    public long NextDeadline
    {
        get
        {
            var next = Math.Min(Math.Min(Core.NextDeadline, IsBusy ? long.MaxValue : Transactions.NextDeadline), _snapshotSender.NextDeadline);
            next = Math.Min(Math.Min(next, Backlog.NextDeadline), Math.Min(Gate.NextDeadline, Cuts.NextDeadline));
            if (Halt is not null || IsBusy)
                return next;
            next = Math.Min(next, Math.Min(_expiryProposer.NextDeadline(_context.Now), _wallLeadProposer.NextDeadline));
            return Math.Min(next, Math.Min(_levelProposer.NextDeadline, _stateComparer.NextDeadline));
        }
    }

    /// <summary>
    /// Offset of the log time, see <see cref="LogClock.Offset"/>. A replica that is new or left behind uses the one
    /// that other nodes report.
    /// </summary>
    public long LogTimeOffset =>
        (Time.Offset == LogClock.Unknown && View.IsNew) || _leaderSearch.IsLeftBehind ? _leaderSearch.LogTimeOffset : Time.Offset;

    long? IGroupAccess.WallLead => _context.WallClocks.LeadOver(LogTimeOffset);

    /// <summary>While this replica hears of no leader, its requests go to the one that other nodes name.</summary>
    ulong IGroupAccess.Leader => Leader == 0 ? _leaderSearch.Leader : Leader;

    public ulong ForwardTarget => Leader == 0 ? _leaderSearch.ForwardTarget : Leader;

    public ulong WriteTarget => ForwardTarget is not 0 and var target ? target : _leaderSearch.Candidate;

    public int FeatureLevel => _context.Host.FeatureLevel;

    public bool IsConnected(ulong peer) => _context.IsConnected(peer);

    /// <summary>Delays commands that conflict with a transaction.</summary>
    public TransactionGate Gate => Proposals.Gate;

    bool IReplicaAccess.IsHalted => Halt is not null;

    long IReplicaAccess.LogTime => Time.Now;

    /// <summary>
    /// True if this node's requests wait for a leader or go to it, because the replica's state is being replaced.
    /// </summary>
    private bool AwaitsState => Halt is { StateRequest: not StateRequest.None } && !Core.IsWithdrawn;

    /// <summary>
    /// Returns the reason why a command is refused at the moment, or null. An operator's command that skips an entry is
    /// never refused because of the halt that it resolves.
    /// </summary>
    public Refusal? RefusalOf(ReadOnlySpan<byte> command) =>
        IsSkip(command) ? null : RefusalByFault(command)
            ?? Proposals.RefusalByFollowers(command) ?? (HasRoomForRuns(command) ? null : RunRoom.Refusal);

    /// <summary>A leader that refuses renewals stops the lease clock. A follower cannot, so it forwards them despite a halt or its disk.</summary>
    private Refusal? RefusalByFault(ReadOnlySpan<byte> command) =>
        ((AwaitsState ? null : Halt?.Refusal) ?? _context.Health.RefusalOf(Group, command)) is { } refusal
            && (Core.Role == RaftRole.Leader || !DiskHealth.IsNeededByHolders(command)) ? refusal : null;

    /// <summary>False if the runs that a command writes may not fit on this node's disk.</summary>
    private bool HasRoomForRuns(ReadOnlySpan<byte> command) => RunRoom.FindUnmetNeed(_context, Machine, command) == 0;

    /// <summary>Compares the replicas' states at once, because one waits to be sent.</summary>
    public void RequestComparison(ulong index) => _stateComparer.Request(index);

    /// <inheritdoc cref="StateComparer.MaySend"/>
    public bool MaySendState(ulong index, ulong peer) => _stateComparer.MaySend(index, peer);

    /// <summary>The store lacks the state before the first entry of the log.</summary>
    public void OnStateLost() => _applier.OnStateLost();

    /// <summary>True if a command waits for space in the store.</summary>
    public bool MustWaitForSpace(ReadOnlySpan<byte> command) => !IsSkip(command) && _context.Health.MustWait(Group, command);

    /// <summary>Makes the shard process this replica in the current turn.</summary>
    public void Schedule()
    {
        if (IsScheduled || IsRemoved)
            return;
        IsScheduled = true;
        _context.Replicas.Scheduled.Add(this);
    }

    /// <summary>Adds a request to the writes or the reads of this replica.</summary>
    public void EnqueueRequest(Operation operation)
    {
        if (Halt is { } halt && !AwaitsState && operation.Kind is OperationKind.Read or OperationKind.StaleRead)
        {
            operation.Complete(OperationStatus.Unavailable, halt.Refusal);
            return;
        }

        switch (operation.Kind)
        {
            case OperationKind.Write when operation is PeerWrite write:
                PeerRequests.Propose(write);
                break;
            case OperationKind.Write:
                Origins.CountOwn();
                Writes.EnqueueWrite(operation);
                break;
            // A new replica has no state yet, so it serves no stale read either.
            case OperationKind.Read or OperationKind.StaleRead when operation.Kind == OperationKind.Read || View.IsNew:
                Origins.CountOwn();
                Reads.EnqueueRead(operation);
                break;
            case OperationKind.ChangeReplicas:
                _replicaChanges.ProposeChange((ReplicaChange)operation);
                break;
            default:
                Reads.EnqueueStaleRead(operation);
                break;
        }
    }

    /// <summary>A leader has answered a forwarded request.</summary>
    public void OnForwardAnswer(ulong peer, ulong request, ForwardAnswer answer, ReadOnlySpan<byte> result)
    {
        if (!Reads.OnAnswer(request, answer, result))
            Writes.OnAnswer(request, answer, result);
        if (answer == ForwardAnswer.Declined && LeaderHint.TryRead(result, out var hint))
            _leaderSearch.OnHint(peer, hint);
    }

    public void OnMessage(Message message)
    {
        if (!_appendGate.Admits(message))
            return;
        UpdateStateRequest();
        Core.Owner.IsShortOfSpace = (_context.Health.IsShortageLasting || _appendGate.IsBehind) && FeatureLevel >= HeartbeatAcknowledged.SpaceLevel;
        Time.BeforeStep(message);
        if (message is HeartbeatAcknowledged { StateMark.Index: not 0 } acknowledged)
            _stateComparer.OnReported(acknowledged);
        _sighting.BeforeWake();
        var lateVotes = Core.LateVotes;
        Core.Step(message, _context.Now);
        if (Core.LateVotes > lateVotes)
            _context.Leadership.OnAnswer(isLate: true, _context.Now);
        else if (message is HeartbeatAcknowledged { SentAtEcho: not long.MinValue } beaten)
            _context.Leadership.OnAnswer(_context.Now - beaten.SentAtEcho > _context.Leadership.ElectionTimeout, _context.Now);
        Time.AfterStep(message);
        if (message is Heartbeat beat && beat.From == Core.LeaderId)
        {
            _lag.OnLeaderProgress(Leader, beat.LastIndex);
            _outages.OnHeartbeat(beat);
        }
    }

    public void WakeForRequest()
    {
        if (!Core.IsQuiescent)
            return;
        _sighting.BeforeWake();
        Core.WakeFollower(_context.Now);
        Schedule();
    }

    public void OnPeerConnected(ulong peer)
    {
        Halt?.OnPeerConnected(peer);
        PeerRequests.OnPeerConnected(peer);
        Core.OnPeerConnected(peer, _context.Now);
        _snapshotSender.OnPeerConnected(peer);
        _leaderSearch.OnPeerConnected(peer);
        if (Leader == Node)
            PeerRequests.SendHint(peer);
    }

    public void OnPeerDisconnected(ulong peer)
    {
        _sighting.BeforeWake();
        HeldWrites.OnPeerDisconnected(peer);
        Transactions.OnPeerDisconnected();
        Core.OnPeerDisconnected(peer, _context.Now);
        _leaderSearch.OnPeerDisconnected(peer);
    }

    /// <summary>Ends the snapshot that is being sent, to free its memory.</summary>
    public void PostponeSnapshot() => _snapshotSender.Postpone();

    public void Tick(long now)
    {
        // The group must not become quiescent before the leader knows the log time, because heartbeats carry it to the followers.
        if (Core.Role == RaftRole.Leader && (View.ResetWasRead() || !Time.EnsureLeaderTime()))
            Core.OnLeaseRead(now);
        // First, because the core may step down in its tick.
        _sighting.Tick();
        _outages.Tick(isHalted: Halt is not null);
        if (Core.NextDeadline <= now)
            Core.Tick(now);
        if (Time.EnsureLeaderTime())
        {
            Time.FollowWallClocks();
            if (Halt is null)
                _outages.ReportIfEnded();
            if (Halt is null && Proposals.Revisions.IsDue && _outages.TryReport(isHalted: false))
                Proposals.Revisions.TryRaise();
        }

        if (!IsBusy)
            TickState(now);
        Cuts.Tick(now);
        if (Backlog.TryResume())
            UpdateApplyPaused();
        if (Gate.NextDeadline <= now)
        {
            Gate.Tick(now);
            Transactions.RetryWaiting();
            Schedule();
        }

        _snapshotSender.Tick(now);
    }

    /// <summary>Ends requests with an expired deadline, and retries waiting ones.</summary>
    public void Sweep(long now)
    {
        Writes.Expire(now);
        Reads.Expire(now);
        HeldWrites.Expire(now);
        if (!Gate.ShouldRetryWaiting)
            return;
        Transactions.RetryWaiting();
        Schedule();
    }

    /// <summary>Carries out the effects of the core until it has none left in this turn.</summary>
    /// <remarks>
    /// A long backlog of committed entries, as after a restart, is applied over many turns. In one turn it would delay
    /// heartbeats for seconds, and leadership would move from one busy node to the next.
    /// </remarks>
    public void Process(RaftEffects effects)
    {
        Proposals.UpdateSpans();
        _leaderSearch.Update();
        // A change of leader among the effects first returns the writes that the former leader has lost. New ones must not pass them.
        if (Leader == _knownLeader || !Core.HasEffects)
            SendWaitingWrites();
        Reads.ServeOrRequestReadIndex(_context.Now);
        var appliesLater = _applier.ShouldPostpone();
        Core.Owner.IsApplyPaused |= appliesLater;
        while (Core.HasEffects)
        {
            Core.TakeEffects(effects);
            // First, to drop proposals of an earlier term: the entries that are applied below may have their indexes.
            if (effects.LeadershipChanged)
                OnLeadershipChanged();
            if (effects.Contradiction is { } contradiction)
                _applier.OnDiverged(Divergence.Of(Group, contradiction, _context.Members));
            foreach (var message in effects.Messages)
                Outbox.Add(Group, message);
            Persist(effects);
            Proposals.UpdateSpans();
            _applier.Apply(effects);
            Core.Owner.IsApplyPaused |= Backlog.IsWaiting;
            _context.Watch.Enter(TurnStep.ProcessingGroup, Group);
            foreach (var chunk in effects.SnapshotChunks)
                _snapshotReceiver.OnChunk(chunk);
            foreach (var answer in effects.SnapshotAnswers)
                _snapshotSender.OnAnswer(answer);
            foreach (var peer in effects.SnapshotsToSend)
                _snapshotSender.Enqueue(peer);
            foreach (var state in effects.ReadStates)
                Reads.OnReadState(state.Context, state.Index);
            _applier.ReportApplied(effects);
            Core.Owner.StateMark = Machine.StateMark;
            Core.Owner.IsLeaderUpgraded = FeatureLevel > Engine.State.FeatureLevel.First
                || _context.Host.LevelOf(ReplicaId.NodeOf(Core.LeaderId)) > Engine.State.FeatureLevel.First;
            PeerRequests.UpdateTerm();
            Transactions.RetryWaiting();
            SendWaitingWrites();
            if (Core.HasEntriesToApply && _context.Budget.HasAppliedEnough)
            {
                _context.Inbox.Post(_schedule);
                break;
            }
        }

        if (appliesLater)
            UpdateApplyPaused();
        if (appliesLater || (Core.Owner.IsApplyPaused && _applier.OnPaused()))
            _context.Inbox.Post(_schedule);
        if (!IsRemoved)
            ReportMemory();
        _replicaChanges.CompleteIfCommitted();
        ServeReads();
        if (Gate.HasReservations && !IsBusy)
            ServeReservations();
        Publish();
    }

    public void RunInSlices(LongCommand command)
    {
        if (_context.LongCommands.Add(command))
            return;
        var complete = command.OnEnded;
        command.OnEnded = ended => OnLongCommandEnded(ended, complete);
        var progressAt = Now;
        command.OnProgress = () =>
        {
            _lag.Excuse(progressAt, Now);
            progressAt = Now;
            View.PublishProgress(View.IsLeaderReachable, _lag);
        };
        _longCommand = command;
        UpdateApplyPaused();
        // The gate cannot read transactions while they change.
        if (command.Kind.ChangesTransactions())
            Gate.Close();
    }

    /// <summary>Runs an action now, or when the long command has ended.</summary>
    public void WhenNotBusy(Action action)
    {
        if (IsBusy)
            _whenNotBusy += action;
        else
            action();
    }

    /// <summary>A checkpoint contains this group up to a position, so the log can be truncated before it.</summary>
    public void OnCheckpoint(AppliedPosition position)
    {
        _snapshotReceiver.OnCheckpoint(position);
        // A damaged log keeps nothing for followers. They get snapshots.
        var isDamaged = _context.Host.IsLogDamaged;
        var index = isDamaged ? position.Index
            : Math.Min(position.Index, _applier.RetainBehind(position.Index, Math.Min(Core.LowestSentIndex, _snapshotSender.ResumeIndex)));
        // A snapshot that is being installed replaces the log soon.
        if (_snapshotReceiver.IsInstalling || index < Core.FirstIndex)
            return;
        var term = Core.TermOf(index);
        Core.Compact(index);
        _context.Batch.Wal.SetStart(Group, index, term);
        if (!isDamaged)
            return;
        // A follower may wait for entries that could not be read.
        Core.OnEntriesRead();
        Schedule();
    }

    /// <summary>A snapshot has replaced the state, and is not durable yet.</summary>
    public void OnStateReplaced()
    {
        _applier.OnStateReplaced();
        // The snapshot may contain the end of transactions for which requests wait.
        Gate.OnLeadershipChanged();
    }

    /// <summary>A snapshot is installed and durable.</summary>
    public void OnSnapshotInstalled(ulong index, ulong term, Configuration configuration)
    {
        Core.OnSnapshotInstalled(index, term, configuration, _context.Now);
        _appendGate.Open();
        UpdateStateRequest();
        Schedule();
    }

    /// <summary>The replica has halted at an entry, or continues.</summary>
    public void OnHaltChanged()
    {
        Proposals.Halt = Halt;
        UpdateStateRequest();
        if (Core.Owner.StateRequest != StateRequest.None)
            _snapshotSender.Stop();
        // Like a new replica, it lets the leader answer this node's requests.
        View.IsNew |= AwaitsState;
        UpdateApplyPaused();
        UpdateAcceptsLeadership();
    }

    /// <summary>Updates whether this node may lead. The next acknowledgements report it to the leader.</summary>
    public void UpdateAcceptsLeadership() => Core.Owner.CanLead = _context.Health.CanLead && Halt is null;

    public void EndAll(Refusal reason)
    {
        Close(reason);
        Writes.EndAll(reason);
        Reads.EndAll(reason);
    }

    /// <summary>
    /// Ends proposals, snapshots and changes of replicas. Requests of this node's callers remain in
    /// <see cref="Writes"/> and <see cref="Reads"/>.
    /// </summary>
    public void Close(Refusal reason)
    {
        if (_longCommand is not null)
            _context.LongCommands.Cancel(_longCommand);
        Proposals.LoseAll();
        HeldWrites.Close(reason);
        _replicaChanges.EndAll(reason);
        _snapshotSender.Stop();
        _snapshotReceiver.Abandon();
        _context.CachedLog.Remove(ref _cachedBytes);
        Backlog.Close();
        Results.Close();
        Machine.History.Dispose();
        Cuts.EndAll();
    }

    /// <summary>Takes over the requests that this node's callers made while it had no replica.</summary>
    public void AdoptRequests(RemoteGroup remote)
    {
        _leaderSearch.Reset(remote.LeaderCache);
        Writes = remote.Writes;
        Writes.AttachTo(this);
        foreach (var read in remote.TakeReads())
            Reads.EnqueueRead(read);
    }

    public void Publish()
    {
        var applied = Machine.Applied;
        var (wasHealthy, wasApplied) = (View.IsHealthy, View.AppliedIndex);
        var lease = Reads.CanServeUnderLease(_context.Now) ? Core.LeaseUntil : long.MinValue;
        View.Publish(Leader, Core.Configuration, Core.Term, Core.CommitIndex, applied.Index, lease, LogTimeOffset, Halt);
        if (Core.IsConfigurationCommitted)
            View.CommittedConfiguration = Core.Configuration;
        _lag.Update(Core.LastIndex, applied.Index, leads: Leader == Node, _context.Now);
        if (Core.Owner.IsReplaying && _lag.IsInStep)
        {
            Core.OnReplayed();
            if (Core.IsQuiescent)
                _context.Inbox.Post(_schedule);
        }

        View.PublishProgress(Leader == Node || (Leader != 0 && IsConnected(Leader)), _lag);
        Backlog.Publish(isBehind: Leader == 0 || !_lag.HasCaughtUp || _lag.BehindSince != long.MaxValue);
        PublishFollowers();
        // A leader accepts no request before it knows the log time.
        if (_awaitsFirstCommit && Core.TermOf(Core.CommitIndex) == Core.Term && (Leader != Node || Time.Offset != LogClock.Unknown))
        {
            _awaitsFirstCommit = false;
            // If no running node knew the log time from before, all nodes had stopped.
            var hadStopped = Leader == Node && _recoveredTerm != 0 && (Time.InheritedTerm == 0 || Time.InheritedTerm > _recoveredTerm);
            _context.Leadership.OnFirstCommit(Group, _context.Now, hadStopped ? _context.WallClocks.Memory.LastRunEnd : null);
            _recoveredTerm = 0;
        }

        if (View.IsHealthy != wasHealthy)
            _context.Host.OnHealthChanged();
        if (Group == NodeConfiguration.MetaGroup && applied.Index != wasApplied)
            _context.Host.OnCatalogueChanged();
        Time.PrepareForElection();
    }

    /// <summary>
    /// Updated a few times a second, because only placement decisions and metrics use it. A group that falls asleep has no later turn for it.
    /// </summary>
    private void PublishFollowers()
    {
        if (_context.Now < _publishFollowersAt && !Core.IsQuiescent)
            return;
        _publishFollowersAt = _context.Now + FollowersInterval;
        if (Core.Role != RaftRole.Leader)
        {
            (View.Unwilling, View.Lags, View.CaughtUpLearners) = ([], [], []);
            return;
        }

        var followers = Core.Configuration.Voters.Where(v => v != Core.Self)
            .Select(v => (Node: ReplicaId.NodeOf(v), Status: Core.StatusOf(v))).ToList();
        View.Unwilling = [.. followers.Where(f => f.Status.CanLead == false).Select(f => f.Node)];
        View.Lags = [.. followers.Select(f => (f.Node, Math.Max(0, (long)Core.CommitIndex - (long)f.Status.MatchIndex)))];
        View.CaughtUpLearners = Core.Configuration.Learners.Count == 0 ? []
            : [.. Core.Configuration.Learners.Where(_replicaChanges.HasCopy).Select(ReplicaId.NodeOf)];
    }

    private static bool IsSkip(ReadOnlySpan<byte> command) => SkipEntryCommand.TryReadCommand(command, out _);

    private void UpdateStateRequest() =>
        Core.Owner.StateRequest = Halt?.StateRequest ?? (_appendGate.WantsSnapshot ? StateRequest.NoSpace : StateRequest.None);

    private void UpdateApplyPaused() => Core.Owner.IsApplyPaused = IsWaitingForRoom || Backlog.IsWaiting || IsBusy || Halt is not null;

    private void SendWaitingWrites()
    {
        HeldWrites.RetryDelayed();
        Writes.SendWaiting();
    }

    private void ReportMemory()
    {
        _context.CachedLog.Trim(Core, Backlog.HasBacklog, ref _cachedBytes);
        _context.ReportIndexes();
        Proposals.Growth.Update(isHalted: Halt is not null);
        Results.Report();
    }

    private void Persist(RaftEffects effects)
    {
        var wal = _context.Batch.Wal;
        if (effects.HardState is { } state)
            wal.SetHardState(Group, state.Term, state.Vote, Core.Self);
        foreach (var entry in effects.Entries)
            wal.AppendEntry(Group, entry.Index, entry.Term, (byte)entry.Kind, entry.Timestamp, entry.Payload.Span);
        if (effects.Token is { } token)
            _context.Batch.Defer(this, token, effects.MessagesAfterDurable);
    }

    /// <summary>Runs the timers that use the state.</summary>
    private void TickState(long now)
    {
        if (Halt is null && Time.EnsureLeaderTime())
        {
            _expiryProposer.ProposeIfDue(now);
            _levelProposer.ProposeIfDue(now);
            _wallLeadProposer.ProposeIfDue(now);
            _stateComparer.ProposeIfDue(now);
        }

        Transactions.Tick(now);
    }

    /// <summary>Runs all that has waited for a long command, before the next one can begin.</summary>
    private void OnLongCommandEnded(LongCommand command, Action<LongCommand> complete)
    {
        _longCommand = null;
        UpdateApplyPaused();
        Gate.Open();
        Proposals.LoseIfTermEnded();
        complete(command);
        if (command.IsEntry)
            Core.OnApplied(Machine.Applied.Index);
        var waiting = _whenNotBusy;
        _whenNotBusy = null;
        waiting?.Invoke();
        PeerRequests.UpdateTerm();
        Transactions.RetryWaiting();
        TickState(Now);
        _snapshotSender.Tick(Now);
        // Entries and reads alternate. After a query, Process applies the entries first.
        if (command.IsEntry)
            ServeReads();
        Schedule();
    }

    /// <summary>The writes that have waited for one reservation enter the log before the next one gets its answer.</summary>
    private void ServeReservations()
    {
        if (Gate.ShouldRetryWaiting)
        {
            Transactions.RetryWaiting();
            _context.Inbox.Post(_schedule);
        }
        else
        {
            Gate.Reservations.AnswerGranted();
        }
    }

    private void ServeReads()
    {
        if (!IsBusy)
            Reads.OnApplied(Machine.GrantedClaims);
        if (!Reads.HasReads)
            return;
        Reads.ServeApplied(_context.Now);
        Reads.ServeOrRequestReadIndex(_context.Now);
        // The group would be busy when its turn comes.
        if (!_applier.IsSkipped)
            Reads.StartLongRead();
        if (Reads.HasLeftOver)
            _context.Inbox.Post(_schedule);
    }

    private void OnLeadershipChanged()
    {
        Proposals.LoseIfTermEnded();
        PeerRequests.UpdateTerm();
        Transactions.OnLeadershipChanged();
        Time.EnsureLeaderTime();
        if (Leader != _knownLeader)
        {
            var isOldReachable = _knownLeader == Node || IsConnected(_knownLeader);
            _context.Leadership.OnChanged(
                Group, Leader, Core.Term, isOldReachable, _context.Now, Core.IsTransferTerm, _sighting.SeenAt);
            _knownLeader = Leader;
            _awaitsFirstCommit = Leader != 0;
            _lag.OnLeaderChanged(Leader);
            Writes.RequeueUnlessSentTo(_knownLeader);
            Reads.RequeueUnlessSentTo(_knownLeader);
            if (Leader == Node)
                PeerRequests.SendHintToAll();
        }

        _snapshotSender.OnLeadershipChanged();
        if (Halt?.OnLeaderChanged(Core.Role == RaftRole.Leader) == true)
            OnHaltChanged();
    }
}
