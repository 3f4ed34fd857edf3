namespace RaftKv.Hosting.Backup;

/// <summary>A completed restore.</summary>
public sealed class RestoreReport
{
    /// <summary>The moment that the restored data is from.</summary>
    public DateTimeOffset Time { get; init; }

    /// <summary>The restored tenants.</summary>
    public IReadOnlyList<RestoredTenantReport> Tenants { get; init; } = [];

    /// <summary>
    /// Tenants that only share their name with one in the backup, settings that do not fit the cluster, and the access tokens that a tenant
    /// has got from the backup. One item each.
    /// </summary>
    public IReadOnlyList<string> Notices { get; init; } = [];
}

/// <summary>A restored tenant.</summary>
public sealed class RestoredTenantReport
{
    /// <summary>Name of the tenant in this cluster.</summary>
    public required string Name { get; init; }

    /// <summary>Number of keys in all databases.</summary>
    public long Keys { get; init; }

    /// <summary>Bytes of keys and values in all databases.</summary>
    public long Bytes { get; init; }

    /// <summary>
    /// Digest of keys, values and times to live in all databases, in hexadecimal digits. It is that of the backup, and does not depend on
    /// the number of partitions.
    /// </summary>
    public string Digest { get; init; } = "";
}
