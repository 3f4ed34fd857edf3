using System.Buffers.Binary;
using System.Diagnostics;
using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Consensus.Transport;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;

namespace RaftKv.Consensus.Groups.Peers;

/// <summary>Kinds of frames between nodes. The first byte of a frame's payload. Numbers never change.</summary>
internal enum FrameKind : byte
{
    /// <summary>Raft messages of any groups.</summary>
    Raft = 0,

    /// <summary>Requests that a node forwards to the leader.</summary>
    Forward = 1,

    /// <summary>Answers to forwarded requests.</summary>
    ForwardAnswer = 2,

    /// <summary>
    /// Clock report, one item for group 0: wall clock in milliseconds since the Unix epoch (8), version of the group
    /// map that the sender uses (8). From feature level 4 on, a <see cref="Engine.Budgets.MemoryShortage"/> follows if the sender has one.
    /// </summary>
    Clock = 3,

    /// <summary>
    /// Channel message to all nodes, one item for group 0: tenant with its id (length 1, text), channel (length 4,
    /// bytes), message.
    /// </summary>
    Broadcast = 4,

    /// <summary>Question to a node of feature level 3 or later, an item for group 0: id (8), bytes for the node's host.</summary>
    Question = 5,

    /// <summary>Answer to a question, an item for group 0: id of the question (8), bytes of the node's host.</summary>
    QuestionAnswer = 6,
}

/// <summary>
/// Collects the messages of a shard's turn: one frame for each peer and kind, with the items of all groups. When a
/// frame is full, another one follows. Raft messages overtake all other frames and large Raft messages: on a slow link
/// a value of 16 MiB takes seconds, and the leader must not be replaced meanwhile.
/// </summary>
/// <remarks>
/// Invariant: no frame is longer than the transport accepts (OutboxTests).
/// Invariant: small Raft messages overtake large ones and all other frames to the same node (OutboxTests).
/// Invariant: a full queue drops large Raft messages, which Raft repeats, before requests and answers, whose callers
/// wait for them. If it drops a request nevertheless, it drops all later ones, and <see cref="TakeLost"/> reports the
/// node (OutboxTests).
/// Invariant: the result of a write is not dropped because the queue is full (OutboxTests).
/// </remarks>
internal sealed partial class PeerOutbox
{
    /// <summary>
    /// Upper limit of the bytes beside the command in a forwarded request, and in an append message with a single
    /// entry.
    /// </summary>
    private const int CommandOverhead = 256;

    /// <summary>A frame of this length gets no further items. A turn with many large entries then sends several frames.</summary>
    private const int FullBytes = 1 << 20;

    private const int BulkRaft = (int)FrameKind.QuestionAnswer + 1;

    /// <summary>
    /// Answers up to this length are collected even if the transport's queue is full, because leaving out their results would save
    /// little.
    /// </summary>
    private const int SmallAnswer = 4096;

    /// <summary>
    /// Eighths of the transport's queue that stay free: after large Raft messages for requests and answers, and after requests and
    /// the long results of reads for the answers to writes.
    /// </summary>
    private const int FreeAfterRaft = 2, FreeAfterRequests = 1;

    private readonly ITransport _transport;
    private readonly ILogger _logger;
    private readonly List<PeerFrames> _peers = [];
    private readonly List<ulong> _lost = [];

    public PeerOutbox(ITransport transport, ILogger logger) => (_transport, _logger) = (transport, logger);

    /// <summary>Longest command that can be forwarded and replicated. Longer ones are refused.</summary>
    public int LargestCommand => LargestCommandIn(_transport.MaxFrameBytes);

    /// <summary>True if answers wait for a later <see cref="Flush"/>.</summary>
    public bool HasWaitingAnswers { get; private set; }

    /// <summary>Bytes of the answers that wait.</summary>
    public long WaitingBytes => HasWaitingAnswers ? _peers.Sum(static peer => peer.WaitingAnswers.Sum(static frame => (long)frame.Length)) : 0;

    /// <summary>Returns the longest command that fits into frames of a size.</summary>
    public static int LargestCommandIn(int maxFrameBytes) => maxFrameBytes - CommandOverhead;

    public void Add(uint group, Message message)
    {
        var peer = ReplicaId.NodeOf(message.To);
        var isBulk = message is SnapshotChunk or AppendEntries { IsBulk: true };
        if (isBulk)
            Sometimes.Reached(Sometimes.BulkMessage);
        var frame = Frame(peer, FrameKind.Raft, isBulk);
        var start = frame.Length;
        MessageCodec.Write(frame, group, message);
        MoveIfTooLong(peer, FrameKind.Raft, frame, start, isBulk);
    }

    /// <summary>True if a request of this length can be sent to a node now. One always fits into an empty queue.</summary>
    public bool HasRoomForRequest(ulong peer, int length) => HasRoom(peer, Peer(peer).Collected, length, FreeAfterRequests);

    /// <summary>Forwards a request to the leader.</summary>
    /// <param name="peer">The node of the leader.</param>
    /// <param name="isFirst">True if no earlier write of this node is unanswered: see <c>PeerRequests</c>.</param>
    /// <param name="trace">The span of the request; default if it is not traced. Needs <see cref="ForwardCodec.TraceLevel"/>.</param>
    public void AddForward(
        ulong peer, uint group, ulong request, ReadOnlySpan<byte> command, bool isFirst = false, in ActivityContext trace = default,
        bool skipsQueue = false)
    {
        var frame = Frame(peer, FrameKind.Forward);
        var start = frame.Length;
        ForwardCodec.WriteRequest(frame, group, request, isFirst, command, trace, skipsQueue);
        MoveIfTooLong(peer, FrameKind.Forward, frame, start);
    }

    /// <summary>
    /// Answers a forwarded read. A result without room is left out, and the sender learns that at once
    /// (<see cref="ForwardAnswer.ResultDropped"/>). Long results leave room for the answers to writes.
    /// </summary>
    public void AddAnswer(ulong peer, uint group, ulong request, ForwardAnswer answer, ReadOnlySpan<byte> result)
    {
        var length = ForwardCodec.Overhead + result.Length;
        var leavesRoom = length <= SmallAnswer || HasRoomForRequest(peer, length);
        Collect(peer, group, request, answer, result, leavesRoom && HasRoom(peer, length));
    }

    /// <summary>
    /// Answers a forwarded write. Its result may be the only copy of the data, so it waits here for room. Later answers wait behind it: a
    /// peer that sees a later write declined would repeat this one, and no longer accept its answer.
    /// </summary>
    public void AddWriteAnswer(ulong peer, uint group, ulong request, ForwardAnswer answer, ReadOnlySpan<byte> result)
    {
        var length = ForwardCodec.Overhead + result.Length;
        if (length >= _transport.MaxFrameBytes || (!HasWaitingAnswersFor(peer) && HasRoom(peer, length)))
        {
            Collect(peer, group, request, answer, result, fits: length < _transport.MaxFrameBytes);
            Peer(peer).HasCollectedWriteAnswer = true;
            return;
        }

        var frame = NewFrame(FrameKind.ForwardAnswer);
        ForwardCodec.WriteAnswer(frame, group, request, answer, result);
        Peer(peer).WaitingAnswers.Add(frame);
        HasWaitingAnswers = true;
    }

    /// <summary>True while answers to a peer wait for room. Its further writes must be declined, which limits these answers.</summary>
    public bool HasWaitingAnswersFor(ulong peer) => HasWaitingAnswers && Peer(peer).WaitingAnswers.Count > 0;

    /// <summary>
    /// Reports this node's wall clock (milliseconds since the Unix epoch) and the version of its list of groups.
    /// </summary>
    public void AddClock(ulong peer, long unixMilliseconds, ulong groups, ReadOnlySpan<byte> shortage)
    {
        var frame = Frame(peer, FrameKind.Clock);
        var item = frame.GetSpan(24);
        BinaryPrimitives.WriteUInt32LittleEndian(item, 20 + (uint)shortage.Length);
        BinaryPrimitives.WriteUInt32LittleEndian(item[4..], 0);
        BinaryPrimitives.WriteInt64LittleEndian(item[8..], unixMilliseconds);
        BinaryPrimitives.WriteUInt64LittleEndian(item[16..], groups);
        frame.Advance(24);
        frame.Write(shortage);
    }

    /// <summary>Sends a broadcast to a peer, or drops it if there is no room.</summary>
    public void AddBroadcast(ulong peer, ReadOnlySpan<byte> message) => AddForHost(peer, FrameKind.Broadcast, null, message);

    /// <summary>Sends a question to a peer, or drops it if there is no room.</summary>
    public void AddQuestion(ulong peer, ulong id, ReadOnlySpan<byte> question) => AddForHost(peer, FrameKind.Question, id, question);

    /// <summary>Answers the question of a peer, or drops the answer if there is no room.</summary>
    public void AddQuestionAnswer(ulong peer, ulong id, ReadOnlySpan<byte> answer) => AddForHost(peer, FrameKind.QuestionAnswer, id, answer);

    /// <summary>Sends all collected frames. Frames that the transport cannot send are lost, as on any network.</summary>
    public void Flush()
    {
        HasWaitingAnswers = false;
        foreach (var peer in _peers)
        {
            var kept = 0;
            foreach (var (full, isBulk) in peer.Full)
                SendOrKeep(peer, full, isBulk, ref kept);
            peer.Full.Clear();
            for (var place = 0; place < peer.Open.Length; place++)
            {
                if (peer.Open[place] is not { } frame)
                    continue;
                peer.Open[place] = null;
                if (frame.Length > 1)
                    SendOrKeep(peer, frame, IsBulk(place), ref kept);
                else
                    frame.Return();
            }

            peer.HasCollectedWriteAnswer = false;
            SendWaitingAnswers(peer);
        }
    }

    /// <summary>
    /// Returns the connected nodes whose queue has dropped a request in <see cref="Flush"/>. All their unanswered requests
    /// must be sent again.
    /// </summary>
    public ulong[] TakeLost()
    {
        ulong[] lost = [.. _lost];
        _lost.Clear();
        return lost;
    }

    /// <summary>Forgets a node that has left the cluster. Called between two turns, when no frame is open.</summary>
    public void Forget(ulong peer) => _peers.RemoveAll(p => p.Number == peer);

    private void Collect(ulong peer, uint group, ulong request, ForwardAnswer answer, ReadOnlySpan<byte> result, bool fits)
    {
        if (!fits)
        {
            Sometimes.Reached(Sometimes.ResultDropped);
            answer = ForwardAnswer.ResultDropped;
            result = [];
        }

        var frame = Frame(peer, FrameKind.ForwardAnswer);
        var start = frame.Length;
        ForwardCodec.WriteAnswer(frame, group, request, answer, result);
        MoveIfTooLong(peer, FrameKind.ForwardAnswer, frame, start);
    }

    /// <summary>Other frames can have taken the room of a write's answer since it was added. It then waits before the later answers.</summary>
    private void SendOrKeep(PeerFrames peer, PooledBuffer frame, bool isBulk, ref int kept)
    {
        if (peer.HasCollectedWriteAnswer && (FrameKind)frame.Span[0] == FrameKind.ForwardAnswer && (kept > 0 || MustWait(peer, frame)))
            peer.WaitingAnswers.Insert(kept++, frame);
        else
            Send(peer.Number, frame, isBulk);
    }

    private void SendWaitingAnswers(PeerFrames peer)
    {
        var (waiting, sent) = (peer.WaitingAnswers, 0);
        while (sent < waiting.Count && !MustWait(peer, waiting[sent]))
            Send(peer.Number, waiting[sent++], isBulk: true);
        waiting.RemoveRange(0, sent);
        HasWaitingAnswers |= waiting.Count > 0;
    }

    /// <summary>Without a connection the frame is lost, and the peer repeats its writes.</summary>
    private bool MustWait(PeerFrames peer, PooledBuffer frame) =>
        !HasRoom(peer.Number, 0, FrameHeader.Size + frame.Length, 0) && _transport.IsConnected(peer.Number);

    private void AddForHost(ulong peer, FrameKind kind, ulong? id, ReadOnlySpan<byte> message)
    {
        var headLength = id is null ? 8 : 16;
        if (!HasRoom(peer, headLength + message.Length))
            return;
        var frame = Frame(peer, kind);
        var start = frame.Length;
        var head = frame.GetSpan(headLength);
        BinaryPrimitives.WriteUInt32LittleEndian(head, (uint)(headLength - 4 + message.Length));
        BinaryPrimitives.WriteUInt32LittleEndian(head[4..], 0);
        if (id is not null)
            BinaryPrimitives.WriteUInt64LittleEndian(head[8..], id.Value);
        frame.Advance(headLength);
        frame.Write(message);
        MoveIfTooLong(peer, kind, frame, start);
    }

    private bool HasRoom(ulong peer, int length) =>
        length < _transport.MaxFrameBytes && (length <= SmallAnswer || length <= _transport.FreeBytes(peer) - Peer(peer).Collected);

    private bool HasRoom(ulong peer, long collected, int length, int eighths)
    {
        var (free, queued) = (_transport.FreeBytes(peer), _transport.QueuedBytes(peer));
        return collected + length <= free - ((free + queued) / 8 * eighths) || collected + queued == 0;
    }

    private void Send(ulong peer, PooledBuffer frame, bool isBulk)
    {
        var kind = (FrameKind)frame.Span[0];
        var isOvertaking = kind == FrameKind.Forward && _lost.Contains(peer);
        if (isOvertaking || (kind == FrameKind.Raft && isBulk && !HasRoom(peer, 0, frame.Length, FreeAfterRaft)))
            frame.Return();
        else if (!_transport.Send(peer, frame, isBulk) && kind == FrameKind.Forward && _transport.IsConnected(peer))
            _lost.Add(peer);
    }

    /// <summary>Moves an item into a frame of its own if it has made its frame too long.</summary>
    private void MoveIfTooLong(ulong number, FrameKind kind, PooledBuffer frame, int start, bool isBulk = true)
    {
        if (frame.Length <= _transport.MaxFrameBytes)
            return;
        Sometimes.Reached(Sometimes.FrameSplit);
        var item = frame.Span[start..];
        if (start == 1 || item.Length >= _transport.MaxFrameBytes)
        {
            // The item is lost, as on any network. Commands and results of this length are refused before they get here.
            LogItemTooLong(kind, item.Length, number, _transport.MaxFrameBytes);
            frame.SetLength(start);
            return;
        }

        var peer = Peer(number);
        var next = NewFrame(kind);
        next.Write(item);
        frame.SetLength(start);
        peer.Full.Add((frame, isBulk));
        peer.Open[Place(kind, isBulk)] = next;
    }

    private PooledBuffer Frame(ulong number, FrameKind kind, bool isBulk = true)
    {
        var peer = Peer(number);
        ref var place = ref peer.Open[Place(kind, isBulk)];
        if (place is { } open)
        {
            if (open.Length < FullBytes)
                return open;
            peer.Full.Add((open, isBulk));
        }

        return place = NewFrame(kind);
    }

    // Each kind has one open frame, and large Raft messages have another. All frames except small Raft messages are bulk.
    private static int Place(FrameKind kind, bool isBulk) => kind == FrameKind.Raft && isBulk ? BulkRaft : (int)kind;

    private static bool IsBulk(int place) => place != (int)FrameKind.Raft;

    private static PooledBuffer NewFrame(FrameKind kind)
    {
        var frame = PooledBuffer.Rent(1024);
        frame.Write([(byte)kind]);
        return frame;
    }

    private PeerFrames Peer(ulong number)
    {
        foreach (var peer in _peers)
        {
            if (peer.Number == number)
                return peer;
        }

        var added = new PeerFrames(number);
        _peers.Add(added);
        return added;
    }

    private sealed class PeerFrames(ulong number)
    {
        public ulong Number => number;

        public PooledBuffer?[] Open { get; } = new PooledBuffer?[BulkRaft + 1];

        public List<(PooledBuffer Frame, bool IsBulk)> Full { get; } = [];

        public List<PooledBuffer> WaitingAnswers { get; } = [];

        /// <summary>True if a frame of this turn has the answer to a write. The peer would not ask for that again.</summary>
        public bool HasCollectedWriteAnswer { get; set; }

        /// <summary>Bytes that the transport has not received yet.</summary>
        public long Collected
        {
            get
            {
                var bytes = 0L;
                foreach (var (frame, _) in Full)
                    bytes += frame.Length;
                foreach (var frame in Open)
                    bytes += frame?.Length ?? 0;
                return bytes;
            }
        }
    }

    [LoggerMessage(60, LogLevel.Error,
        "an item of kind {kind} and {length} bytes for node {peer} does not fit a frame of {limit} bytes and is dropped")]
    private partial void LogItemTooLong(FrameKind kind, int length, ulong peer, int limit);
}
