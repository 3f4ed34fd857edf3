namespace RaftKv.Hosting.Backup;

/// <summary>Options of a backup.</summary>
public sealed class BackupOptions
{
    /// <summary>Lowest value of <see cref="MaxBytesPerSecond"/>, so that the longest value takes some seconds only.</summary>
    internal const long MinBytesPerSecond = RaftKvOptions.MinBackupRate;

    /// <summary>Names of the tenants to back up, with their databases. Defaults to all tenants.</summary>
    public IReadOnlyCollection<string> Tenants { get; init => field = value ?? throw new ArgumentNullException(nameof(Tenants)); } = [];

    /// <summary>
    /// Maximum bytes of keys and values that are read in a second, so that the backup leaves disks and network to clients. Defaults to 0, no
    /// limit. Allowed: 0, or 1 MB or more.
    /// </summary>
    /// <exception cref="ArgumentOutOfRangeException">The value is lower.</exception>
    public long MaxBytesPerSecond { get; init => field = CheckRate(value); }

    /// <summary>Returns the value if it is allowed for <see cref="MaxBytesPerSecond"/>.</summary>
    internal static long CheckRate(long value) => value is 0 or >= MinBytesPerSecond ? value
        : throw new ArgumentOutOfRangeException(
            paramName: null, Engine.Allowed.Sentence(nameof(MaxBytesPerSecond), value, "0, or 1 MB or more"));
}
