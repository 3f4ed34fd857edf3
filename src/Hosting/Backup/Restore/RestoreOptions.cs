using RaftKv.Engine.Encryption;

namespace RaftKv.Hosting.Backup;

/// <summary>What a restore takes from a backup. The defaults restore everything.</summary>
public sealed class RestoreOptions
{
    /// <summary>Names of the tenants to restore, with all their databases. Defaults to none: all tenants of the backup.</summary>
    public IReadOnlyList<string> Tenants { get; init => field = value ?? throw new ArgumentNullException(nameof(Tenants)); } = [];

    /// <summary>Another name for the restored tenant, if <see cref="Tenants"/> names one. Defaults to the name that it had.</summary>
    public string? As { get; init; }

    /// <summary>
    /// True to give a tenant with <see cref="As">another name</see> the access tokens of the backup, also those that were removed since.
    /// Defaults to false: it gets none.
    /// </summary>
    public bool CopyTokens { get; init; }

    /// <summary>
    /// Chooses the last restore point of a path up to this time. A time in whole seconds includes its second. Defaults to the newest one.
    /// </summary>
    public DateTimeOffset? At { get; init; }

    /// <summary>The <see cref="RestorePoint.Cluster"/> whose backup is restored. Needed if the directory has backups of several clusters.</summary>
    public string? FromCluster { get; init; }

    /// <summary>The master key of an encrypted backup, which is the text of a key file. Defaults to the node's key.</summary>
    public string? MasterKey { get; init; }

    /// <summary>
    /// True to replace tenants that exist, the default one too. Their present data serves until the restore commits, and is then gone. It
    /// stays if the restore fails. Defaults to false: the restore is refused if a tenant exists, or the default tenant has keys.
    /// </summary>
    /// <remarks>A rollback leaves a new tenant alone that has the name of one in the backup, unless <see cref="Tenants"/> names it.</remarks>
    public bool Replace { get; init; }

    /// <summary>
    /// True to restore tenants whose backup lacks the keys of a group that was given up. Defaults to false: the restore is refused, unless
    /// <see cref="At"/> is the exact time of that backup.
    /// </summary>
    public bool AllowIncomplete { get; init; }

    /// <summary>True if the commit of the restore also creates <c>InitialRestore</c>, which must be absent.</summary>
    internal bool IsInitial { get; init; }

    /// <summary>True if the tenant gets another name than it has in the backup.</summary>
    internal bool Renames => As is not null && !Tenants.Contains(As);

    /// <summary>
    /// Maximum bytes of records that are loaded in a second, so that the restore leaves disks and processors to other tenants. Allowed: 0, or 1 MB
    /// or more. Defaults to 0: a restore of named <see cref="Tenants"/>, or a rollback to a backup of some tenants, then pauses for half of the
    /// time. Any other runs at full speed.
    /// </summary>
    /// <exception cref="ArgumentOutOfRangeException">The value is lower.</exception>
    public long MaxBytesPerSecond { get; init => field = BackupOptions.CheckRate(value); }

    /// <summary>Receives the progress, about once for each MiB that is loaded; null for nothing.</summary>
    public IProgress<RestoreProgress>? Progress { get; init; }

    /// <summary>True if other tenants are likely to be in service, and the caller has chosen no rate.</summary>
    internal bool SharesTime(BackupHeader backup) => MaxBytesPerSecond == 0 && (Tenants.Count > 0 || (Replace && backup.IsPartial && !IsInitial));

    internal bool AcceptsLossOf(BackupHeader backup) => AllowIncomplete || At == backup.Time;

    /// <exception cref="RestoreException">The text is no key.</exception>
    internal MasterKey? ReadMasterKey()
    {
        try
        {
            return MasterKey is null ? null : Engine.Encryption.MasterKey.Parse(MasterKey, "RestoreOptions.MasterKey");
        }
        catch (MasterKeyException e)
        {
            throw new RestoreException($"Nothing was restored: {e.Message.TrimEnd('.')}.");
        }
    }
}
