using RaftKv.Engine.Budgets;

namespace RaftKv.Consensus.Groups;

/// <summary>The memory budget of a node, and the shortages that its peers have reported. The shards share it. Thread-safe.</summary>
public sealed class NodeMemory(MemoryBudget budget)
{
    private volatile (ulong Node, MemoryShortage Shortage)[] _peers = [];

    public MemoryBudget Budget => budget;

    /// <summary>Memory for the snapshots that the node is receiving.</summary>
    public PromisedBytes SnapshotIndexes { get; } = new();

    /// <summary>Disk space for these snapshots.</summary>
    public PromisedBytes SnapshotRecords { get; } = new();

    /// <summary>The connected peers that are short of memory.</summary>
    public ReadOnlySpan<(ulong Node, MemoryShortage Shortage)> Peers => _peers;

    public MemoryShortage? ShortageOfPeer(ulong peer)
    {
        foreach (var (node, shortage) in Peers)
        {
            if (node == peer)
                return shortage;
        }

        return null;
    }

    /// <summary>Records the shortage of a peer; null if it has none or is not connected. Called by the first shard only.</summary>
    public void SetPeer(ulong peer, MemoryShortage? shortage)
    {
        if (shortage is not null)
            _peers = [.. Without(peer), (peer, shortage)];
        else if (ShortageOfPeer(peer) is not null)
            _peers = [.. Without(peer)];
    }

    private IEnumerable<(ulong Node, MemoryShortage Shortage)> Without(ulong peer) => _peers.Where(p => p.Node != peer);
}
