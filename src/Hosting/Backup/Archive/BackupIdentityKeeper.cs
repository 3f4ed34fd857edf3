using System.Globalization;
using Microsoft.Extensions.Logging;
using RaftKv.Hosting.Node;

namespace RaftKv.Hosting.Backup;

/// <summary>Shows the cluster's id in backups in a node's status and log. After the loss of the cluster, only a log can still tell it.</summary>
internal sealed partial class BackupIdentityKeeper(Catalogue catalogue, BackupRegistry registry, ILogger logger) : IKeeper
{
    private string? _logged;

    public bool IsDue(KeeperRound round) => round.HasCatalogueChanged;

    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        var stored = await catalogue.ReadAsync(CatalogueKeys.BackupCluster, Catalogue.Text, ReadConsistency.Stale, cancellationToken)
            .ConfigureAwait(false);
        var cluster = stored is null ? null : $"{ulong.Parse(stored.Record, CultureInfo.InvariantCulture):x16}";
        if (cluster == _logged)
            return;
        registry.Cluster = _logged = cluster;
        if (cluster is not null)
            LogIdentity(logger, cluster);
    }

    [LoggerMessage(388, LogLevel.Information, "the backups of this cluster have the id {cluster}; RestoreFromCluster and --from-cluster take it")]
    private static partial void LogIdentity(ILogger logger, string cluster);
}
