using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Peers;
using RaftKv.Consensus.Groups.Replicas;
using RaftKv.Consensus.Groups.Status;
using RaftKv.Consensus.Groups.Turns;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Transport;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Engine.State.Changes;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;
using RaftKv.Engine.Wal.Write;

namespace RaftKv.Consensus.Groups.Shards;

/// <summary>
/// Owns some groups of a node and drives them with <see cref="RunTurn"/>, on one thread and without locks. In a turn
/// all groups share one log batch and one frame for each peer. A simulation can drive it as well: it reads only the
/// injected clock and starts no thread.
/// </summary>
/// <remarks>
/// Invariant: in a turn, the views of the groups are published before a message leaves.
/// So no other node can show a write that a reader under a lease misses on this node (simulation: LeaseSafety).
/// Invariant: a turn reads the time after it has received the requests that it serves (ShardTimeTests, simulation).
/// Invariant: the members of the cluster change between two turns only (MembershipTests).
/// </remarks>
internal sealed partial class Shard : IWalCompletion
{
    /// <summary>
    /// Events that one turn receives: enough for large log batches, few enough that no request waits long for the log.
    /// </summary>
    private const int MaxEventsPerTurn = 4096;

    /// <summary>Nanoseconds between two checks of the requests' deadlines, usually and at most.</summary>
    private const long SweepInterval = 10_000_000, LongestSweepPause = 200_000_000;

    /// <summary>The interval while only watches wait, so that an idle node wakes seldom.</summary>
    private const long WatchSweepInterval = 100_000_000;

    private const long CheckpointPollInterval = 2_000_000;

    /// <summary>
    /// Nanoseconds for which each leader whose timer has run delays the next timers, while the inbox has a backlog. Hundreds of groups would
    /// otherwise send heartbeats faster than the shard reads the answers (ShardBacklogTests).
    /// </summary>
    private const long BacklogPausePerLeader = 300_000;

    private readonly IClock _clock;
    private readonly ILogger _logger;
    private readonly LogQueue _log;
    private readonly SpaceMonitor _space;
    private readonly StoreReadWatch _storeReads;
    private readonly StallWatch _stalls;
    private readonly MemoryMonitor _memory;
    private readonly MemoryAdmission _admission;
    private readonly ClaimRenewer _claims;
    private readonly FrameDispatch _frames;
    private readonly PeerConnections _peers;
    private readonly DelayedOperations _delayed = new();
    private readonly RaftEffects _effects = new();
    private long _nextTick = long.MinValue;
    private long _backlogPauseEnd = long.MinValue;
    private long _failoverEnd = long.MinValue;
    private long _nextSweep = long.MaxValue;
    private long _notSweptBefore = long.MinValue;
    private long _lastTurn = long.MaxValue;
    private volatile bool _isStopped, _hasEndedRequests;

    /// <summary>Creates the shard and all its parts.</summary>
    /// <param name="wallClocks">The wall clocks of all nodes, shared by the shards.</param>
    /// <param name="wake">Wakes the shard's thread; null if the shard has none.</param>
    public Shard(
        int number,
        NodeConfiguration configuration,
        IClock clock,
        IStateStore store,
        ITransport transport,
        WallClocks wallClocks,
        IShardHost host,
        ILogger logger,
        Action? wake)
    {
        (Number, _clock, _logger) = (number, clock, logger);
        var time = new ShardTime(clock, configuration.Raft.ElectionTimeout, () => NextDeadline);
        var replicas = new ReplicaTable();
        var inbox = new ShardInbox(wake, configuration.MaxInboxBytes);
        var health = new DiskHealth(refuses => host.OnLogRefuses(number, refuses), OnMayLeadChanged);
        var schedule = new CheckpointSchedule(configuration.CheckpointBytes, configuration.MinCheckpointCost);
        Checkpoints = new Checkpointer(replicas, time, store, schedule, logger);
        _space = new SpaceMonitor(replicas, time, health, Checkpoints, store, host, logger);
        Context = new ReplicaContext
        {
            Configuration = configuration,
            Host = host,
            Time = time,
            Inbox = inbox,
            Outbox = new PeerOutbox(transport, logger),
            WallClocks = wallClocks,
            Budget = new TurnBudget(clock),
            Watch = new TurnWatch(number, configuration.Raft.ElectionTimeout, logger),
            Queue = new FairQueue(configuration, clock, time, group => replicas.Find(group)?.Machine.State)
            {
                LargeWrites = new(
                    configuration.MaxLargeWriteBytes, configuration.Self, time,
                    group => replicas.Find(group)?.Leader ?? Remotes!.Find(group)?.Leader ?? 0),
                Brake = new(store, time, group => replicas.Find(group)?.Leader == configuration.Self),
            },
            Readers = new StoreReaders(clock, inbox, host, store.MaxDiskReaders),
            Defects = new DefectLog(logger),
            Members = host.Members,
            Replicas = replicas,
            Histories = new HistoryBudget(configuration.ChangeHistoryBytes / configuration.Shards),
            Health = health,
            Logger = logger,
            Leadership = new LeadershipLog(configuration.Self, node => Context!.Members.NameOf(node), logger, clock.Now)
            {
                ElectionTimeout = configuration.Raft.ElectionTimeout,
                Changed = host.OnLeaderChanged,
                UnreachableNodes = () => string.Join(", ", Context!.Members.Members
                    .Where(m => m.Number != configuration.Self && !Context.IsConnected(m.Number)).Select(m => m.Name)),
            },
            Instruments = host.Instruments,
            Checkpoints = Checkpoints,
            Space = _space,
            ReportIndexes = () => _memory!.ReportIndexes(),
        };
        Context.LongCommands = new LongCommands(Context, store, clock);
        _storeReads = new StoreReadWatch(Context, logger);
        _stalls = new StallWatch(time, health, logger);
        Remotes = new RemoteGroups(Context);
        Balancer = new LeaderBalancer(Context);
        Clocks = new ClockExchange(number, Context);
        _memory = new MemoryMonitor(number, Context, store, Clocks, logger);
        configuration.Memory.MeasureAll += () => inbox.Post(_memory.MeasureSoon);
        _admission = new MemoryAdmission(Context);
        _claims = new ClaimRenewer(Context, PassToGroup);
        Idle = new IdleNotifier(replicas, Context.Queue, Remotes);
        _log = new LogQueue(Context, this, logger);
        _frames = new FrameDispatch(Context, Remotes, Clocks);
        _peers = new PeerConnections(Context, Balancer, Clocks, Remotes);
    }

    public int Number { get; }

    /// <summary>The parts that the replicas share.</summary>
    public ReplicaContext Context { get; }

    /// <summary>Queue of events for the shard. From any thread.</summary>
    public ShardInbox Inbox => Context.Inbox;

    /// <summary>Groups of this shard that the node has no replica of.</summary>
    public RemoteGroups Remotes { get; }

    public Checkpointer Checkpoints { get; }

    /// <summary>Transfers leaderships to better nodes.</summary>
    public LeaderBalancer Balancer { get; }

    /// <summary>Exchanges the time of the wall clocks with the peers.</summary>
    public ClockExchange Clocks { get; }

    /// <summary>Notifies a caller when no request is under way.</summary>
    public IdleNotifier Idle { get; }

    /// <summary>Receives the change histories by group when the shard stops; null to drop them. Read it only after the stop.</summary>
    public Dictionary<uint, SavedHistory>? KeptHistories { get; set; }

    /// <summary>
    /// When the last turn began, monotonic nanoseconds; <see cref="long.MaxValue"/> before the first. From any thread.
    /// </summary>
    public long LastTurn => Volatile.Read(ref _lastTurn);

    /// <summary>When the shard needs its next turn if no event arrives, monotonic nanoseconds.</summary>
    public long NextDeadline
    {
        get
        {
            var next = Math.Min(Math.Min(_nextTick, _nextSweep), Math.Min(_delayed.NextDeadline, _log.NextDeadline));
            next = Math.Min(next, Math.Min(Context.Leadership.NextDeadline, _space.NextDeadline));
            next = Math.Min(next, Math.Min(Context.LongCommands.NextDeadline, Queue.Debts.NextDeadline));
            next = Math.Min(next, Math.Min(_memory.NextDeadline, _storeReads.NextDeadline));
            return Math.Min(next, Checkpoints.NextDeadline(Now, CheckpointPollInterval, Context.LongCommands));
        }
    }

    private long Now => Context.Time.Now;

    private ReplicaTable Replicas => Context.Replicas;

    private FairQueue Queue => Context.Queue;

    /// <summary>
    /// Adds a replica, before the first turn or in a turn. Requests that waited for the group as a remote one continue.
    /// </summary>
    public void Add(Replica replica)
    {
        Replicas.Add(replica);
        if (Remotes.Remove(replica.Group) is { } remote)
            replica.AdoptRequests(remote);
        _peers.OnAdded(replica);
        Balancer.OnAdded(replica);
        replica.UpdateAcceptsLeadership();
        replica.Publish();
        replica.Schedule();
    }

    /// <summary>
    /// Removes a replica, in a turn. The caller drops its log and its state. Requests of this node's callers continue
    /// in <see cref="Remotes"/>.
    /// </summary>
    public void Remove(Replica replica, string reason)
    {
        replica.View.EndLease();
        replica.Close(new(RefusalKind.Maintenance, reason));
        replica.IsRemoved = true;
        Balancer.OnGroupRemoved(replica.Group);
        Context.Leadership.Forget(replica.Group);
        Replicas.Remove(replica);
        Remotes.Add(replica.Group, replica);
    }

    /// <summary>Runs one turn. Must not be called again after it has thrown.</summary>
    /// <remarks>
    /// 1. Receive events: requests, frames from peers, results of the log.
    /// 2. Run what is due by the clock, and slices of long commands.
    /// 3. Process each group that has something to do (<see cref="Replica.Process"/>): add messages to the outbox and
    /// entries to the log's batch, apply committed entries, publish the view.
    /// 4. Submit the batch to the log, then send the messages.
    /// So all groups share one sync of the log and one frame for each peer. A message that promises an entry leaves
    /// when the entry is durable (<see cref="LogBatch"/>).
    /// </remarks>
    public void RunTurn()
    {
        if (_isStopped)
            return;
        Context.Watch.BeginTurn();
        BeginTurn();
        var hasEvents = !Inbox.IsEmpty;
        ReceiveEvents();
        var hasBacklog = !Inbox.IsEmpty && Context.Budget.HasReceivedEnough;
        Context.Watch.Enter(TurnStep.RunningTimers);
        Context.Budget.BeginPhase();
        // The process may have stood still while events were received. A lease that ended meanwhile must not serve them.
        Context.Time.Update();
        AdmitDelayed();
        _space.Update();
        _log.CheckProgress();
        _storeReads.Update();
        _stalls.Update();
        Context.CatchUps.Update(Now);
        if (Now >= _nextTick && (!hasBacklog || Now >= _backlogPauseEnd || Now < _failoverEnd))
            Tick();
        if (Now >= _nextSweep)
            Sweep();
        _space.ReleaseGarbage();
        Context.LongCommands.RunSlices(hasEvents);
        Context.Watch.Enter(TurnStep.RunningTimers);
        Checkpoints.Poll(Context.LongCommands);
        Context.Leadership.Tick(Now);
        do
        {
            ProcessScheduled();
            Context.Watch.Enter(TurnStep.SendingMessages);
            // Submit may run actions whose entries are durable already, and these schedule their groups again.
            _log.Submit();
        }
        while (Replicas.Scheduled.Count > 0);
        Context.Outbox.Flush();
        if (Context.Outbox.HasWaitingAnswers)
            SweepWithin(SweepInterval);
        // At once: a later request must not be sent before those that were lost.
        foreach (var peer in Context.Outbox.TakeLost())
        {
            _peers.OnRequestsLost(peer);
            Inbox.Post(static () => { });
        }

        _frames.Release();
        if (Queue.HasAdmissible)
            Inbox.Post(static () => { });
        Idle.Check();
    }

    /// <summary>Prepares a stop: the shard transfers its leaderships and accepts no others.</summary>
    public void PrepareStop()
    {
        foreach (var replica in Replicas)
            replica.Core.Owner.IsStopping = true;
        Context.Health.Stop();
    }

    /// <summary>Stops the shard and ends all waiting requests. A call that a full heap interrupts can be repeated.</summary>
    public void Stop(string reason)
    {
        if (_hasEndedRequests)
            return;
        var refusal = new Refusal(RefusalKind.Stopping, reason);
        Inbox.Close(refusal);
        _isStopped = true;
        Queue.EndAll(refusal);
        foreach (var replica in Replicas)
        {
            // Ends local reads of other threads before the stores are closed.
            replica.View.EndLease();
            if (KeptHistories is { } kept && replica is { Halt: null, Machine.Applied.Index: > 0 })
                kept[replica.Group] = replica.Machine.DetachHistory();
            replica.EndAll(refusal);
        }

        _delayed.EndAll(refusal);
        Remotes.EndAll(refusal);
        Inbox.EndRemaining();
        Context.LongCommands.Stop();
        _hasEndedRequests = true;
    }

    /// <summary>Sends a message to all connected peers, in a turn.</summary>
    public void Broadcast(ReadOnlySpan<byte> message) => _peers.Broadcast(message);

    void IWalCompletion.OnDurable(WalBatch batch) => Inbox.Post(new ShardEvent(ShardEventKind.LogDurable, null, 0));

    void IWalCompletion.OnFailed(WalBatch batch, Exception failure) =>
        Inbox.Post(new ShardEvent(failure is DiskFullException ? ShardEventKind.LogFull : ShardEventKind.Failed, failure, 0));

    private void BeginTurn()
    {
        var previousTurn = _lastTurn;
        Context.Time.BeginTurn();
        Volatile.Write(ref _lastTurn, Now);
        Context.Budget.BeginTurn();
        while (Replicas.Skipped.TryDequeue(out var skipped))
            skipped.Schedule();
        if (Context.Host.Members is var members && members != Context.Members)
        {
            var before = Context.Members;
            Context.Members = members;
            _peers.OnMembersChanged(before, members);
        }

        // The entries of the last turn may have caused a shortage, which this turn's writes must meet.
        _memory.Update(_log);
        BeginRound(previousTurn);
    }

    /// <summary>Continues the requests that have waited for their tenant's share.</summary>
    private void BeginRound(long previousTurn)
    {
        Context.LongCommands.ChargeRunning();
        if (Queue.Debts.HasDebtors)
        {
            foreach (var replica in Replicas)
            {
                if (replica.View.FindRecentReader(previousTurn) is { } partition)
                    Queue.OnLocalRead(replica.Group, partition);
            }
        }

        Queue.BeginRound(Context.Host.Weights);
        if (Queue.Debts.HasCalledReads)
        {
            foreach (var replica in Replicas)
            {
                if (replica.Reads.HasReadsBesideWatches)
                    replica.Schedule();
            }
        }

        while (Queue.TryDequeue(out var operation))
            PassToGroup(operation);
    }

    private void ReceiveEvents()
    {
        for (var count = 0; count < MaxEventsPerTurn && Inbox.TryTake(out var @event); count++)
        {
            var canTakeLong = @event.Kind is ShardEventKind.Frame or ShardEventKind.Work;
            switch (@event.Kind)
            {
                case ShardEventKind.Operation:
                    var operation = (Operation)@event.Subject!;
                    canTakeLong = operation.Command.Length >= CommandCost.LongBytes;
                    if (!_delayed.TryAdd(operation, Now))
                        Admit(operation);
                    SweepWithin(SweepInterval);
                    break;
                case ShardEventKind.Frame:
                    OnFrame(@event.Peer, (PooledBuffer)@event.Subject!);
                    break;
                case ShardEventKind.LogDurable:
                    _log.OnDurable();
                    break;
                case ShardEventKind.LogFull:
                    _log.OnFull((DiskFullException)@event.Subject!);
                    break;
                case ShardEventKind.PeerConnected:
                    _peers.OnConnected(@event.Peer);
                    break;
                case ShardEventKind.PeerDisconnected:
                    _peers.OnDisconnected(@event.Peer);
                    _failoverEnd = Now + Context.Configuration.Raft.ElectionTimeout;
                    break;
                case ShardEventKind.Work:
                    ((Action)@event.Subject!)();
                    break;
                default:
                    throw (Exception)@event.Subject!;
            }

            if (canTakeLong && Context.Budget.HasReceivedEnough)
                return;
        }
    }

    private void AdmitDelayed()
    {
        while (_delayed.TryTake(Now, out var operation))
        {
            Admit(operation);
            SweepWithin(SweepInterval);
        }
    }

    private void Admit(Operation operation)
    {
        _claims.Watch(operation);
        if (Queue.TryAdmit(operation))
            PassToGroup(operation);
    }

    /// <summary>Passes a request to the replica of its group, or to the remote group if this node has no replica.</summary>
    private void PassToGroup(Operation operation)
    {
        if (_admission.RefusalOf(operation) is { } refusal)
        {
            operation.Complete(OperationStatus.Unavailable, refusal);
        }
        else if (Replicas.Find(operation.Group) is { } replica)
        {
            // Stale reads can still save keys from the last replica.
            if (operation.Kind != OperationKind.StaleRead && TryRefuseAsGivenUp(operation, replica.View))
                return;
            replica.EnqueueRequest(operation);
            replica.Schedule();
        }
        else if (Remotes.Find(operation.Group) is { } remote)
        {
            if (!TryRefuseAsGivenUp(operation, remote.View))
                remote.EnqueueRequest(operation);
        }
        else
        {
            operation.CompleteWithoutGroup();
        }
    }

    private bool TryRefuseAsGivenUp(Operation operation, GroupView view)
    {
        if (view.IsLeaderReachable ? !Context.Groups.IsLost(view.Group) : !Context.Host.IsGivenUp(view.Group))
            return false;
        operation.Complete(OperationStatus.Unavailable, Refusal.GivenUp(view.Group));
        return true;
    }

    private void OnFrame(ulong peer, PooledBuffer frame)
    {
        Inbox.OnFrameTaken(frame);
        Context.Time.Update();
        // A read that a peer forwarded waits here like one of this node's callers.
        if ((FrameKind)frame.Span[0] == FrameKind.Forward)
            SweepWithin(SweepInterval);
        if (!_frames.TryDispatch(peer, frame))
            LogUnreadableFrame(peer, frame.Length);
    }

    private void OnMayLeadChanged()
    {
        foreach (var replica in Replicas)
            replica.UpdateAcceptsLeadership();
        Balancer.OnMayLeadChanged();
        _nextTick = Now;
        Context.Host.OnHealthChanged();
    }

    private void Tick()
    {
        Balancer.Tick(Now);
        Clocks.Tick(Now);
        _nextTick = Math.Min(Balancer.NextDeadline, Clocks.NextDeadline);
        Remotes.Tick();
        var pause = 0L;
        foreach (var replica in Replicas)
        {
            var deadline = replica.NextDeadline;
            if (deadline > Now)
            {
                _nextTick = Math.Min(_nextTick, deadline);
                continue;
            }

            replica.Tick(Now);
            replica.Schedule();
            pause += replica.Core.Role == RaftRole.Leader ? BacklogPausePerLeader : 0;
        }

        _backlogPauseEnd = Math.Max(_backlogPauseEnd, Now + Math.Min(pause, Context.Configuration.Raft.ElectionTimeout / 3));
    }

    /// <summary>
    /// Ends all requests that are past their deadline. Under overload there may be tens of thousands, so the pause
    /// between two sweeps is 20 times the duration of the last one. Deadlines then become less exact.
    /// </summary>
    private void Sweep()
    {
        _claims.Sweep();
        Queue.Expire(Now);
        _nextSweep = long.MaxValue;
        if (Queue.HasWaiting || _claims.HasRequests)
            SweepWithin(SweepInterval);
        foreach (var replica in Replicas)
        {
            if (replica.Writes.Outstanding == 0 && !replica.Reads.HasReads && !replica.HeldWrites.HasForwarded && !replica.HeldWrites.HasDelayed)
                continue;
            replica.Sweep(Now);
            var needsRetry = replica.Reads.HasReadsBesideWatches || replica.HeldWrites.HasDelayed;
            SweepWithin(replica.Writes.Outstanding > 0 || needsRetry ? SweepInterval : WatchSweepInterval);
            if (replica.Writes.HasWaiting || needsRetry)
                replica.Schedule();
        }

        if (Remotes.Sweep())
            SweepWithin(SweepInterval);
        // The thread may have stood still during the sweep, so the pause has a limit.
        _notSweptBefore = _clock.Now + Math.Min(20 * (_clock.Now - Now), LongestSweepPause);
        _nextSweep = Math.Max(_nextSweep, _notSweptBefore);
    }

    private void SweepWithin(long time) => _nextSweep = Math.Min(_nextSweep, Math.Max(Now + time, _notSweptBefore));

    private void ProcessScheduled()
    {
        // A replica may schedule another one, or itself again, while it is processed.
        var scheduled = Replicas.Scheduled;
        for (var i = 0; i < scheduled.Count; i++)
        {
            var replica = scheduled[i];
            replica.IsScheduled = false;
            Context.Watch.Enter(TurnStep.ProcessingGroup, replica.Group);
            replica.Process(_effects);
            if (Context.Batch.Wal.BodyLength > Context.Configuration.MaxBatchBytes)
            {
                Sometimes.Reached(Sometimes.BatchSplit);
                _log.Submit();
            }

            _nextTick = Math.Min(_nextTick, replica.NextDeadline);
        }

        scheduled.Clear();
    }

    [LoggerMessage(1, LogLevel.Warning, "node {peer} sent a frame of {length} bytes that is not readable; the rest of it is ignored")]
    private partial void LogUnreadableFrame(ulong peer, int length);
}
