using System.Globalization;
using Microsoft.Extensions.Logging;
using RaftKv.Hosting.Node;

namespace RaftKv.Hosting.Backup;

/// <summary>Logs the ids of the cluster and of its backups. After the loss of the cluster, only a log can still tell them.</summary>
internal sealed partial class BackupIdentityKeeper(Catalogue catalogue, BackupRegistry registry, OpenNode node, ILogger logger) : IKeeper
{
    private bool _isLogged;
    private bool _hasBackupId;

    public bool IsDue(KeeperRound round) => _isLogged ? round.HasCatalogueChanged && !_hasBackupId : node.Own.Current.IsFinal;

    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        var id = $"{node.Own.Current.Cluster:x16}";
        if (!_isLogged)
            LogIdentity(logger, id);
        _isLogged = true;
        var stored = await catalogue.ReadAsync(CatalogueKeys.BackupCluster, Catalogue.Text, ReadConsistency.Stale, cancellationToken)
            .ConfigureAwait(false);
        if (stored is null)
            return;
        var ofBackups = registry.Cluster = $"{ulong.Parse(stored.Record, CultureInfo.InvariantCulture):x16}";
        _hasBackupId = true;
        // Backups from before a recovery or an upgrade have only this id.
        if (ofBackups != id)
            LogIdentity(logger, $"{ofBackups} in its backups");
    }

    [LoggerMessage(388, LogLevel.Information, "this cluster has the id {cluster}; RestoreFromCluster and --from-cluster take it")]
    private static partial void LogIdentity(ILogger logger, string cluster);
}
