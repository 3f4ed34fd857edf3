using RaftKv.Consensus.Transport;

namespace RaftKv.Consensus.Groups.Peers;

/// <summary>Counts the peers that refuse this node, and decides when the node must stop. Thread-safe.</summary>
/// <remarks>
/// Invariant: a starting node stops when a member knows its data directory with another incarnation. Any node stops when the members that accept
/// it are no majority (ClusterFoundingTests).
/// Invariant: the refusals of another cluster stop no node of a founded one here (OtherLifeTests). Its claims are only noted.
/// </remarks>
internal sealed class PeerRefusals
{
    private readonly HashSet<ulong> _refusingPeers = [];
    private StrangersClaim? _strangersClaim;

    /// <summary>Returns true if this node's identity is final.</summary>
    public Func<bool> IsFounded { get; set; } = static () => false;

    /// <summary>Returns true if this process has been part of a cluster with a leader.</summary>
    public Func<bool> HasServed { get; set; } = static () => false;

    /// <summary>True if <see cref="TakeStrangersClaim"/> would return a claim.</summary>
    public bool HasStrangersClaim
    {
        get
        {
            lock (_refusingPeers)
                return _strangersClaim is not null;
        }
    }

    /// <summary>Notes that a node of another cluster takes this node for one of its members.</summary>
    public void RecordStrangersClaim(StrangersClaim claim)
    {
        lock (_refusingPeers)
        {
            // A claim that lasts is not hidden by a later one that does not.
            if (_strangersClaim is not { IsMutual: false })
                _strangersClaim = claim;
        }
    }

    /// <summary>Returns such a claim; null if there is no new one.</summary>
    public StrangersClaim? TakeStrangersClaim()
    {
        lock (_refusingPeers)
        {
            var claim = _strangersClaim;
            _strangersClaim = null;
            return claim;
        }
    }

    /// <summary>Notes that a peer has accepted this node's connection.</summary>
    public void OnConnected(ulong peer)
    {
        lock (_refusingPeers)
            _refusingPeers.Remove(peer);
    }

    /// <summary>Forgets nodes that have left the cluster.</summary>
    public void OnMembersChanged(Membership members)
    {
        lock (_refusingPeers)
            _refusingPeers.RemoveWhere(peer => members.Find(peer) is null);
    }

    /// <summary>Records that a peer refuses this node. True if the node must stop.</summary>
    public bool RecordRefusal(ulong peer, RefusalCode code, string reason, Membership members)
    {
        if (members.Find(peer) is null)
        {
            if (code == RefusalCode.Incarnation)
                RecordStrangersClaim(new(reason));
            return false;
        }

        // With these codes, another node runs at the member's address.
        if (code == RefusalCode.Receiver || (code is RefusalCode.Cluster or RefusalCode.Members or RefusalCode.Groups && IsFounded()))
            return false;
        bool isolated;
        lock (_refusingPeers)
        {
            _refusingPeers.Add(peer);
            isolated = _refusingPeers.Count > members.Members.Count - members.Majority;
        }

        // A single member is right about two reasons. If the identity is in use, this data directory is a copy. With another incarnation, it has
        // forgotten its votes, unless a working cluster has accepted it: then the member is of another life.
        return code == RefusalCode.InUse || (code == RefusalCode.Incarnation && !HasServed()) || isolated;
    }
}

/// <summary>A node of another cluster takes this node for one of its members.</summary>
/// <param name="Reason">Names that node, in a part of a sentence.</param>
/// <param name="IsMutual">True if this node's cluster has had a member with the claimant's name.</param>
internal sealed record StrangersClaim(string Reason, bool IsMutual = false);
