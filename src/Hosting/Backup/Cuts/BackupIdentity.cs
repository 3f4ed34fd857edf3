using System.Globalization;
using RaftKv.Engine;

namespace RaftKv.Hosting.Backup;

/// <summary>Tells the backups of different clusters apart.</summary>
internal static class BackupIdentity
{
    /// <summary>
    /// Returns the number by which backups know this cluster. The first call draws it. Nodes that found a cluster again, with the same names and
    /// addresses, use the same number among themselves, but a restore must tell the new cluster from the lost one.
    /// </summary>
    /// <exception cref="UnavailableException">The meta group has no leader.</exception>
    public static async Task<ulong> FindBackupClusterAsync(this Catalogue catalogue, CancellationToken cancellationToken)
    {
        var (cluster, _) = await catalogue.UpdateAsync(PrepareAsync, cancellationToken).ConfigureAwait(false);
        return cluster;

        async Task<ulong> PrepareAsync(CatalogueUpdate update)
        {
            if (await catalogue.ReadAsync(CatalogueKeys.BackupCluster, Catalogue.Text, cancellationToken).ConfigureAwait(false) is { } known)
                return ulong.Parse(known.Record, CultureInfo.InvariantCulture);
            var number = BitConverter.ToUInt64(Ambient.RandomBytes(sizeof(ulong)));
            update.Require(CatalogueKeys.BackupCluster, 0).Put(CatalogueKeys.BackupCluster, number).RetryIfOutcomeIsUnknown();
            return number;
        }
    }

    /// <summary>Reads <see cref="BackupHeader.RecoveredAt"/>. It does not change while a node runs.</summary>
    public static async Task<DateTimeOffset?> ReadRecoveryTimeAsync(this Catalogue catalogue, CancellationToken cancellationToken) =>
        await catalogue.ReadAsync(CatalogueKeys.RecoveredAt, Catalogue.Text, cancellationToken).ConfigureAwait(false) is { } stored
            ? DateTimeOffset.FromUnixTimeMilliseconds(long.Parse(stored.Record, CultureInfo.InvariantCulture)) : null;
}
