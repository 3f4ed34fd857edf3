namespace RaftKv.Hosting.Backup;

/// <summary>What a restore takes from a backup. The defaults restore everything.</summary>
public sealed class RestoreOptions
{
    /// <summary>Names of the tenants to restore, with all their databases. Defaults to none: all tenants of the backup.</summary>
    public IReadOnlyList<string> Tenants { get; init => field = value ?? throw new ArgumentNullException(nameof(Tenants)); } = [];

    /// <summary>Another name for the restored tenant, if <see cref="Tenants"/> names one. Defaults to the name that it had.</summary>
    public string? As { get; init; }

    /// <summary>
    /// True to replace tenants that exist, the default one too. Their present data serves until the restore commits, and is then gone. It
    /// stays if the restore fails. Defaults to false: the restore is refused if a tenant exists, or the default tenant has keys.
    /// </summary>
    public bool Replace { get; init; }

    /// <summary>True if the entry that commits the restore also creates <see cref="Requests.CatalogueKeys.InitialRestore"/>, which must be absent.</summary>
    internal bool IsInitial { get; init; }

    /// <summary>
    /// Maximum bytes of records that are loaded in a second, so that the restore leaves disks and processors to other tenants. Defaults to 0, no
    /// limit. Allowed: 0, or 1 MB or more.
    /// </summary>
    /// <exception cref="ArgumentOutOfRangeException">The value is lower.</exception>
    public long MaxBytesPerSecond { get; init => field = BackupOptions.CheckRate(value); }

    /// <summary>Receives the progress, at most once for each MiB; null for nothing.</summary>
    public IProgress<RestoreProgress>? Progress { get; init; }
}
