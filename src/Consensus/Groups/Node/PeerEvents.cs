using System.Collections.Concurrent;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Peers;
using RaftKv.Consensus.Groups.Shards;
using RaftKv.Consensus.Groups.Turns;
using RaftKv.Consensus.Transport;
using RaftKv.Engine.Buffers;

namespace RaftKv.Consensus.Groups.Node;

/// <summary>Passes the frames and events of the transport to the shards, and stops a node that its peers refuse. Thread-safe.</summary>
internal sealed class PeerEvents(NodeRuntime node, Shard[] shards, WallClocks wallClocks) : ITransportHandler
{
    private readonly ConcurrentDictionary<ulong, long> _disconnectedAt = [];

    private bool IsOnlyVoter => node.Meta.Configuration.Voters is [_] && node.Meta.Leader == node.Configuration.Self;

    /// <inheritdoc cref="NodeRuntime.DisconnectedAt"/>
    public long? DisconnectedAt(ulong peer) => _disconnectedAt.TryGetValue(peer, out var time) ? time : null;

    public void OnMembersChanged(Membership members) => node.Refusals.OnMembersChanged(members);

    public void OnConnected(ulong peer)
    {
        node.Refusals.OnConnected(peer);
        _disconnectedAt.TryRemove(peer, out _);
        PostToAllShards(new ShardEvent(ShardEventKind.PeerConnected, null, peer));
    }

    public void OnDisconnected(ulong peer)
    {
        PostToAllShards(new ShardEvent(ShardEventKind.PeerDisconnected, null, peer));
        _disconnectedAt[peer] = wallClocks.Own;
    }

    public Task<byte[]> OnJoinAsync(
        ReadOnlyMemory<byte> request, IReadOnlyList<string>? names, CancellationToken cancellationToken) =>
        node.Owner?.AnswerJoinAsync(request, names, cancellationToken) ?? Task.FromResult<byte[]>([]);

    public void OnFrame(ulong peer, PooledBuffer frame)
    {
        if (frame.Length == 0)
        {
            frame.Dispose();
            return;
        }

        if (shards.Length == 1)
        {
            shards[0].Inbox.Post(peer, frame);
            return;
        }

        FrameSplitter.Split(frame, shards.Length, (shards, peer), static (to, shard, part) => to.shards[shard].Inbox.Post(to.peer, part));
    }

    public void OnRefused(ulong peer, RefusalCode code, string reason)
    {
        // The refusal comes from another life of the cluster if the member itself is connected, or if this node needs no member's vote.
        if (code == RefusalCode.Replaced && (node.IsConnected(peer) || IsOnlyVoter))
            return;
        if (node.Refusals.RecordRefusal(peer, code, reason, node.Members))
            node.Fail($"{node.Members.NameOf(peer)} refuses this node: {reason}");
    }

    private void PostToAllShards(in ShardEvent @event)
    {
        foreach (var shard in shards)
            shard.Inbox.Post(@event);
    }
}
