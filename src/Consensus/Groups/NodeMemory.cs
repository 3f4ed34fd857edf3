using RaftKv.Engine.Budgets;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;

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

    /// <summary>Memory that the unapplied proposals of this node will add to the indexes.</summary>
    public PromisedBytes Growth { get; } = new();

    /// <summary>Bytes of the writes of prepared transactions.</summary>
    public PromisedBytes Prepared { get; } = new();

    /// <summary>Bytes of the results that the sessions of all groups keep for repeated requests.</summary>
    public PromisedBytes Results { get; } = new();

    /// <summary>The part of <see cref="Results"/> that leaders on other nodes do not drop. No write waits for it.</summary>
    public PromisedBytes LastingResults { get; } = new();

    /// <summary>Bytes of <see cref="Results"/> above which writes can have to wait, see <see cref="AreResultsFullFor"/>.</summary>
    public long ResultLimit => budget.Limit / 8;

    /// <summary>True if results should be released early.</summary>
    public bool AreResultsScarce => !Results.IsEmpty && Results.Bytes > ResultLimit / 2;

    public bool AreResultsFull => !Results.IsEmpty && Results.Bytes - LastingResults.Bytes > ResultLimit;

    /// <summary><see cref="Results"/> by tenant.</summary>
    internal TenantHoldings TenantResults { get; } = new();

    internal GrowthLine GrowthLine { get; } = new();

    /// <summary>Has one place for each replica of the node.</summary>
    internal BacklogPlaces Backlogs { get; } = new();

    /// <summary>Makes all shards measure their memory at once. Each shard adds itself before the first turn.</summary>
    internal Action? MeasureAll { get; set; }

    /// <summary>The connected peers that are short of memory.</summary>
    public ReadOnlySpan<(ulong Node, MemoryShortage Shortage)> Peers => _peers;

    /// <summary>True if a tenant's writes must wait if they may have a long result. No tenant alone can make another one wait.</summary>
    public bool AreResultsFullFor(uint tenant) => AreResultsFull && TenantResults.Measure(tenant, Results.Bytes) is var (load, withoutLargest)
        && (load > ResultLimit || withoutLargest > ResultLimit);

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

    /// <summary>Returns a node with a replica of the group that has no memory for a command; null if there is none.</summary>
    /// <param name="self">The number of this node.</param>
    /// <param name="partitions">A list that the method overwrites.</param>
    internal (ulong Node, MemoryShortage Shortage)? FindRefusing(
        ulong self, DataGroup? group, TenantWeights weights, ReadOnlySpan<byte> command, List<uint> partitions)
    {
        if (budget.Shortage is { } own && group?.HasCopyOn(self) is true && Refuses(own, weights, command, partitions))
            return (self, own);
        foreach (var peer in Peers)
        {
            if (group?.HasCopyOn(peer.Node) is true && Refuses(peer.Shortage, weights, command, partitions))
                return peer;
        }

        return null;
    }

    private static bool Refuses(MemoryShortage shortage, TenantWeights weights, ReadOnlySpan<byte> command, List<uint> partitions)
    {
        CommandGrowth.FindPartitions(command, shortage.IsSevere, partitions);
        // A move can wait. A restore has to reach the size that the data had on an equal node.
        if (CommandEnvelope.Kind(command) == CommandKind.Import)
            return shortage.IsFull || !ImportCommand.IsFromBackup(command);
        foreach (var partition in partitions)
        {
            if (shortage.Refuses(weights.Of(partition).Tenant))
                return true;
        }

        return false;
    }

    private IEnumerable<(ulong Node, MemoryShortage Shortage)> Without(ulong peer) => _peers.Where(p => p.Node != peer);
}
