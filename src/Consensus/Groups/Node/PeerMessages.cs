using System.Buffers.Binary;
using RaftKv.Consensus.Groups.Peers;
using RaftKv.Consensus.Groups.Shards;
using RaftKv.Consensus.Transport;

namespace RaftKv.Consensus.Groups.Node;

/// <summary>
/// Messages to all nodes, and questions that each node answers. Both are sent once. A node that is not connected does not receive them.
/// </summary>
public sealed class PeerMessages(NodeRuntime node, ulong self, ITransport transport)
{
    /// <summary>Bytes that may wait for the sending thread. Further messages are dropped.</summary>
    private const long MaxWaitingBytes = 32 << 20;

    /// <summary>Bytes under way from which on senders should wait: enough to keep a link busy.</summary>
    private const long BusyBytes = 512 << 10;

    /// <summary>Feature level from which on the program of a node answers questions.</summary>
    private const int QuestionLevel = 3;

    private long _waitingBytes;

    /// <summary>Called like <see cref="BroadcastReceived"/>, with the report of another node's load.</summary>
    internal Action<ReadOnlySpan<byte>>? ReportReceived { get; set; }

    /// <summary>Called like <see cref="BroadcastReceived"/>, with the number of a node that asks for a report.</summary>
    internal Action<ulong>? ReportRequested { get; set; }

    /// <summary>Begins the broadcast that carries a report. No other broadcast begins so: a tenant's name is never empty.</summary>
    private static ReadOnlySpan<byte> ReportMark => [0, 2];

    /// <summary>Begins the request for a report. The sender's number (8) follows.</summary>
    private static ReadOnlySpan<byte> RequestMark => [0, 3];

    /// <summary>Bytes of the messages that wait for the shard.</summary>
    internal long WaitingBytes => Interlocked.Read(ref _waitingBytes);

    /// <summary>
    /// Called by a shard's thread with a message from another node. Must be quick, and must not keep the bytes.
    /// </summary>
    public Action<ReadOnlySpan<byte>>? BroadcastReceived { get; set; }

    /// <summary>
    /// Returns the answer to a question of another node. Called like <see cref="BroadcastReceived"/>. Without it, each answer is empty.
    /// </summary>
    public Func<ReadOnlySpan<byte>, byte[]>? QuestionReceived { get; set; }

    /// <summary>Called like <see cref="BroadcastReceived"/>, with a node, the id of a question and the node's answer.</summary>
    public Action<ulong, ulong, ReadOnlySpan<byte>>? AnswerReceived { get; set; }

    /// <summary>
    /// True if many bytes wait for another node. A sender of many messages should then wait, because sending them needs
    /// all processors. From any thread.
    /// </summary>
    public bool IsBroadcastBehind
    {
        get
        {
            if (Interlocked.Read(ref _waitingBytes) > BusyBytes)
                return true;
            foreach (var member in node.Members.Members)
            {
                if (transport.QueuedBytes(member.Number) > BusyBytes)
                    return true;
            }

            return false;
        }
    }

    /// <summary>
    /// Sends a message to all other nodes. Messages of one caller keep their order. From any thread; the bytes must not
    /// change afterwards.
    /// </summary>
    public void Broadcast(ReadOnlyMemory<byte> message) => TrySend(message.Length, shard => shard.Broadcast(message.Span));

    /// <summary>Like <see cref="Broadcast"/>, but only to the nodes whose version answers no questions.</summary>
    public void BroadcastToOlder(ReadOnlyMemory<byte> message)
    {
        if (FindPeers(answering: false) is { Length: > 0 } peers)
            TrySend(peers, message.Length, (outbox, peer) => outbox.AddBroadcast(peer, message.Span));
    }

    /// <summary>Returns the connected nodes whose version answers questions. From any thread.</summary>
    public ulong[] FindAnsweringPeers() => FindPeers(answering: true);

    /// <summary>
    /// Sends a question to nodes. Questions of one caller keep their order. From any thread; the arguments must not change afterwards.
    /// </summary>
    /// <returns>False if the question was dropped. It or an answer can also be lost later.</returns>
    public bool TryAsk(ulong[] peers, ulong id, ReadOnlyMemory<byte> question) =>
        TrySend(peers, question.Length, (outbox, peer) => outbox.AddQuestion(peer, id, question.Span));

    /// <summary>Sends a report of this node's load to one node, which must know feature level 6. From any thread.</summary>
    internal void Report(ulong peer, ReadOnlySpan<byte> report)
    {
        byte[] message = [.. ReportMark, .. report];
        TrySend([peer], message.Length, (outbox, to) => outbox.AddBroadcast(to, message));
    }

    /// <summary>Asks one node, which must know feature level 7, for a report. From any thread.</summary>
    internal void RequestReport(ulong peer)
    {
        byte[] message = [.. RequestMark, .. new byte[sizeof(ulong)]];
        BinaryPrimitives.WriteUInt64LittleEndian(message.AsSpan(RequestMark.Length), self);
        TrySend([peer], message.Length, (outbox, to) => outbox.AddBroadcast(to, message));
    }

    internal void OnBroadcast(ReadOnlySpan<byte> bytes)
    {
        if (bytes.StartsWith(ReportMark))
            ReportReceived?.Invoke(bytes[ReportMark.Length..]);
        else if (bytes.StartsWith(RequestMark) && BinaryPrimitives.TryReadUInt64LittleEndian(bytes[RequestMark.Length..], out var asker))
            ReportRequested?.Invoke(asker);
        else
            BroadcastReceived?.Invoke(bytes);
    }

    private ulong[] FindPeers(bool answering)
    {
        List<ulong>? peers = null;
        foreach (var member in node.Members.Members)
        {
            if (member.Number != self && transport.IsConnected(member.Number)
                && answering == (node.Versions.VersionOf(member.Number)?.Level >= QuestionLevel))
                (peers ??= []).Add(member.Number);
        }

        return peers?.ToArray() ?? [];
    }

    private bool TrySend(ulong[] peers, int length, Action<PeerOutbox, ulong> add) => TrySend(length, shard =>
    {
        foreach (var peer in peers)
        {
            if (shard.Context.IsConnected(peer))
                add(shard.Context.Outbox, peer);
        }
    });

    private bool TrySend(int length, Action<Shard> send)
    {
        if (Interlocked.Add(ref _waitingBytes, length) > MaxWaitingBytes)
        {
            Interlocked.Add(ref _waitingBytes, -length);
            return false;
        }

        var shard = node.Shards[0];
        shard.Inbox.Post(() =>
        {
            Interlocked.Add(ref _waitingBytes, -length);
            send(shard);
        });
        return true;
    }
}
