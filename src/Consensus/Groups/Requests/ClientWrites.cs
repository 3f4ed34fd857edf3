using RaftKv.Consensus.Groups.Peers;
using RaftKv.Consensus.Groups.Proposing;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Sessions;

namespace RaftKv.Consensus.Groups.Requests;

/// <summary>
/// The writes that this node's callers have made on one group, from submission to completion. Used by the shard's
/// thread only.
/// </summary>
/// <remarks>
/// Each write gets an identity (session and sequence number) and goes to the leader. If that leader is lost, the write
/// goes to the next one. Its identity makes it take effect once.
/// Invariant: a write keeps its identity while a copy of it may take effect (ExactlyOnceTests, simulation: Promises).
/// Invariant: a write that ends as Unavailable was accepted by no leader, or the state machine refused it
/// (ExactlyOnceTests).
/// Invariant: a tenant's writes are proposed in the order of their submission. After a leader has declined a write, no further
/// write is sent until the leader has answered those that were already on their way, see <see cref="ForwardedWrites"/>
/// (ForwardedOperationTests, NewLeaderTests).
/// Invariant: a write that waits for memory delays neither other tenants nor the renewal of locks (GrowthGateTests, RemoteGroupTests).
/// Invariant: when a connection breaks, the writes that were sent over it are sent again in the same turn (simulation:
/// PlacedWrites).
/// Invariant: a command that ends a transaction waits neither for keys nor behind other writes (simulation).
/// </remarks>
internal sealed class ClientWrites : IProposer
{
    /// <summary>
    /// Nanoseconds without sending after the leader has declined a write, or its queue was full: the next one would end in the same way.
    /// </summary>
    private const long DeclinedPause = 5_000_000;

    private readonly OutstandingWrites _outstanding;
    private readonly ForwardedWrites _forwarded;
    private readonly NodeSession _session;
    private readonly LeaderObstacle _obstacle = new();
    private readonly DelayedTenants _delayed = new();
    private readonly SessionOpening _opening;
    private readonly StoppedPartitions _stopped;
    private readonly ResultConfirmation _confirmation;
    private IGroupAccess _group;
    private SessionAdvance? _advance;
    private ulong _lastRequest;
    private long _retryAt;

    // Number of waiting writes whose tenants have met a full window in this pass of SendWaiting.
    private long _behindWindows;

    public ClientWrites(IGroupAccess group)
    {
        _group = group;
        _forwarded = new ForwardedWrites(group.Configuration);
        _outstanding = new OutstandingWrites(group.Configuration, _forwarded);
        _session = new NodeSession(group.Group, _outstanding);
        _opening = new SessionOpening(_outstanding, _session);
        _stopped = new StoppedPartitions(_outstanding, _session);
        _confirmation = new ResultConfirmation(_outstanding, _session, _stopped);
        // Starts at a random number, because a leader may still answer requests of an earlier process.
        _lastRequest = group.Configuration.Seed >> 2;
    }

    public int Outstanding => _outstanding.Count;

    public bool HasWaiting => _outstanding.Has(WriteState.Waiting) || _stopped.Any;

    public OutstandingWrites NotEnded => _outstanding;

    /// <summary>Returns the number for the next forwarded request. Numbers ascend and are never used again.</summary>
    public ulong NextRequestNumber() => ++_lastRequest;

    /// <summary>
    /// Continues with another access to the group, when this node gains or loses its replica. Sessions, numbers and
    /// outstanding writes stay.
    /// </summary>
    public void AttachTo(IGroupAccess group)
    {
        _group = group;
        _retryAt = 0;
    }

    /// <summary>Adds a write of this node's caller, or completes it if it is refused.</summary>
    public void EnqueueWrite(Operation operation)
    {
        operation.Sequence = 0;
        operation.WaitsSince = _group.Now;
        operation.Attempts = 0;
        operation.Request = default;
        if (_group.RefusalOf(operation.Command.Span) is { } refusal)
        {
            operation.Complete(OperationStatus.Unavailable, refusal);
            return;
        }

        if (!CommandCheck.IsWithinLimits(operation.Command.Span, out var bound))
        {
            CommandCheck.WriteRefusal(operation.Result, bound);
            operation.Complete(OperationStatus.Completed, null);
            return;
        }

        // A longer command fits no frame between nodes, so its entry would stop the group.
        if (operation.Command.Length > _group.Outbox.LargestCommand)
        {
            var tooLong = $"the command is {operation.Command.Length} bytes long, "
                + $"and nodes can send each other {_group.Outbox.LargestCommand} bytes at most";
            operation.Complete(OperationStatus.Unavailable, new(RefusalKind.Other, tooLong));
            return;
        }

        operation.BacklogTenant = _group.Leader != _group.Node && DelayedTenants.CanDelay(operation) ? TenantOf(operation) : null;
        // Other requests wait for the commands that end transactions, so these go first.
        if (KindOf(operation).IsInternal())
        {
            _outstanding.AddFirst(operation);
            return;
        }

        if (_outstanding.Count >= _group.Configuration.MaxGroupWrites)
        {
            var full = $"group {operation.Group} already has {_outstanding.Count} writes of this node outstanding";
            operation.Complete(OperationStatus.Unavailable, new(RefusalKind.Overloaded, full));
            return;
        }

        if (!_outstanding.TryAdd(operation))
            operation.Complete(OperationStatus.Deferred, null);
    }

    /// <summary>Sends the waiting writes to the leader, in order, until one has to wait.</summary>
    public void SendWaiting()
    {
        if (_stopped.Any)
            _stopped.Advance(_group, _confirmation);
        if (_confirmation.IsDue(_group))
            _confirmation.Begin(_group);
        if (!_outstanding.Has(WriteState.Waiting) || _group.Now < _retryAt)
            return;
        var target = _group.WriteTarget;
        if (target == 0 || (target != _group.Node && !_group.IsConnected(target)))
            return;
        if (_forwarded.AreAnswersOverdue(_group.Now))
            _outstanding.RequeueAll(WriteState.Forwarded, static write => KindOf(write).IsOrdered());
        _delayed.BeginPass();
        _behindWindows = 0;
        for (var entry = _outstanding.FindFirstWaiting(); entry is not null && _outstanding.Has(WriteState.Waiting);)
        {
            var operation = entry.Value;
            entry = entry.Next;
            if (operation.WriteState == WriteState.Waiting && !Send(operation, target))
                return;
        }
    }

    void IProposer.OnApplied(in ProposalTag tag, ReadOnlySpan<byte> result)
    {
        if (tag.Subject is Operation operation && IsSameRequest(operation, tag))
            CompleteWithResult(operation, result);
    }

    /// <summary>This node has lost leadership: the write goes to the next leader.</summary>
    void IProposer.OnLost(in ProposalTag tag)
    {
        if (tag.Subject is not Operation operation || !IsSameRequest(operation, tag))
            return;
        Sometimes.Reached(Sometimes.ProposalLost);
        _outstanding.Requeue(operation);
    }

    /// <summary>Completes a forwarded write with the result of this node's replica, because the leader's answer may be lost.</summary>
    public void OnAppliedByFollower(ReadOnlySpan<byte> command, ReadOnlySpan<byte> result)
    {
        if (_session.Number == 0 || CommandEnvelope.Session(command) != _session.Number || !TakenData.MayBeReturnedBy(command))
            return;
        // The write would get another identity while the answer to its present attempt is still to come.
        if (!NoRoomResult.Matches(result) && _session.FindWrite(CommandEnvelope.Sequence(command)) is { } operation)
            CompleteWithResult(operation, result);
    }

    /// <summary>A leader has answered a forwarded write.</summary>
    public void OnAnswer(ulong request, ForwardAnswer answer, ReadOnlySpan<byte> result)
    {
        if (_forwarded.GetWrite(request) is not { } operation)
        {
            _forwarded.OnLateAnswer(request, answer);
            if (answer == ForwardAnswer.Done && _opening.AcceptsLateAnswer(request))
                CompleteWithResult(_opening, result);
            return;
        }

        var lacksResult = answer == ForwardAnswer.ResultDropped || (answer == ForwardAnswer.Done && result is [(byte)ResultStatus.Forgotten, ..]);
        if (lacksResult && _group is IReplicaAccess && operation.Sequence != 0 && TakenData.MayBeReturnedBy(operation.Command.Span))
        {
            // This node's replica has yet to apply the write, and will have the result. No leader is asked again.
            _outstanding.AwaitReplica(operation);
            return;
        }

        if (answer == ForwardAnswer.Done)
        {
            CompleteWithResult(operation, result);
            return;
        }

        // The result is longer than a frame, or the leader runs version 0.3 and its queue was full.
        if (answer == ForwardAnswer.ResultDropped)
        {
            Remove(operation);
            const string dropped = "the leader has applied it, but its result did not fit among the answers to this node";
            operation.Complete(OperationStatus.OutcomeUnknown, new(RefusalKind.Other, dropped));
            return;
        }

        Sometimes.Reached(Sometimes.ForwardAskedAgain);
        // The node does not lead or is overloaded. It would decline the write again at once.
        _outstanding.Requeue(operation);
        if (answer == ForwardAnswer.Declined)
            operation.Attempts--;
        _retryAt = _group.Now + (_group.ForwardTarget == _group.Leader ? DeclinedPause : LegacyPeers.DeclinedRelayPause);
        _forwarded.OnDeclined(_group);
        if (answer == ForwardAnswer.Declined && _obstacle.OnDeclined(operation, result, _group.Now))
            CompleteWithoutAnswer(operation, new(RefusalKind.DiskFull, "the request has waited for space"));
    }

    /// <summary>
    /// The leader has changed or a connection broke: writes that were sent to another node than this one or
    /// <paramref name="target"/> are sent again.
    /// </summary>
    public void RequeueUnlessSentTo(ulong target)
    {
        _retryAt = 0;
        _outstanding.RequeueAll(WriteState.Held);
        _outstanding.RequeueAll(WriteState.Forwarded, write => write.SentTo != target);
    }

    /// <summary>The queue to the leader was full and has dropped a write: all unanswered ones are sent again after a pause.</summary>
    public void OnRequestsLost()
    {
        RequeueUnlessSentTo(0);
        _retryAt = _group.Now + DeclinedPause;
    }

    /// <summary>Completes the writes with an expired deadline.</summary>
    public void Expire(long now)
    {
        for (var entry = _outstanding.First; entry is not null;)
        {
            var operation = entry.Value;
            entry = entry.Next;
            if (operation.Deadline > now || TryServeWithoutLog(operation))
                continue;
            var kind = operation.WriteState == WriteState.Held ? RefusalKind.Overloaded : RefusalKind.NoLeader;
            CompleteWithoutAnswer(operation, new(kind, "the deadline of the request passed"));
        }

        _opening.ResendIfOverdue(now, _group);
    }

    /// <summary>Completes all writes, because the node stops or the replica has halted.</summary>
    public void EndAll(Refusal reason)
    {
        while (_outstanding.First is { } entry)
            CompleteWithoutAnswer(entry.Value, reason);
    }

    /// <summary>Completes all writes. Those that no leader has accepted go to the new groups of their partitions.</summary>
    public void OnGroupRemoved()
    {
        while (_outstanding.First?.Value is { } operation)
        {
            // A session in a removed group has no effect, also if it was opened.
            if (operation.Attempts > 0 && KindOf(operation) != CommandKind.OpenSession)
            {
                CompleteWithoutAnswer(operation, new(RefusalKind.Maintenance, $"group {operation.Group} was removed"));
                continue;
            }

            Remove(operation);
            operation.CompleteWithoutGroup();
        }
    }

    /// <summary>Callers reuse operations: when the entry is applied, the object may already stand for another write.</summary>
    private static bool IsSameRequest(Operation operation, in ProposalTag tag) => (uint)operation.Generation == tag.Number;

    private static CommandKind KindOf(Operation operation) => CommandEnvelope.Kind(operation.Command.Span);

    private uint TenantOf(Operation operation) => _group.Weights.Of(operation.Route.Partition).Tenant;

    private bool TryServeWithoutLog(Operation operation)
    {
        var isShared = KindOf(operation) == CommandKind.Batch && CommandBatches.IsShared(operation.Command.Span);
        // A shared batch ends as unknown, but with the results of its reads.
        if (!(operation.Place.IsRead || isShared) || operation.Attempts == 0 || _group is not IReplicaAccess replica
            || !replica.Reads.TryServeUnapplied(operation) || isShared)
            return false;
        End(operation, OperationStatus.Completed);
        return true;
    }

    private void CompleteWithoutAnswer(Operation operation, Refusal reason)
    {
        Remove(operation);
        Sometimes.Reached(operation.Attempts == 0 ? Sometimes.WriteUnavailable : Sometimes.WriteOutcomeUnknown);
        if (operation.Attempts > 0)
        {
            operation.Complete(OperationStatus.OutcomeUnknown, new(reason.Kind, $"{reason} before the leader of group {operation.Group} answered"));
            return;
        }

        var obstacle = _group.RefusalOfProposals ?? _obstacle.Find(_group.Now);
        var kind = reason.Kind == RefusalKind.NoLeader ? obstacle?.Kind ?? reason.Kind : reason.Kind;
        var cause = obstacle is null ? "" : $": {obstacle}";
        operation.Complete(OperationStatus.Unavailable, new(kind, $"{reason}, and no leader of group {operation.Group} had accepted it{cause}"));
    }

    /// <summary>
    /// Sends a write to the leader, completes it, or leaves it waiting. Returns false if the writes behind it have to
    /// wait as well.
    /// </summary>
    private bool Send(Operation operation, ulong target)
    {
        // The peer sends an overdue write again, so later ones must not pass it.
        if (operation is RelayedWrite relayed && (!relayed.IsInOrder || relayed.Deadline <= _group.Now))
        {
            CompleteWithoutAnswer(operation, new(RefusalKind.NoLeader, "the write could not be relayed in order"));
            return true;
        }

        // A write that needs space waits, and the writes behind it as well, to keep the order. After the grace period
        // it is refused, unless it may have been sent before.
        if (_group.IsStoreShort)
        {
            if (_group.MustWaitForSpace(operation.Command.Span))
                return false;
            if (operation.Attempts == 0 && _group.RefusalOf(operation.Command.Span) is { } refusal)
            {
                End(operation, OperationStatus.Unavailable, refusal);
                return true;
            }
        }

        // A write past its deadline is not sent: its outcome would become unknown.
        if (operation.Deadline <= _group.Now)
            return true;
        if (_stopped.Any && _stopped.TryPark(operation))
            return true;
        // The log time may have been unknown at the submission, for example before the first election (ClockTests).
        if (operation is { HasDates: true, Attempts: 0 })
        {
            if (_group.WallLead is not { } lead)
                return false;
            operation.ConvertDates(lead);
        }

        // New numbers for a whole backlog that stays would push the outcomes of other writes out of the session.
        if (operation.Attempts == 0 && _session.IsFarBehind(operation) && !_delayed.MustStay(operation))
            _outstanding.DropIdentity(operation);
        if (operation.Sequence == 0 && NeedsIdentity(operation) && !TryAssignIdentity(operation, target))
            return true; // the write waits for its session or was deferred; internal commands behind it can be sent
        return _delayed.MustStay(operation) || ProposeOrForward(operation, target);
    }

    private bool ProposeOrForward(Operation operation, ulong target) => target == _group.Node ? Propose(operation) : Forward(operation, target);

    /// <summary>Proposes a write on this node. Returns false if the writes behind it have to wait as well.</summary>
    private bool Propose(Operation operation)
    {
        // This node has lost its replica, and knows no later leader yet.
        if (_group.Proposals is not { } proposals)
            return false;
        var command = operation.Command.Span;
        var origin = operation.Attempts == 0 ? WriteOrigin.Own : WriteOrigin.OwnSentBefore;
        switch (proposals.Admit(command, origin, operation.WaitsSince, operation.Result))
        {
            // A later delete must not pass the write. But the command that skips the entry of a halted group may be behind it.
            case Admission.Wait:
                return proposals.Halt is not null || !KindOf(operation).IsOrdered();
            case Admission.Hold when _outstanding.TryHold(operation, TenantOf(operation)):
                return true;
            case Admission.Hold:
                proposals.Gate.OnWaitAbandoned();
                End(operation, OperationStatus.Unavailable, HeldAllowance.Refusal);
                return true;
            case Admission.Refuse:
                End(operation, OperationStatus.Completed);
                return true;
        }

        if (MustAwaitSession(operation, _group.Node))
            return false;
        if (proposals.TryPropose(command, this, new ProposalTag(operation, (uint)operation.Generation, 0), operation.Trace))
            MarkSent(operation, WriteState.Proposed);
        else if (proposals.LackedMemory)
            _delayed.Add(operation, _group.Weights);
        else
            return false;
        return true;
    }

    /// <summary>Forwards a write to another node. Returns false if the writes behind it have to wait as well.</summary>
    private bool Forward(Operation operation, ulong target)
    {
        var tenant = TenantOf(operation);
        if (!_forwarded.HasRoomFor(operation, tenant))
        {
            Sometimes.Reached(Sometimes.ForwardWindowFull);
            _delayed.Add(operation, _group.Weights);
            // A backlog has thousands of writes, so the pass goes on only if some write could pass it.
            _behindWindows += _outstanding.BacklogOf(tenant);
            return _behindWindows < _outstanding.WaitingCount;
        }

        // Internal commands always have room in the queue to the leader, because other requests may wait for them.
        if (!KindOf(operation).IsInternal() && !_group.Outbox.HasRoomForRequest(target, operation.Command.Length))
        {
            Sometimes.Reached(Sometimes.ForwardWindowFull);
            return false;
        }

        if (MustAwaitSession(operation, target))
            return false;
        // The transaction may have waited in other groups, and the leader must not vote after its deadline.
        if (KindOf(operation) == CommandKind.PrepareTransaction)
            PrepareTransactionCommand.SetTimeout(operation.Command.WritableSpan, operation.Deadline - _group.Now);
        // If this write stays here, internal commands behind it are still sent, because it may wait for them.
        if (_forwarded.TrySend(operation, tenant, target, _group))
            MarkSent(operation, WriteState.Forwarded);
        return true;
    }

    /// <summary>True if a write is too far ahead of its session, which is then made to catch up.</summary>
    private bool MustAwaitSession(Operation operation, ulong target)
    {
        if (!_session.IsFarAhead(operation))
            return false;
        _advance ??= new SessionAdvance(_session);
        if (_advance.TryBegin(_group))
            Send(_advance, target);
        return true;
    }

    private void MarkSent(Operation operation, WriteState state)
    {
        _session.OnSent(operation);
        _outstanding.MarkSent(operation, state);
    }

    private bool TryAssignIdentity(Operation operation, ulong target)
    {
        if (_session.Number == 0)
        {
            if (_opening.TryBegin(_group))
                ProposeOrForward(_opening, target);
            return false;
        }

        _session.AssignIdentity(operation);
        if (operation.TryLink())
            return true;
        End(operation, OperationStatus.Deferred);
        return false;
    }

    /// <summary>
    /// False for a transaction's vote, which has its identity from the coordinator, and for a relayed write, which has
    /// it from the peer.
    /// </summary>
    private static bool NeedsIdentity(Operation operation) => !operation.HasOwnIdentity && KindOf(operation).IsOrdered();

    private void End(Operation operation, OperationStatus status, Refusal? reason = null)
    {
        Remove(operation);
        operation.Complete(status, reason);
    }

    private void Remove(Operation operation)
    {
        if (operation.WriteState == WriteState.Held)
            _group.Proposals?.Gate.OnWaitAbandoned();
        _outstanding.Remove(operation);
    }

    private void CompleteWithResult(Operation operation, ReadOnlySpan<byte> result)
    {
        var status = result.Length > 0 ? (ResultStatus)result[0] : ResultStatus.Malformed;
        _session.OnResult(operation, status);
        _confirmation.OnResult(operation, result, _group);
        // The rest of a chain is repeated by its caller, a vote by its coordinator, and a relayed write by its node.
        if (NoRoomResult.Matches(result) && operation is { Sequence: not 0, Place.HasPredecessor: false })
        {
            _stopped.OnCancelled(operation);
            return;
        }

        if (status == ResultStatus.UnknownSession && operation.Sequence != 0)
        {
            if (operation.Attempts == 1)
            {
                Sometimes.Reached(Sometimes.RetryWithNewSession);
                // The write was sent once and refused, so it had no effect and may get another identity.
                _outstanding.Requeue(operation);
                _outstanding.DropIdentity(operation);
                return;
            }

            Sometimes.Reached(Sometimes.SessionLostAfterRetry);
        }

        Remove(operation);
        if (operation.Sequence != 0 && status is ResultStatus.UnknownSession or ResultStatus.Forgotten)
        {
            var forgotten = status == ResultStatus.Forgotten ? $"the result of request {operation.Request} is no longer stored"
                : $"the session of request {operation.Request} has ended, and its results are forgotten";
            operation.Complete(OperationStatus.OutcomeUnknown, new(RefusalKind.Other, forgotten));
            return;
        }

        operation.Complete(operation.AcceptResult(result), null);
    }
}
