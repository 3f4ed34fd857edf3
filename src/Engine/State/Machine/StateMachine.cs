using System.Collections.Frozen;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Changes;
using RaftKv.Engine.State.Commands;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.State.Sessions;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Machine;

/// <summary>
/// Deterministic state machine of one group: applies log entries to an <see cref="IGroupState"/>, keeps the client sessions, and
/// answers queries. For the shard's thread only, except <see cref="Reader"/> and members that say so.
/// Invariant: each entry is applied once, in the order of log indices and without a gap; terms never decrease. Checked by
/// <see cref="AdvanceTo"/>. Test: <c>StateMachineTests</c>.
/// Invariant: log time never decreases. At every index it is the greatest timestamp up to that index. Test:
/// <c>StateMachineTests</c>.
/// Invariant: state, sessions and results depend on the entries only. Tests: <c>SessionProperties</c>, <c>PurityTests</c>.
/// Invariant: the sessions change after all user records of an entry, so that a defect can be rolled back. Test:
/// <c>ApplyDefectTests</c>.
/// Invariant: a command that exceeds a ceiling of <see cref="CommandLimits"/> changes nothing. Test: <c>CommandCeilingTests</c>.
/// Invariant: a command above the group's feature level changes nothing. Test: <c>FeatureLevelTests</c>.
/// Invariant: a command for a partition that the group does not serve changes nothing and ends as Moved. Test:
/// <c>PartitionTests</c>.
/// Invariant: malformed bytes change nothing and throw nothing. Test: <c>Malformed_bytes_change_nothing_and_never_throw</c>.
/// </summary>
public sealed partial class StateMachine : IDisposable
{
    private readonly CommandContext _context;
    private readonly SessionTable _sessions;
    private readonly PartitionTable _partitions = new();
    private readonly UndoLog _undo = new();
    private long _time;

    /// <summary>Starts on a recovered or new state, and loads the client sessions from it.</summary>
    /// <param name="history">Memory for the latest changes; null for a separate 1 MiB.</param>
    /// <param name="customCommands">Commands of the application that embeds the node, by name; null for none.</param>
    /// <exception cref="InvariantViolationException">The sessions are older than the state: a checkpoint was made without
    /// <see cref="Save"/>.</exception>
    public StateMachine(
        IGroupState state, HistoryBudget? history = null, IReadOnlyDictionary<string, CustomCode>? customCommands = null)
    {
        State = state;
        History = new ChangeHistory(_partitions, history ?? new HistoryBudget(1 << 20));
        _context = new CommandContext(state, _partitions, History, CommandTable.ApplyInBatch)
        {
            CustomCommands = customCommands ?? FrozenDictionary<string, CustomCode>.Empty,
            IsGroupUnused = () => IsUnused,
        };
        _sessions = new SessionTable(() => Level);
        _context.Records.BeginSeveralChanges = BeginSeveralChanges;
        Reader = new StateReader(this, _partitions, _context.Holds);
        Reload();
    }

    public IGroupState State { get; }

    public StateReader Reader { get; }

    public ChangeHistory History { get; }

    public AppliedPosition Applied => State.Applied;

    /// <summary>Log time: milliseconds since the Unix epoch, from the timestamps of entries. For any thread.</summary>
    public long Time => Volatile.Read(ref _time);

    /// <inheritdoc cref="LockRecords.LedUntil"/>
    public long LedUntil => _context.Locks.LedUntil;

    /// <inheritdoc cref="LockRecords.MayHaveLocks"/>
    public bool MayHaveLocks() => _context.Locks.MayHaveLocks(_time);

    /// <summary>Revision of a partition after the last applied entry.</summary>
    public ulong RevisionOf(uint partition) => Applied.Index + (_partitions.FindAny(partition)?.Offset ?? 0);

    /// <summary>True if the group serves the keys of a partition.</summary>
    public bool IsServed(uint partition) => _partitions.FindServed(partition) is not null;

    /// <summary>True if requests for a partition must wait until a restore has replaced its data.</summary>
    public bool IsPaused(uint partition) => _partitions.FindAny(partition) is { IsPaused: true };

    /// <summary>The partitions that the group serves, has released or is receiving.</summary>
    public IEnumerable<Partition> KnownPartitions => _partitions.All.Values;

    public bool IsAnyPaused => _partitions.AnyPaused;

    /// <summary>
    /// Feature level of the group. Determines which commands the log may contain and how they behave. For any thread.
    /// </summary>
    public int Level => _context.GroupLevel.Value;

    /// <summary>True if the group has the first feature level, and no session, partition or key.</summary>
    public bool IsUnused =>
        Level == FeatureLevel.First && _sessions.Count == 0 && _partitions.IsInitial && State.Count(new Space(0, Keyspace.User)) == 0;

    public long MemoryCeilingBytes => _context.MemoryCeiling.Bytes;

    /// <inheritdoc cref="Execution.WallLead"/>
    public long WallLead => _context.WallLead.Milliseconds;

    /// <summary>Cuts that this replica has open.</summary>
    public GroupCuts Cuts => _context.Cuts;

    /// <summary>State hash at the last comparison of states.</summary>
    public StateMark StateMark => _context.Hash.Mark;

    /// <summary>True if entries were applied after the last successful comparison of states.</summary>
    public bool HasToCompareStates => Level > FeatureLevel.First && _context.Hash.HasUncomparedChanges;

    /// <summary>Index of the last applied entry that does not compare states.</summary>
    public ulong ChangedAt => _context.Hash.ChangedAt;

    /// <summary>
    /// Log time at which the next key expires, or <see cref="long.MaxValue"/>. The leader then proposes an <c>ExpireDue</c>
    /// command.
    /// </summary>
    public long EarliestExpiry => State.EarliestExpiry;

    /// <summary>
    /// Like <see cref="EarliestExpiry"/>, for keys behind a cursor of <see cref="ExpireDueCommand.ReadCursor"/>.
    /// </summary>
    public long EarliestExpiryFrom(ReadOnlySpan<byte> place) =>
        !ExpireDueCommand.TryReadCursor(place, _context.Expired.Cursor) ? EarliestExpiry
            : State.TryMoveToNextExpiry(long.MaxValue, _context.Expired.Cursor) ? _context.Expired.Cursor.ExpireAt : long.MaxValue;

    /// <summary>Clock by which locks end; null if the group never had a lock.</summary>
    public LeaseClock? LeaseClock => IsInSlices ? _clockBeforeSlices : _context.Locks.Clock;

    /// <summary>
    /// Hashes of the lock claims that were granted since the list was last cleared: <see cref="AwaitLockCommand.HashOfClaim"/>.
    /// </summary>
    public List<uint> GrantedClaims => _context.Locks.Granted;

    /// <summary>Prepared transactions: the group has voted for them, and they have not ended here.</summary>
    public IReadOnlyCollection<PreparedTransaction> Prepared => _context.Prepared.All;

    public int PreparedCount => _context.Prepared.Count;

    /// <summary>Writes the result of a command that is refused because transactions hold its keys.</summary>
    public void WriteConflict(CommandScope scope, PooledBuffer result)
    {
        var key = scope.Keys.Find(_context.Holds.IsHeld) is not 0 and var held ? held : scope.SharedKeys.Find(_context.Holds.IsHidden);
        result.Clear();
        new KeyConflict(key, _context.Holds.IsHeld(key) ? _context.Prepared.FindHolder(key) : default).Write(result);
    }

    public PreparedTransaction? FindPrepared(VoteId vote) => _context.Prepared.FindPrepared(vote);

    /// <summary>True if the group can ignore a commit of the transaction: see <see cref="FenceTransactionCommand"/>.</summary>
    public bool IsFenced(PreparedTransaction transaction) => _context.Prepared.Fences.VersionOf(transaction.Transaction) != 0;

    /// <summary>Estimates the bytes that the group writes for the transactions that an encoded command ends.</summary>
    public long CostOfEndedTransactions(ReadOnlySpan<byte> command) =>
        CommandEnvelope.Kind(command) == CommandKind.EndTransactions ? EndTransactionsCommand.CostOf(command, State.Group, CostOfEnd) : 0;

    private Func<VoteId, bool, long> CostOfEnd => field ??= (vote, isCommitted) => _context.Prepared.CostOf(vote, isCommitted, State);

    /// <summary>True if the group has already voted for the transaction of an encoded <see cref="PrepareTransactionCommand"/>.</summary>
    public bool HasVoted(ReadOnlySpan<byte> command)
    {
        var vote = new VoteId(State.Group, CommandEnvelope.Session(command), CommandEnvelope.Sequence(command));
        return _context.Prepared.FindOutcome(vote) == TransactionOutcome.Prepared;
    }

    /// <summary>Committed transactions with other groups that may not know the outcome yet.</summary>
    public IEnumerable<PreparedTransaction> Committed => _context.Prepared.Committed;

    /// <summary>True if a query must wait because a prepared transaction writes one of its keys.</summary>
    public bool ShouldDelayQuery(CommandScope scope)
    {
        var holds = _context.Holds;
        return holds.Any && (scope.Keys.Exists(holds.IsHidden) || scope.Partitions.Exists(holds.IsAnyHeld));
    }

    /// <summary>
    /// Like <see cref="ShouldDelayQuery"/>, for transactions that were prepared by entries up to <paramref name="index"/>.
    /// </summary>
    public bool ShouldDelayQuerySince(CommandScope scope, ulong index) => scope.Keys.Exists(key => _context.Holds.IsHiddenSince(key, index));

    /// <inheritdoc cref="PreparedTransactions.UsesQueue"/>
    public bool IsQueueInTransaction(CommandScope scope, ulong index) => _context.Prepared.UsesQueue(scope.AwaitedCompletions, index)
        || (scope.PeekedQueue is { } queue && _context.Prepared.AddsToQueue(queue, index));

    /// <summary>
    /// True if a command must wait: a prepared transaction has read a key that the command changes, or writes a key that the
    /// command reads. <paramref name="ending"/> contains, for each key, the number of transactions that end before the command.
    /// </summary>
    public bool ShouldDelayCommand(CommandScope scope, Dictionary<ulong, int> ending)
    {
        var holds = _context.Holds;
        if (!holds.Any)
            return false;
        foreach (var key in scope.Keys)
        {
            if ((!scope.IsReadOnly || holds.IsHidden(key)) && holds.CountHolders(key) > ending.GetValueOrDefault(key))
                return true;
        }

        foreach (var key in scope.SharedKeys)
        {
            if (holds.IsHidden(key) && !ending.ContainsKey(key))
                return true;
        }

        foreach (var queue in scope.AwaitedCompletions)
        {
            if (holds.CountHolders(queue) is > 0 and var holders && holders > ending.GetValueOrDefault(queue))
                return true;
        }

        return (scope.Completions.Count > 0 && scope.Completions.Exists(holds.IsHidden)) || scope.Partitions.Exists(holds.IsAnyHeld);
    }

    /// <summary>
    /// True if a condition can hold only for a missing key or a plain value without expiry, which a vote does not hide. A revision that is not
    /// applied yet could have an expiry.
    /// </summary>
    internal bool CanShareCondition(uint partition, ReadOnlySpan<byte> key, ulong revision) =>
        !IsInSlices && IsServed(partition) && revision <= RevisionOf(partition) && key.Length <= CommandLimits.KeyCeiling
        && (!State.TryGetListed(new Space(partition, Keyspace.User), key, out var listed) || listed is { ExpireAt: 0, Kind: ValueKind.Bytes });

    public int SessionCount => _sessions.Count;

    /// <inheritdoc cref="SessionTable.OutcomeBytes"/>
    public long SessionBytes => _sessions.OutcomeBytes;

    /// <inheritdoc cref="SessionTable.RetainedBytes"/>
    public long RetainedResultBytes => _sessions.RetainedBytes;

    public ResultSizes ResultSizes => _sessions.ResultSizes;

    /// <inheritdoc cref="SessionTable.ListKeptResults"/>
    public IEnumerable<KeptResults> ListKeptResults(long leastBytes) => _sessions.ListKeptResults(leastBytes);

    /// <inheritdoc cref="Session.ListDroppable"/>
    public IEnumerable<(ulong Sequence, uint? Partition)> ListDroppableResults(ulong session) => _sessions.ListDroppable(session);

    /// <inheritdoc cref="PreparedTransactions.FindRoom"/>
    public Func<long> FindPreparedRoom { get => _context.Prepared.FindRoom; set => _context.Prepared.FindRoom = value; }

    /// <inheritdoc cref="PreparedTransactions.MemoryBytes"/>
    public long PreparedBytes => _context.Prepared.MemoryBytes;

    /// <summary>
    /// True if the session of an encoded command has got so many later requests that it soon refuses this one as forgotten.
    /// </summary>
    public bool IsForgottenSoon(ReadOnlySpan<byte> command) =>
        _sessions.IsForgottenSoon(CommandEnvelope.Session(command), CommandEnvelope.Sequence(command));

    /// <inheritdoc cref="SessionTable.HasAnswer"/>
    public bool IsAnsweredBySession(ReadOnlySpan<byte> command) =>
        CommandEnvelope.Kind(command).IsOrderedClientWork()
        && _sessions.HasAnswer(CommandEnvelope.Session(command), CommandEnvelope.Sequence(command), CommandEnvelope.Partition(command));

    /// <inheritdoc cref="SessionTable.IsUnapplied"/>
    public bool IsUnapplied(ReadOnlySpan<byte> command) => _sessions.IsUnapplied(CommandEnvelope.Session(command), CommandEnvelope.Sequence(command));

    /// <summary>
    /// Applies a command entry. Log time becomes max(log time, timestamp). A malformed command, or one that exceeds a ceiling of
    /// <see cref="CommandLimits"/>, is refused with a result, never an exception.
    /// </summary>
    /// <param name="position">Index and term of the entry; its time is ignored.</param>
    /// <param name="timestamp">The leader's timestamp, in milliseconds since the Unix epoch.</param>
    /// <param name="command">An encoded command: <see cref="CommandEnvelope"/>.</param>
    /// <param name="result">Cleared, then given the encoded result.</param>
    /// <exception cref="ApplyDefectException">The code has a defect. The entry is not applied.</exception>
    public void Apply(AppliedPosition position, long timestamp, ReadOnlySpan<byte> command, PooledBuffer result)
    {
        AdvanceTo(position, timestamp);
        result.Clear();
        _context.Begin(position.Index, _time, mayWrite: true, result);
        _context.Term = position.Term;
        try
        {
            Apply(position, command);
        }
        catch (Exception e) when (IsDefect(e))
        {
            throw RollBack(e);
        }

        AddToHash(position, command, result.Span, _context.Records.WrittenHash);
        CompleteEntry(position);
        _context.Records.Complete();
        JoinSavedHistory();
        _context.Trim();
    }

    /// <summary>Position and hash of the present state. Replicas with another hash at the same index differ.</summary>
    public StateMark PresentState => new(State.Applied.Index, _context.Hash.Value);

    /// <summary>Bytes of keys and values that the last command has read and written.</summary>
    public long TouchedBytes => _context.Meter.TouchedBytes;

    /// <summary>Number of the last command's accesses to records.</summary>
    public int Accesses => _context.Meter.Accesses;

    /// <summary>
    /// Applies a command entry that an operator skips, because no replica can apply it. It has no effect, and the state records
    /// that.
    /// </summary>
    /// <param name="position">Index and term of the entry; its time is ignored.</param>
    /// <param name="result">Cleared, then given the encoded result.</param>
    public void ApplySkipped(AppliedPosition position, long timestamp, PooledBuffer result)
    {
        result.Clear();
        _context.Begin(position.Index, Math.Max(_time, timestamp), mayWrite: true, result);
        _context.Reply.Write(ResultStatus.Skipped);
        SkipEntryCommand.WriteSkipped(State, position.Index);
        ApplyEmpty(position, timestamp);
    }

    /// <summary>
    /// Applies an entry without a command: a leader's no-op or a configuration change. Log time and position advance.
    /// </summary>
    public void ApplyEmpty(AppliedPosition position, long timestamp)
    {
        AdvanceTo(position, timestamp);
        _sessions.EvictIdle(_time);
        AddToHash(position, [], [], 0);
        CompleteEntry(position);
        JoinSavedHistory();
    }

    /// <summary>
    /// Writes client sessions and prepared transactions from memory to the state. Call it before a checkpoint, a snapshot or a
    /// state hash.
    /// </summary>
    public void Save()
    {
        CheckNotInSlices();
        _context.Prepared.Save();
        _sessions.Save(State);
        if (Level > FeatureLevel.First)
            _context.Hash.Save();
    }

    /// <summary>
    /// Writes up to a number of session pages in advance, so that <see cref="Save"/> takes less time. Returns the number of
    /// written pages.
    /// </summary>
    public int SaveSessionPages(int pages) => IsInSlices ? 0 : _sessions.SaveFullPages(State, pages);

    /// <summary>
    /// Replaces the state by a snapshot. Readers on other threads see the old or the new state, never a mixture.
    /// </summary>
    public void ReplaceState(Action install)
    {
        CheckNotInSlices();
        Reader.BeginChange();
        install();
        Reload();
        Reader.EndChange();
    }

    /// <summary>Reloads log time, partitions and sessions from the state.</summary>
    public void Reload()
    {
        _context.GroupLevel.Load();
        _context.MemoryCeiling.Load(State);
        _context.WallLead.Load(State);
        _context.Cuts.Load();
        _context.Hash.Load();
        _partitions.Load(State);
        _context.Locks.Load(State.Applied.Time);
        _context.Guards.Load();
        _context.LargeCollections.Forget();
        _context.Prepared.Load();
        _context.Records.KeyChanges.StopRecording();
        _sessions.Load(State);
        History.Load(State.Applied.Index);
        Volatile.Write(ref _time, State.Applied.Time);
    }

    /// <summary>Returns pooled memory. The state belongs to its store and stays open.</summary>
    public void Dispose()
    {
        _context.Dispose();
        _sessions.Dispose();
        History.Dispose();
        _undo.Dispose();
    }

    /// <summary>
    /// Applies a command in three steps:
    /// 1. A repeated, malformed or too long command gets its result here and is not applied.
    /// 2. The command changes the group's records. After a defect, these changes are rolled back.
    /// 3. The sessions change last, because their changes cannot be rolled back.
    /// </summary>
    private void Apply(AppliedPosition position, ReadOnlySpan<byte> command)
    {
        var shouldApply = ShouldApply(command, out var session);
        _context.Request = shouldApply ? new VoteId(State.Group, CommandEnvelope.Session(command), CommandEnvelope.Sequence(command)) : default;
        _context.AcknowledgedBelow = shouldApply ? CommandLink.AcknowledgedBelow(command) : 0;

        var isCancelled = shouldApply && session is { IsOfClient: true } && _sessions.MustCancel(session, command);
        var concernsSessions = shouldApply && !isCancelled && IsSessionCommand(command);
        if (isCancelled)
            _context.Reply.Write(ResultStatus.Cancelled);
        else if (shouldApply && CommandEnvelope.Kind(command) == CommandKind.SkipEntry)
            SkipEntryCommand.Apply(_context, State, command[CommandEnvelope.Size..]);
        else if (shouldApply && !concernsSessions && CommandLink.Of(command) is { } link)
            ApplyLinked(command, link, session!);
        else if (shouldApply && !concernsSessions && TrySelectPartition(command))
            ApplyIfResultFits(command, session, 0);
        _context.Work.BeginLastSlice();
        var hasRaised = _context.Records.HasChangedSystemRecord && CommandEnvelope.Kind(command) == CommandKind.RaiseRevisions;
        if (hasRaised)
            ShowRaisedRevisions(position.Index);
        ShowToReaders();
        // Loaded from the state, because the change may have been rolled back.
        if (_context.Records.HasChangedSystemRecord && !hasRaised)
            _context.Locks.Load();
        if (_context.Records.HasChangedGuards)
            _context.Guards.Load(_context.PartitionNumber);

        _context.Records.BeginIrreversibleChanges();
        if (_context.Records.ChangedExport is var number and not 0 && _partitions.FindAny(number) is { } exported)
            EndOversizedExport(exported);
        if (shouldApply && _context.Cuts.AnyToResume && !CommandEnvelope.Kind(command).Has(CommandTraits.KeepsData))
            _context.Cuts.Interrupt();
        _sessions.EvictIdle(_time);
        if (session is not null)
            _sessions.RecordUse(session, command, position.Index, _time);
        if (concernsSessions)
            ApplyToSessions(CommandEnvelope.Kind(command), command[CommandEnvelope.Size..]);
        ResolveVotes();
        if (session is not null && shouldApply)
        {
            var sequence = CommandEnvelope.Sequence(command);
            _sessions.Record(session, sequence, _context.Revision, _context.Reply.Buffer.Span, CommandEnvelope.Partition(command));
        }
    }

    /// <summary>Returns false, and writes a result, if a command must not be applied.</summary>
    private bool ShouldApply(ReadOnlySpan<byte> command, out Session? session)
    {
        session = null;
        // The group's level decides, not the program's: a replica with an earlier version refuses a later command in the same way.
        if (command.Length < CommandEnvelope.Size || CommandEnvelope.Level(command) > _context.Level)
        {
            _context.Reply.Write(ResultStatus.Malformed);
            return false;
        }

        if (command.Length > CommandLimits.CommandCeiling)
        {
            _context.Meter.Exceed(CeilingKind.Command);
            _context.Reply.WriteExceeded(CeilingKind.Command);
            return false;
        }

        return CommandEnvelope.Session(command) == 0 || _sessions.ShouldApply(command, _context, out session);
    }

    private void EndOversizedExport(Partition exported)
    {
        // The result needs the revision of the entry's partition.
        var (partition, isKnown) = (_context.Partition, _context.IsPartitionKnown);
        _context.SelectPartition(exported);
        if (_context.PartitionWriter.TryEndOversizedExport())
            _partitions.Reload(State, exported.Number);
        _context.SelectPartition(partition, isKnown);
    }

    /// <summary>
    /// Removes withdrawn votes from their sessions, and completes the outcome of a transaction that only a session knows.
    /// </summary>
    private void ResolveVotes()
    {
        foreach (var vote in _context.Prepared.Withdrawn)
            _sessions.Cancel(vote.Session, vote.Sequence);
        _context.Prepared.Withdrawn.Clear();
        if (_context.VoteToResolve.Session == 0)
            return;
        var status = _sessions.Resolve(_context.VoteToResolve.Session, _context.VoteToResolve.Sequence, _context.Index, out var outcome,
            out var given, out _);
        // If the session has a vote for the transaction, but the transaction is not prepared, it is committed: an abort would
        // have withdrawn the vote.
        var known = status switch
        {
            ResultStatus.Ok when outcome == RequestOutcome.Applied && given == ResultStatus.Ok => TransactionOutcome.Committed,
            ResultStatus.Ok => TransactionOutcome.Aborted,
            ResultStatus.Malformed => TransactionOutcome.NotSettled,
            _ => TransactionOutcome.Forgotten,
        };
        _context.Reply.Buffer.WritableSpan[CommandResult.HeadSize] = (byte)known;
    }

    /// <summary>Selects the command's partition. Returns false and writes a result if the group does not serve it in that tenure.</summary>
    private bool TrySelectPartition(ReadOnlySpan<byte> command)
    {
        var number = CommandEnvelope.Partition(command);
        var partition = _partitions.FindAny(number);
        // The group's own commands, such as ExpireDue, name partition 0. They run while the default tenant is restored.
        var exempt = number == 0 ? CommandTraits.ForAnyPartition | CommandTraits.IgnoresTransactions : CommandTraits.ForAnyPartition;
        var tenure = CommandEnvelope.Tenure(command);
        var isServed = partition is { IsServed: true } && (tenure == 0 || tenure == partition.Tenure);
        if (!isServed && !CommandEnvelope.Kind(command).Has(exempt))
        {
            _context.Reply.Write(ResultStatus.Moved);
            return false;
        }

        _context.SelectPartition(partition ?? _partitions.DefaultsFor(number), isKnown: partition is not null);
        return true;
    }

    private bool IsSessionCommand(ReadOnlySpan<byte> command)
    {
        var body = command[CommandEnvelope.Size..];
        return CommandEnvelope.Kind(command) switch
        {
            CommandKind.OpenSession => CommandEnvelope.Session(command) == 0
                && (body.IsEmpty || (CommandEnvelope.Level(command) >= OwnedSession.Level && OpenSessionCommand.PrefixOf(body) != 0)),
            CommandKind.ConfirmResults => Level >= NoRoomResult.Level && ConfirmResultsCommand.IsValid(body),
            // A request that resolves itself would have two outcomes.
            CommandKind.ResolveOutcome => ResolveOutcomeCommand.TryRead(body, out var session, out var sequence)
                && (session != CommandEnvelope.Session(command) || sequence != CommandEnvelope.Sequence(command)),
            _ => false,
        };
    }

    private void ApplyToSessions(CommandKind kind, ReadOnlySpan<byte> body)
    {
        if (kind == CommandKind.OpenSession)
            OpenSessionCommand.Apply(_context, _sessions, _partitions.FindAny(0)!, body);
        else if (kind == CommandKind.ConfirmResults)
            ConfirmResultsCommand.Apply(_context, _sessions, body);
        else if (ResolveOutcomeCommand.TryRead(body, out var session, out var sequence))
            ResolveOutcomeCommand.Apply(_context, _sessions, session, sequence);
    }

    private void ApplyLinked(ReadOnlySpan<byte> command, CommandLink link, Session session)
    {
        var kind = CommandEnvelope.Kind(command);
        var sequence = CommandEnvelope.Sequence(command);
        if (!(link.IsFirst || CommandBatches.IsShared(command) ? CanBeUndone(kind) : kind.CanBeLinked()) || link.Distance >= sequence)
            _context.Reply.Write(ResultStatus.Malformed);
        else if (!link.IsFirst && !CanFollow(command, session, sequence - link.Distance))
            _context.Reply.Write(ResultStatus.Cancelled);
        else if (TrySelectPartition(command))
            ApplyIfResultFits(command, session, link.MaxResultBytes);
    }

    /// <summary>A script whose batch has failed runs again, so the next script must not overtake it.</summary>
    private static bool CanFollow(ReadOnlySpan<byte> command, Session session, ulong predecessor) =>
        session.HasSucceeded(predecessor) || (session.HasRun(predecessor) && !ExpectedCommand.BeginsBatch(command));

    private static bool CanBeUndone(CommandKind kind) => kind.CanBeLinked() || kind is CommandKind.PrepareTransaction or CommandKind.GroupBatch;

    /// <summary>Applies a command, unless its session could not keep the result, or has cancelled an earlier write for that reason.</summary>
    private void ApplyIfResultFits(ReadOnlySpan<byte> command, Session? session, uint maxResultBytes)
    {
        var kind = CommandEnvelope.Kind(command);
        var partition = CommandEnvelope.Partition(command);
        var isStopped = session is not null && session.HasStopped(partition) && kind.IsOrderedClientWork();
        // The write of a client gets here only if its session has room, or if it acknowledges all results.
        var mustBeShort = session is { IsOfClient: false } && _sessions.IsFull(session) && kind.IsClientWork()
            && maxResultBytes is 0 or > NoRoomResult.ShortBytes;
        if (isStopped || (mustBeShort && !CanBeUndone(kind)))
        {
            NoRoomResult.Write(_context, partition);
            return;
        }

        ApplyToRecords(kind, command[CommandEnvelope.Size..], mustBeShort ? NoRoomResult.ShortBytes : maxResultBytes);
        if (mustBeShort && CommandLink.NeededBytes(_context.Reply.Buffer.Span) > 0)
            NoRoomResult.Write(_context, partition);
    }

    /// <summary>Applies a command. It is undone and cancelled if its result is longer than a limit other than 0.</summary>
    private void ApplyToRecords(CommandKind kind, ReadOnlySpan<byte> body, uint maxResultBytes)
    {
        if (kind.Has(CommandTraits.ChangesSeveral) || (maxResultBytes != 0 && !kind.IsReadOnly()))
            BeginSeveralChanges();
        if (_context.MemoryCeiling.Bytes < MemoryCeiling.Highest && kind.HasMemoryCeiling())
            _context.Meter.MaxMemory = _context.MemoryCeiling.Bytes;
        if (_context.Meter.MaxMemory == MemoryCeiling.Closed)
            _context.Meter.Exceed(CeilingKind.Memory);
        else
            CommandTable.Apply(_context, kind, body);
        if (!_context.Reply.CheckLength())
        {
            // A command that changes a single record cannot exceed a ceiling after the change.
            Invariant.That(!_context.Records.HasIrreversibleChange,
                $"group {State.Group}: a {kind} passed the ceiling on its {_context.Meter.Exceeded} after it had changed something");
            if (_context.Records.HasUndo)
            {
                _context.Records.RollBack();
                _context.Prepared.RollBack();
            }

            _context.Reply.WriteExceeded(_context.Meter.Exceeded);
            Sometimes.Reached(Sometimes.LimitExceeded);
        }
        else if (maxResultBytes != 0 && _context.Reply.Buffer.Length > maxResultBytes)
        {
            if (_context.Records.HasUndo)
                _context.Records.RollBack();
            _context.Prepared.RollBack();
            var length = _context.Reply.Buffer.Length;
            _context.Reply.Buffer.Clear();
            _context.Reply.Write(ResultStatus.Cancelled);
            _context.Reply.Buffer.WriteInt64(length);
        }

        // The next commands of its chain must not run before those of the batch are repeated.
        if (kind == CommandKind.Batch && body is [SharedBatch.Flags, ..] && _context.Reply.Buffer.Span[0] != (byte)ResultStatus.Ok)
        {
            _context.Reply.Buffer.Clear();
            _context.Reply.Write(ResultStatus.Cancelled);
        }

        _context.Records.EndUndo();
    }

    private void BeginSeveralChanges()
    {
        Reader.BeginChange();
        _context.Records.BeginUndo(_undo);
    }

    /// <summary>
    /// True if an exception concerns one entry or query, and not the node's disk or memory: it shows a defect of the code, which every
    /// replica has, or a damaged record.
    /// </summary>
    public static bool IsDefect(Exception e) =>
        e is InvariantViolationException or UnreadableRecordException
        || (e is SystemException and not (OutOfMemoryException or IOException or UnauthorizedAccessException));

    private ApplyDefectException RollBack(Exception defect)
    {
        var isRolledBack = !_context.Records.HasIrreversibleChange;
        if (_context.Work.IsAttempt)
            _context.Work.End();
        try
        {
            if (_context.Staged.IsActive)
                _context.Staged.End();
            _context.Tracker.End();
            if (_context.Records.HasUndo)
                _context.Records.RollBack();
            _context.Prepared.RollBack();
        }
#pragma warning disable CA1031 // after any error in the rollback, the state must not be used
        catch (Exception e) when (IsDefect(e))
#pragma warning restore CA1031
        {
            isRolledBack = false;
        }

        _context.Work.BeginLastSlice();
        _context.GroupLevel.Load();
        _context.Cuts.Load();
        _context.Locks.Load();
        // The rolled-back entry may have ended a transfer.
        ShowToReaders();
        return new ApplyDefectException(defect.Message, defect, isRolledBack);
    }

    /// <summary>Partitions come first. Otherwise a reader would take the keys of a dropped partition for absent.</summary>
    private void ShowToReaders()
    {
        foreach (var partition in _context.Records.ChangedPartitions)
            _partitions.Reload(State, partition);
        if (Reader.IsChanging)
            Reader.EndChange();
    }

    private void AddToHash(in AppliedPosition position, ReadOnlySpan<byte> command, ReadOnlySpan<byte> result, ulong written)
    {
        // A replica of feature level 0 has no state hash, and must not find one in the state.
        if (Level > FeatureLevel.First)
            _context.Hash.Add(position, command, result, Level >= StateHash.RecordsLevel ? written : 0);
    }

    private void CompleteEntry(AppliedPosition position)
    {
        State.CompleteEntry(position with { Time = _time });
        _context.Locks.OnApplied(position.Term, _time);
    }

    private void AdvanceTo(AppliedPosition position, long timestamp)
    {
        var applied = State.Applied;
        Invariant.That(position.Index == applied.Index + 1, $"group {State.Group}: entry {position.Index} is applied after {applied.Index}");
        Invariant.That(position.Term >= applied.Term,
            $"group {State.Group}: entry {position.Index} of term {position.Term} is applied after one of term {applied.Term}");
        _context.BegunIndex = position.Index;
        Volatile.WriteBarrier();
        if (timestamp > _time)
        {
            Volatile.Write(ref _time, timestamp);
            // A reader that sees a record of this entry must also see its log time. Otherwise it could return a key that the
            // entry has found expired.
            Volatile.WriteBarrier();
        }
    }
}
