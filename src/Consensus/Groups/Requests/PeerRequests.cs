using System.Diagnostics;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Peers;
using RaftKv.Consensus.Groups.Proposing;
using RaftKv.Consensus.Groups.Turns;
using RaftKv.Consensus.Raft;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;

namespace RaftKv.Consensus.Groups.Requests;

/// <summary>
/// Requests that peers forward to this node because it leads the group, or did. Writes are proposed here and answered
/// when their entry is applied. Reads are served like those of this node's callers. Used by the shard's thread only.
/// </summary>
/// <remarks>
/// Invariant: a request is accepted once. The numbers of a peer's requests ascend on each connection, so a request with
/// a lower number is a copy and is dropped. Otherwise a copy could take effect after the request was declined
/// (ExactlyOnceTests, simulation: Promises).
/// Invariant: before a result is sent to a node without a replica, the node gets the log time at which the result was
/// made. So it never reports more time to live than a key was given (GroupTests, simulation: ExpiryWorkload).
/// Invariant: a request is never relayed in a circle. A replica relays only to a leader that it hears itself, and never
/// to the sender. So each leader that a request is sent to has a later term than the one before
/// (ForwardedOperationTests).
/// Invariant: a peer's writes to a partition are proposed in the order in which its callers made them. On a new connection, and after a
/// write was declined or dropped, no later one is proposed or relayed until the peer sends one that is marked as the first
/// (ForwardedOperationTests, NewLeaderTests, simulation). Urgent writes and marked renewals pass waiting writes (GrowthGateTests).
/// Invariant: the writes of a series, from one such mark to the next, are either all relayed or all proposed here (NewLeaderTests).
/// Invariant: a declined write costs no earlier one its place in a queue, see <see cref="WaitingPeerWrites"/> (UnconfirmedResultTests).
/// Invariant: a write that arrives at a candidate, or before the new leader may propose, waits here. It is declined if the election fails
/// or another node becomes the leader (NewLeaderTests).
/// Invariant: a forwarded read does not wait for writes, and never becomes a log entry (NewLeaderTests).
/// Invariant: a forwarded read that waits here is not served a second time if its sender repeats it
/// (ShardReadTests).
/// </remarks>
internal sealed class PeerRequests(IReplicaAccess replica, HeldWrites held, ShardContext context) : IProposer
{
    /// <summary>Nanoseconds after which a forwarded read is dropped. Its sender sends it again much earlier.</summary>
    private const long ReadDeadline = 2_000_000_000;

    /// <summary>
    /// Maximum time in nanoseconds for which a write waits here for a transaction. A transaction can stay in doubt for
    /// hours, and the sender may have given up. If not, it sends the write again.
    /// </summary>
    private const long LongestWait = 5_000_000_000;

    /// <summary>
    /// Maximum number of forwarded reads that wait here, beside those that wait for a transaction. Further ones are declined, and their
    /// senders repeat them.
    /// </summary>
    private const int MaxReads = 1024;

    private readonly RaftCore _core = replica.Core;
    private readonly StateMachine _machine = replica.Machine;
    private readonly Proposals _proposals = replica.Proposals!;
    private readonly LegacyPeers _legacy = new(replica.Proposals!.Gate, context);
    private readonly RequestOrigins _origins = replica.Origins;
    private readonly Dictionary<ulong, ulong> _lastNumbers = [];

    // The last term in which each peer got a hint with the leader. A peer that still sends requests here in that term
    // has no connection to the leader.
    private readonly Dictionary<ulong, ulong> _hintedTerms = [];

    // The log time that each peer got last, in milliseconds.
    private readonly Dictionary<ulong, long> _sentLogTimes = [];

    // For each peer, the numbers of the writes that are in order: from the one that it marked as the first, to the first one that was not
    // accepted, exclusive. It sends all others again. A peer without an entry has to mark a write first.
    private readonly Dictionary<ulong, (ulong First, ulong End)> _numbersInOrder = [];

    // For each peer, whether the writes of its series are relayed. No entry before the first write of the series.
    private readonly Dictionary<ulong, bool> _isSeriesRelayed = [];

    // Forwarded reads that are not answered yet, by the number that all copies of a read have.
    private readonly HashSet<(ulong Peer, ulong Number)> _reads = [];

    // True while this node is a candidate, or leads and has not applied the first entry of its term. A halted
    // group never applies it, and accepts only the command that resolves the halt.
    private bool _isTermStarting;

    /// <summary>Memory of the forwarded writes that wait here: for their turn, for a transaction, or for the leader if they are relayed.</summary>
    public long WaitingBytes { get; private set; }

    public WaitingPeerWrites Waiting { get; } = new();

    /// <summary>Number of the node that leads the group, as this node's replica knows it; 0 if unknown.</summary>
    private ulong Leader => ReplicaId.NodeOf(_core.LeaderId);

    private bool MustAwaitTerm => _isTermStarting && (_core.Role == RaftRole.Candidate || held.IsAwaitingTerm);

    /// <summary>Number of forwarded reads that are not answered yet and have not waited for a transaction.</summary>
    public int PendingReads { get; set; }

    /// <summary>A peer has connected, perhaps after a restart. Nothing more arrives over the previous connection.</summary>
    public void OnPeerConnected(ulong peer)
    {
        _lastNumbers.Remove(peer);
        _sentLogTimes.Remove(peer);
        _hintedTerms.Remove(peer);
        _legacy.OnPeerConnected(peer);
        // 1. The peer loses the connection with write 1. 2. One of its shards has not noticed, and sends write 2 over the
        // new connection. 3. It then sends both again. Write 2 must not be accepted before write 1.
        _numbersInOrder.Remove(peer);
        _reads.RemoveWhere(read => read.Peer == peer);
    }

    /// <summary>The inbox has dropped requests of a peer. Its later writes must not overtake them.</summary>
    public void OnRequestsDropped(ulong peer)
    {
        if (_legacy.Contains(peer))
            Interrupt(peer, _lastNumbers.GetValueOrDefault(peer) + 1);
        else
            _numbersInOrder.Remove(peer);
    }

    /// <summary>Handles a request that a peer has forwarded to this node as the leader.</summary>
    /// <param name="trace">The span of the request; default if it is not traced.</param>
    public void OnForwarded(ulong peer, ulong request, byte flags, ReadOnlySpan<byte> command, in ActivityContext trace = default)
    {
        if (request <= _lastNumbers.GetValueOrDefault(peer))
            return;
        _lastNumbers[peer] = request;
        _origins.CountForwarded(peer);
        var skipsQueue = (flags & ForwardCodec.SkipsQueue) != 0;
        if ((flags & ForwardCodec.IsFirst) != 0)
            OnMarkedFirst(peer, request);
        // A node without a replica asks the followers when the leader does not answer.
        replica.WakeForRequest();
        var canRelay = !command.IsEmpty && CanRelay(peer, request, command);
        if (command.IsEmpty)
            Decline(peer, request);
        else if (!TryJoinSeries(peer, command, canRelay))
            DeclineWrite(peer, request, command);
        else if (canRelay)
            Relay(peer, request, command, skipsQueue, trace);
        else if (command.Length >= CommandEnvelope.Size && IsRead(command))
            ServeRead(peer, request, command);
        else if (!CanAccept(peer, request, command))
            DeclineWrite(peer, request, command);
        else if (!MustAwaitTerm
            && _proposals.AdmitToQueue(command, WriteOrigin.Peer, context.ResultBuffer) is not Admission.Propose and var admission)
            Reject(peer, request, command, admission);
        else if (!Waiting.TryTakePlace(peer, request, command))
            ProposeInTurn(peer, request, command, skipsQueue, trace);
    }

    public void OnWaitBegun(ulong peer, Operation write)
    {
        WaitingBytes += write.Command.Capacity;
        _legacy.OnWaitBegun(peer, write);
    }

    public void OnWaitEnded(Operation write)
    {
        WaitingBytes -= write.Command.Capacity;
        _legacy.OnWaitEnded(write);
    }

    /// <summary>Sends a hint to all members, see <see cref="SendHint"/>.</summary>
    public void SendHintToAll()
    {
        foreach (var member in context.Members.Members)
            SendHint(member.Number);
    }

    /// <summary>
    /// Sends the leader and the log time to a node without a replica, which gets no Raft messages of this group.
    /// </summary>
    public void SendHint(ulong peer)
    {
        if (context.IsConnected(peer) && _core.Configuration.MemberOn(peer) == 0)
            Decline(peer, 0);
    }

    /// <summary>Call when this node's role has changed, or it has applied entries.</summary>
    public void UpdateTerm()
    {
        var wasBeginning = _isTermStarting;
        _isTermStarting = _core.Role is RaftRole.Leader or RaftRole.Candidate && _machine.Applied.Term != _core.Term && !replica.IsHalted;
        if (!wasBeginning || _isTermStarting)
            return;
        held.RetryForwarded();
        // At its election the leader may not have known the log time, which nodes without a replica need for times to live.
        if (_core.Role == RaftRole.Leader)
            SendHintToAll();
    }

    /// <summary>Proposes a write that was held, or declines it if it is overdue.</summary>
    public void Resume(PeerWrite write)
    {
        if (write.Deadline > context.Now)
        {
            write.Flow!.Begin(write.Cost, CommandCost.OfAnySize(write.Command.Span, _machine.State), write.Command.Length);
            Propose(write);
        }
        else
        {
            DeclineWrite(write.Peer, write.Number, write.Command.Span);
            write.Release();
        }
    }

    /// <summary>Proposes a write that has waited for its turn or its keys.</summary>
    public void Propose(PeerWrite write)
    {
        if (held.MustDelay(write.Command.Span) || !TryProceed(write))
            held.Delay(write);
    }

    /// <summary>
    /// Proposes, holds or rejects a write that has waited; false if it has to wait for memory. Declines it if its session would refuse it as
    /// forgotten: the peer gives it another number.
    /// </summary>
    public bool TryProceed(PeerWrite write)
    {
        if (write.Deadline <= context.Now || _machine.IsForgottenSoon(write.Command.Span))
        {
            write.Flow!.End(write.Cost);
            DeclineWrite(write.Peer, write.Number, write.Command.Span);
        }
        else if (!TryProceed(
            write.Peer, write.Number, write.Command.Span, write.Flow!, write.Cost, write.WaitsSince, write.SkipsFairQueue, write.Trace))
        {
            return false;
        }

        write.Release();
        return true;
    }

    /// <summary>True if a waiting write will be declined, or needs only a short entry to get the answer of its session.</summary>
    public bool IsObsolete(PeerWrite write) =>
        !IsInOrder(write.Peer, write.Number, write.Command.Span)
        || (write.Command.Length < CommandCost.LongBytes && _machine.IsAnsweredBySession(write.Command.Span));

    /// <summary>Sends the result of a request to its peer.</summary>
    public void AnswerCompleted(ulong peer, ulong request, ReadOnlySpan<byte> result, bool isWrite = false)
    {
        // Entries are stamped in whole milliseconds, so one hint for each millisecond is enough.
        if (_core.Role == RaftRole.Leader && replica.LogTime is var time && _sentLogTimes.GetValueOrDefault(peer) != time)
        {
            _sentLogTimes[peer] = time;
            SendHint(peer);
        }

        Answer(peer, request, ForwardAnswer.Done, result, isWrite);
    }

    /// <summary>A forwarded read has ended. A copy of it that arrives later is served again.</summary>
    public void OnReadEnded(ulong peer, ulong number) => _reads.Remove((peer, number));

    public void OnRelayed(RelayedWrite write)
    {
        // After a single attempt, the peer takes these refusals as proof that the write had no effect. It does not know this node's attempts.
        var isInconclusive = write.Attempts > 1 && write.Result.Span is [(byte)ResultStatus.UnknownSession or (byte)ResultStatus.Conflict, ..];
        if (write.Status == OperationStatus.Completed && !isInconclusive)
            AnswerCompleted(write.Peer, write.Number, write.Result.Span, isWrite: true);
        else if (write.Status == OperationStatus.Unavailable)
            DeclineWrite(write.Peer, write.Number, write.Command.Span);
        else
            AnswerLost(write.Peer, write.Number);
    }

    void IProposer.OnApplied(in ProposalTag tag, ReadOnlySpan<byte> result)
    {
        ((PartitionFlow)tag.Subject!).End(tag.Cost);
        AnswerCompleted(tag.Peer, tag.Number, result, isWrite: true);
    }

    void IProposer.OnLost(in ProposalTag tag)
    {
        ((PartitionFlow)tag.Subject!).End(tag.Cost);
        AnswerLost(tag.Peer, tag.Number);
    }

    private void AnswerLost(ulong peer, ulong request)
    {
        // The command is no longer known here. If it was not an ordered write, the peer's other writes are delayed unnecessarily.
        Interrupt(peer, request);
        Answer(peer, request, ForwardAnswer.Lost, [], isWrite: true);
    }

    /// <summary>True if this node reaches the leader and the sender of the request does not.</summary>
    private bool CanRelay(ulong peer, ulong request, ReadOnlySpan<byte> command) =>
        _core.Role != RaftRole.Leader && Leader is not 0 and var leader && leader != peer
        && CanAnswer(peer, command) && context.IsConnected(leader) && _hintedTerms.GetValueOrDefault(peer) == _core.Term
        && command.Length >= CommandEnvelope.Size && IsInOrder(peer, request, command);

    /// <summary>False if a write would wait in another queue than the earlier writes of its series, and so could overtake them.</summary>
    /// <remarks>
    /// 1. This node relays write 1, which waits among its own writes. 2. The leader fails, and this node becomes a candidate. 3. Write 2
    /// arrives. If it waited in <see cref="HeldWrites"/>, it would be proposed first.
    /// </remarks>
    private bool TryJoinSeries(ulong peer, ReadOnlySpan<byte> command, bool isRelayed)
    {
        if (command.Length < CommandEnvelope.Size || IsRead(command) || !CommandEnvelope.Kind(command).IsOrdered())
            return true;
        return _isSeriesRelayed.TryAdd(peer, isRelayed) || _isSeriesRelayed[peer] == isRelayed;
    }

    private void Relay(ulong peer, ulong request, ReadOnlySpan<byte> command, bool skipsQueue, in ActivityContext trace)
    {
        Sometimes.Reached(Sometimes.RequestRelayed);
        // A follower serves reads from its own replica, under a read index of the leader.
        if (IsRead(command))
        {
            EnqueueRead(peer, request, command);
            return;
        }

        var wait = IsVote(command) ? Math.Min(LongestWait, PrepareTransactionCommand.TimeoutOf(command) * 1_000_000L) : LongestWait;
        var write = new RelayedWrite(this, replica.Group, peer, request, command, skipsQueue) { Deadline = context.Now + wait, Trace = trace };
        context.Inbox.Post(write);
    }

    private void ProposeInTurn(ulong peer, ulong request, ReadOnlySpan<byte> command, bool skipsQueue, in ActivityContext trace)
    {
        var hasTurn = context.Queue.TryAdmitForwarded(replica.Group, command, out var flow, out var cost) || skipsQueue;
        if (hasTurn && !held.MustDelay(command) && TryProceed(peer, request, command, flow, cost, context.Now, skipsQueue, trace))
            return;
        var write = new PeerWrite(this, replica.Group, peer, request, command, context.Now, skipsQueue) { Trace = trace, Flow = flow, Cost = cost };
        if (hasTurn)
            held.Delay(write);
        else
            context.Queue.Enqueue(flow, write);
    }

    private bool TryProceed(
        ulong peer, ulong request, ReadOnlySpan<byte> command, PartitionFlow flow, long cost, long since, bool skipsQueue, in ActivityContext trace)
    {
        var admission = !CanAccept(peer, request, command) ? Admission.Wait
            : MustAwaitTerm ? Admission.Hold
            : _proposals.Admit(command, WriteOrigin.Peer, since, context.ResultBuffer);
        if (admission == Admission.Propose && _proposals.TryPropose(command, this, new ProposalTag(flow, request, peer, cost), trace))
            return true;
        if (admission == Admission.Propose && _proposals.LackedMemory)
            return false;
        flow.End(cost);
        // A new leader may propose within milliseconds, and a declined write would take longer to come back.
        if (admission == Admission.Hold || (admission == Admission.Propose && _isTermStarting))
        {
            var write = new PeerWrite(this, replica.Group, peer, request, command, since, skipsQueue) { Trace = trace };
            (write.Flow, write.Cost) = (flow, cost);
            if (write.Deadline == long.MaxValue)
                write.Deadline = since + LongestWait;
            held.Add(write, awaitsTerm: MustAwaitTerm || admission == Admission.Propose);
        }
        else
        {
            Reject(peer, request, command, admission);
        }

        return true;
    }

    /// <summary>Sends the result of a refused write. Any other write is declined, so that it waits on the peer.</summary>
    private void Reject(ulong peer, ulong request, ReadOnlySpan<byte> command, Admission admission)
    {
        if (admission == Admission.Refuse)
            Answer(peer, request, ForwardAnswer.Done, context.ResultBuffer.Span, isWrite: true);
        else
            DeclineWrite(peer, request, command);
    }

    /// <summary>True if a write has a valid length, can be answered, and is in its peer's order.</summary>
    private bool CanAccept(ulong peer, ulong request, ReadOnlySpan<byte> command) =>
        command.Length >= CommandEnvelope.Size && command.Length <= context.Outbox.LargestCommand && CanAnswer(peer, command)
        && IsInOrder(peer, request, command);

    /// <summary>False while earlier answers wait for room. Internal commands have short results, and other requests may wait for them.</summary>
    private bool CanAnswer(ulong peer, ReadOnlySpan<byte> command) =>
        !context.Outbox.HasWaitingAnswersFor(peer) || CommandEnvelope.Kind(command).IsInternal();

    /// <summary>False if the peer sends the write again, or an earlier one that has to come before it.</summary>
    public bool IsInOrder(ulong peer, ulong request, ReadOnlySpan<byte> command) =>
        !CommandEnvelope.Kind(command).IsOrdered() || IsInOrder(peer, request);

    private bool IsInOrder(ulong peer, ulong request) =>
        _numbersInOrder.TryGetValue(peer, out var numbers) && request >= numbers.First && request < numbers.End;

    private void OnMarkedFirst(ulong peer, ulong request)
    {
        switch (_legacy.OnMarkedFirst(peer, _numbersInOrder.TryGetValue(peer, out var numbers) ? numbers.End : null))
        {
            case MarkEffect.BeginsSeries:
                _numbersInOrder[peer] = (request, ulong.MaxValue);
                _isSeriesRelayed.Remove(peer);
                Waiting.BeginSeries(peer, request);
                break;
            case MarkEffect.ContinuesSeries:
                _numbersInOrder[peer] = (numbers.First, ulong.MaxValue);
                break;
        }
    }

    /// <summary>A write was not accepted: the later ones of the peer are declined, too, until it marks one as the first.</summary>
    private void Interrupt(ulong peer, ulong request)
    {
        if (!IsInOrder(peer, request))
            return;
        var (first, end) = _numbersInOrder[peer];
        if (end != ulong.MaxValue)
            _legacy.OnEarlierWriteDeclined(peer);
        _numbersInOrder[peer] = (first, request);
    }

    private static bool IsVote(ReadOnlySpan<byte> command) => CommandEnvelope.Kind(command) == CommandKind.PrepareTransaction;

    /// <summary>A batch that contains writes has a session. A linked read is handled like a write.</summary>
    public static bool IsRead(ReadOnlySpan<byte> command) =>
        CommandEnvelope.Kind(command) is var kind && (kind.IsReadOnly() || (kind == CommandKind.Batch && CommandEnvelope.Session(command) == 0))
        && !CommandLink.IsIn(command);

    // Only the leader serves forwarded reads. Otherwise two replicas could send a read back and forth.
    private void ServeRead(ulong peer, ulong request, ReadOnlySpan<byte> command)
    {
        if (_core.Role != RaftRole.Leader)
            Decline(peer, request);
        else
            EnqueueRead(peer, request, command);
    }

    private void EnqueueRead(ulong peer, ulong request, ReadOnlySpan<byte> command)
    {
        // Earlier versions do not number their reads.
        var number = CommandEnvelope.Sequence(command);
        if (number != 0 && _reads.Contains((peer, number)))
            return;
        if (!replica.CanServePeerReads || PendingReads >= MaxReads)
        {
            Decline(peer, request);
            return;
        }

        _reads.Add((peer, number));
        var deadline = context.Now + context.Configuration.OverdueAfter(ReadDeadline);
        replica.Reads.EnqueueRead(new PeerRead(this, context, replica.Group, peer, request, command) { Deadline = deadline });
    }

    private void DeclineWrite(ulong peer, ulong request, ReadOnlySpan<byte> command)
    {
        if (command.Length >= CommandEnvelope.Size && CommandEnvelope.Kind(command).IsOrdered())
            Interrupt(peer, request);
        var canExplain = _core.Role == RaftRole.Leader && command.Length >= CommandEnvelope.Size && replica.FeatureLevel >= LeaderHint.ObstacleLevel;
        Decline(peer, request, isWrite: true, canExplain ? replica.RefusalOf(command) : null);
    }

    /// <summary>Declines a request, which then never takes effect, and sends a hint with the leader.</summary>
    public void Decline(ulong peer, ulong request, bool isWrite = false, Refusal? obstacle = null)
    {
        if (Leader != 0)
            _hintedTerms[peer] = _core.Term;
        Span<byte> hint = stackalloc byte[LeaderHint.Size + 1];
        var offset = replica.LogTimeOffset;
        var logTime = offset == LogClock.Unknown ? offset : offset + (context.Now / 1000);
        var length = new LeaderHint(Leader, _core.Term, logTime) { Obstacle = obstacle?.Kind ?? RefusalKind.Other }.Write(hint);
        Answer(peer, request, ForwardAnswer.Declined, hint[..length], isWrite);
    }

    private void Answer(ulong peer, ulong request, ForwardAnswer answer, ReadOnlySpan<byte> result, bool isWrite = false)
    {
        if (isWrite)
            context.Outbox.AddWriteAnswer(peer, replica.Group, request, answer, result);
        else
            context.Outbox.AddAnswer(peer, replica.Group, request, answer, result);
    }
}
