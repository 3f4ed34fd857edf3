using System.Runtime.ExceptionServices;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Peers;
using RaftKv.Consensus.Groups.Status;
using RaftKv.Consensus.Groups.Transactions;
using RaftKv.Consensus.Groups.Turns;
using RaftKv.Consensus.Raft;
using RaftKv.Engine;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Machine;

namespace RaftKv.Consensus.Groups.Requests;

/// <summary>Linearizable reads of this node's callers on one group. Used by the shard's thread only.</summary>
/// <remarks>
/// Under the leader lease a read is served at once. Otherwise all new reads share one read index (Raft thesis, 6.4):
/// the leader confirms it, and this replica serves the reads when it has applied that index. If this node cannot apply
/// entries, because its disk is full or hangs, or if it is far behind, the reads are forwarded to the leader.
/// Invariant: a read is served under a read index that was requested after the read was submitted, in this run of the
/// process, or under a lease that is valid after that (simulation).
/// Invariant: a read is completed once, also if the store fails while it is served together with others
/// (ShardDiskTests).
/// Invariant: every read counts against the turn's budget, whatever it has waited for (ShardReadTests).
/// Invariant: a forwarded read is served under a read index or a lease that the leader got after the read was submitted
/// (LeadershipTests, ForwardedOperationTests).
/// </remarks>
internal sealed class ClientReads
{
    /// <summary>Nanoseconds after which an unanswered read index request is sent again. Doubles up to the maximum.</summary>
    private const long FirstResendAfter = 30_000_000, MaxResendAfter = 240_000_000;

    /// <summary>
    /// Nanoseconds after which a read that waits for this node's disk is refused with the reason, if it cannot be
    /// forwarded.
    /// </summary>
    private const long RefuseAfter = 600_000_000;

    /// <summary>Nanoseconds after which reads whose read index is still not applied are forwarded to the leader.</summary>
    private const long ForwardAfter = 250_000_000;

    /// <summary>Nanoseconds without forwarding after a node has declined a read: it would decline the next one as well.</summary>
    private const long DeclinedPause = 5_000_000;

    /// <summary>A longer result needs <see cref="ReadMemory"/>, even if its query needs neither slices nor the disk.</summary>
    private const int LongResultBytes = 32 << 10;

    /// <summary>Memory of a query in slices for each byte of its command and its estimate: records, the result, and their unused ends.</summary>
    private const long SlicedCopies = 3;

    private readonly IReplicaAccess _replica;
    private readonly RaftCore _core;
    private readonly StateMachine _machine;
    private readonly GroupView _view;
    private readonly TransactionGate _gate;
    private readonly ShardContext _context;
    private readonly DiskReads _disk;
    private readonly RecordFetches _fetches;
    private readonly ReadMemory _memory;
    private readonly List<Operation> _newReads = [];
    private readonly Queue<ReadIndexRound> _rounds = new();
    private readonly Stack<List<Operation>> _spare = new();
    private readonly ForwardedReads _forwarded;
    private readonly ParkedReads _parked;

    // Reads that may be served from the present state: stale ones, and those with a confirmed read index.
    private readonly List<Operation> _readyReads = [];

    // Reads like these that need slices, and the one that has them.
    private readonly List<Operation> _longReads = [];
    private Operation? _runningRead;

    // For the next query that meets a record on disk.
    private FetchedRecords _noRecords = new();

    // Reads that wait for a transaction. Their read index is confirmed, so they can be served when the transaction has ended.
    private List<Operation> _heldReads = [];
    private ulong _contextAtStart, _lastContext;
    private bool _wasRefused;

    // Bytes that the read which is being served has touched.
    private long _touchedBytes;
    private long _forwardNotBefore = long.MinValue;

    // The latest read index that this replica did not apply in time. Until it has, new reads would be late as well.
    private ulong _lateIndex;

    // Time since which the replica could not request a read index; null if the last request has left.
    private long? _unableSince;

    public ClientReads(IReplicaAccess replica, ShardContext context, DiskReads disk)
    {
        (_replica, _context, _disk) = (replica, context, disk);
        (_core, _machine, _view, _gate) = (replica.Core, replica.Machine, replica.View, replica.Proposals!.Gate);
        _forwarded = new ForwardedReads(replica);
        _parked = new ParkedReads(replica.Machine);
        _fetches = new RecordFetches(replica.Machine, context, ServeAgain);
        _memory = new ReadMemory(context, ServeAgain);
        // Starts at a random number, because answers to requests of an earlier process may still arrive.
        _contextAtStart = _lastContext = replica.Configuration.Seed >> 2;
    }

    public bool HasNewReads => _newReads.Count > 0;

    /// <summary>True if reads that could be served, or their request for a read index, wait for another turn.</summary>
    public bool HasLeftOver { get; private set; }

    public bool HasReads => HasReadsBesideWatches || _parked.Watches.HasWatches;

    /// <summary>True if any read waits for something other than a change of keys. Only such reads need frequent checks.</summary>
    public bool HasReadsBesideWatches =>
        _newReads.Count > 0 || _readyReads.Count > 0 || _rounds.Count > 0 || _forwarded.HasReads || _parked.HasLockWaits || _heldReads.Count > 0
        || _fetches.HasAny || _memory.HasWaiting || _longReads.Count > 0 || _runningRead is not null;

    private int SliceWork => _context.Configuration.SliceWork;

    /// <summary>Number of the node that leads the group, as this node's replica knows it; 0 if unknown.</summary>
    private ulong Leader => ReplicaId.NodeOf(_core.LeaderId);

    public void EnqueueRead(Operation operation)
    {
        if (!KeyReservations.IsRequest(operation) || !TryForwardToLeader(operation))
            _newReads.Add(operation);
    }

    /// <summary>Adds a read that needs no confirmation by the leader.</summary>
    public void EnqueueStaleRead(Operation operation) => _readyReads.Add(operation);

    /// <summary>
    /// True if a read of this replica is linearizable now: the lease holds, and the replica has applied all committed
    /// entries.
    /// </summary>
    public bool CanServeUnderLease(long now) => _core.LeaseUntil > now && _machine.Applied.Index >= _core.CommitIndex;

    /// <summary>
    /// Writes the result of a linked read whose entry cannot be committed, for example because the disk has become full. False unless a quorum
    /// has confirmed this node as the leader since the read arrived.
    /// The entry is not applied, so the state contains no later write of its chain. For a shared batch, it is the result of a batch of its reads.
    /// </summary>
    public bool TryServeUnapplied(Operation read)
    {
        var command = read.Command.Span;
        var isCurrent = _core.QuorumContactAt > read.WaitsSince && _machine.Applied.Term == _core.Term && _machine.Applied.Index >= _core.CommitIndex;
        if (_replica.IsHalted || _replica.IsBusy || !isCurrent || !_machine.IsUnapplied(command) || _gate.IsHidden(command))
            return false;
        using var reads = new PooledBuffer();
        if (_replica.Proposals!.LinkedReads.TryRun(read.Place.IsRead ? command : CopyReads(command, reads), read.Place.MaxResultBytes, read.Result,
            _context.Now))
            return true;
        read.Result.Clear();
        return false;
    }

    private static ReadOnlySpan<byte> CopyReads(ReadOnlySpan<byte> command, PooledBuffer into)
    {
        var reads = new BatchBuilder(into);
        BatchCommand.TryRead(command[CommandEnvelope.Size..], out var batch);
        foreach (var (kind, body) in batch)
        {
            if (kind.IsReadOnly())
                reads.Add(kind, body);
        }

        CommandEnvelope.SetPartition(into.WritableSpan, CommandEnvelope.Partition(command));
        return into.Span;
    }

    /// <summary>Serves the new reads under the lease, or requests one read index for all of them.</summary>
    public void ServeOrRequestReadIndex(long now)
    {
        if (_newReads.Count == 0)
            return;
        if (CanServeUnderLease(now))
        {
            _core.OnLeaseRead(now);
            ServeForThisTurn(_newReads);
            return;
        }

        var isBehind = _replica.RefusalOfProposals is not null || _machine.Applied.Index < _lateIndex;
        if ((isBehind || _view.IsNew || Leader == 0) && _forwarded.CanForward)
        {
            // Forwarded without a read index, because this node may not apply further entries soon. A new replica first
            // needs the log time, from which remaining times to live are computed.
            if (now >= _forwardNotBefore && !((_view.IsNew || Leader == 0) && _replica.LogTimeOffset == LogClock.Unknown))
                Forward(_newReads, now);
            return;
        }

        if (_core.LeaseUntil > now)
            Sometimes.Reached(Sometimes.LeaseRefusedBehindCommit);
        // The difference between two contexts tells the leader the number of reads (RequestOrigins).
        var context = _lastContext + (ulong)_newReads.Count;
        if (!TryRequestReadIndex(context, now))
        {
            // A follower that needs a snapshot from a new leader cannot ask until it has that snapshot.
            if (IsOverdue(_unableSince ??= now, now) && _forwarded.CanForward && now >= _forwardNotBefore)
                Forward(_newReads, now);
            return;
        }

        (_lastContext, _unableSince) = (context, null);
        // After a refusal the request leaves with the next message or sweep, because the node would refuse again at once.
        HasLeftOver |= !_wasRefused;
        var operations = _spare.TryPop(out var spare) ? spare : [];
        operations.AddRange(_newReads);
        _newReads.Clear();
        _rounds.Enqueue(new ReadIndexRound(context, operations, now));
    }

    /// <summary>
    /// The leader has confirmed a read index. It also covers earlier requests, because a later answer has a later
    /// index.
    /// </summary>
    public void OnReadState(ulong context, ulong index)
    {
        // An answer to a request of an earlier process belongs to other reads.
        if (context <= _contextAtStart || context > _lastContext)
            return;
        foreach (var round in _rounds)
        {
            if (index == 0 && round.Context == context)
                round.IsRefused = true;
            else if (index != 0 && round.Context <= context && round.Index == 0)
                round.Index = index;
        }
    }

    /// <summary>A leader has answered a forwarded read. Returns false if no read here waits for the answer.</summary>
    public bool OnAnswer(ulong request, ForwardAnswer answer, ReadOnlySpan<byte> result)
    {
        if (!_forwarded.OnAnswer(request, answer, result, out var declined))
            return false;
        if (declined is not null)
        {
            _newReads.Add(declined);
            _forwardNotBefore = _context.Now + DeclinedPause;
        }

        return true;
    }

    /// <summary>The leader has changed or a connection broke: reads that wait for another node start again.</summary>
    public void RequeueUnlessSentTo(ulong leader)
    {
        _forwardNotBefore = long.MinValue;
        _forwarded.TakeUnlessSentTo(leader, _newReads);
        foreach (var round in _rounds)
            round.HasLostLeader = true;
    }

    /// <summary>Serves the reads whose index is applied, restarts refused ones, and repeats unanswered requests.</summary>
    public void ServeApplied(long now)
    {
        var applied = _machine.Applied.Index;
        HasLeftOver = _wasRefused = false;
        ServeReady();
        _forwarded.ResendOverdue(now);
        for (var count = _rounds.Count; count > 0; count--)
        {
            var round = _rounds.Peek();
            var isApplied = round.Index != 0 && round.Index <= applied;
            // The round stays in the queue while its reads are served: if the store fails, EndAll finds the remaining ones.
            if (isApplied)
                ServeForThisTurn(round.Operations);
            _rounds.Dequeue();
            if (isApplied)
            {
                if (round.Operations.Count > 0)
                    _rounds.Enqueue(round);
                else
                    Recycle(round);
            }
            else if (round.IsRefused)
            {
                Sometimes.Reached(Sometimes.ReadRefusedAndAskedAgain);
                _wasRefused = true;
                _newReads.AddRange(round.Operations);
                Recycle(round);
            }
            else if (round.Operations.Count == 0)
            {
                Recycle(round);
            }
            else
            {
                var isLate = round.Index != 0 && IsOverdue(round.Since, now);
                if (isLate)
                    _lateIndex = Math.Max(_lateIndex, round.Index);
                if (isLate || _replica.RefusalOfProposals is not null)
                    ForwardOrRefuse(round, now);
                if (round.Operations.Count > 0 && round.Index == 0)
                    RepeatReadIndexIfDue(round, now);
                _rounds.Enqueue(round);
            }
        }
    }

    /// <summary>Starts the next read that needs slices. Call it after the short reads were served, which then wait for one long read only.</summary>
    public void StartLongRead()
    {
        for (var i = 0; i < _longReads.Count && !_replica.IsBusy; i++)
        {
            var operation = _longReads[i];
            if (!_context.Queue.TryBeginSlices(operation))
                continue;
            _longReads.RemoveAt(i--);
            if (_view.IsNew)
                _newReads.Add(operation);
            else
                Serve(operation, isLong: true);
        }
    }

    /// <summary>Completes the reads with an expired deadline.</summary>
    public void Expire(long now)
    {
        Expire(_newReads, now, awaitsLeader: Leader != _replica.Node || _machine.Applied.Term != _core.Term);
        Expire(_readyReads, now, awaitsLeader: false);
        Expire(_longReads, now, awaitsLeader: false);
        if (_runningRead is { } running && running.Deadline <= now)
        {
            _runningRead = null;
            running.Complete(OperationStatus.Unavailable, new(RefusalKind.Overloaded, "the read's deadline passed while it was running"));
        }

        foreach (var operation in _fetches.Take(deadline: now))
            operation.Complete(OperationStatus.Unavailable,
                new(RefusalKind.Overloaded, "the read's deadline passed before this node's disk had returned the records"));
        foreach (var operation in _memory.Take(deadline: now))
            operation.Complete(OperationStatus.Unavailable, new(RefusalKind.Overloaded, "the read's deadline passed while it waited for memory"));
        var held = _heldReads.Count;
        Expire(_heldReads, now, awaitsLeader: Leader == 0);
        if (_heldReads.Count < held)
            _gate.OnWaitAbandoned();
        foreach (var round in _rounds)
            Expire(round.Operations, now, awaitsLeader: round.Index == 0 || Leader == 0);
        _forwarded.Expire(now);
        _parked.Expire(now);
    }

    /// <inheritdoc cref="ParkedWatches.OnPeerConnected"/>
    public void OnPeerConnected() => _parked.Watches.OnPeerConnected();

    /// <summary>Completes all reads that wait for a change of keys, with the result that there was none.</summary>
    public void EndWatches()
    {
        _parked.Watches.Expire(long.MaxValue);
        _forwarded.EndWatches();
    }

    /// <summary>
    /// A transaction has ended, or this node has lost leadership: reads that waited for a transaction are served again.
    /// </summary>
    public void RetryHeld()
    {
        if (_heldReads.Count == 0)
            return;
        var held = _heldReads;
        _heldReads = [];
        try
        {
            ServeForThisTurn(held);
        }
        finally
        {
            _readyReads.AddRange(held);
        }
    }

    /// <summary>Entries were applied: serves the reads that waited for granted locks or changed keys.</summary>
    public void OnApplied(List<uint> granted)
    {
        if (_parked.Watches.HasWoken)
            _readyReads.AddRange(_parked.Watches.TakeWoken());
        if (granted.Count == 0)
            return;
        if (_parked.HasLockWaits)
            _readyReads.AddRange(_parked.TakeForLocks(granted));
        granted.Clear();
    }

    /// <summary>
    /// The replica leaves this node. Returns the waiting reads, for the group's <see cref="RemoteGroup"/>. Reads on
    /// other threads are submitted again.
    /// </summary>
    public IReadOnlyList<Operation> Close()
    {
        _disk.OnDeleting();
        return TakeAll();
    }

    /// <summary>Call before the state is dropped. Reads that were confirmed for it start again, because they would find no records.</summary>
    public void OnDroppingState()
    {
        _disk.OnDeleting();
        _newReads.AddRange(_heldReads);
        _heldReads.Clear();
    }

    /// <summary>Completes all waiting reads, because the node stops or the group has halted.</summary>
    public void EndAll(Refusal reason)
    {
        foreach (var operation in TakeAll())
            operation.Complete(OperationStatus.Unavailable, reason);
    }

    private List<Operation> TakeAll()
    {
        _gate.Reservations.EndAll();
        var reads = _newReads.ToList();
        while (_rounds.TryDequeue(out var round))
            reads.AddRange(round.Operations);
        _forwarded.TakeAll(reads);
        reads.AddRange(_parked.TakeAll());
        reads.AddRange(_heldReads);
        reads.AddRange(_readyReads);
        reads.AddRange(_fetches.Take());
        reads.AddRange(_memory.Take());
        reads.AddRange(_longReads);
        if (_runningRead is not null)
            reads.Add(_runningRead);
        _runningRead = null;
        _longReads.Clear();
        _newReads.Clear();
        _readyReads.Clear();
        _heldReads.Clear();
        return reads;
    }

    /// <summary>
    /// Serves a read that may be served now. If it needs records on disk, other threads read them, and the read is served
    /// again.
    /// </summary>
    /// <param name="isLong">True if an attempt has shown that the read needs slices.</param>
    private void Serve(Operation operation, bool isLong = false)
    {
        _context.Watch.Enter(TurnStep.ServingRead, operation.Group, CommandEnvelope.Kind(operation.Command.Span));
        // A stale read needs no leader, so it cannot wait for a transaction that only a leader ends.
        var isOvertaken = false;
        if (operation.Kind != OperationKind.StaleRead && _gate.MustReadWait(operation, out isOvertaken))
        {
            if (isOvertaken && TryForwardToLeader(operation))
                return;
            (operation as PeerRead)?.OnHeld();
            operation.ReleaseFetched();
            _heldReads.Add(operation);
            return;
        }

        QueryProgress progress;
        var generation = operation.Generation;
        try
        {
            var estimate = isLong || operation.NeedsResultLength ? ResultLengthOf(operation) : 0;
            if (TryDefer(operation, operation.NeedsResultLength ? estimate ?? 0 : 0))
                return;
            if (isLong)
            {
                RunInSlices(operation, estimate);
                return;
            }

            progress = _machine.AttemptQuery(operation.Command.Span, operation.Result, operation.Fetched ?? _noRecords, SliceWork);
        }
        catch (Exception e) when (operation.Generation == generation && _runningRead != operation)
        {
            Refuse(operation, RefusalOf(e));
            return;
        }

        if (progress is QueryProgress.NeedsRecords or QueryProgress.NeedsSlices && operation.Fetched is null)
            (operation.Fetched, _noRecords) = (_noRecords, new FetchedRecords());
        OnRun(operation, progress);
    }

    /// <summary>The command takes the fetched records and their memory, because the read may end at its deadline meanwhile.</summary>
    private void RunInSlices(Operation operation, int? estimate)
    {
        var fetched = operation.Fetched!;
        if (!_memory.ReserveOrWait(operation, SlicedCopies * (operation.Command.Length + (estimate ?? CommandLimits.ResultCeiling / 4))))
            return;
        fetched.ResultBytes = Math.Max(fetched.ResultBytes, estimate ?? 0);
        var memory = operation.ReadMemory!;
        var progress = QueryProgress.Done;
        var sliced = new LongCommand(_machine, operation.Command.Span)
        {
            IsEntry = false,
            Payer = operation.Route.Partition,
            Memory = memory,
            Run = command => progress = _machine.RunQuery(command.Command.Span, command.Result, fetched),
            OnEnded = command =>
            {
                var refusal = command.Failure is { } failure ? RefusalOf(failure) : null;
                if (_runningRead is null)
                {
                    fetched.Release();
                    return;
                }

                _runningRead = null;
                (operation.Fetched, operation.ReadMemory, command.Memory) = (fetched, memory, null);
                operation.Result.Swap(command.Result);
                if (refusal is not null)
                    Refuse(operation, refusal);
                else
                    OnRun(operation, progress);
            },
        };
        (operation.Fetched, operation.ReadMemory) = (null, null);
        operation.HasRunInSlices = true;
        _runningRead = operation;
        _replica.RunInSlices(sliced);
    }

    /// <summary>Throws the failure again if it has to stop the node.</summary>
    private Refusal RefusalOf(Exception failure)
    {
        var refusal = ReadFailure.Classify(_context, _replica.Group, failure);
        if (refusal is null)
            ExceptionDispatchInfo.Throw(failure);
        return refusal;
    }

    private static void Refuse(Operation operation, Refusal refusal)
    {
        operation.Result.Dispose();
        operation.Complete(OperationStatus.Unavailable, refusal);
    }

    private void Fetch(Operation operation)
    {
        var fetched = operation.Fetched!;
        if (TryDefer(operation, fetched.ResultBytes) || !_memory.ReserveOrWait(operation, fetched.EstimateMemory()))
            return;
        if (StateMachine.TryBeginLastRound(operation.Command.Span, fetched))
            _longReads.Add(operation);
        else
            _fetches.Add(operation);
    }

    private void OnRun(Operation operation, QueryProgress progress)
    {
        switch (progress)
        {
            case QueryProgress.NeedsSlices:
                _longReads.Add(operation);
                return;
            case QueryProgress.HasListedKeys:
                _disk.Add(operation);
                return;
            case QueryProgress.NeedsRecords:
                _context.Budget.OnServed(operation.Command.Length, 0);
                Fetch(operation);
                return;
        }

        _context.Budget.OnServed(operation.Command.Length, operation.Result.Length);
        var touched = Math.Max(operation.Result.Length, _machine.TouchedBytes);
        _touchedBytes = touched;
        _view.CountWork(operation.Route.Partition, operation.Command.Span, touched);
        if (operation.Result.Span[0] == (byte)ResultStatus.NotYet)
            Park(operation);
        else if (KeyReservations.IsRequest(operation) && operation.Result.Span[0] == (byte)ResultStatus.Ok)
            ServeReservation(operation);
        else if (MayLeaderRememberMore(operation))
            ForwardForChanges(operation);
        else
            CompleteIfRoom(operation);
    }

    /// <summary>The estimate for elements of a collection uses their average length, so a result can be much longer.</summary>
    private void CompleteIfRoom(Operation operation)
    {
        var result = operation.Result;
        if ((result.Length > RequestMemory.ShortResultBytes || operation.NeedsResultLength) && TryDefer(operation, result.Length))
            return;
        if (result.Length > LongResultBytes && operation.KeepsReadMemory && !_memory.ReserveOrWait(operation, result.Capacity))
            return;
        operation.Complete(OperationStatus.Completed, null);
    }

    /// <summary>Returns the read to its caller if that has no room for a result of this length.</summary>
    private static bool TryDefer(Operation operation, int resultBytes)
    {
        if (operation.HasRoom(resultBytes))
            return false;
        operation.Result.Dispose();
        operation.Complete(OperationStatus.Deferred, null);
        return true;
    }

    private void ServeReservation(Operation operation)
    {
        if (_core.Role == RaftRole.Leader)
        {
            (operation as PeerRead)?.OnHeld();
            _gate.Reservations.Serve(operation, _memory.Begin(operation));
        }
        else if (!TryForwardToLeader(operation))
        {
            CompleteIfRoom(operation);
        }
    }

    private void Park(Operation operation)
    {
        (operation as PeerRead)?.OnHeld();
        operation.ReleaseFetched();
        _parked.Add(operation, _context.Now);
    }

    /// <summary>Returns null if the estimate would take long. The room is checked again for the result.</summary>
    private int? ResultLengthOf(Operation operation) =>
        _machine.AttemptEstimate(operation.Command.Span, operation.Fetched ?? _noRecords, SliceWork) is { } bytes
            ? (int)Math.Min(bytes, CommandLimits.ResultCeiling) : null;

    /// <summary>
    /// True if the leader may remember changes that a read needs and this node lacks: a node remembers only changes
    /// since its start or its last snapshot.
    /// </summary>
    private bool MayLeaderRememberMore(Operation operation) =>
        operation is not PeerRead && Leader != _replica.Node
        && ((operation.Result.Span[0] == (byte)ResultStatus.Compacted && operation.Kind != OperationKind.StaleRead)
            || CommandEnvelope.Kind(operation.Command.Span) == CommandKind.ReadHistory);

    /// <summary>
    /// If no leader can be asked now, the read waits. If the watcher were told that changes are missing, it would have
    /// to start anew.
    /// </summary>
    private void ForwardForChanges(Operation operation)
    {
        if (TryForwardToLeader(operation))
        {
            Sometimes.Reached(Sometimes.WatchForwarded);
            return;
        }

        _newReads.Add(operation);
        _wasRefused = true;
    }

    /// <summary>Forwards a read to the leader. Returns false if this node leads or no leader can be asked.</summary>
    private bool TryForwardToLeader(Operation operation)
    {
        // A peer's read goes only to a leader that this replica hears itself, so it never travels in a circle.
        if ((operation is PeerRead && Leader == 0) || !_forwarded.CanForward || _context.Now < _forwardNotBefore)
            return false;
        (operation as PeerRead)?.OnHeld();
        _forwarded.Forward(operation, _context.Now);
        return true;
    }

    /// <summary>
    /// Serves as many reads as the turn's budget allows, at least one, and keeps the others. Skips reads of tenants
    /// that have used up their share.
    /// </summary>
    private void ServeForThisTurn(List<Operation> operations)
    {
        if (_replica.IsBusy)
        {
            if (operations == _readyReads)
                return;
            // They may be served from any later state, too.
            _readyReads.AddRange(operations);
            operations.Clear();
            return;
        }

        var (next, served, kept) = (0, 0, 0);
        try
        {
            for (; next < operations.Count && (served == 0 || !_context.Budget.HasServedEnough); next++)
            {
                var operation = operations[next];
                if (_context.Queue.TryBeginRead(operation, out var awaitsDebt))
                {
                    ServeAndCharge(operation);
                    served++;
                }
                else
                {
                    operations[kept++] = operation;
                    HasLeftOver |= !awaitsDebt;
                }
            }
        }
        finally
        {
            // Also after a failure of the store, so that no read is completed twice.
            operations.RemoveRange(kept, next - kept);
        }

        HasLeftOver |= operations.Count > kept;
    }

    private void ServeAndCharge(Operation operation)
    {
        // The caller may reuse a completed operation at once.
        var route = operation.Route;
        var kind = CommandEnvelope.Kind(operation.Command.Span);
        var startedAt = _context.Queue.StartTiming();
        _touchedBytes = 0;
        Serve(operation);
        _context.Queue.ChargeRead(route, kind, startedAt, _touchedBytes);
    }

    private void ServeAgain(Operation operation)
    {
        _readyReads.Add(operation);
        _replica.Schedule();
    }

    private void ServeReady()
    {
        _fetches.TakeNext(_readyReads);
        if (_readyReads.Count == 0)
            return;
        if (!_view.IsNew)
        {
            ServeForThisTurn(_readyReads);
            return;
        }

        // The leader replaces the state of this replica, and answers its reads meanwhile.
        _newReads.AddRange(_readyReads);
        _readyReads.Clear();
    }

    /// <summary>Completes the reads with an expired deadline.</summary>
    /// <param name="awaitsLeader">False if the reads wait only for other requests.</param>
    private void Expire(List<Operation> operations, long now, bool awaitsLeader)
    {
        var kept = 0;
        for (var i = 0; i < operations.Count; i++)
        {
            var operation = operations[i];
            if (operation.Deadline > now)
            {
                operations[kept++] = operation;
                continue;
            }

            var (kind, moment) = _replica.IsBusy ? (RefusalKind.Overloaded, $"while group {operation.Group} was running a long command")
                : awaitsLeader ? (RefusalKind.NoLeader, $"before the leader of group {operation.Group} confirmed it")
                : (RefusalKind.Overloaded, $"while it waited behind other requests in group {operation.Group}");
            operation.Complete(OperationStatus.Unavailable, new(kind, $"the read's deadline passed {moment}"));
        }

        operations.RemoveRange(kept, operations.Count - kept);
    }

    /// <summary>
    /// Called when this node does not apply the read index soon. Forwards the reads to the leader, or refuses them with
    /// the reason.
    /// </summary>
    private void ForwardOrRefuse(ReadIndexRound round, long now)
    {
        if (_forwarded.CanForward)
        {
            if (now >= _forwardNotBefore)
                Forward(round.Operations, now);
            return;
        }

        if (_replica.RefusalOfProposals is not { } reason || now - round.Since < RefuseAfter)
            return;
        foreach (var operation in round.Operations)
        {
            var refusal = $"{reason}: it cannot serve linearizable reads of group {operation.Group}, and knows no other node that leads the group";
            operation.Complete(OperationStatus.Unavailable, new(reason.Kind, refusal));
        }

        round.Operations.Clear();
    }

    private bool IsOverdue(long since, long now) => now - since >= _replica.Configuration.OverdueAfter(ForwardAfter);

    private void Forward(List<Operation> operations, long now)
    {
        foreach (var operation in operations)
            _forwarded.Forward(operation, now);
        operations.Clear();
    }

    private bool TryRequestReadIndex(ulong context, long now)
    {
        _replica.WakeForRequest();
        return _core.ReadIndex(context, now) == ReadIndexStatus.Pending;
    }

    /// <summary>Sends the read index request again, with the same context, so that a late answer still counts.</summary>
    private void RepeatReadIndexIfDue(ReadIndexRound round, long now)
    {
        if (now < round.ResendAt)
        {
            // A new leader is asked as soon as it can answer.
            if (round.HasLostLeader && TryRequestReadIndex(round.Context, now))
                (round.HasLostLeader, HasLeftOver) = (false, true);
            return;
        }

        Sometimes.Reached(Sometimes.ReadAskedAgain);
        round.OnResent(now);
        if (TryRequestReadIndex(round.Context, now))
            (round.HasLostLeader, HasLeftOver) = (false, true);
        else
            round.IsRefused = true;
    }

    private void Recycle(ReadIndexRound round)
    {
        round.Operations.Clear();
        _spare.Push(round.Operations);
    }

    private sealed class ReadIndexRound(ulong context, List<Operation> operations, long since)
    {
        private long _resendAfter = FirstResendAfter;

        public ulong Context => context;

        public long Since => since;

        public long ResendAt { get; private set; } = since + FirstResendAfter;

        public List<Operation> Operations => operations;

        public ulong Index { get; set; }

        public bool IsRefused { get; set; }

        /// <summary>True if the leader that was asked may not answer, and no other has been asked since.</summary>
        public bool HasLostLeader { get; set; }

        public void OnResent(long now)
        {
            _resendAfter = Math.Min(2 * _resendAfter, MaxResendAfter);
            ResendAt = now + _resendAfter;
        }
    }
}
