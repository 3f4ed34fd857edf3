using RaftKv.Consensus.Groups.Status;
using RaftKv.Consensus.Groups.Turns;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Callbacks;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;

namespace RaftKv.Consensus.Groups.Replicas;

/// <summary>
/// Applies a group's committed entries to its state machine, and passes the results to their proposers. Used by the
/// shard's thread, and by a <see cref="CommandThread"/> while the shard's thread waits for it (<see cref="ApplySeries"/>).
/// </summary>
/// <remarks>
/// Invariant: each entry is applied once, in order, and only when it is committed and durable on this node (checked at
/// run time).
/// Invariant: an entry that cannot be applied because of a defect halts the group on this node, with the state before
/// the entry (<see cref="ApplyHalt"/>). Neither the shard nor the node stops (ApplyDefectTests, HaltedGroupTests).
/// </remarks>
internal sealed class EntryApplier(Replica replica, ReplicaContext context)
{
    /// <summary>
    /// Bytes that a group may read and write in each turn even if other groups have used up the turn's budget. More
    /// than a batch of ordinary commands needs.
    /// </summary>
    private const long GuaranteedBytes = 1 << 20;

    /// <summary>Nanoseconds after which a group applies its further entries in the next turn.</summary>
    private const long LongestApply = 10_000_000;

    /// <summary>The same in an overdue turn. A quiet group then waits less for many busy ones.</summary>
    private const long LongestOverdueApply = 1_000_000;

    /// <summary>Number of entries between two looks at the clock. An entry takes long if it needs the old value of a key on disk.</summary>
    private const int EntriesBetweenLooks = 8;

    /// <summary>Number of entries whose records are prefetched ahead of the entry that is applied.</summary>
    private const int PrefetchCount = 8;

    /// <summary>Number of records that are requested from the disk together. Up to twice as many are under way.</summary>
    private const int RequestCount = 128;

    /// <summary>Number of committed entries from which applying them takes longer than a turn without them.</summary>
    private const ulong BacklogEntries = 64;

    /// <summary>The same for a follower. The leader's callers wait for its write, but not for its results.</summary>
    private const ulong FollowerBacklogEntries = 4;

    /// <summary>Number of entries without a custom command after which a series ends.</summary>
    private const int LongestGap = 16;

    private readonly KeyValuePair<string, object?> _groupTag = NodeInstruments.TagOf(replica.Group);
    private readonly LogRetention _retention =
        new(context.Configuration.RetainedLogBytes, replica.Machine.Applied.Index, context.Configuration.MinRetainedLogBytes);
    private ulong _lastCheckpoint = replica.Machine.Applied.Index;
    private ulong _skippedIndex;
    private bool _hasPostponed;

    // The first entry whose records were requested last, and the entry behind the last such one.
    private ulong _requestedFrom, _requestedEnd;

    // Progress through the committed entries of the present effects.
    private int _next;
    private int _prefetched;
    private bool _isAllFetched;
    private long _touched;
    private long _beganAt;

    /// <summary>The entry at which the turn's budget was used up, the group had to wait, or slices began; 0 if none.</summary>
    private ulong _stoppedAt;

    /// <summary>The last charge of this turn. Its end is the start of its payer's next entry, because reading the clock takes time too.</summary>
    private (uint Payer, long End)? _lastCharge;

    /// <summary>Set while an entry that cannot be applied stops this replica.</summary>
    public ApplyHalt? Halt { get; private set; }

    /// <summary>True while committed entries wait because other groups have used up the turn.</summary>
    public bool IsSkipped { get; private set; }

    private StateMachine Machine => replica.Machine;

    /// <summary>
    /// Returns true if committed entries should wait for the next turn: this one is used up, or there are many and newer
    /// entries are ready to be sent and written. Followers then work on the newer ones while this node applies.
    /// </summary>
    /// <remarks>
    /// The second reason never applies after a wait, and not under a lease, which is off while the commit index is ahead
    /// of the applied index.
    /// </remarks>
    public bool ShouldPostpone()
    {
        var core = replica.Core;
        IsSkipped = core is { HasEntriesToApply: true, Owner.IsApplyPaused: false } && !context.Budget.TryBeginApplying();
        if (IsSkipped)
        {
            context.Replicas.Skipped.Enqueue(replica);
            return _hasPostponed = true;
        }

        var backlog = core.Role == RaftRole.Leader ? BacklogEntries : FollowerBacklogEntries;
        _hasPostponed = !_hasPostponed && core is { HasEntriesToWrite: true, Owner.IsApplyPaused: false }
            && core.CommitIndex >= Machine.Applied.Index + backlog && core.LeaseUntil <= context.Now;
        if (_hasPostponed)
            Sometimes.Reached(Sometimes.AppliedLater);
        return _hasPostponed;
    }

    /// <summary>
    /// Applies the committed entries that the core has delivered. When the turn's budget is used up, the rest waits for
    /// another turn: short entries may make the store read and write many bytes.
    /// </summary>
    public void Apply(RaftEffects effects)
    {
        _stoppedAt = 0;
        _lastCharge = null;
        _next = 0;
        _prefetched = 0;
        _isAllFetched = effects.Committed.Count < 2;
        _touched = 0;
        _beganAt = effects.Committed.Count > EntriesBetweenLooks ? context.Readers.Clock.Now : 0;
        if (effects.Committed.Count > 0)
            replica.Backlog.BeginBatch();
        while (TryPeek(effects, out var entry))
        {
            Apply(effects, entry);
            if (replica.IsBusy)
                _stoppedAt = effects.Committed[_next].Index;
        }
    }

    /// <summary>
    /// Notes a durable checkpoint, and returns the index above which entries are retained. The slowest connected follower needs the
    /// entries above <paramref name="wanted"/>.
    /// </summary>
    public ulong RetainBehind(ulong checkpoint, ulong wanted)
    {
        ulong? fallback = replica.Core.Configuration.Members().Count == 1 ? _lastCheckpoint : null;
        _lastCheckpoint = checkpoint;
        var stateBytes = context.Health.ShouldShrinkLog ? 0 : replica.View.MeasureBytes();
        // A fixed interval can be of any length.
        var isLimited = context.Health.IsStoreShort || context.Health.IsLogFull || context.Configuration.MinCheckpointCost is null;
        return _retention.OldestRetained(wanted, Machine.Applied.Index, stateBytes, fallback, isLimited);
    }

    /// <summary>
    /// Reports to the core which of its committed entries are applied. After a snapshot the state may be further ahead,
    /// which the core learns separately.
    /// </summary>
    public void ReportApplied(RaftEffects effects)
    {
        if (effects.Committed.Count == 0)
            return;
        var last = effects.Committed[^1].Index;
        replica.Core.OnApplied(
            Halt is { } halt ? Math.Clamp(halt.Index - 1, replica.Core.AppliedIndex, last)
            : _stoppedAt != 0 ? _stoppedAt - 1
            : last);
    }

    /// <summary>
    /// Called in each turn while no entry can be applied. Frees memory, and during a halt searches the log for a
    /// command that skips the entry. Returns true if the search needs another turn.
    /// </summary>
    public bool OnPaused()
    {
        replica.Core.TrimCache();
        if (Halt is not { } halt)
            return false;
        // A replica with another log never resumes. One with a tainted state resumes after a restart from the last checkpoint.
        if (replica.Core.IsWithdrawn)
            return false;
        if (halt.StateRequest != StateRequest.None && !halt.IsOfUnknownCommand)
        {
            halt.OfferLeadership(replica.Core, context.IsConnected, context.Now);
            return false;
        }

        if (!halt.IsTainted && halt.TryFindSkip(replica.Core))
        {
            _skippedIndex = halt.Index;
            Resume();
            return false;
        }

        halt.OfferLeadership(replica.Core, context.IsConnected, context.Now);
        return !halt.IsTainted && halt.HasMoreToSearch(replica.Core);
    }

    /// <summary>A snapshot has replaced the state, with a position behind the entry that could not be applied.</summary>
    public void OnStateReplaced()
    {
        if (Halt is not null && !replica.Core.IsWithdrawn)
            Resume();
    }

    /// <summary>Finds the next entry. Returns false if there is none, or if it must wait for another turn.</summary>
    private bool TryPeek(RaftEffects effects, out LogEntry entry)
    {
        for (; _next < effects.Committed.Count && Halt is null && _stoppedAt == 0; _next++)
        {
            while (!_isAllFetched && _prefetched - _next <= PrefetchCount)
            {
                // The first call fetches the index entries of the records, the second one the records.
                _isAllFetched = _prefetched == effects.Committed.Count;
                for (var commands = 0; commands < PrefetchCount && _prefetched < effects.Committed.Count; _prefetched++)
                    commands += Machine.QueuePrefetch(effects.Committed[_prefetched].Payload.Span);
                Machine.PrefetchQueued();
            }

            entry = effects.Committed[_next];
            if ((_touched > GuaranteedBytes && context.Budget.HasAppliedEnough) || (_next > 0 && _next % EntriesBetweenLooks == 0 && IsLate()))
            {
                _stoppedAt = entry.Index;
                break;
            }

            // A snapshot that was installed meanwhile contains the entry.
            if (entry.Index <= Machine.Applied.Index)
                continue;
            Invariant.That(
                entry.Index == Machine.Applied.Index + 1,
                $"group {replica.Group}: entry {entry.Index} would be applied after {Machine.Applied.Index}");
            if (!context.Space.HasRoomFor(entry, replica) || !replica.Backlog.TryBegin(entry))
            {
                _stoppedAt = entry.Index;
                break;
            }

            if (Machine.State.IsCold && entry.Index >= _requestedFrom)
                RequestRecords(effects, entry.Index);
            return true;
        }

        entry = default;
        return false;
    }

    private void RequestRecords(RaftEffects effects, ulong index)
    {
        _requestedFrom = _requestedEnd = Math.Max(_requestedEnd, index);
        for (var (next, records) = (_next + (int)(_requestedEnd - index), 0); next < effects.Committed.Count && records < RequestCount; next++)
        {
            var entry = effects.Committed[next];
            records += Math.Max(1, entry.Kind == EntryKind.Command ? ColdRecords.Request(Machine.State, entry.Payload.Span) : 0);
            _requestedEnd++;
        }
    }

    private bool IsLate()
    {
        var now = context.Readers.Clock.Now;
        return now - _beganAt >= (context.Budget.IsOverdue(now) ? LongestOverdueApply : LongestApply);
    }

    private static bool EndsTransactions(in LogEntry entry) =>
        entry.Kind == EntryKind.Command && entry.Payload.Length >= CommandEnvelope.Size
        && CommandEnvelope.Kind(entry.Payload.Span) == CommandKind.EndTransactions;

    private EntryStart Start(in LogEntry entry)
    {
        context.Watch.Enter(TurnStep.ApplyingEntry, replica.Group,
            entry.Kind == EntryKind.Command && entry.Payload.Length > 0 ? CommandEnvelope.Kind(entry.Payload.Span) : 0);
        long? unsent = entry.Kind == EntryKind.Command && ForgetChangesCommand.EndsRound(entry.Payload.Span)
            ? context.Queue.CountChanges(replica.Group, CommandEnvelope.Partition(entry.Payload.Span)) : null;
        var payer = entry.Kind == EntryKind.Command ? Machine.FindPayer(entry.Payload.Span) : 0;
        var startedAt = _lastCharge is { } last && last.Payer == payer ? last.End : context.Queue.StartTiming();
        return new EntryStart(payer, Machine.GrantedClaims.Count, unsent, startedAt);
    }

    private void Apply(RaftEffects effects, in LogEntry entry)
    {
        var result = context.ResultBuffer;
        var start = Start(entry);
        bool isApplied;
        try
        {
            isApplied = TryApply(entry, result);
        }
        catch (Exception e) when (e is ApplyDefectException || StateMachine.IsDefect(e))
        {
            OnDefect(entry, e);
            return;
        }

        if (isApplied)
        {
            Settle(entry, result, start);
            return;
        }

        var isSeries = Machine.HasReachedHandler && FitsSeries(entry);
        if (isSeries)
            start = start with { Time = context.Queue.ChargeOverhead(replica.Group, start.Payer, start.Time, context.Queue.StartTiming()) };
        else
            context.Queue.ChargeAttempt(replica.Group, start.Payer, start.Time);
        RunInSlices(effects, entry, start, isSeries);
        _lastCharge = null;
    }

    private void RunInSlices(RaftEffects effects, LogEntry entry, EntryStart start, bool isSeries)
    {
        var payload = entry.Payload;
        var isLong = !isSeries && payload.Length > CommandEnvelope.Size && context.LongCommands.IsLong(payload.Length);
        // The callbacks must not keep the memory of a long entry from the garbage collector.
        if (!isSeries)
            entry = entry with { Payload = default };
        replica.RunInSlices(new LongCommand(Machine, isLong ? payload.Span[..CommandEnvelope.Size] : payload.Span)
        {
            IsEntry = true,
            Payer = start.Payer,
            ReadEntry = isLong ? () => payload.IsEmpty ? ReadAgain(entry.Index) : payload : null,
            Run = isSeries ? command => ApplySeries(effects, command, ref entry, ref start) : command => ApplyInSlices(command, entry),
            OnEnded = command =>
            {
                var copy = entry with { Payload = command.Command.Memory };
                if (command.Failure is { } defect)
                    OnDefect(copy, defect);
                else
                    OnApplied(copy, command.Result, start, command.ChargedTime);
            },
        });
        // If the entry has not begun, it waits in the log. The cache may release this memory.
        payload = default;
    }

    private ReadOnlyMemory<byte> ReadAgain(ulong index)
    {
        Sometimes.Reached(Sometimes.LongEntryWaits);
        List<LogEntry> entries = [];
        replica.Core.ReadCommitted(index, maxBytes: 1, entries);
        Invariant.That(entries.Count > 0, $"group {replica.Group}: entry {index} has left the log before it was applied");
        return entries[0].Payload;
    }

    private void ApplyInSlices(LongCommand command, in LogEntry entry) =>
        Machine.Apply(new AppliedPosition(entry.Index, entry.Term, 0), entry.Timestamp, command.Command.Span, command.Result);

    /// <summary>
    /// Applies an entry with a custom command and the entries behind it, on the command's thread, so that they share one change of threads.
    /// Between two entries the shard's thread cannot stop waiting. If it stops within one, that entry continues as a long command, and is the last.
    /// </summary>
    private void ApplySeries(RaftEffects effects, LongCommand command, ref LogEntry entry, ref EntryStart start)
    {
        var handedOverAt = start.Time;
        start = start with { Time = context.Queue.StartTiming() };
        var gap = 0;
        for (var isFirst = true; ; isFirst = false)
        {
            ApplyInSlices(command, entry);
            if (replica.IsBusy)
                return;
            gap = Machine.HasReachedHandler ? 0 : gap + 1;
            Machine.EndSlices();
            command.IsSettled = true;
            if (isFirst)
                context.Queue.ChargeOverhead(replica.Group, start.Payer, handedOverAt, start.Time);
            Settle(entry, command.Result, start);
            if (gap == LongestGap || !TryPeek(effects, out entry) || !FitsSeries(entry))
                return;
            start = Start(entry);
            if (!context.LongCommands.TryContinueWith(entry.Payload.Span, start.Payer, start.Time))
                return;
            Sometimes.Reached(Sometimes.SeriesContinues);
        }
    }

    private bool FitsSeries(in LogEntry entry) =>
        entry is { Kind: EntryKind.Command, Payload.Length: >= CommandEnvelope.Size and < CommandCost.LongBytes } && entry.Index != _skippedIndex
        && !CommandEnvelope.Kind(entry.Payload.Span).RunsAtOnce();

    /// <summary>Charges an entry that was applied in one piece, and passes on its result.</summary>
    private void Settle(in LogEntry entry, PooledBuffer result, in EntryStart start)
    {
        var bytes = Machine.TouchedBytes + result.Length;
        _lastCharge = entry.Kind != EntryKind.Command ? null
            : (start.Payer, context.Queue.ChargeEntry(replica.Group, start.Payer, entry.Payload.Span, start.Time, bytes));
        OnApplied(entry, result, start, (_lastCharge?.End - start.Time) ?? 0);
    }

    private void OnApplied(in LogEntry entry, PooledBuffer result, in EntryStart start, long duration)
    {
        _next++;
        _retention.OnApplied(entry.Index, entry.Payload.Length);
        var touched = entry.Kind == EntryKind.Command ? Machine.TouchedBytes : 0;
        _touched += touched;
        context.Budget.OnApplied(entry.Payload.Length, touched + (entry.Kind == EntryKind.Command ? result.Length : 0));
        if (entry.Kind == EntryKind.Command)
        {
            replica.View.CountWork(start.Payer, entry.Payload.Span, touched + result.Length);
            replica.Transactions.OnApplied(entry);
            ReportMove(entry.Payload.Span, result.Span, start.Unsent);
            if (CommandEnvelope.Kind(entry.Payload.Span) is CommandKind.Cut or CommandKind.ResumeCut or CommandKind.UpdateCut)
                replica.Cuts.OnApplied(entry, result.Span);
            // A release may have granted the lock to a client that waits at a follower, so the followers get the commit
            // index at once. An acquisition is answered here.
            if (Machine.GrantedClaims.Count > start.Granted && CommandEnvelope.Kind(entry.Payload.Span).ToPlain() != CommandKind.AcquireLock)
                replica.Core.SendWithoutDelay();
        }

        context.Checkpoints.OnApplied(Math.Max(entry.Payload.Length, touched), entry.Kind == EntryKind.Command ? Machine.Accesses : 0, duration);
        replica.Proposals.Revisions.OnApplied(entry);
        if (replica.Proposals.OnApplied(entry.Index, entry.Term, result.Span) is { } proposedAt
            && context.Instruments is { CommitDuration.Enabled: true } instruments)
            ListenerQueue.Record(instruments.CommitDuration, (context.Now - proposedAt) / 1e9, _groupTag);
        // A session never drops a result without a body. A leader's own writes are complete by now.
        if (result.Length > CommandResult.HeadSize && entry.Kind == EntryKind.Command
            && (replica.Core.Role != RaftRole.Leader || entry.Term != replica.Core.Term))
            replica.Writes.OnAppliedByFollower(entry.Payload.Span, result.Span);
        // The next entry may prepare another transaction with the keys that this one has released.
        if (EndsTransactions(entry))
            replica.Reads.RetryHeld();
    }

    /// <summary>Tells the fair queue the progress of a move.</summary>
    /// <param name="unsent">Number of changed keys before the entry, if it ends a round of the mover.</param>
    private void ReportMove(ReadOnlySpan<byte> command, ReadOnlySpan<byte> result, long? unsent)
    {
        if (result is not [(byte)ResultStatus.Ok, ..])
            return;
        if (unsent is { } before)
            context.Queue.OnMoveRound(replica.Group, CommandEnvelope.Partition(command), before);
        else if (CommandEnvelope.Kind(command) is CommandKind.Release or CommandKind.BeginExport)
            context.Queue.OnMoveEnded(replica.Group, CommandEnvelope.Partition(command));
        else if (ForgetChangesCommand.TryReadCopied(command, out var last))
            context.Queue.OnMoveCopied(replica.Group, CommandEnvelope.Partition(command), last);
    }

    /// <summary>Returns false if the entry needs slices.</summary>
    private bool TryApply(in LogEntry entry, PooledBuffer result)
    {
        var position = new AppliedPosition(entry.Index, entry.Term, 0);
        switch (entry.Kind)
        {
            case EntryKind.Command when entry.Index == _skippedIndex:
                Machine.ApplySkipped(position, entry.Timestamp, result);
                // A checkpoint behind the entry, so that a restart with a corrected program does not apply it after all.
                context.Checkpoints.Request();
                break;
            case EntryKind.Command:
                return Machine.TryApply(position, entry.Timestamp, entry.Payload.Span, result, context.Configuration.SliceWork);
            case EntryKind.Configuration:
                // The state contains the configuration of its position, so that snapshots and restarts know it.
                GroupConfigurationRecord.Write(Machine.State, entry.Index, entry.Payload.Span);
                Machine.ApplyEmpty(position, entry.Timestamp);
                break;
            default:
                Machine.ApplyEmpty(position, entry.Timestamp);
                break;
        }

        return true;
    }

    /// <summary>
    /// The store lacks the state before the first entry of the log. The replica takes part in its group, and serves
    /// nothing until the leader has sent the state.
    /// </summary>
    public void OnStateLost() => AwaitState(Machine.Applied.Index + 1, new StateLostException(replica.Group));

    /// <summary>This replica's history contradicts that of the other replicas. It stops, and takes part in no quorum.</summary>
    public void OnDiverged(DivergenceException divergence)
    {
        replica.Core.Withdraw(context.Now);
        if (Halt is { HasDiverged: true, StateRequest: StateRequest.None })
            return;
        var applied = Machine.Applied;
        var defect = new ApplyDefectException(divergence.Message, divergence, isRolledBack: Halt is not { IsTainted: true });
        HaltAt(new LogEntry(applied.Index + 1, applied.Term, EntryKind.NoOp, applied.Time, default), defect);
        context.Defects.OnDiverged(divergence);
    }

    /// <summary>Halts the group at an entry. Other groups continue.</summary>
    private void OnDefect(in LogEntry entry, Exception defect)
    {
        if (defect is ApplyDefectException { InnerException: StatesDifferException differ })
        {
            AwaitState(entry.Index, differ);
            return;
        }

        if (defect is ApplyDefectException { InnerException: UnreadableRecordException damage })
            context.Host.OnDamage(replica.Group, damage.Message);
        Sometimes.Reached(Sometimes.ApplyHalted);
        HaltAt(entry, defect);
        context.Defects.OnHalted(replica.Group, Halt!, (defect as ApplyDefectException)?.InnerException ?? defect);
    }

    /// <summary>Halts until the leader's state replaces this replica's. Requests of this node go to the leader meanwhile.</summary>
    private void AwaitState(ulong index, DivergenceException cause)
    {
        Sometimes.Reached(Sometimes.StateRequested);
        var entry = new LogEntry(index, Machine.Applied.Term, EntryKind.NoOp, Machine.Applied.Time, default);
        Halt = new ApplyHalt(replica.Group, entry, new ApplyDefectException(cause.Message, cause, isRolledBack: true));
        replica.OnHaltChanged();
        // Backups must not take records from a wrong state.
        replica.Cuts.EndAll();
        context.Defects.OnStateRequested(cause);
    }

    private void HaltAt(in LogEntry entry, Exception defect)
    {
        Halt = new ApplyHalt(replica.Group, entry, defect);
        var isRepaired = Halt.OnLeaderChanged(replica.Core.Role == RaftRole.Leader);
        replica.OnHaltChanged();
        // The leader answers this node's requests then.
        if (isRepaired)
            return;
        replica.Writes.EndAll(Halt.Refusal);
        replica.Reads.EndAll(Halt.Refusal);
    }

    private void Resume()
    {
        Sometimes.Reached(Halt!.StateRequest == StateRequest.None ? Sometimes.ApplyResumed : Sometimes.StateReplaced);
        context.Defects.OnResumed(replica.Group, Halt!);
        Halt = null;
        replica.OnHaltChanged();
        replica.Schedule();
    }

    /// <summary>Values from before an entry.</summary>
    /// <param name="Granted">Number of granted claims.</param>
    /// <param name="Unsent">See <see cref="ReportMove"/>.</param>
    private readonly record struct EntryStart(uint Payer, int Granted, long? Unsent, long Time);
}
