using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Groups.Transactions;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Sessions;

namespace RaftKv.Hosting.Remote;

/// <summary>The state that all connections of one tenant, or of the administrators, share at this node. Thread-safe.</summary>
/// <remarks>Invariant: each request of a tenant's token that reaches a group counts in its quota or in a pace (<c>ClientPortTests</c>).</remarks>
internal sealed class PortOwner(uint id, NodeRuntime runtime)
{
    public static readonly Refusal TooFast = new(RefusalKind.Overloaded, "the clients of its tenant have sent too many such requests");

    /// <summary>Tokens for a new session, a record of the audit log, or the description of a tenant.</summary>
    public const int CostlyTokens = 10;

    /// <summary>Number of open requests from which reads are deferred. A shard looks at each waiting read in every turn.</summary>
    public const int MaxOpenRequests = 65_536;

    /// <summary>Tokens for a worker's read of its queue. The watch and the take that it leads to then fit into <see cref="FollowUps"/>.</summary>
    private const int PeekTokens = 4;

    private int _openRequests;

    /// <summary>See <see cref="OwnedSession.OwnerOf"/>.</summary>
    public uint Id => id;

    /// <summary>The coordinator whose votes the owner's clients may ask about.</summary>
    public NodeTransactions Transactions { get; } = new(runtime) { Sessions = new(runtime, OwnedSession.ForVotes(id)) };

    /// <summary>Limits work that no fair queue charges to the tenant: new sessions, and requests to the catalogue.</summary>
    public Pace SharedWork { get; } = new();

    /// <summary>Limits the follow-ups that the quota does not count: see <see cref="CommandReview.IsFollowUp"/>. Probes are follow-ups too.</summary>
    public Pace FollowUps { get; } = new();

    /// <summary>Limits the workers' reads of queues. These wait when it is empty, so that idle workers never use the quota.</summary>
    public Pace Peeks { get; } = new();

    public bool HasRoomForRead => IsAdministrator || Volatile.Read(ref _openRequests) < MaxOpenRequests;

    private bool IsAdministrator => id == OwnedSession.Administrator;

    public void AddOpenRequests(int change) => Interlocked.Add(ref _openRequests, change);

    public bool TryAdmitSharedWork(int tokens) => IsAdministrator || SharedWork.TryTake(tokens, runtime.Now);

    /// <summary>Counts a follow-up in its pace, or else in the quota. False if both are used up.</summary>
    public bool TryAdmitFollowUp(PortOperation operation, TenantLimiter limiter)
    {
        if (IsAdministrator)
        {
            if (operation.CommandKind == CommandKind.RenewLock && FollowUps.TryTake(1, runtime.Now))
                operation.Pace = FollowUps;
            return true;
        }

        Peeks.Rate = FollowUps.Rate = (long)PeekTokens * limiter.OperationsPerSecond;
        if (operation.CommandKind is CommandKind.QueuePeek or CommandKind.QueuePoll)
            return !limiter.LimitsOperations || Peeks.TryTake(PeekTokens, runtime.Now);
        if (FollowUps.TryTake(1 + Pace.TokensFor(operation.Command.Length), runtime.Now))
            operation.Pace = FollowUps;
        else if (limiter.OperationRefusal is null)
            operation.CountIn(limiter, 1);
        else
            return false;
        return true;
    }

    /// <summary>Counts a take that has ended: in the pace if it has found no message and the pace has room, otherwise in the quota.</summary>
    public void CountTake(PortOperation take, TenantLimiter limiter)
    {
        if (!QueueExchangeCommand.HasTakenNothing(take.CommandKind, take.Result.Span) || !(IsAdministrator || FollowUps.TryTake(1, runtime.Now)))
            limiter.CountOperations();
    }
}
