using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Raft;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Sessions;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Consensus.Groups.Transactions;

/// <summary>Decision of a leader about a command that may conflict with a transaction.</summary>
internal enum GateDecision
{
    Propose,

    /// <summary>Keep the command, and check it again when a transaction has ended.</summary>
    Wait,

    /// <summary>Refuse the command: it is a transaction that does not wait, and its keys are held, or it would cancel a waiting vote.</summary>
    Refuse,

    /// <summary>Propose a cancelled copy: the command is a <see cref="SharedBatch"/>, whose other commands must not wait for a held key.</summary>
    Cancel,
}

/// <summary>
/// Delays commands that conflict with a transaction or a reservation, or arrive during a cut or a pause. The leader calls
/// <see cref="Check"/> before it proposes a command.
/// Used by the shard's thread only.
/// </summary>
/// <remarks>
/// Invariant: between the entry that prepares a transaction and the entry that ends it, no other entry changes the
/// transaction's keys. Only the order in the log counts: the next write may be proposed before the ending entry is
/// applied. A new leader applies the transactions of earlier terms before it proposes a command, see <c>InheritedEntries</c>
/// (TransactionGateTests, simulation).
/// Invariant: the oldest waiting request goes first. A later transaction cannot take a key that it waits for
/// (TransactionWaitTests).
/// Invariant: when a request stops waiting, for instance at its deadline, the requests behind it are checked again
/// (TransactionWaitTests).
/// Invariant: writes that change the same key are proposed in the order in which they came, even if only one of them
/// waits for a transaction, and for another key (TransactionGateTests). Only a .NET client's renewal of a lock passes (KeyReservationTests).
/// Invariant: read-only transactions share the lock on a key, and pass no write that waits for it
/// (TransactionWaitTests).
/// Invariant: writes that only test the revision of a plain value without expiry do not wait for each other (SharedConditionTests).
/// Invariant: a read of several keys waits for a bounded number of transactions, whatever other clients write
/// (TransactionWaitTests).
/// </remarks>
internal sealed class TransactionGate(uint group, StateMachine machine, RaftCore core, ShardTime time)
{
    private const int FewPreparing = 1024;

    private readonly CommandScope _scope = new();
    private readonly CutPause _cut = new();
    private readonly PartitionPause _pause = new(machine);
    private readonly RangeGate _ranges = new(machine);

    // The term in which the entries that the gate remembers were proposed.
    private ulong _term;

    // Keys and partitions of transactions that are proposed and perhaps not applied yet, each with the index of its
    // last such entry. After that the state machine knows the transaction.
    private readonly Dictionary<ulong, ulong> _preparingKeys = [];
    private readonly Dictionary<uint, ulong> _preparingPartitions = [];
    private ulong _lastPreparing;
    private ulong _lastFence;

    private int _maxPreparing = FewPreparing;
    private bool _isClosed;

    // By key hash: number of transactions that hold the key and whose ending entry is proposed but not applied. They no
    // longer delay a command, which follows that entry in the log.
    private readonly Dictionary<ulong, int> _endingKeys = [];
    private readonly Queue<(ulong Index, PreparedTransaction Transaction)> _proposedEnds = new();

    // Keys and partitions that are reserved for waiting requests, each with the time of its oldest request.
    // Transactions that came later cannot take them.
    private readonly Dictionary<ulong, long> _reservedKeys = [];
    private readonly Dictionary<uint, long> _reservedPartitions = [];

    // Keys and partitions that waiting writes change. Later writes of the same keys queue behind them.
    private readonly HashSet<ulong> _waitingWriteKeys = [];
    private readonly HashSet<uint> _waitingWritePartitions = [];

    // Partitions of the writes that wait while there are reservations, each with the time of its oldest write. A later write of a whole
    // partition queues behind them.
    private readonly Dictionary<uint, long> _delayedPartitions = [];

    // The identities of those writes. A write that passed its predecessor in a chain would be cancelled, and could end their reservation.
    private readonly HashSet<(ulong Session, ulong Sequence)> _delayedRequests = [];

    /// <summary>
    /// True if a transaction has ended or a request has stopped waiting since <see cref="ResetWaiting"/>. The waiting
    /// requests are then checked again.
    /// </summary>
    public bool ShouldRetryWaiting { get; private set; }

    public WaitingVotes WaitingVotes { get; } = new(time);

    public KeyReservations Reservations => field ??= new(group, machine, core, time, OnWaitAbandoned);

    /// <summary>Monotonic time of the next <see cref="Tick"/>.</summary>
    public long NextDeadline => Math.Min(_cut.NextDeadline, Reservations.NextDeadline);

    /// <summary>True if keys are reserved, or writes still wait after a reservation.</summary>
    public bool HasReservations => Reservations.HasAny || _delayedPartitions.Count > 0;

    private bool HasTransactions => _preparingKeys.Count > 0 || machine.PreparedCount > 0 || _ranges.HasPreparingRanges;

    /// <summary>Decides about a command that has been waiting since <paramref name="since"/>.</summary>
    public GateDecision Check(ReadOnlySpan<byte> command, long since)
    {
        ResetOnNewTerm();
        if (_isClosed)
            return CommandEnvelope.Kind(command) == CommandKind.KeepClaims ? GateDecision.Propose : GateDecision.Wait;
        if (_cut.IsActive && core.Role == RaftRole.Leader && CutPause.Concerns(command))
            return GateDecision.Wait;
        if (core.Role == RaftRole.Leader && _pause.TryHold(command))
            return GateDecision.Wait;
        if ((!HasTransactions && !HasReservations) || core.Role != RaftRole.Leader)
            return GateDecision.Propose;
        // A query for the outcome of a vote waits until the transaction has ended.
        if (IsOutcomeQuery(command))
            return GateDecision.Wait;
        if (SettleTransactionCommand.TryReadCommand(command, group, out var vote) && WaitingVotes.ShouldKeep(vote))
            return GateDecision.Refuse;
        ReadScope(command);
        var isTransaction = CommandEnvelope.Kind(command) == CommandKind.PrepareTransaction;
        var isHeld = machine.ShouldDelayCommand(_scope, _endingKeys);
        // The transaction holds the keys itself: the first reply was lost, and the session knows the result.
        if (isTransaction && (isHeld || _scope.HasRanges || _scope.Completions.Count + _scope.SharedKeys.Count > 0) && machine.HasVoted(command))
            return GateDecision.Propose;
        if (HasReservations)
        {
            isHeld |= Reservations.MustWait(command, since, out var passesAfter) || FollowsDelayedRequest(command);
            // The commit passes only requests that may be waiting for its reservation. Overlapping commits would starve the older ones.
            if (passesAfter is { } after && !isHeld && !IsPreparing() && !(isTransaction && IsAwaited(after)))
                return GateDecision.Propose;
            isHeld |= IsReserved(_delayedPartitions, _scope.Partitions, since);
        }

        // Read-only transactions share the lock on a key. A waiting writer blocks new readers, so readers cannot starve it.
        var mustWait = isHeld || (isTransaction
            && (IsAwaited(since)
                || _scope.SharedKeys.Exists(_waitingWriteKeys.Contains)
                || (_scope.IsReadOnly && _scope.Keys.Exists(_waitingWriteKeys.Contains))));
        if (isTransaction && !PrepareTransactionCommand.CanWait(command))
            return !mustWait ? GateDecision.Propose : CommandBatches.IsShared(command) ? GateDecision.Cancel : GateDecision.Refuse;
        if (!mustWait && !IsPreparing() && (isTransaction || !IsBehindAnother(command)))
            return GateDecision.Propose;
        if (CommandBatches.IsShared(command))
            return GateDecision.Cancel;
        Sometimes.Reached(Sometimes.RequestHeld);
        if (HasReservations)
        {
            Reserve(_delayedPartitions, _scope.BatchPartitions.Count > 0 ? _scope.BatchPartitions : [CommandEnvelope.Partition(command)], since);
            _delayedRequests.Add((CommandEnvelope.Session(command), CommandEnvelope.Sequence(command)));
        }

        // A single key is free for a moment after each transaction. Several keys might never be free at the same time,
        // so they are reserved.
        if (isTransaction || _scope.Keys.Count + _scope.SharedKeys.Count > 1)
        {
            Reserve(_reservedKeys, _scope.Keys, since);
            Reserve(_reservedKeys, _scope.SharedKeys.ConvertAll(SharedMark), since);
        }

        // The completions of a busy queue overlap without a pause.
        Reserve(_reservedKeys, _scope.AwaitedCompletions, since);
        if (isTransaction)
        {
            WaitingVotes.Add(
                new VoteId(group, CommandEnvelope.Session(command), CommandEnvelope.Sequence(command)), [.. _scope.Keys, .. _scope.SharedKeys]);
        }
        else
        {
            _waitingWriteKeys.UnionWith(_scope.Keys);
            _waitingWriteKeys.UnionWith(_scope.SharedKeys.Select(SharedMark));
            _waitingWritePartitions.UnionWith(_scope.Partitions);
        }

        Reserve(_reservedPartitions, _scope.Partitions, since);
        _ranges.Reserve(since);
        return GateDecision.Wait;
    }

    /// <summary>Writes the result of a refused command. That of a vote names the conflict.</summary>
    public void Refuse(ReadOnlySpan<byte> command, PooledBuffer result)
    {
        if (CommandEnvelope.Kind(command) == CommandKind.SettleTransaction)
        {
            SettleTransactionCommand.WriteNotSettled(result);
            return;
        }

        ReadScope(command);
        machine.WriteConflict(_scope, result);
    }

    /// <summary>Returns true if a read has to wait for a transaction.</summary>
    /// <param name="isOvertaken">
    /// True if the read needs several keys or a whole partition, and later transactions hold some of that. Such a read
    /// should go to the leader, which can reserve what the read needs.
    /// </param>
    /// <remarks>
    /// At the leader, a read that waits for a whole partition reserves it. A read of several keys reserves them once
    /// later transactions hold some of them: with many writers they might never all be free. A read-only transaction
    /// waits only for transactions that were there when it came, because it can lock its keys later.
    /// </remarks>
    public bool MustReadWait(Operation read, out bool isOvertaken)
    {
        isOvertaken = false;
        if (_pause.MustReadWait(read.Command.Span))
            return true;
        if (machine.PreparedCount == 0)
            return false;
        ReadQueryScope(read.Command.Span);
        var isFirstCheck = read.WaitsSinceIndex == 0;
        // A transaction that completes a message does not hold its queue, but may have committed.
        var awaitsQueue = machine.IsQueueInTransaction(_scope, isFirstCheck ? ulong.MaxValue : read.WaitsSinceIndex);
        if (!awaitsQueue && !machine.ShouldDelayQuery(_scope))
            return false;
        if (isFirstCheck)
            (read.WaitsSinceIndex, read.WaitsSince) = (machine.Applied.Index, time.Now);
        var areLater = !awaitsQueue && !machine.ShouldDelayQuerySince(_scope, read.WaitsSinceIndex);
        if (CommandEnvelope.Kind(read.Command.Span) == CommandKind.ReadTransaction
            && (areLater || ReadTransactionCommand.IsRepeated(read.Command.Span)))
            return false;
        isOvertaken = areLater && (_scope.Keys.Count > 1 || _scope.HasRanges || (_scope.Partitions.Count > 0 && !isFirstCheck));
        if (isOvertaken)
            Reserve(_reservedKeys, _scope.Keys, read.WaitsSince);
        Reserve(_reservedPartitions, _scope.Partitions, read.WaitsSince);
        _ranges.Reserve(read.WaitsSince);
        return true;
    }

    /// <summary>Like <see cref="MustReadWait"/>, for a read that will not wait. It reserves nothing.</summary>
    public bool IsHidden(ReadOnlySpan<byte> read)
    {
        if (machine.PreparedCount == 0)
            return _pause.MustReadWait(read);
        ReadQueryScope(read);
        return _pause.MustReadWait(read) || machine.ShouldDelayQuery(_scope) || machine.IsQueueInTransaction(_scope, ulong.MaxValue);
    }

    /// <summary>The leader has proposed a command.</summary>
    public void OnProposed(ReadOnlySpan<byte> command, ulong index)
    {
        ResetOnNewTerm();
        ShouldRetryWaiting |= _cut.OnProposed(command, index, time.Now);
        _pause.OnProposed(command, index);
        if (Reservations.HasAny)
            Reservations.OnProposed(command, index);
        if (CommandEnvelope.Kind(command) == CommandKind.FenceTransaction)
            _lastFence = index;
        if (CommandEnvelope.Kind(command) == CommandKind.EndTransactions)
            OnEndProposed(command, index);
        if (CommandEnvelope.Kind(command) != CommandKind.PrepareTransaction)
            return;
        _scope.Read(command, machine);
        foreach (var key in _scope.SharedKeys)
            _preparingKeys[SharedMark(key)] = index;
        foreach (var key in _scope.Keys)
            _preparingKeys[key] = index;
        foreach (var queue in _scope.Completions)
            _preparingKeys[queue] = index;
        foreach (var partition in _scope.BatchPartitions)
            _preparingPartitions[partition] = index;
        _lastPreparing = index;
        _ranges.OnVoteProposed(command, index);
        // While transactions overlap, the dictionary is never cleared. So the keys of applied entries are removed when
        // it has doubled.
        if (_preparingKeys.Count <= _maxPreparing)
            return;
        var applied = machine.Applied.Index;
        foreach (var (key, last) in _preparingKeys)
        {
            if (last <= applied)
                _preparingKeys.Remove(key);
        }

        _maxPreparing = Math.Max(FewPreparing, 2 * _preparingKeys.Count);
    }

    public void OnApplied(ReadOnlySpan<byte> command, ulong index)
    {
        if (command.Length < CommandEnvelope.Size || !CommandEnvelope.Kind(command).ChangesTransactions())
            return;

        ShouldRetryWaiting = true;
        _ranges.OnApplied(index);
        while (_proposedEnds.TryPeek(out var ended) && ended.Index <= index)
            CountEnding(_proposedEnds.Dequeue().Transaction, -1);
        if (index >= _lastPreparing)
            ClearPreparing();
    }

    /// <summary>The leader or the term has changed. Waiting requests go to the new leader.</summary>
    public void OnLeadershipChanged()
    {
        ResetOnNewTerm();
        Reservations.EndAll();
        ShouldRetryWaiting = true;
    }

    /// <summary>Makes commands wait until <see cref="Open"/>.</summary>
    public void Close() => _isClosed = true;

    /// <summary>The waiting commands must be retried before the next one is checked.</summary>
    public void Open()
    {
        ShouldRetryWaiting |= _isClosed;
        _isClosed = false;
    }

    /// <summary>Ends a cut or a reservation that has held commands for long enough.</summary>
    public void Tick(long now)
    {
        ShouldRetryWaiting |= _cut.Expire(now);
        Reservations.Expire(now);
    }

    /// <summary>A request has stopped waiting without being proposed.</summary>
    public void OnWaitAbandoned() => ShouldRetryWaiting = true;

    /// <summary>Forgets the places of the waiting requests, before all of them are checked again in their order.</summary>
    public void ResetWaiting()
    {
        ShouldRetryWaiting = false;
        _cut.OnRetry();
        _pause.OnRetry();
        _ranges.OnRetry();
        WaitingVotes.OnRetry();
        _reservedKeys.Clear();
        _reservedPartitions.Clear();
        _waitingWriteKeys.Clear();
        _waitingWritePartitions.Clear();
        _delayedPartitions.Clear();
        _delayedRequests.Clear();
    }

    /// <summary>Returns the hash under which the gate notes that a command only tests a key.</summary>
    private static ulong SharedMark(ulong key) => key ^ 0x3333_3333_3333_3333;

    private static void Reserve<T>(Dictionary<T, long> reserved, List<T> names, long since)
        where T : notnull
    {
        foreach (var name in names)
            reserved[name] = Math.Min(since, reserved.GetValueOrDefault(name, long.MaxValue));
    }

    /// <summary>True if one of these keys or partitions is reserved for a request that is at least as old.</summary>
    private static bool IsReserved<T>(Dictionary<T, long> reserved, List<T> names, long since)
        where T : notnull
    {
        foreach (var name in names)
        {
            if (reserved.TryGetValue(name, out var first) && first <= since)
                return true;
        }

        return false;
    }

    /// <summary>
    /// After a change of the term, forgets the transactions that were proposed in the earlier one: they may never be
    /// applied. Called before each use, because a leader may propose before <see cref="OnLeadershipChanged"/> is
    /// called.
    /// </summary>
    private void ResetOnNewTerm()
    {
        if (_term == core.Term)
            return;
        _term = core.Term;
        _cut.Reset();
        _pause.Reset();
        _ranges.Reset();
        ClearPreparing();
        _endingKeys.Clear();
        _proposedEnds.Clear();
        ShouldRetryWaiting = true;
    }

    private void ReadScope(ReadOnlySpan<byte> command)
    {
        _scope.Read(command, machine);
        _ranges.Read(command, _scope);
    }

    private void ReadQueryScope(ReadOnlySpan<byte> query)
    {
        _scope.ReadQuery(query, machine);
        _ranges.Read(query, _scope);
    }

    /// <summary>True if a request that is at least as old as <paramref name="since"/> waits for something that the vote would hold.</summary>
    private bool IsAwaited(long since) => IsKeyReserved(since) || IsReserved(_reservedKeys, _scope.Completions, since)
        || IsReserved(_reservedPartitions, _scope.BatchPartitions, since) || _ranges.IsReserved(since);

    /// <summary>True if a key of the command is noted for another one, unless both only test it.</summary>
    private bool HasConflict(Predicate<ulong> isNoted) =>
        _scope.SharedKeys.Exists(isNoted) || _scope.Keys.Exists(key => isNoted(key) || isNoted(SharedMark(key)));

    private bool IsKeyReserved(long since) =>
        _reservedKeys.Count > 0 && HasConflict(key => _reservedKeys.TryGetValue(key, out var first) && first <= since);

    private bool FollowsDelayedRequest(ReadOnlySpan<byte> command) => CommandLink.Of(command) is { Distance: > 0 } link
        && _delayedRequests.Contains((CommandEnvelope.Session(command), CommandEnvelope.Sequence(command) - link.Distance));

    private bool IsOutcomeQuery(ReadOnlySpan<byte> command) =>
        CommandEnvelope.Kind(command) == CommandKind.ResolveOutcome
        && ResolveOutcomeCommand.TryRead(command[CommandEnvelope.Size..], out var session, out var sequence)
        && machine.FindPrepared(new VoteId(group, session, sequence)) is not null;

    private bool IsPreparing()
    {
        var applied = machine.Applied.Index;
        Predicate<ulong> isPreparing = key => _preparingKeys.GetValueOrDefault(key) > applied;
        return _ranges.IsPreparing() || HasConflict(isPreparing) || _scope.AwaitedCompletions.Exists(isPreparing)
            || _scope.Partitions.Exists(partition => _preparingPartitions.GetValueOrDefault(partition) > applied);
    }

    /// <summary>
    /// True if a write changes a key that an earlier, waiting write changes as well. A write of a whole partition need
    /// not be checked: it waits while any key of the partition is held.
    /// </summary>
    private bool IsBehindAnother(ReadOnlySpan<byte> command)
    {
        if (_scope.Keys.Count + _scope.SharedKeys.Count == 0 || (_waitingWriteKeys.Count == 0 && _waitingWritePartitions.Count == 0))
            return false;
        // A write with a fencing token names its lock, whose holder needs the renewal in time. Only a pipeline relies on its order.
        if (CommandEnvelope.Kind(command) == CommandKind.RenewLock && OwnedSession.IsOfClient(CommandEnvelope.Session(command)))
            return false;
        return _waitingWritePartitions.Contains(CommandEnvelope.Partition(command))
            || _scope.BatchPartitions.Exists(_waitingWritePartitions.Contains)
            || HasConflict(_waitingWriteKeys.Contains);
    }

    private void OnEndProposed(ReadOnlySpan<byte> command, ulong index)
    {
        foreach (var vote in EndTransactionsCommand.ReadVotes(command, group))
        {
            // An outcome that was sent twice ends the transaction once.
            if (machine.FindPrepared(vote) is not { } transaction || _proposedEnds.Any(e => e.Transaction.Vote == vote))
                continue;
            // A fence can make the group ignore the entry, and keep the keys.
            if (_lastFence > machine.Applied.Index || machine.IsFenced(transaction))
                continue;
            _proposedEnds.Enqueue((index, transaction));
            CountEnding(transaction, 1);
            ShouldRetryWaiting = true;
        }
    }

    private void CountEnding(PreparedTransaction transaction, int change)
    {
        foreach (var key in transaction.Keys)
        {
            var count = _endingKeys.GetValueOrDefault(key.Hash) + change;
            if (count == 0)
                _endingKeys.Remove(key.Hash);
            else
                _endingKeys[key.Hash] = count;
        }
    }

    private void ClearPreparing()
    {
        _preparingKeys.Clear();
        _preparingPartitions.Clear();
    }
}
