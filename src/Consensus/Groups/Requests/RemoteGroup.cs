using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Peers;
using RaftKv.Consensus.Groups.Status;
using RaftKv.Consensus.Groups.Turns;
using RaftKv.Consensus.Raft;
using RaftKv.Engine;

namespace RaftKv.Consensus.Groups.Requests;

/// <summary>
/// A group without a replica on this node. Requests of this node's callers go to the group's leader. Used by the
/// shard's thread only.
/// </summary>
/// <remarks>
/// Nodes with a replica report the leader by hints (<see cref="LeaderHint"/>): a new leader sends one to each node, and
/// this node requests hints while it knows no leader.
/// Invariant: a write takes effect once and a read is linearizable, whichever node leads, and also if this node gains
/// or loses its replica meanwhile. Writes keep their identity (<see cref="ClientWrites"/>). A leader serves a read
/// under a read index or a lease that it got after the read had arrived (GroupTests).
/// </remarks>
internal sealed class RemoteGroup : IGroupAccess
{
    /// <summary>
    /// Maximum number of reads that are forwarded at once. Further reads wait here. Reads that wait at the leader do not count
    /// (<see cref="ForwardAnswer.Waiting"/>): others must not wait behind them.
    /// </summary>
    private const int MaxReads = 256;

    /// <summary>The same for reads that wait for a change of keys, which must not keep other reads waiting.</summary>
    private const int MaxWatches = 64;

    /// <summary>Nanoseconds between two requests for hints.</summary>
    private const long HintInterval = 20_000_000;

    /// <summary>Nanoseconds without an answer after which this node requests hints about another leader.</summary>
    private const long SilenceTimeout = 500_000_000;

    /// <summary>
    /// Nanoseconds for which a reported log time is used. The leader's log time follows the wall clocks by up to 1 %,
    /// and this node's copy does not. Within this time they differ by less than
    /// <see cref="GroupTime.LargestIgnoredLead"/>, so dates stay correct.
    /// </summary>
    private const long LogTimeValidFor = 60_000_000_000;

    /// <summary>Nanoseconds without forwarding after a node has declined a read: it would decline the next one as well.</summary>
    private const long DeclinedPause = 5_000_000;

    private readonly ShardContext _context;
    private readonly ForwardedReads _reads;

    // Reads that are not forwarded yet. Watches have a list of their own.
    private readonly LinkedList<Operation> _waiting = new();
    private readonly LinkedList<Operation> _waitingWatches = new();
    private readonly List<Operation> _returned = [];
    private int _readWindow = MaxReads;
    private long _heardAt;
    private long _requestHintsAt = long.MinValue;
    private long _readNotBefore = long.MinValue;

    /// <param name="writes">Writes under way of the replica that this node had until now; null if it had none.</param>
    /// <param name="leaderCache">The leader as that replica knew it; null if it had none.</param>
    public RemoteGroup(ShardContext context, uint group, ClientWrites? writes = null, LeaderCache? leaderCache = null)
    {
        (_context, Group) = (context, group);
        Writes = writes ?? new ClientWrites(this);
        Writes.AttachTo(this);
        _reads = new ForwardedReads(this);
        View = new GroupView(group, null);
        LeaderCache = leaderCache ?? new LeaderCache();
        Publish();
    }

    public uint Group { get; }

    public ulong Node => _context.Configuration.Self;

    /// <summary>The leader, as other nodes report it.</summary>
    public LeaderCache LeaderCache { get; }

    public ulong Leader => LeaderCache.Leader;

    public ulong ForwardTarget => LeaderCache.FindForwardTarget(IsConnected);

    /// <summary>See <see cref="LogClock.Offset"/>.</summary>
    public long LogTimeOffset => LeaderCache.LogTimeOffset;

    public long? WallLead => _context.WallClocks.LeadOver(LogTimeOffset);

    public long Now => _context.Now;

    public NodeConfiguration Configuration => _context.Configuration;

    public TenantWeights Weights => _context.Host.Weights;

    public PeerOutbox Outbox => _context.Outbox;

    public ClientWrites Writes { get; }

    /// <summary>The state that other threads can read.</summary>
    public GroupView View { get; }

    /// <summary>True if any request of a caller is outstanding.</summary>
    public bool HasRequests => Writes.Outstanding > 0 || _waiting.Count > 0 || _waitingWatches.Count > 0 || _reads.HasReads;

    public int FeatureLevel => _context.Host.FeatureLevel;

    public bool IsConnected(ulong peer) => _context.IsConnected(peer);

    public void EnqueueRequest(Operation operation)
    {
        // A peer forwarded this write while this node had a replica. It must keep the identity that the peer gave it,
        // so it is returned to the peer.
        if (operation is PeerWrite write)
        {
            Sometimes.Reached(Sometimes.PeerWriteWithoutReplica);
            Outbox.AddWriteAnswer(write.Peer, Group, write.Number, ForwardAnswer.Declined, []);
            write.Complete(OperationStatus.Unavailable, null);
            return;
        }

        if (!HasRequests)
            _heardAt = Now;
        if (operation.Kind == OperationKind.ChangeReplicas)
        {
            operation.Complete(OperationStatus.Unavailable,
                new(RefusalKind.NoLeader, $"{_context.Members.NameOf(Leader)} leads group {Group}, not this node"));
            return;
        }

        if (operation.Kind == OperationKind.Write)
            Writes.EnqueueWrite(operation);
        else
            QueueOf(operation).AddLast(operation.ListNode);
        SendWaiting();
    }

    /// <summary>Sends waiting requests to the leader, as far as one is known.</summary>
    public void SendWaiting()
    {
        if (ForwardTarget == 0 || (HasRequests && Now - _heardAt > Configuration.OverdueAfter(SilenceTimeout)))
            RequestHints();
        if (ForwardTarget == 0)
            return;
        Writes.SendWaiting();
        // Reads need the log time, from which remaining times to live are computed.
        if (LogTimeOffset == LogClock.Unknown)
            RequestHints();
        if (Now < _readNotBefore || LogTimeOffset == LogClock.Unknown)
            return;
        while (_reads.Count - _reads.Watches - _reads.Held < _readWindow && _waiting.First is { } first)
            ForwardRead(first);
        while (_reads.Watches < MaxWatches && _waitingWatches.First is { } first)
            ForwardRead(first);
    }

    /// <summary>A node has answered a forwarded request or sent a hint.</summary>
    public void OnAnswer(ulong peer, ulong request, ForwardAnswer answer, ReadOnlySpan<byte> result)
    {
        // Only an answer of the leader or its relay shows that the connection works.
        if (peer == ForwardTarget)
            _heardAt = Now;
        // First, because OnHint below may requeue all writes that were sent to another leader. A declined write would
        // count as unanswered then, with an unknown outcome.
        Writes.OnAnswer(request, answer, result);
        if (answer is ForwardAnswer.Declined or ForwardAnswer.Lost)
        {
            if (answer == ForwardAnswer.Declined && LeaderHint.TryRead(result, out var hint))
                OnHint(peer, hint);
            else
                LeaderCache.Forget(peer);
        }

        if (!_reads.OnAnswer(request, answer, result, out var declined))
        {
            SendWaiting();
            return;
        }

        if (declined is null)
        {
            _readWindow = Math.Min(_readWindow + 1, MaxReads);
        }
        else if (declined.IsHeld)
        {
            // It has waited at the leader, and the leader lets no read wait for long.
            QueueOf(declined).AddLast(declined.ListNode);
        }
        else
        {
            // The leader is overloaded, or its answers do not fit into the outbox.
            QueueOf(declined).AddFirst(declined.ListNode);
            _readWindow = Math.Max(_readWindow / 2, 1);
            _readNotBefore = Now + DeclinedPause;
        }

        SendWaiting();
    }

    public void OnPeerConnected(ulong peer)
    {
        _requestHintsAt = long.MinValue;
        // Requests that were sent to a relay are sent again to the leader. Otherwise later writes, which go there
        // directly, would overtake them.
        if (peer != Leader)
            return;
        OnLeaderChanged();
        SendWaiting();
    }

    /// <summary>A connection broke: requests that were sent over it go to the next leader.</summary>
    public void OnPeerDisconnected(ulong peer)
    {
        if (peer != Leader && peer != LeaderCache.Relay)
            return;
        LeaderCache.Forget(peer);
        OnLeaderChanged();
        SendWaiting();
    }

    /// <summary>Completes requests with an expired deadline, and sends the remaining ones again.</summary>
    public void Sweep()
    {
        Writes.Expire(Now);
        _reads.Expire(Now);
        Expire(_waiting);
        Expire(_waitingWatches);
        _reads.ResendOverdue(Now);
        SendWaiting();
    }

    /// <summary>Asks for the leader and the log time if either is unknown or too old.</summary>
    public void Tick()
    {
        if (Leader == 0 || LogTimeOffset == LogClock.Unknown || Now - LeaderCache.LogTimeHeardAt > LogTimeValidFor)
            RequestHints();
    }

    /// <inheritdoc cref="ForwardedReads.EndWatches"/>
    public void EndWatches() => _reads.EndWatches();

    /// <summary>Removes and returns all waiting reads.</summary>
    public IReadOnlyList<Operation> TakeReads()
    {
        var reads = new List<Operation>();
        _reads.TakeAll(reads);
        reads.AddRange(_waiting);
        reads.AddRange(_waitingWatches);
        _waiting.Clear();
        _waitingWatches.Clear();
        return reads;
    }

    /// <summary>The group was removed, so its partitions have moved. Requests without an effect here go to their new groups.</summary>
    public void OnGroupRemoved()
    {
        Writes.OnGroupRemoved();
        foreach (var operation in TakeReads())
            operation.CompleteWithoutGroup();
    }

    /// <summary>The node stops.</summary>
    public void EndAll(Refusal reason)
    {
        Writes.EndAll(reason);
        foreach (var operation in TakeReads())
            operation.Complete(OperationStatus.Unavailable, reason);
    }

    /// <summary>Publishes the state for other threads.</summary>
    public void Publish()
    {
        var voters = _context.Groups.Find(Group)?.Replicas ?? [];
        View.Publish(Leader, new Configuration { Voters = voters }, LeaderCache.Term, 0, 0, long.MinValue, LogTimeOffset, null);
        View.PublishProgress(Leader != 0 && IsConnected(Leader), lag: null);
    }

    private void OnHint(ulong peer, in LeaderHint hint)
    {
        var before = ForwardTarget;
        LeaderCache.Update(peer, hint, Node, Now);
        // While no new leader is known, requests stay with the old one: it still declines them, and a write that was
        // requeued without an answer could get an unknown outcome.
        if (ForwardTarget != before && ForwardTarget != 0)
            OnLeaderChanged();
        else
            Publish();
    }

    /// <summary>Requests that were sent to another node are sent again.</summary>
    private void OnLeaderChanged()
    {
        Writes.RequeueUnlessSentTo(ForwardTarget);
        RequeueReadsUnlessSentTo(ForwardTarget);
        Publish();
    }

    private LinkedList<Operation> QueueOf(Operation read) => ForwardedReads.IsWatch(read) ? _waitingWatches : _waiting;

    private void ForwardRead(LinkedListNode<Operation> first)
    {
        first.List!.Remove(first);
        if (first.Value.HasRoom(0))
            _reads.Forward(first.Value, Now);
        else
            first.Value.Complete(OperationStatus.Deferred, null);
    }

    private void RequeueReadsUnlessSentTo(ulong leader)
    {
        _reads.TakeUnlessSentTo(leader, _returned);
        for (var i = _returned.Count - 1; i >= 0; i--)
            QueueOf(_returned[i]).AddFirst(_returned[i].ListNode);
        _returned.Clear();
    }

    private void Expire(LinkedList<Operation> waiting)
    {
        for (var entry = waiting.First; entry is not null;)
        {
            var (operation, next) = (entry.Value, entry.Next);
            if (operation.Deadline <= Now)
            {
                waiting.Remove(entry);
                operation.Complete(OperationStatus.Unavailable,
                    new(RefusalKind.NoLeader, $"the read's deadline passed before a leader of group {Group} could be asked"));
            }

            entry = next;
        }
    }

    private void RequestHints()
    {
        if (Now < _requestHintsAt || _context.Groups.Find(Group) is not { } group)
            return;
        _requestHintsAt = Now + HintInterval;
        LeaderHint.RequestFrom(this, group.Replicas.Union(group.Former));
    }
}
