using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;

namespace RaftKv.Hosting.Remote;

/// <summary>An operation on its way from a client to a node. Used under the <see cref="ClientGate"/>.</summary>
internal sealed class RemoteRequest
{
    /// <summary>Nanoseconds for which a client waits beyond a deadline. The node's answer at the deadline can tell that nothing happened.</summary>
    private const long Grace = 200_000_000;

    private static readonly ObjectPool<RemoteRequest> Pool = new(1_024);

    private RemoteRequest() => Place = new(this);

    public Operation Operation { get; private set; } = null!;

    /// <summary>Name of the tenant; empty for the catalogue. Equal names are the same array.</summary>
    public byte[] Tenant { get; private set; } = [];

    public LinkedListNode<RemoteRequest> Place { get; }

    /// <summary>Gets the answer.</summary>
    public GroupSender Owner { get; set; } = null!;

    /// <summary>The connection on which an answer is awaited; null if there is none.</summary>
    public NodeConnection? SentOn { get; set; }

    public ulong Id { get; set; }

    /// <summary>Monotonic nanoseconds of the latest sending.</summary>
    public long SentAt { get; set; }

    /// <summary>The queue whose window counts the request; null while it waits, and if it needs none.</summary>
    public RequestQueue? Queue { get; set; }

    /// <summary>True from the sending of a write until an answer shows that it had no effect.</summary>
    public bool MayHaveEffect { get; set; }

    /// <summary>True if the awaited answer is that of a probe.</summary>
    public bool IsProbed { get; set; }

    /// <summary>True if a later write that may have the same key has taken effect.</summary>
    public bool IsOvertaken { get; set; }

    /// <summary>The latest reason that a node has given.</summary>
    public Refusal? Reason { get; set; }

    public OperationStatus Outcome { get; set; }

    public RemoteRequest? NextEnded { get; set; }

    public static RemoteRequest Rent(Operation operation, byte[] tenant)
    {
        if (!Pool.TryTake(out var request))
            request = new RemoteRequest();
        request.Operation = operation;
        request.Tenant = tenant;
        return request;
    }

    /// <summary>Completes the operation, outside of the gate, and returns this object to the pool. Returns <see cref="NextEnded"/>.</summary>
    public RemoteRequest? Complete()
    {
        var next = NextEnded;
        Operation.Complete(Outcome, Reason);
        Operation = null!;
        Owner = null!;
        NextEnded = null;
        Reason = null;
        MayHaveEffect = false;
        IsProbed = false;
        IsOvertaken = false;
        Pool.Return(this);
        return next;
    }

    public bool IsExpired(long now) => now - (SentOn is null ? 0 : Grace) >= Operation.Deadline;

    /// <summary>Stops waiting for the answer, which is ignored if it arrives.</summary>
    public void Withdraw()
    {
        SentOn?.Forget(Id);
        SentOn = null;
    }
}
