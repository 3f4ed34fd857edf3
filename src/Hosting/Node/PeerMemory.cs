using RaftKv.Consensus.Transport;

namespace RaftKv.Hosting.Node;

/// <summary>A member's knowledge of another member. Requests between members pass no handshake, which would compare the same facts.</summary>
/// <param name="Incarnation">Incarnation of the peer's data directory; 0 if the two have never met.</param>
/// <param name="Start">Latest start of the peer; the default value if none is known.</param>
/// <param name="IsConnected">True if the process of that start is connected.</param>
internal sealed record PeerMemory(ulong Incarnation = 0, NodeStart Start = default, bool IsConnected = false)
{
    public static PeerMemory Of(ulong peer, OpenNode node) => peer == node.Own.Current.Number
        ? new(node.Own.Current.Incarnation, node.Starts.Current, IsConnected: true)
        : new(node.Peers?.IncarnationOf(peer) ?? 0, node.Starts.StartOf(peer), node.Runtime.IsConnected(peer));

    /// <summary>False if a node has another directory than the peer, or an older copy of it, or if the peer runs elsewhere.</summary>
    public bool Matches(OpenNode node) => Incarnation == 0
        || (Incarnation == node.Own.Current.Incarnation && !IsLaterThan(node) && (!IsConnected || Start == default || Start == node.Starts.Current));

    /// <summary>True if a node has a copy of the peer's directory that lacks the start.</summary>
    public bool IsLaterThan(OpenNode node) => Incarnation == node.Own.Current.Incarnation && Start != default && !node.Starts.IsKnown(Start);
}
