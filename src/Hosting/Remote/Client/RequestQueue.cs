using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Hosting.Remote;

/// <summary>One tenant's requests of one kind for one group. A backlog waits here, in its order. Used under the <see cref="ClientGate"/>.</summary>
/// <remarks>Invariant: a request never waits behind the backlog of another queue (<c>ClientFairnessTests</c>).</remarks>
internal sealed class RequestQueue(GroupSender group, TrafficKind kind)
{
    private const int MaxWaiting = 1 << 20;

    /// <summary>A read counts more, because any read can have a long result.</summary>
    private const int WriteOverhead = 256, ReadOverhead = 4 << 10;

    /// <summary>Nanoseconds between two searches for expired requests, for each waiting one. A search holds the gate.</summary>
    private const long SweepPause = 500;

    private readonly LinkedList<RemoteRequest> _waiting = new();
    private long _sweepAt;
    private int _idleTicks;

    public TrafficKind Kind => kind;

    public SendWindow Window { get; } = new(kind is TrafficKind.Read or TrafficKind.StaleRead ? ReadOverhead : WriteOverhead);

    /// <summary>The session of the writes under way; null for reads.</summary>
    public SessionWrites? Session { get; set; }

    /// <summary>The queue's place among those that wait for its session.</summary>
    public LinkedListNode<RequestQueue> Turn => field ??= new(this);

    public IReadOnlyCollection<RemoteRequest> Waiting => _waiting;

    public bool IsUnused => _idleTicks > 2 * RemoteExecutor.TicksPerSecond;

    /// <summary>Returns null for a request that needs no queue: it waits at the node by design, or other requests depend on it.</summary>
    /// <remarks>The table of commands is not used, because loading it takes a megabyte.</remarks>
    public static TrafficKind? KindOf(Operation operation) => operation is NodeCall call
        ? call.Type == RequestType.Transaction ? TrafficKind.Transaction : null
        : (CommandEnvelope.Kind(operation.Command.Span), operation.Kind) switch
        {
            (CommandKind.OpenSession or CommandKind.ResolveOutcome, _) => null,
            (CommandKind.RenewLock, _) => TrafficKind.Renewal,
            (CommandKind.QueueSettle, _) when QueueSettleCommand.IsRenewal(operation.Command.Span) => TrafficKind.Renewal,
            (_, OperationKind.Write) => TrafficKind.Write,
            (CommandKind.Watch or CommandKind.WatchGroup or CommandKind.AwaitLock or CommandKind.ReadTenure, _) => null,
            (CommandKind.ReserveKeys or CommandKind.EndReservation, _) => null,
            (CommandKind.QueuePeek or CommandKind.QueuePoll, _) => TrafficKind.Peek,
            (_, OperationKind.StaleRead) => TrafficKind.StaleRead,
            _ => TrafficKind.Read,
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
        return Window.HasRoom && group.Connection is { } node && (kind == TrafficKind.Renewal || node.HasRoom(Window.IsLight))
            ? _waiting.First?.Value : null;
    }

    /// <summary>Moves a waiting request into the window.</summary>
    public void Begin(RemoteRequest request)
    {
        _waiting.Remove(request.Place);
        request.Queue = this;
        Window.Add(request.Operation.Command.Length);
    }

    /// <summary>Removes a request from the window.</summary>
    public void End(RemoteRequest request)
    {
        request.Queue = null;
        Window.Remove(request.Operation.Command.Length);
    }

    /// <summary>Moves a write without effect from the window to the head of the queue.</summary>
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
