using RaftKv.Consensus.Transport.Introductions;

namespace RaftKv.Consensus.Transport;

/// <summary>
/// Identity of this node. It is provisional until the cluster is founded. Thread-safe. A cluster is founded as
/// follows:
/// 1. The founders connect and compare the list of nodes and the number of groups.
/// 2. When founder 1 is connected to all others, it stores the identities of their data directories, draws the
/// <see cref="ClusterId"/>, chooses the <see cref="FoundingLevel"/>, and makes its own identity final.
/// 3. The other founders take all that from a node with a final identity, and become final too. A provisional
/// identity is replaced at the next start, so a start with wrong settings does not claim the data directory.
/// Invariant: a final identity never changes, and it is durable before any peer hears of it (FoundingTests).
/// Invariant: a founder with a final identity has durably stored the data directories of all founders
/// (FirstStartTests, ClusterFoundingTests). If a majority could found the cluster, a founder that has lost its disk
/// could found it a second time, together with one that starts late.
/// Invariant: frames pass only between nodes with final identities (<see cref="HandshakeResult.CanExchangeFrames"/>), so a
/// provisional node makes no promises (FoundingTests).
/// </summary>
/// <remarks>
/// While the identity is provisional, the data directory holds nothing of value: the next start replaces everything except the incarnation. A
/// node that searches its cluster waits for the founders named in the identity, and makes its identity provisional again when it is removed.
/// </remarks>
/// <param name="identity">Identity from the data directory.</param>
/// <param name="makeDurable">Writes the data directories of the other founders and then the final identity to this
/// node's data directory.</param>
public sealed class OwnIdentity(NodeIdentity identity, Action<NodeIdentity, IReadOnlyCollection<NodeIdentity>> makeDurable)
{
    /// <summary>Only one node decides. Two deciding nodes could have met different data directories of a third one.</summary>
    private const ulong FirstFounder = 1;

    /// <summary>Programs below this feature level do not record the level of a founding.</summary>
    private const int LowestFoundingLevel = 5;

    private readonly Lock _gate = new();
    private readonly SortedDictionary<ulong, (NodeIdentity Identity, int Level)> _agreeing = [];
    private readonly TaskCompletionSource _becameFinal = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile NodeIdentity _current = identity;

    /// <summary>Becomes part of the cluster's id if this node founds the cluster.</summary>
    public ulong RandomNumber { get; init; }

    /// <summary>Highest feature level at which this node would found a cluster.</summary>
    public int OfferedLevel { get; init; }

    /// <summary>
    /// The feature level that a founder stores with its final identity; 0 if the cluster gets its level by an upgrade. It can be used at once,
    /// because no founder gets a frame before it has stored it.
    /// </summary>
    public int FoundingLevel { get; private set; }

    public NodeIdentity Current => _current;

    /// <summary>Completes when a provisional identity becomes final.</summary>
    public Task BecameFinal => _becameFinal.Task;

    /// <summary>
    /// Names of the founders that are not connected or disagree, while the identity is provisional; otherwise empty.
    /// </summary>
    public IReadOnlyList<string> MissingFounders
    {
        get
        {
            lock (_gate)
                return _current.IsFinal ? [] : [.. _current.OtherFounders.Where(f => !_agreeing.ContainsKey(f.Number)).Select(f => f.Name)];
        }
    }

    /// <summary>
    /// Makes the identity final if no other founder is needed: for a single founder, and for a node that joins. Call
    /// it before the node accepts requests.
    /// </summary>
    /// <exception cref="IOException">The disk failed. Its content is not known.</exception>
    public void FinalizeAlone()
    {
        lock (_gate)
        {
            if (_current.IsFinal || _current.OtherFounders.Any())
                return;
            if (_current.Number == FirstFounder)
                Found();
            else
                BecomeFinal(_current.Cluster, 0, []);
        }
    }

    /// <summary>A peer with the same cluster settings is connected. Returns true if this node's identity is final now.</summary>
    /// <param name="peer">Identity of the peer.</param>
    /// <param name="incarnations">Data directories of the founders, by number, as a final peer has stored them; 0 for
    /// unknown ones.</param>
    /// <param name="level">See <see cref="HandshakeResult.FoundingLevel"/>.</param>
    /// <exception cref="IOException">The disk failed. The identity may be final there, but not here.</exception>
    public bool OnPeerAgreed(NodeIdentity peer, IReadOnlyList<ulong> incarnations, int level = 0)
    {
        if (_current.IsFinal)
            return true;
        lock (_gate)
        {
            if (_current.IsFinal)
                return true;
            if (!ClusterId.HaveSameSettings(_current.Cluster, peer.Cluster))
                return false;
            _agreeing[peer.Number] = (peer, level);
            if (peer.IsFinal)
                BecomeFinal(peer.Cluster, level, [.. _current.OtherFounders
                    .Where(f => f.Number <= (ulong)incarnations.Count && incarnations[(int)f.Number - 1] != 0)
                    .Select(f => new NodeIdentity(peer.Cluster, f.Number, f.Name, incarnations[(int)f.Number - 1]))]);
            else if (_current.Number == FirstFounder && _current.OtherFounders.All(f => _agreeing.ContainsKey(f.Number)))
                Found();
            return _current.IsFinal;
        }
    }

    /// <summary>The connection to a peer that agreed is lost.</summary>
    public void OnPeerLost(ulong peer)
    {
        if (_current.IsFinal)
            return;
        lock (_gate)
            _agreeing.Remove(peer);
    }

    /// <summary>
    /// Adopts the id of a cluster that nodes with the same names have founded. Returns the provisional identity with that
    /// id; null if this node has become final in another cluster.
    /// </summary>
    public NodeIdentity? TryAdoptCluster(ulong cluster)
    {
        lock (_gate)
        {
            // The identity can become final during a handshake, whose other side still takes it for provisional.
            if (_current.IsFinal)
                return _current.Cluster == cluster ? _current with { IsFinal = false } : null;
            // Peers that agreed on other settings do not count.
            if (!ClusterId.HaveSameSettings(_current.Cluster, cluster))
                _agreeing.Clear();
            _current = _current with { Cluster = cluster };
            return _current;
        }
    }

    private void Found() => BecomeFinal(
        ClusterId.Founded(_current.Cluster, RandomNumber),
        _agreeing.Values.Select(f => f.Level).Append(OfferedLevel).Min(),
        [.. _agreeing.Values.Select(f => f.Identity)]);

    private void BecomeFinal(ulong cluster, int level, IReadOnlyCollection<NodeIdentity> otherFounders)
    {
        var final = _current with { Cluster = cluster, IsFinal = true };
        FoundingLevel = level < LowestFoundingLevel ? 0 : level;
        makeDurable(final, otherFounders);
        _current = final;
        _becameFinal.TrySetResult();
    }
}
