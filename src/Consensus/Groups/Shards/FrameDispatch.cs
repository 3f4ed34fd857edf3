using System.Buffers.Binary;
using RaftKv.Consensus.Groups.Peers;
using RaftKv.Consensus.Groups.Replicas;
using RaftKv.Consensus.Groups.Requests;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Consensus.Groups.Shards;

/// <summary>
/// Passes the items of a peer's frames to the replicas. Raft messages for a group without a replica on this shard are
/// ignored, and so are items of an unknown kind.
/// </summary>
/// <remarks>
/// Invariant: a frame is kept until the end of the turn, because entries and chunks refer to its bytes (simulation).
/// Invariant: a replica answers only requests that name its own id, not those for an earlier replica on this node
/// (ReplicaIdTests).
/// </remarks>
internal sealed class FrameDispatch(ReplicaContext context, RemoteGroups remotes, ClockExchange clocks)
{
    private readonly List<PooledBuffer> _frames = [];
    private readonly ReusedMessages _messages = new();

    /// <summary>
    /// Processes a frame and takes ownership of it. False if an item is not readable; the items before it are
    /// processed.
    /// </summary>
    public bool TryDispatch(ulong peer, PooledBuffer frame)
    {
        _frames.Add(frame);
        return (FrameKind)frame.Span[0] switch
        {
            FrameKind.Raft => TryDispatchMessages(peer, frame.Memory[1..]),
            FrameKind.Forward => TryDispatchForwards(peer, frame.Span[1..]),
            FrameKind.ForwardAnswer => TryDispatchAnswers(peer, frame.Span[1..]),
            FrameKind.Clock => clocks.TryReadReports(peer, frame.Span[1..], context.Now),
            FrameKind.Broadcast => TryDispatchBroadcasts(frame.Span[1..]),
            FrameKind.Question => TryDispatchQuestions(peer, frame.Span[1..], areAnswers: false),
            FrameKind.QuestionAnswer => TryDispatchQuestions(peer, frame.Span[1..], areAnswers: true),
            var kind => Ignore(peer, "frames", (int)kind),
        };
    }

    /// <summary>Releases the frames at the end of the turn.</summary>
    public void Release()
    {
        foreach (var frame in _frames)
            frame.Return();
        _frames.Clear();
        _messages.Clear();
    }

    private bool Ignore(ulong peer, string what, int kind)
    {
        context.Host.OnUnknownItem(peer, what, kind);
        return true;
    }

    private bool TryDispatchBroadcasts(ReadOnlySpan<byte> items)
    {
        while (!items.IsEmpty)
        {
            if (!BinaryPrimitives.TryReadUInt32LittleEndian(items, out var length) || length < 4 || length > items.Length - 4)
                return false;
            context.Host.OnBroadcast(items.Slice(8, (int)length - 4));
            items = items[(4 + (int)length)..];
        }

        return true;
    }

    private bool TryDispatchQuestions(ulong peer, ReadOnlySpan<byte> items, bool areAnswers)
    {
        while (!items.IsEmpty)
        {
            if (!BinaryPrimitives.TryReadUInt32LittleEndian(items, out var length) || length < 12 || length > items.Length - 4)
                return false;
            var id = BinaryPrimitives.ReadUInt64LittleEndian(items[8..]);
            var message = items.Slice(16, (int)length - 12);
            if (areAnswers)
                context.Host.OnQuestionAnswered(peer, id, message);
            else
                context.Outbox.AddQuestionAnswer(peer, id, context.Host.AnswerQuestion(message));
            items = items[(4 + (int)length)..];
        }

        return true;
    }

    private bool TryDispatchMessages(ulong peer, ReadOnlyMemory<byte> messages)
    {
        for (var position = 0; position < messages.Length;)
        {
            var start = position;
            if (!MessageCodec.TryRead(messages, ref position, out var group, out var message, _messages))
                return false;
            if (message is null)
            {
                Ignore(peer, "Raft messages", MessageCodec.KindAt(messages, start));
                continue;
            }

            if (ReplicaId.NodeOf(message.From) != peer)
                return false;
            if (context.Replicas.Find(group) is not { } replica || !IsFor(replica, message))
                continue;
            if (message is ReadIndexRequest question)
                replica.Origins.CountReadIndex(peer, question.Context);
            replica.OnMessage(message);
            replica.Schedule();
        }

        return true;
    }

    /// <summary>
    /// True if a message is for this replica, and not for an earlier one of the same group on this node. A message for
    /// a later replica shows that the group has removed this one and added it again: it then adopts the later id.
    /// </summary>
    private bool IsFor(Replica replica, Message message)
    {
        if (message.To == replica.Core.Self)
            return true;
        if (message.To < replica.Core.Self || ReplicaId.NodeOf(message.To) != replica.Node)
        {
            Sometimes.Reached(Sometimes.MessageForRemovedReplica);
            return false;
        }

        Sometimes.Reached(Sometimes.ReplicaAddedAgain);
        replica.Core.AdoptReplicaId(message.To, context.Now);
        return true;
    }

    private bool TryDispatchForwards(ulong peer, ReadOnlySpan<byte> items)
    {
        // The inbox has dropped requests, of unknown groups.
        if (items.IsEmpty)
        {
            foreach (var replica in context.Replicas)
                replica.PeerRequests.OnRequestsDropped(peer);
        }

        while (!items.IsEmpty)
        {
            if (!ForwardCodec.TryReadRequest(ref items, out var group, out var request, out var flags, out var command))
                return false;
            if ((flags & ~ForwardCodec.KnownFlags) != 0)
            {
                Ignore(peer, "requests", flags);
                continue;
            }

            if (!ForwardCodec.TryReadTrace(flags, ref command, out var trace))
                return false;
            if (context.Replicas.Find(group) is not { } replica)
            {
                // This node had a replica, or is about to get one.
                if (command.Length < CommandEnvelope.Size || PeerRequests.IsRead(command))
                    context.Outbox.AddAnswer(peer, group, request, ForwardAnswer.Declined, []);
                else
                    context.Outbox.AddWriteAnswer(peer, group, request, ForwardAnswer.Declined, []);
                continue;
            }

            replica.PeerRequests.OnForwarded(peer, request, flags, command, trace);
            replica.Schedule();
        }

        return true;
    }

    private bool TryDispatchAnswers(ulong peer, ReadOnlySpan<byte> items)
    {
        while (!items.IsEmpty)
        {
            if (!ForwardCodec.TryReadAnswer(ref items, out var group, out var request, out var answer, out var result))
                return false;
            if (answer > ForwardAnswer.Waiting)
            {
                Ignore(peer, "answers", (int)answer);
                continue;
            }

            remotes.Find(group)?.OnAnswer(peer, request, answer, result);
            if (context.Replicas.Find(group) is not { } replica)
                continue;
            replica.OnForwardAnswer(peer, request, answer, result);
            replica.Schedule();
        }

        return true;
    }
}
