using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Transactions;
using RaftKv.Consensus.Transport;

namespace RaftKv.Hosting.Remote;

/// <summary>
/// Sends a client's requests for one group to the node that serves the group best. Each passes its <see cref="RequestQueue"/> first. The sender
/// repeats reads and other harmless requests until their deadline, and leaves writes to <see cref="SessionWrites"/>.
/// Used under the <see cref="ClientGate"/>.
/// </summary>
/// <remarks>Invariant: a queue changes its session only with no write under way, so it keeps its order (<c>ClientFairnessTests</c>).</remarks>
internal sealed class GroupSender
{
    /// <summary>Nanoseconds in which a healthy node learns of a new leader and reports it.</summary>
    private const long ReportTime = 250_000_000;

    /// <summary>A group keeps few sessions for all its clients, so a client cannot have one for each tenant.</summary>
    private const int MaxSessions = 4;

    private readonly NodeConnections _nodes;
    private readonly IClock _clock;
    private readonly List<SessionWrites> _sessions = [];
    private readonly Dictionary<(byte[] Tenant, TrafficKind Kind), RequestQueue> _queues = [];
    private readonly LinkedList<RemoteRequest> _requests = new();
    private long _changedAt;

    public GroupSender(uint group, NodeConnections nodes, IClock clock)
    {
        Group = group;
        _nodes = nodes;
        _clock = clock;
        Connection = nodes.Choose(group, null);
    }

    public uint Group { get; }

    public NodeConnection? Connection { get; private set; }

    public ClientGate Gate => _nodes.Gate;

    public long Now => _clock.Now;

    public void Add(RemoteRequest request)
    {
        request.Owner = this;
        request.Operation.Request = default;
        if (RequestQueue.KindOf(request.Operation) is not { } kind)
        {
            Begin(request, Now);
            return;
        }

        if (!_queues.TryGetValue((request.Tenant, kind), out var queue))
            _queues.Add((request.Tenant, kind), queue = new RequestQueue(this, kind));
        queue.Add(request);
        SendWaiting(queue, Now);
    }

    /// <summary>Moves the requests to another node if their node is gone, or another one serves the group better.</summary>
    public void OnNodesChanged()
    {
        var best = _nodes.Choose(Group, Connection);
        if (best == Connection)
            return;
        Connection = best;
        _changedAt = Now;
        _sessions.ForEach(static session => session.OnConnectionChanged());
        OnTick();
    }

    /// <summary>Ends the requests that are past their deadline, and sends those that wait.</summary>
    public void OnTick()
    {
        var now = Now;
        for (var place = _requests.First; place is not null;)
        {
            var request = place.Value;
            place = place.Next;
            var call = request.Operation as NodeCall;
            if (request.SentOn is { } former && former != Connection && ShouldLeave(former, call, now))
                request.Withdraw();
            if (call is not null && request is { SentOn: null, MayHaveEffect: true })
                Abandon(request, new(RefusalKind.NoLeader, "its node was lost"));
            // The node limits each step of an administrative call, and a move can take any time.
            else if (request.IsExpired(now) && (call?.Type != RequestType.Directory || request.SentOn is null))
                Expire(request);
            else if (request.SentOn is null)
                TrySend(request, now);
        }

        foreach (var session in _sessions)
            session.OnTick(now);
        foreach (var (key, queue) in _queues)
        {
            queue.OnTick(now);
            SendWaiting(queue, now);
            if (queue.IsUnused)
                _queues.Remove(key);
        }
    }

    public void OnAnswer(RemoteRequest request, in AnswerFrame answer)
    {
        var queue = request.Queue;
        var now = Now;
        if (answer.Status == OperationStatus.Completed)
            queue?.Window.OnAnswer(request.Operation.Command.Length, answer.Body.Length, now - request.SentAt);
        if (queue?.Session is { } session)
            session.OnAnswer(request, answer, now);
        else if (answer.Status != OperationStatus.Deferred || request.Operation is NodeCall { Type: RequestType.Transaction }
            || (request.Operation is Participant { FirstRead: { } first } && first.IsRefusedAs(RefusalKind.Quota)))
            Gate.End(request, answer);
        else
            request.MayHaveEffect = false;
        if (queue is not null)
            SendWaiting(queue, now);
    }

    public void EndAll(Refusal reason)
    {
        while (_requests.First is { } first)
            Abandon(first.Value, reason);
        _sessions.ForEach(session => session.EndAll(reason));
        foreach (var queue in _queues.Values)
            queue.EndWaiting(reason);
    }

    public void Expire(RemoteRequest request) =>
        Abandon(request, request.Reason is { } reason && Connection is not null ? reason : DescribeSilence());

    /// <summary>Ends a request without an answer.</summary>
    public void Abandon(RemoteRequest request, Refusal reason) =>
        Gate.End(request, request.MayHaveEffect ? OperationStatus.OutcomeUnknown : OperationStatus.Unavailable, reason);

    public Refusal DescribeSilence() => new(_nodes.IsTurnedAway ? RefusalKind.Overloaded : RefusalKind.NoLeader, Connection is { } node
        ? $"the deadline of the request passed, and no leader of group {Group} had answered through the node at {node.Address}"
        : $"the deadline of the request passed, and the client is connected to no node ({_nodes.Describe()})");

    /// <summary>A call stays with its node, which has its result. A transaction also leaves a node that has missed the group's new leader.</summary>
    private bool ShouldLeave(NodeConnection former, NodeCall? call, long now) => call is null || !former.IsReady
        || (call.Type == RequestType.Transaction && now - _changedAt >= ReportTime && former.RankFor(Group).Term < Connection?.RankFor(Group).Term);

    private void SendWaiting(RequestQueue queue, long now)
    {
        if (queue.Kind is not (TrafficKind.Write or TrafficKind.Renewal))
        {
            while (queue.FindNext(now) is { } request)
            {
                queue.Begin(request);
                Begin(request, now);
            }
        }
        else if (queue.FindNext(now) is not null)
        {
            var session = ChooseSession(queue);
            session.Enlist(queue);
            session.SendWaiting(now);
        }
    }

    /// <summary>Queues share a session until one of them fills it or makes it recover. The others then leave it.</summary>
    private SessionWrites ChooseSession(RequestQueue queue)
    {
        if (queue.Session is { } own && (queue.Window.Count > 0 || own.IsQuiet))
            return own;
        if (_sessions.Find(static session => session.IsQuiet) is { } quiet)
            return quiet;
        if (_sessions.Count == MaxSessions)
            return queue.Session is { HasRoom: true } ? queue.Session : _sessions.Find(static s => s.HasRoom) ?? queue.Session ?? _sessions[^1];
        _sessions.Add(new SessionWrites(this));
        return _sessions[^1];
    }

    private void Begin(RemoteRequest request, long now)
    {
        _requests.AddLast(request.Place);
        TrySend(request, now);
    }

    private void TrySend(RemoteRequest request, long now)
    {
        var operation = request.Operation;
        if (Connection is not { } node || !node.HasRoom(isLight: true) || now < operation.NotBefore)
            return;
        request.MayHaveEffect = operation is { Kind: OperationKind.Write } and not NodeCall { Type: RequestType.Transaction };
        node.Send(request, operation.Command.Span, now);
    }
}
