using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Node;

namespace RaftKv.Hosting.Cluster.Balancing;

/// <summary>Follows the <see cref="BalanceRecord"/> on every node, so that a description of the cluster needs no request.</summary>
internal sealed class BalanceStatus(Catalogue catalogue) : IKeeper
{
    private volatile BalancingDescription? _description;
    private ulong _revision;

    /// <summary>Null if there is nothing to tell. Thread-safe.</summary>
    public BalancingDescription? Description => _description;

    public bool IsDue(KeeperRound round) => round.HasCatalogueChanged;

    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        var stored = await catalogue.ReadAsync(BalanceRecord.Key, BalanceRecord.Read, ReadConsistency.Stale, cancellationToken).ConfigureAwait(false);
        if (stored is not null && stored.Revision != _revision)
            (_description, _revision) = (stored.Record.Describe(), stored.Revision);
    }
}
