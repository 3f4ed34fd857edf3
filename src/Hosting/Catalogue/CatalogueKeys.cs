using System.Globalization;
using System.Text;
using RaftKv.Consensus.Tenants;

namespace RaftKv.Hosting;

/// <summary>Keys of the meta group's catalogue. Some types of records have their own.</summary>
internal static class CatalogueKeys
{
    /// <summary>Key of the map of data groups, a <see cref="Consensus.Groups.GroupMap"/>.</summary>
    public static readonly byte[] Groups = "groups"u8.ToArray();

    public static readonly byte[] Members = "members"u8.ToArray();

    /// <summary>Key of the times for which members have been unreachable.</summary>
    public static readonly byte[] Absences = "absences"u8.ToArray();

    /// <summary>Key of the feature level. It exists only after an upgrade.</summary>
    public static readonly byte[] Level = "feature-level"u8.ToArray();

    /// <summary>Key of the number by which backups know the cluster.</summary>
    public static readonly byte[] BackupCluster = "backup-cluster"u8.ToArray();

    /// <summary>Key of the time of the last recovery from a survivor, in Unix milliseconds. Each recovery raises it.</summary>
    public static readonly byte[] RecoveredAt = "recovered-at"u8.ToArray();

    /// <summary>Key of the secret that signs the receipts of writes.</summary>
    public static readonly byte[] ReceiptKey = "receipt-key"u8.ToArray();

    /// <summary>Key that exists once the cluster has committed the restore with which it starts, or has skipped it.</summary>
    public static readonly byte[] InitialRestore = "initial-restore"u8.ToArray();

    /// <summary>Key of the highest number that a partition has got.</summary>
    public static readonly byte[] LastPartition = "last-partition"u8.ToArray();

    /// <summary>Number of the restore that has begun last. Each one changes the record, so that no tenant is created without a look at it.</summary>
    public static readonly byte[] LastRestore = "last-restore"u8.ToArray();

    /// <summary>Key of the greatest revision of all dropped tenants.</summary>
    public static readonly byte[] LastRevision = "last-revision"u8.ToArray();

    /// <summary>Followed by the number of each cluster from whose backup this one has restored all tenants.</summary>
    public static readonly byte[] AncestorPrefix = "restored-from/"u8.ToArray();

    public static readonly byte[] TenantPrefix = TenantRecord.KeyOf("");
    public static readonly byte[] TokenPrefix = Encoding.UTF8.GetBytes(TokenRecord.Prefix);
    public static readonly byte[] WeightPrefix = "weight/"u8.ToArray();
    public static readonly byte[] GrowingPrefix = "growing/"u8.ToArray();

    /// <summary>Followed by the name of a tenant that was dropped lately. Subscribers that did not run then tell their receivers.</summary>
    public static readonly byte[] DroppedPrefix = "dropped/"u8.ToArray();

    /// <summary>Returns the key of a tenant's weight and partitions.</summary>
    public static byte[] WeightOf(uint tenant) => KeyOf(WeightPrefix, tenant);

    /// <summary>Returns the key that exists while a tenant is getting more partitions.</summary>
    public static byte[] GrowingOf(uint tenant) => KeyOf(GrowingPrefix, tenant);

    /// <summary>Returns the key with the order of the last restore that has filled the default tenant in a group.</summary>
    public static byte[] DefaultRestoreOf(uint group) => KeyOf("default-restore/"u8.ToArray(), group);

    /// <summary>Returns the key of a node's latest restart.</summary>
    public static byte[] StartOf(string node) => Encoding.UTF8.GetBytes($"start/{node}");

    private static byte[] KeyOf(byte[] prefix, uint number) => [.. prefix, .. Encoding.UTF8.GetBytes(number.ToString(CultureInfo.InvariantCulture))];
}
