using RaftKv.Consensus.Tenants;

namespace RaftKv.Hosting.Export;

/// <summary>Options of an export.</summary>
public class ExportOptions
{
    /// <summary>Name of the tenant. Defaults to the default tenant.</summary>
    public string Tenant { get; init => field = value ?? throw new ArgumentNullException(nameof(Tenant)); } = TenantRecord.Default;

    /// <summary>Beginning of the keys. Defaults to all keys.</summary>
    public string? Prefix { get; init; }

    /// <summary>Gets the totals so far, after each megabyte that is read or written.</summary>
    public IProgress<ExportReport>? Progress { get; init; }
}

/// <summary>Options of an export from a backup.</summary>
public sealed class BackupExportOptions : ExportOptions
{
    /// <summary>Chooses the last restore point up to this time. Defaults to the newest one.</summary>
    public DateTimeOffset? At { get; init; }

    /// <summary>Cluster whose backup is read. It is needed if the place has backups of several.</summary>
    public string? FromCluster { get; init; }

    /// <summary>Text of the master key of an encrypted backup.</summary>
    public string? MasterKey { get; init; }

    /// <summary>The object stores that a URL can name.</summary>
    public IReadOnlyList<BackupStore> Stores { get; init => field = value ?? throw new ArgumentNullException(nameof(Stores)); } = [];
}

/// <summary>Totals of an export.</summary>
public sealed class ExportReport
{
    /// <summary>The moment of the data.</summary>
    public DateTimeOffset Time { get; init; }

    /// <summary>Number of lines, with the first and the last.</summary>
    public long Lines { get; init; }

    /// <summary>Length of the output.</summary>
    public long Bytes { get; init; }
}
