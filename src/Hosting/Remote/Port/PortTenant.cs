using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Remote;

/// <summary>Checks the requests of one connection for one tenant against its routes and quota, and submits them. Thread-safe.</summary>
/// <remarks>
/// If a request names a route that this node does not know, either side may have an old record. The request then waits for a linearizable read of
/// the record, and so do those behind it.
/// Invariant: requests reach their groups in the order of their arrival.
/// </remarks>
internal sealed class PortTenant(PortRequests requests, string name) : IPoolWork
{
    private const long LookupTime = 1_000_000_000;

    private readonly Lock _gate = new();
    private readonly Queue<PortOperation> _held = [];
    private readonly TenantRouter _router = (TenantRouter)requests.Connection.Port.Tenants.Clients.Routers.Of(name);

    // The latest deferred write of each group.
    private readonly Dictionary<uint, (ulong Session, ulong Sequence)> _deferred = [];

    // Number of the held requests that arrived before the running look-up began.
    private int _covered;
    private Refusal? _failure;

    public TenantLimiter Limiter { get; } = requests.Connection.Port.Limiters.Acquire(name);

    private ClientPort Port => requests.Connection.Port;

    public void Submit(PortOperation operation)
    {
        lock (_gate)
        {
            if (_held.Count == 0 && TryDecide(operation))
                return;
            _held.Enqueue(operation);
            if (_held.Count == 1)
                LookUp();
        }
    }

    /// <summary>Continues after a look-up.</summary>
    void IPoolWork.Run()
    {
        lock (_gate)
        {
            for (; _held.TryPeek(out var operation); _held.Dequeue(), _covered--)
            {
                if (TryDecide(operation))
                    continue;
                if (_covered <= 0)
                {
                    LookUp();
                    return;
                }

                if (_failure is { Kind: not RefusalKind.NoTenant } || operation.Type == RequestType.Transaction)
                    Decline(operation, _failure ?? new(RefusalKind.Maintenance, "its tenant has changed"), isDeferred: true);
                else
                    operation.CompleteAsMoved();
            }
        }
    }

    private static bool IsRenewal(PortOperation operation) => operation.CommandKind == CommandKind.RenewLock
        || (operation.CommandKind == CommandKind.QueueSettle && QueueSettleCommand.IsRenewal(operation.Command.Span));

    private void LookUp()
    {
        _covered = _held.Count;
        _router.Refresh(Port.Runtime.Now + LookupTime, failure =>
        {
            _failure = failure;
            Port.Clock.Continue(this);
        });
    }

    /// <summary>Submits or ends an operation. False if its route is not the tenant's, as far as this node knows.</summary>
    private bool TryDecide(PortOperation operation)
    {
        var generation = operation.Generation;
        try
        {
            if (_router.Table.Map is not { } map || (!requests.Grant.IsAdministrator && map.Record.Id != requests.Grant.TenantId))
                return false;
            var review = CommandReview.Of(operation, map, requests.Grant, Port);
            if (review is { IsMisrouted: true } and ({ Refusal: null } or { IsTemporary: true }))
                return false;
            // The duration of a wait says nothing about the node.
            if (review.Operations > 0 && (!review.IsFollowUp || operation.Kind == OperationKind.Write))
                operation.IsMeasured = true;
            if (review.Refusal is not null)
                Refuse(operation, review);
            else if (FollowsDeferredWrite(operation))
                operation.Defer(new(RefusalKind.Overloaded, "an earlier write of this client had to wait"));
            else if (review is { IsFollowUp: false, Operations: > 0 } && !IsExempt(operation) && Limiter.OperationRefusal is { } usedUp)
                Decline(operation, new(RefusalKind.Quota, usedUp), isDeferred: operation.IsClaimedFollowUp);
            else if (!operation.HasMemory())
                Decline(operation, Operation.NoMemory, isDeferred: true);
            else if (!TryAdmit(operation, review))
                Decline(operation, PortOwner.TooFast, isDeferred: true);
            else if (operation.Type == RequestType.Transaction)
                operation.RunTransaction(new PinnedRouter(_router, map.Record.Id));
            else
                operation.Run();
        }
#pragma warning disable CA1031 // a defect costs the request
        catch (Exception defect)
#pragma warning restore CA1031
        {
            if (operation.Generation == generation)
                operation.CompleteAfterDefect(defect);
            else
                requests.Connection.Fail(defect);
        }

        return true;
    }

    /// <summary>The node believes only an administrator, who could also lift the quota. The follow-ups of others wait for the quota.</summary>
    private bool IsExempt(PortOperation operation) =>
        operation.IsClaimedFollowUp && requests.Grant.IsAdministrator && (!operation.IsDebt || Limiter.Debt <= QuotaAdmission.MaxDebt);

    private bool TryAdmit(PortOperation operation, in CommandReview review)
    {
        var owner = requests.Owner;
        if (operation.CommandKind == CommandKind.OpenSession)
            return owner.TryAdmitSharedWork(PortOwner.CostlyTokens);
        if (review.IsFollowUp)
            return owner.TryAdmitFollowUp(operation, Limiter);
        if (QueueOperands.FindAuditedAction(operation.CommandKind, operation.Command.Span[CommandEnvelope.Size..]) is var (action, detail))
        {
            if (!owner.TryAdmitSharedWork(PortOwner.CostlyTokens))
                return false;
            operation.Audited = Port.Audit?.Begin(requests.Grant.Name, requests.Connection.Address, action, $"{detail} of tenant {Limiter.Name}");
        }

        var isFree = IsExempt(operation) && !operation.IsDebt;
        operation.IsCountedTake = !isFree && QueueExchangeCommand.IsTake(operation.Command.Span);
        operation.CountIn(Limiter, isFree || operation.IsCountedTake ? 0 : review.Operations);
        return true;
    }

    /// <summary>True if a write was sent before its client learned of a deferral. The deferred write could not be repeated behind it.</summary>
    private bool FollowsDeferredWrite(PortOperation operation) => _deferred.TryGetValue(operation.Group, out var write)
        && CommandEnvelope.Session(operation.Command.Span) == write.Session
        && CommandEnvelope.AcknowledgedBelow(operation.Command.Span) <= write.Sequence;

    private void Decline(PortOperation operation, Refusal reason, bool isDeferred)
    {
        // A renewal can have a session of its own, and must not displace the deferred write of another.
        if (isDeferred && !IsRenewal(operation) && CommandEnvelope.Session(operation.Command.Span) is not 0 and var session)
            _deferred[operation.Group] = (session, CommandEnvelope.Sequence(operation.Command.Span));
        operation.Complete(isDeferred ? OperationStatus.Deferred : OperationStatus.Unavailable, reason);
    }

    private void Refuse(PortOperation operation, in CommandReview review)
    {
        if (!review.HasTooManyOperands)
        {
            Decline(operation, review.Refusal!, isDeferred: review.IsTemporary);
            return;
        }

        CommandCheck.WriteRefusal(operation.Result, CeilingKind.Accesses);
        operation.Complete(OperationStatus.Completed, null);
    }
}
