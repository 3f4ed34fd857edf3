using System.Runtime.CompilerServices;
using RaftKv.Consensus.Groups.Turns;
using RaftKv.Engine.State.Commands.Locks;

namespace RaftKv.Consensus.Groups.Shards;

/// <summary>
/// Renews the claim of a lock's owner while that owner waits for an answer of this node, whatever delays the answer. Used by the shard's
/// thread only.
/// </summary>
/// <param name="send">Passes a write to its group.</param>
/// <remarks>
/// Invariant: a claim without a waiting request gets no time, so it ends in time beside any load (LockLoadTests).
/// Invariant: a request that is answered in time costs no further entry (ClaimRenewerTests).
/// </remarks>
internal sealed class ClaimRenewer(ShardContext context, Action<Operation> send)
{
    /// <summary>Nanoseconds between a full command and the next one for its partition. The pause after a shorter one is in proportion.</summary>
    private const long FullPause = 50_000_000;

    /// <summary>Length from which a command takes no further claim. It passes the fair queue, so it must be short.</summary>
    private const int FullBytes = 16 << 10;

    /// <summary>Nanoseconds after which a command is given up. A later one has replaced it by then.</summary>
    private const long Timeout = 1_000_000_000;

    /// <summary>Bytes of due claims behind which a failed renewal is dropped. A client can send such renewals without limit.</summary>
    private const int MaxBacklogBytes = 16 * FullBytes;

    private readonly List<Request> _requests = [];
    private readonly Dictionary<PartitionRoute, long> _pausedUntil = [];

    public bool HasRequests => _requests.Count > 0;

    /// <summary>Watches an operation until it ends, if it is a request for a claim.</summary>
    public void Watch(Operation operation)
    {
        if (!KeptClaim.IsRequest(operation.Command.Span) || context.Host.FeatureLevel < KeepClaimsCommand.Level
            || KeptClaim.Of(operation.Command.Span) is not { } claim)
            return;
        _requests.Add(new Request(operation, claim, context.Now));
    }

    /// <summary>Renews the claims that are due, the most overdue first.</summary>
    public void Sweep()
    {
        if (!HasRequests)
            return;
        foreach (var (route, until) in _pausedUntil)
        {
            if (until <= context.Now)
                _pausedUntil.Remove(route);
        }

        var due = _requests.Where(r => (r.HasFailed || (!r.HasEnded && r.DueAt <= context.Now)) && !_pausedUntil.ContainsKey(r.Route))
            .OrderBy(r => r.DueAt).ToLookup(r => r.Route);
        foreach (var partition in due)
            Send(partition.Key, partition);
        _requests.RemoveAll(static r => r.HasEnded && !r.HasFailed);
    }

    private void Send(PartitionRoute route, IEnumerable<Request> due)
    {
        var claims = new List<KeptClaim>();
        long room = Math.Min(FullBytes, context.Outbox.LargestCommand / 2);
        foreach (var request in due)
        {
            if (room > 0)
                claims.Add(request.Claim);
            if (room > 0 || (room < -MaxBacklogBytes && request.HasFailed))
                request.OnHandled(context.Now);
            room -= request.Claim.Bytes;
        }

        var write = new Write { Route = route, Kind = OperationKind.Write, Deadline = context.Now + Timeout };
        KeepClaimsCommand.Encode(write.Command, claims);
        _pausedUntil[route] = context.Now + (FullPause * Math.Min(write.Command.Length, FullBytes) / FullBytes);
        write.Begin();
        if (write.Command.Length <= context.Outbox.LargestCommand)
            send(write);
        else
            write.OnCompleted();
    }

    /// <summary>One use of an operation. Its caller can reuse the operation as soon as it has ended.</summary>
    private sealed class Request(Operation operation, KeptClaim claim, long now)
    {
        private readonly int _generation = operation.Generation;
        private StrongBox<OperationStatus>? _status = claim.IsRenewal ? operation.StatusCopy ??= new() : null;

        public PartitionRoute Route { get; } = operation.Route;

        public KeptClaim Claim => claim;

        public long DueAt { get; private set; } = now + (claim.FirstInterval * 1_000_000);

        public bool HasEnded => operation.Generation != _generation;

        /// <summary>True from the end of a renewal by a refusal or a timeout, until its claim is renewed once more.</summary>
        public bool HasFailed => _status is { Value: not (OperationStatus.Pending or OperationStatus.Completed) };

        public void OnHandled(long now)
        {
            DueAt = now + (claim.Interval * 1_000_000);
            if (HasFailed)
                _status = null;
        }
    }

    private sealed class Write : Operation
    {
        protected internal override void OnCompleted()
        {
            Command.Dispose();
            Result.Dispose();
        }
    }
}
