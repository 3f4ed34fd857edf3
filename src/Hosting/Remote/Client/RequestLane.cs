using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Hosting.Remote;

/// <summary>One tenant's requests of one kind for one group. A backlog waits here, in its order. Used under the <see cref="ClientGate"/>.</summary>
/// <remarks>Invariant: a request never waits behind the backlog of another lane (<c>ClientFairnessTests</c>).</remarks>
internal sealed class RequestLane(GroupSender group, LaneKind kind)
{
    private const int MaxWaiting = 1 << 20;

    /// <summary>A read counts more, because any read can have a long result.</summary>
    private const int WriteOverhead = 256, ReadOverhead = 4 << 10;

    /// <summary>Nanoseconds between two searches for expired requests, for each waiting one. A search holds the gate.</summary>
    private const long SweepPause = 500;

    private readonly LinkedList<RemoteRequest> _waiting = new();
    private long _sweepAt;
    private int _idleTicks;

    public LaneKind Kind => kind;

    public SendWindow Window { get; } = new(kind is LaneKind.Read or LaneKind.StaleRead ? ReadOverhead : WriteOverhead);

    /// <summary>The session of the writes under way; null for reads.</summary>
    public SessionWrites? Session { get; set; }

    /// <summary>The lane's place among those that wait for its session.</summary>
    public LinkedListNode<RequestLane> Turn => field ??= new(this);

    public IReadOnlyCollection<RemoteRequest> Waiting => _waiting;

    public bool IsUnused => _idleTicks > 2 * RemoteExecutor.TicksPerSecond;

    /// <summary>Returns null for a request that needs no lane: it waits at the node by design, or other requests depend on it.</summary>
    /// <remarks>The table of commands is not used, because loading it takes a megabyte.</remarks>
    public static LaneKind? KindOf(Operation operation) => operation is NodeCall call
        ? call.Type == RequestType.Transaction ? LaneKind.Transaction : null
        : (CommandEnvelope.Kind(operation.Command.Span), operation.Kind) switch
        {
            (CommandKind.OpenSession or CommandKind.ResolveOutcome, _) => null,
            (CommandKind.RenewLock, _) => LaneKind.Renewal,
            (CommandKind.QueueSettle, _) when QueueSettleCommand.IsRenewal(operation.Command.Span) => LaneKind.Renewal,
            (_, OperationKind.Write) => LaneKind.Write,
            (CommandKind.Watch or CommandKind.WatchGroup or CommandKind.AwaitLock or CommandKind.ReadTenure, _) => null,
            (CommandKind.ReserveKeys or CommandKind.EndReservation, _) => null,
            (CommandKind.QueuePeek or CommandKind.QueuePoll, _) => LaneKind.Peek,
            (_, OperationKind.StaleRead) => LaneKind.StaleRead,
            _ => LaneKind.Read,
        };

    public void Add(RemoteRequest request)
    {
        _idleTicks = 0;
        if (_waiting.Count < MaxWaiting)
            _waiting.AddLast(request.Place);
        else
            group.Abandon(request, new(RefusalKind.Overloaded, $"{MaxWaiting} requests of its tenant wait in this client"));
    }

    /// <summary>Returns the first waiting request if window and connection have room for it; otherwise null.</summary>
    public RemoteRequest? FindNext(long now)
    {
        while (_waiting.First?.Value is { } first && first.IsExpired(now))
            Expire(first);
        return Window.HasRoom && group.Connection is { } node && (kind == LaneKind.Renewal || node.HasRoom(Window.IsLight))
            ? _waiting.First?.Value : null;
    }

    /// <summary>Moves a waiting request into the window.</summary>
    public void Begin(RemoteRequest request)
    {
        _waiting.Remove(request.Place);
        request.Lane = this;
        Window.Add(request.Operation.Command.Length);
    }

    /// <summary>Removes a request from the window.</summary>
    public void End(RemoteRequest request)
    {
        request.Lane = null;
        Window.Remove(request.Operation.Command.Length);
    }

    /// <summary>Moves a write without effect from the window to the head of the lane.</summary>
    public void Repeat(RemoteRequest write)
    {
        End(write);
        _waiting.AddFirst(write.Place);
    }

    public void OnTick(long now)
    {
        _idleTicks = _waiting.Count + Window.Count == 0 ? _idleTicks + 1 : 0;
        if (now < _sweepAt)
            return;
        _sweepAt = now + (_waiting.Count * SweepPause);
        for (var place = _waiting.First; place is not null;)
        {
            var request = place.Value;
            place = place.Next;
            if (request.IsExpired(now))
                Expire(request);
        }
    }

    public void EndWaiting(Refusal reason)
    {
        while (_waiting.First is { } first)
            group.Abandon(first.Value, reason);
    }

    private void Expire(RemoteRequest request)
    {
        if (Window.Count > 0 && group.Connection?.RankFor(group.Group).HasLeader is true)
            request.Reason ??= new(RefusalKind.Overloaded, "the deadline of the request passed behind earlier requests of its tenant in this client");
        group.Expire(request);
    }
}
