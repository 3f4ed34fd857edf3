using System.Globalization;
using RaftKv.Engine;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Hosting.Node;

namespace RaftKv.Hosting.Backup;

/// <summary>Tells the backups of different clusters apart.</summary>
internal static class BackupIdentity
{
    /// <summary>
    /// Returns the number by which backups know this cluster. The first call stores the cluster's id. It draws a number instead if
    /// the cluster may have been founded before version 0.5, when all clusters with the same settings got the same id.
    /// </summary>
    /// <exception cref="UnavailableException">The meta group has no leader.</exception>
    public static async Task<ulong> FindBackupClusterAsync(this Catalogue catalogue, OpenNode node, CancellationToken cancellationToken)
    {
        var (cluster, _) = await catalogue.UpdateAsync(PrepareAsync, cancellationToken).ConfigureAwait(false);
        return cluster;

        async Task<ulong> PrepareAsync(CatalogueUpdate update)
        {
            if (await catalogue.ReadAsync(CatalogueKeys.BackupCluster, Catalogue.Text, cancellationToken).ConfigureAwait(false) is { } known)
                return ulong.Parse(known.Record, CultureInfo.InvariantCulture);
            var hasOwnId = node.Directory.Level >= SetFeatureLevelCommand.DatedLevel
                && await catalogue.RevisionOfAsync(CatalogueKeys.Level, cancellationToken).ConfigureAwait(false) == 0;
            var number = hasOwnId ? node.Own.Current.Cluster : BitConverter.ToUInt64(Ambient.RandomBytes(sizeof(ulong)));
            update.Require(CatalogueKeys.BackupCluster, 0).Put(CatalogueKeys.BackupCluster, number).RetryIfOutcomeIsUnknown();
            return number;
        }
    }

    /// <summary>Reads the present life of the cluster. It does not change while a node runs.</summary>
    public static async Task<ClusterLife> ReadLifeAsync(this Catalogue catalogue, OpenNode node, CancellationToken cancellationToken)
    {
        if (await catalogue.ReadAsync(CatalogueKeys.RecoveredAt, Catalogue.Text, cancellationToken).ConfigureAwait(false) is not { } date)
            return ClusterLife.First;
        var earlier = await catalogue.ReadAsync(LivesRecord.Key, LivesRecord.Read, cancellationToken).ConfigureAwait(false);
        var recoveredAt = DateTimeOffset.FromUnixTimeMilliseconds(long.Parse(date.Record, CultureInfo.InvariantCulture));
        return new(recoveredAt, $"{node.Own.Current.Cluster:x16}", earlier?.Record.Lives);
    }
}
