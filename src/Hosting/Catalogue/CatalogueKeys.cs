namespace RaftKv.Hosting.Requests;

/// <summary>Keys of the meta group's catalogue that describe the cluster.</summary>
internal static class CatalogueKeys
{
    /// <summary>Key of the map of data groups, a <see cref="Consensus.Groups.GroupMap"/>.</summary>
    public static readonly byte[] Groups = "groups"u8.ToArray();

    public static readonly byte[] Members = "members"u8.ToArray();

    /// <summary>Key of the number by which backups know the cluster.</summary>
    public static readonly byte[] BackupCluster = "backup-cluster"u8.ToArray();

    /// <summary>Key that exists once the cluster has committed the restore with which it starts, or has skipped it.</summary>
    public static readonly byte[] InitialRestore = "initial-restore"u8.ToArray();
}
