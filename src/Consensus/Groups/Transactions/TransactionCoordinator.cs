using RaftKv.Engine;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Sessions;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Consensus.Groups.Transactions;

/// <summary>Executes a batch whose keys are in several partitions, completely or not at all. Thread-safe.</summary>
/// <remarks>
/// Within one group the batch is one log entry. Over several groups the coordinator uses Paxos Commit (Gray and
/// Lamport, "Consensus on Transaction Commit", 2006) with Raft groups as consensus instances: each group votes with an
/// entry of its log, and the transaction is committed when the last group has voted for it. The caller waits for one
/// round, and no other node needs the coordinator's state. See docs/inside/transactions.md.
/// Invariant: the caller is told "committed" only if all groups have voted for the transaction, and "no effect" only if
/// one group never will (CommitProtocolTests, simulation: BankWorkload).
/// Invariant: once the coordinator has requested an abort without a vote against the transaction, it never commits the
/// transaction itself (CommitProtocolTests).
/// Invariant: a waiting transaction holds keys only in groups with lower numbers than the one where it waits, so no
/// circle of waiting transactions is possible (TransactionTests).
/// Invariant: a vote shares a queue only after all other groups have voted, so messages have the serial order (QueueOrderTests).
/// Invariant: a read-only transaction returns values that were all current at one moment. When one group has changed,
/// all groups are asked again (ReadOnlyTransactionProperties). After <see cref="MaxPasses"/> passes it locks its keys,
/// so it ends after a bounded number of steps (TransactionWaitTests).
/// Invariant: a group whose result exceeds its share of the caller's limit votes against the transaction (TransactionApiTests).
/// Invariant: an exception ends the transaction as OutcomeUnknown. It does not reach the shard whose thread brought the
/// last answer. Groups that have voted end the transaction themselves after its deadline (CommandDefectTests).
/// </remarks>
internal sealed class TransactionCoordinator(IOperationExecutor executor, NodeTransactions node, Operation caller)
{
    /// <summary>Nanoseconds before the next attempt while a partition moves; doubled each time up to the maximum.</summary>
    private const long ShortestPause = 500_000, LongestPause = 32_000_000;

    /// <summary>Maximum number of passes of a read-only transaction without locks.</summary>
    private const int MaxPasses = 3;

    /// <summary>Number of conflicts of a last vote that cannot wait, after which the transaction holds its queues.</summary>
    private const int MaxSharingConflicts = 8;

    /// <summary>A limit for results up to this length applies to each group. The groups share a higher one.</summary>
    private const uint UnsharedLimit = 16 << 10;

    /// <summary>An embedded read reserves for results above this length: from their groups, divided by partition, and merged.</summary>
    private const long FreeResultBytes = 32 << 10, ResultCopies = 3;

    /// <summary>Nanoseconds between two checks of a read that waits for memory.</summary>
    private const long MemoryCheckInterval = 1_000_000_000;

    private readonly Lock _gate = new();
    private readonly Queue<IKeyRouter> _routersToRefresh = [];
    private readonly (RequestMemory? Memory, string Tenant) _account = caller.Router?.Account ?? default;
    private List<TransactionPart> _parts = [];
    private List<Participant> _participants = [];
    private int _pendingAnswers;
    private long _retryPause;
    private int _passes;
    private int _countedBytes;

    // Sum of the results that the groups of a read-only transaction have announced.
    private long _announcedBytes;
    private bool _hasEstimates;
    private string? _conflict;
    private bool _hasCheckedTenant;

    // The memory for the results of an embedded read, and the size that it has lacked. The ports reserve for their own requests.
    private MemoryAccount.Allotment? _resultMemory;
    private long _lackedMemory;

    // Length of the result of each group, after one has exceeded its limit.
    private Dictionary<uint, int>? _resultBytes;

    // After a conflict the groups are asked one after the other, in the order of their numbers. Each group lets the
    // transaction wait for its keys.
    private bool _isSequential;

    // The participant that shares its queues, and so votes last; null if there is none.
    private Participant? _sharing;
    private int _sharingConflicts;

    // Null until a quota has refused a vote.
    private GrowthLimits? _growth;

    // The caller's operation is completed, or is submitted without this coordinator.
    private volatile bool _hasEnded;

    private bool HasWrites => _parts.Exists(static part => part.HasWrites);

    /// <summary>The results are in memory four times: from their groups, divided by partition, merged, and as the reply.</summary>
    private long MaxResultBytes => Math.Min(caller.MaxTransactionResultBytes,
        Math.Max(CommandLimits.ResultCeiling, (caller.Router?.Account.Memory?.LargestRequest ?? long.MaxValue) / 4));

    /// <summary>Starts the transaction. The caller's operation is completed once.</summary>
    public void Start()
    {
        caller.Begin(executor);
        // Callers reuse operations, so this can be the id of another write.
        caller.Request = default;
        Run(static (coordinator, _) => coordinator.SplitByPartition(), 0);
    }

    /// <summary>Runs a step on the thread of the caller or of a shard, and ends the transaction if the step throws.</summary>
    private void Run<T>(Action<TransactionCoordinator, T> step, T argument)
    {
        // A late answer after a defect.
        if (_hasEnded)
            return;
        try
        {
            step(this, argument);
        }
#pragma warning disable CA1031 // see the last invariant of the class
        catch (Exception defect) when (!_hasEnded)
#pragma warning restore CA1031
        {
            _hasEnded = true;
            // Requests under way still use the buffers of the participants, so these are not released.
            _participants.FindAll(p => p.Vote.Session != 0).ForEach(p => node.Sessions.AbandonSession(p.Vote));
            CountCopy(0);
            _resultMemory?.Dispose();
            caller.CompleteAfterDefect(defect);
        }
    }

    private void SplitByPartition()
    {
        Release();
        caller.TenantId = caller.Router?.Layout?.Tenant ?? 0;
        if (!TransactionPart.TrySplit(caller, executor.FeatureLevel, out _parts))
        {
            RefuseKeysApart();
            return;
        }

        CountCopy(caller.Command.Length > RequestMemory.ShortResultBytes ? caller.Command.Capacity : 0);
        if (_parts.Exists(p => p.Route == PartitionRoute.Unknown) || caller.TenantId != (caller.Router?.Layout?.Tenant ?? 0))
        {
            RefreshRoutes();
            return;
        }

        if (FindLostGroup() is { } lost)
        {
            RefuseAsGivenUp(lost);
            return;
        }

        // A client sends a batch within one group itself, unless that is a read which needs a log entry.
        if (caller is IRemoteCaller && _parts.TrueForAll(p => p.Route.Group == _parts[0].Route.Group) && (HasWrites || _parts.Count == 1))
        {
            Finish(OperationStatus.Deferred, null);
            return;
        }

        if (_parts.Count == 1)
        {
            SubmitToPartition();
            return;
        }

        _participants = [.. _parts.GroupBy(p => p.Route.Group).OrderBy(g => g.Key)
            .Select(g => new Participant(g.Key, [.. g], answered => Run(static (coordinator, p) => coordinator.OnAnswered(p), answered))
            {
                Caller = caller,
                Trace = caller.Trace,
                HasDates = caller.HasDates,
                PreferredDateShift = caller.PreferredDateShift,
            })];
        var isReadOnly = _parts.TrueForAll(p => p.IsReadOnly);
        ChooseSharingGroup();
        // A client has run its passes itself, and only votes have a limit for their results.
        if (isReadOnly && _passes < MaxPasses && caller is not IRemoteCaller)
        {
            ReadAllGroups(RetryTime());
            return;
        }

        // The writers that changed its keys would cause a conflict again.
        _isSequential |= isReadOnly;
        if (_participants.Count == 1)
            SubmitToGroup();
        else if (node.Forward is { } forward)
            HandOver(forward);
        else
            node.Sessions.ReserveVotes([.. _participants.Select(p => p.Parts[0].Route.Group)], caller.Deadline,
                (votes, refusal) => Run(static (coordinator, r) => coordinator.PrepareAllGroups(r.votes, r.refusal), (votes, refusal)));
    }

    /// <summary>Moves the highest group with new messages to the end, and makes the other groups hold their queues.</summary>
    private void ChooseSharingGroup()
    {
        _sharing = null;
        if (_participants.Count == 1)
            return;
        if (_sharingConflicts < MaxSharingConflicts && _parts.Exists(static part => part.SharesQueues))
        {
            _sharing = _participants.FindLast(static p => p.Parts.Any(static part => part.SharesQueues))!;
            _participants.Remove(_sharing);
            _participants.Add(_sharing);
        }

        foreach (var part in _parts)
        {
            if (part.Route.Group != _sharing?.Parts[0].Route.Group)
                part.HoldQueues();
        }
    }

    /// <summary>True if a group votes after one with a higher number. A wait there could close a circle.</summary>
    private bool IsOutOfOrder(Participant participant) => participant == _sharing && participant.Vote.Group < _participants[^2].Vote.Group;

    private uint? FindLostGroup()
    {
        foreach (var part in _parts)
        {
            if (executor.IsGivenUp(part.Route.Group))
                return part.Route.Group;
        }

        return null;
    }

    /// <summary>Refreshes the routes once before the refusal, because the tenant may have been restored into other groups.</summary>
    private void RefuseAsGivenUp(uint group)
    {
        if (_hasCheckedTenant || !caller.HasRouter)
        {
            Finish(OperationStatus.Unavailable, Refusal.GivenUp(group));
            return;
        }

        _hasCheckedTenant = true;
        RefreshRoutes();
    }

    /// <summary>Refuses a command with keys in several partitions. No group is asked, so none would tell that the tenant was dropped.</summary>
    private void RefuseKeysApart()
    {
        if (!_hasCheckedTenant && caller.Router is { FollowsName: true } router)
        {
            _hasCheckedTenant = true;
            _routersToRefresh.Enqueue(router);
            RefreshNextRouter();
            return;
        }

        CommandResult.Write(caller.Result, ResultStatus.DifferentPartitions);
        Finish(OperationStatus.Completed, null);
    }

    /// <summary>All keys are in one partition, so no transaction is needed.</summary>
    private void SubmitToPartition()
    {
        var found = new RequestKeys(_parts[0].Router);
        found.TryAdd(_parts[0].Hash);
        // The partition may be divided later, and the keys with it.
        found.TryAddAll();
        if (found.Route != _parts[0].Route)
        {
            RefreshRoutes();
            return;
        }

        caller.Address(found);
        HandOver(executor.Submit);
    }

    private void HandOver(Action<Operation> submit)
    {
        Release();
        _hasEnded = true;
        _resultMemory?.Dispose();
        submit(caller);
    }

    /// <summary>Refreshes the routes of all tenants and databases in the batch, then splits it again.</summary>
    private void RefreshRoutes()
    {
        foreach (var router in _parts.Select(p => p.Router).Distinct())
            _routersToRefresh.Enqueue(router);
        RefreshNextRouter();
    }

    private void RefreshRoutesAfterPause()
    {
        _retryPause = Math.Clamp(2 * _retryPause, ShortestPause, LongestPause);
        RunAt(RetryTime(), caller.Deadline, _parts, static (coordinator, _) => coordinator.RefreshRoutes());
    }

    /// <summary>A delayed read of this node's catalogue serves as the timer, so that a simulation can run it. The step gets its refusal.</summary>
    private void RunAt(long time, long deadline, List<TransactionPart> parts, Action<TransactionCoordinator, Refusal?> step)
    {
        var pause = new Participant(NodeConfiguration.MetaGroup, parts, ended =>
        {
            ended.Command.Dispose();
            ended.Result.Dispose();
            Run(step, ended.Refusal);
        });
        UsageCommand.Encode(pause.Command);
        pause.Submit(executor, OperationKind.StaleRead, deadline, time);
    }

    private void RefreshNextRouter()
    {
        if (_routersToRefresh.TryDequeue(out var router))
            router.Refresh(caller.Deadline, failure => Run(static (self, r) => self.OnRefreshed(r.router, r.failure), (router, failure)));
        else
            SplitByPartition();
    }

    private void OnRefreshed(IKeyRouter router, Refusal? failure)
    {
        if (failure is null && !router.MayBeMissing)
            RefreshNextRouter();
        else
            Finish(OperationStatus.Unavailable, failure ?? new(RefusalKind.Other, "a database was dropped during the request; try again"));
    }

    /// <summary>All partitions are in one group: the batch is one log entry.</summary>
    private void SubmitToGroup()
    {
        var group = _participants[0];
        _pendingAnswers = 1;
        GroupBatchCommand.Encode(group.Command, group.Batches);
        ReleaseBatches();
        group.Place = ChainPlace.Alone(ResultLimitOf(group)) with { FurtherPlaces = caller.Place.FurtherPlaces };
        group.Submit(executor, OperationKind.Write, caller.Deadline, RetryTime());
    }

    /// <summary>Starts a pass of a read-only transaction. Groups without a change since the last pass return no values.</summary>
    private void ReadAllGroups(long notBefore = 0)
    {
        _passes++;
        _pendingAnswers = _participants.Count;
        foreach (var participant in _participants)
        {
            participant.Command.Clear();
            participant.TryAddResultBytes = TryAddResultBytes;
            participant.AsksFirst = caller.NeedsResultLength && _passes == 1;
            participant.FirstRead = participant == _participants[0] ? null : _participants[0];
            participant.IsLaterRead = _passes > 1 || participant != _participants[0];
            participant.IsFreeRead = _passes != (participant == _participants[0] ? 1 : 2);
            _hasEstimates |= participant.AsksFirst;
            ReadTransactionCommand.Encode(participant.Command, participant.ReadAt.Index, participant.ReadAt.Time, participant.Batches);
        }

        _participants.ForEach(p => p.Submit(executor, OperationKind.Read, caller.Deadline, notBefore));
    }

    /// <summary>Called by the shards of all groups, before they read long values.</summary>
    private bool TryAddResultBytes(int bytes)
    {
        lock (_gate)
            return (_announcedBytes += bytes) <= MaxResultBytes && !_hasEnded && caller.HasRoom((int)_announcedBytes)
                && TryReserveResults(_announcedBytes);
    }

    private bool TryReserveResults(long bytes)
    {
        if (bytes <= FreeResultBytes || !caller.KeepsReadMemory || node.Forward is not null || _account.Memory is not { } memory
            || (_resultMemory ??= memory.Replies.Begin(_account.Tenant)).TryGrow(ResultCopies * bytes))
            return true;
        _lackedMemory = Math.Max(_lackedMemory, ResultCopies * bytes);
        return false;
    }

    /// <summary>Drops the results of an embedded read, and repeats the pass when they have memory. The deadline ends the wait.</summary>
    private void WaitForMemory()
    {
        var (parts, deadline, isOver) = (_parts, caller.Deadline, false);
        parts.ForEach(static part => part.Result = []);
        Release();
        _passes--;
        _resultMemory!.Shrink(0);
        if (_resultMemory.GrowOrWait(_lackedMemory, OnGranted))
            OnGranted();
        else
            CheckDeadline(null);

        void OnGranted()
        {
            if (!Interlocked.Exchange(ref isOver, true))
                Run(static (coordinator, _) => coordinator.SplitByPartition(), 0);
        }

        void CheckDeadline(Refusal? failure)
        {
            var now = executor.Now;
            if (failure is null && now < deadline && !Volatile.Read(ref isOver))
                RunAt(Math.Min(now + MemoryCheckInterval, deadline), deadline, parts, (_, refusal) => CheckDeadline(refusal));
            else if (!Interlocked.Exchange(ref isOver, true))
                Finish(OperationStatus.Unavailable, now < deadline ? failure : new(RefusalKind.Overloaded, "the node had no room for the result"));
        }
    }

    private void PrepareAllGroups(VoteId[]? votes, Refusal? refusal)
    {
        if (votes is null)
        {
            // The routes may be older than the group's removal, or newer than this node's list of groups.
            if (refusal?.Kind == RefusalKind.NoGroup && caller.HasRouter && executor.Now < caller.Deadline)
                RefreshRoutesAfterPause();
            else
                Finish(OperationStatus.Unavailable, refusal);
            return;
        }

        for (var i = 0; i < votes.Length; i++)
            _participants[i].Vote = votes[i];
        // A caller without an answer can ask for the outcome: the home's vote stands for the transaction.
        caller.Request = new RequestId(votes[0].Group, votes[0].Session, votes[0].Sequence);
        if (caller is IRemoteCaller remote)
            remote.Announce(_participants, isConfirmed => Run(static (coordinator, known) => coordinator.OnAnnounced(known), isConfirmed));
        else
            SendPrepares(votes);
    }

    private void OnAnnounced(bool isConfirmed)
    {
        if (isConfirmed)
            SendPrepares([.. _participants.Select(p => p.Vote)]);
        else
            Finish(OperationStatus.Unavailable, new(RefusalKind.Other, "the client did not confirm its transaction in time"));
    }

    private void SendPrepares(VoteId[] votes)
    {
        var patience = (uint)Math.Clamp((caller.Deadline - executor.Now) / 1_000_000, 0, uint.MaxValue);
        _growth?.Begin(votes.Select(static vote => vote.Group));
        foreach (var participant in _participants)
        {
            var vote = participant.Vote;
            PrepareTransactionCommand.Encode(participant.Command, votes[0], vote == votes[0] ? votes[1..] : [],
                _isSequential && !IsOutOfOrder(participant), patience, participant.Batches, _growth?.Of(vote.Group));
            var acknowledgedBelow = node.Sessions.AcknowledgedBelow(vote);
            CommandEnvelope.SetIdentity(participant.Command.WritableSpan, vote.Session, vote.Sequence, acknowledgedBelow);
            if (ResultLimitOf(participant) is > 0 and var limit)
                CommandLink.First(limit).WriteTo(participant.Command.WritableSpan);
        }

        ReleaseBatches();
        _participants.ForEach(p => node.Endings.SendNow(p.Vote.Group));
        _pendingAnswers = _participants.Count;
        if (_isSequential)
            _participants[0].Submit(executor, OperationKind.Write, caller.Deadline, RetryTime());
        else
            _participants.FindAll(p => p != _sharing).ForEach(p => p.Submit(executor, OperationKind.Write, caller.Deadline, RetryTime()));
    }

    /// <summary>Returns the share of a group in the caller's limit for the result; 0 for no limit.</summary>
    private uint ResultLimitOf(Participant participant)
    {
        var limit = caller.Place.MaxResultBytes;
        var known = _resultBytes?.GetValueOrDefault(participant.Parts[0].Route.Group) ?? 0;
        return limit <= UnsharedLimit ? limit : CommandLink.LimitFor(Math.Max(UnsharedLimit, known > 0 ? known : limit / _participants.Count));
    }

    private void OnAnswered(Participant participant)
    {
        // Read before the counter: groups answer on their own threads, and the thread with the last answer may start
        // the next attempt before another one continues here.
        var isSequential = _isSequential && participant.Vote.Session != 0;
        var sharing = _sharing;
        var left = Interlocked.Decrement(ref _pendingAnswers);
        var isRoundOver = isSequential || left == 0 || (left == 1 && sharing is not null);
        if (isRoundOver && left > 0 && _participants[..^left].TrueForAll(p => p.HasAccepted || IsMeasured(p)))
            _participants[^left].Submit(executor, OperationKind.Write, caller.Deadline);
        else if (isRoundOver)
            OnAllAnswered();
    }

    private bool IsMeasured(Participant participant) => _growth is { IsMeasuring: true } && participant.ReportedGrowth is not null;

    private void OnAllAnswered()
    {
        // A transaction that was rejected has not asked the groups of its later rounds.
        var asked = _participants[..^_pendingAnswers];
        // In one group the batch was an ordinary write, whose own id serves to ask for the outcome.
        if (asked[0].Vote.Session == 0)
            caller.Request = asked[0].Request;
        if (asked.TrueForAll(p => p.HasAccepted))
        {
            if (asked[0].Vote.Session == 0 && asked[0].Kind == OperationKind.Read)
                OnPassCompleted();
            // The other groups may have abandoned the transaction while its last vote waited.
            else if (asked.Count > 1 && FindLostGroup() is { } lost)
                OnUnknown(asked, Refusal.GivenUp(lost));
            else
                Commit();
            return;
        }

        var against = asked.Find(p => p.HasRejected && !IsMeasured(p)) ?? asked.Find(IsMeasured);
        if (against is null)
        {
            OnUnknown(asked);
            return;
        }

        RequestAbort(asked);
        // A read with conditions or locks is a log entry, which a client with a read-only token must leave to a node.
        if (against.IsRefusedAs(RefusalKind.Denied) && against.Kind == OperationKind.Write && !HasWrites && node.Forward is { } forward)
            HandOver(forward);
        else if (against.Status == OperationStatus.Unavailable)
            Finish(OperationStatus.Unavailable, against.Refusal);
        else if (against.ReportedGrowth is not null)
            OnGrowthReported(asked);
        else if (against.OversizedBytes > 0)
            OnResultTooLong(asked);
        // An estimate counts all bytes that a read works on, and its result can be much shorter.
        else if (_announcedBytes > MaxResultBytes && _hasEstimates)
            SplitByPartition();
        else if (_announcedBytes > MaxResultBytes)
            RefuseResult();
        else if (against is { Status: OperationStatus.Deferred, Kind: OperationKind.Read } && _lackedMemory > 0)
            WaitForMemory();
        else if (against is { Status: OperationStatus.Deferred, Kind: OperationKind.Read })
            Finish(OperationStatus.Deferred, null);
        else
            OnRejected(against);
    }

    /// <summary>Nothing was changed. Tries again with other limits, unless the transaction adds to the quota that has refused it.</summary>
    private void OnGrowthReported(List<Participant> asked)
    {
        if (_growth!.IsMeasuring && asked.Find(p => !IsMeasured(p)) is { } silent)
        {
            Finish(OperationStatus.Unavailable, silent.UnknownReason);
        }
        else if (_growth.TryUpdate(asked) && executor.Now < caller.Deadline)
        {
            SplitByPartition();
        }
        else
        {
            caller.Result.Write(_growth.Refusal);
            Finish(OperationStatus.Completed, null);
        }
    }

    /// <summary>Takes back the caller's result if it is a first refusal by a quota, for which other groups may make up.</summary>
    private bool TryMeasureGrowth()
    {
        if (_growth is not null || _participants.Count == 1 || executor.FeatureLevel < PrepareTransactionCommand.GrowthLimitLevel
            || (_growth = GrowthLimits.After(caller.Result.Span)) is null)
            return false;
        caller.Result.Clear();
        SplitByPartition();
        return true;
    }

    /// <summary>Nothing was changed. Tries again with other shares if the caller's limit suffices for all results.</summary>
    private void OnResultTooLong(List<Participant> asked)
    {
        _resultBytes ??= [];
        foreach (var participant in asked)
            _resultBytes[participant.Group] = Math.Max(participant.OversizedBytes, participant.Result.Length);
        var needed = _participants.Sum(p => (long)_resultBytes.GetValueOrDefault(p.Parts[0].Route.Group));
        if (needed > MaxResultBytes)
        {
            RefuseResult();
        }
        else if (needed <= caller.Place.MaxResultBytes)
        {
            SplitByPartition();
        }
        else
        {
            caller.NeededBytes = (int)needed;
            Finish(OperationStatus.Deferred, null);
        }
    }

    private void RefuseResult()
    {
        CommandResult.Write(caller.Result, ResultStatus.LimitExceeded);
        caller.Result.Write([(byte)CeilingKind.Result]);
        Finish(OperationStatus.Completed, null);
    }

    /// <summary>
    /// No group has rejected the transaction, and at least one has not answered. A recovery that finds all votes may
    /// still commit it, so the home group is asked first to abort it, and the home may have decided already.
    /// </summary>
    private void OnUnknown(List<Participant> asked, Refusal? reason = null)
    {
        // A home that has not answered may still vote after the request to abort, so its answer to that request proves nothing.
        if (asked[0] is { HasAccepted: true, Vote.Session: not 0 })
            node.Endings.EnqueueAbortAtHome(asked[0].Vote, [.. asked.Skip(1).Select(p => p.Vote)]);
        else
            RequestAbort(asked[..1]);
        // If the transaction is committed after all, its groups have to remember that until all of them know.
        asked.ForEach(p => node.Sessions.AbandonSession(p.Vote));
        var status = _parts.TrueForAll(p => p.IsReadOnly) ? OperationStatus.Unavailable : OperationStatus.OutcomeUnknown;
        Finish(status, reason ?? asked.Find(p => !p.HasAccepted)!.UnknownReason);
    }

    private void RequestAbort(List<Participant> participants) =>
        node.Endings.EnqueueAborts(participants.Where(p => p.Vote.Session != 0 && !p.HasRejected).Select(p => p.Vote));

    /// <summary>A group has rejected its part, so nothing was changed. Tries again if the result may be different then.</summary>
    private void OnRejected(Participant against)
    {
        var isLate = executor.Now >= caller.Deadline;
        switch (against.ReplyStatus)
        {
            // Its commands are repeated one by one, so that only the command that has met this obstacle waits or fails.
            case ResultStatus.Moved or ResultStatus.Conflict or ResultStatus.QuotaExceeded or ResultStatus.Cancelled
                when CommandBatches.IsShared(caller.Command.Span) && !NoRoomResult.Matches(against.Result.Span):
                Finish(OperationStatus.Deferred, null);
                break;
            case ResultStatus.Moved when !isLate:
                // No group may hold a partition for a moment while it moves.
                _retryPause = Math.Clamp(2 * _retryPause, ShortestPause, LongestPause);
                RefreshRoutes();
                break;
            // Transactions follow each other on a key that it reads, so further passes would not help.
            case ResultStatus.Conflict when !isLate && against.Kind == OperationKind.Read:
                Sometimes.Reached(Sometimes.ReadingsChanged);
                _passes = MaxPasses;
                SplitByPartition();
                break;
            case ResultStatus.Conflict when !isLate:
                Sometimes.Reached(Sometimes.TransactionConflict);
                _isSequential = true;
                if (IsOutOfOrder(against) && ++_sharingConflicts < MaxSharingConflicts)
                    _retryPause = Math.Clamp(2 * _retryPause, ShortestPause, LongestPause);
                _conflict = KeyConflict.Read(new CommandResult(against.Result.Span)) is { } held ? against.DescribeConflict(held) : null;
                SplitByPartition();
                break;
            case ResultStatus.Cancelled when NoRoomResult.Matches(against.Result.Span) && isLate:
                Finish(OperationStatus.Unavailable,
                    new(RefusalKind.Overloaded, "the deadline of the transaction passed while a group had no room to keep its result"));
                break;
            case ResultStatus.Cancelled when NoRoomResult.Matches(against.Result.Span) && against.Vote.Session != 0:
                if (OwnedSession.IsOwned(against.Vote.Session))
                    node.Sessions.ConfirmReleased(against.Vote, caller.Deadline);
                // Transactions that have not ended may hold the room.
                _retryPause = Math.Clamp(2 * _retryPause, ShortestPause, LongestPause);
                SplitByPartition();
                break;
            // A recovery has ended a slow transaction, or the group has forgotten the session of an idle node.
            case ResultStatus.Cancelled or ResultStatus.UnknownSession when !isLate && against.Vote.Session != 0:
                Sometimes.Reached(Sometimes.TransactionBegunAnew);
                if (against.ReplyStatus == ResultStatus.UnknownSession)
                    node.Sessions.AbandonSession(against.Vote);
                SplitByPartition();
                break;
            case ResultStatus.Conflict or ResultStatus.Moved or ResultStatus.Cancelled or ResultStatus.UnknownSession:
                const string late = "the deadline of the transaction passed while other transactions held its keys, "
                    + "or while these moved to another group";
                Finish(OperationStatus.Unavailable,
                    new(against.ReplyStatus == ResultStatus.Moved ? RefusalKind.Maintenance : RefusalKind.Overloaded, late));
                break;
            default:
                var number = PartitionBatches.ReadFailure(new CommandResult(against.Result.Span), out var failure);
                if (number >= 0)
                    against.Parts[number].WriteFailure(failure, caller.Result);
                else
                    caller.Result.Write(against.Result.Span);
                if (number < 0 || isLate || !TryMeasureGrowth())
                    Finish(OperationStatus.Completed, null);
                break;
        }
    }

    private void OnPassCompleted()
    {
        var hasChanged = false;
        foreach (var participant in _participants.Where(p => p.Result.Length > CommandResult.HeadSize))
        {
            var result = new CommandResult(participant.Result.Span);
            participant.ReadAt = ReadTransactionCommand.ReadPosition(result);
            participant.SetResults(ReadTransactionCommand.ReadResults(result));
            hasChanged = true;
        }

        // Without a change since the previous pass, all values were current between the two passes. One group reads all
        // of its values at one moment.
        if (!hasChanged || _participants.Count == 1)
        {
            CompleteWithResults();
            return;
        }

        if (_passes > 1)
            Sometimes.Reached(Sometimes.ReadingsChanged);
        if (_passes < MaxPasses)
            ReadAllGroups();
        else
            SplitByPartition();
    }

    private void Commit()
    {
        foreach (var participant in _participants)
            participant.SetResults(PartitionBatches.ReadResults(new CommandResult(participant.Result.Span).Body));
        if (_participants.Count > 1)
        {
            Sometimes.Reached(Sometimes.TransactionCommitted);
            var votes = _participants.Select(p => p.Vote).ToArray();
            SendCommit([.. _participants.Select(p => (p.Vote, (long)p.Command.Length))]);
            // There was a conflict, so other transactions probably wait for the keys.
            foreach (var vote in _isSequential ? votes : [])
                node.Endings.SendNow(vote.Group);
        }

        CompleteWithResults();
    }

    /// <summary>Sends the outcome. The votes are released when all groups know it: until then the groups remember it.</summary>
    private void SendCommit((VoteId Vote, long Bytes)[] votes)
    {
        var sessions = node.Sessions;
        _participants.ForEach(p => p.Vote = default);
        node.Endings.EnqueueCommit(votes, isConfirmed =>
        {
            foreach (var (vote, _) in votes)
            {
                if (isConfirmed)
                    sessions.ReleaseVote(vote);
                else
                    sessions.AbandonSession(vote);
            }
        });
    }

    private void CompleteWithResults()
    {
        var readBytes = _parts.TrueForAll(p => p.IsReadOnly) ? _parts.Sum(p => (long)p.Result.Length) : 0;
        if (readBytes > MaxResultBytes)
        {
            RefuseResult();
            return;
        }

        if (!TryReserveResults(readBytes))
        {
            WaitForMemory();
            return;
        }

        TransactionPart.MergeResults(_parts, caller);
        // The reply is built before the last references to the parts are gone.
        _parts.ForEach(static part => part.Result = []);
        // A read that had to lock its keys has announced no results, and has changed nothing.
        var isUnannounced = _passes == MaxPasses && caller.Place.MaxResultBytes == 0 && caller.Result.Length > RequestMemory.ShortResultBytes;
        var hasRoom = (caller.Kind == OperationKind.Write && !isUnannounced) || caller.HasRoom(caller.Result.Length);
        Finish(hasRoom ? OperationStatus.Completed : OperationStatus.Deferred, null);
    }

    private long RetryTime() => _retryPause > 0 ? executor.Now + _retryPause : 0;

    private void Finish(OperationStatus status, Refusal? reason)
    {
        Release();
        _hasEnded = true;
        if (status != OperationStatus.Completed)
            caller.Result.Dispose();
        caller.ReadMemory = _resultMemory;
        caller.Complete(status, reason is null || _conflict is null ? reason : reason with { Reason = $"{reason}; {_conflict}" });
    }

    /// <summary>Counts the copy of the caller's command, which is first in the parts and then in the commands of the groups.</summary>
    private void CountCopy(int bytes)
    {
        var more = bytes - Interlocked.Exchange(ref _countedBytes, bytes);
        if (more != 0)
            _account.Memory?.Add(_account.Tenant, more);
    }

    /// <summary>Encoded writes no longer need the batches, because another attempt splits the caller's command again.</summary>
    private void ReleaseBatches() => _parts.ForEach(static part => part.Dispose());

    private void Release()
    {
        foreach (var participant in _participants)
        {
            if (participant.Vote.Session != 0)
                node.Sessions.ReleaseVote(participant.Vote);
            participant.Command.Dispose();
            participant.Result.Dispose();
        }

        ReleaseBatches();
        CountCopy(0);
        (_participants, _parts, _announcedBytes, _hasEstimates) = ([], [], 0, false);
    }
}
