namespace RaftKv.Hosting.Cluster;

/// <summary>The backups of a cluster. Every node knows them, also one without an archive.</summary>
public sealed class BackupDescription
{
    /// <summary>The id under which the backups have begun, usually <see cref="ClusterDescription.Id"/>; null before the first one.</summary>
    public string? Cluster { get; init; }

    /// <summary>Time of the newest backup of all tenants, in an archive or outside; null if the cluster knows of none.</summary>
    public DateTimeOffset? NewestRestorePoint { get; init; }

    /// <summary>Seconds since <see cref="NewestRestorePoint"/>. A wrong wall clock does not change them.</summary>
    public long? AgeSeconds { get; init; }

    /// <summary>Seconds since the newest restore point in an archive, or since an archive without one was set up; null without an archive.</summary>
    public long? ArchiveAgeSeconds { get; init; }

    /// <summary>Names of the connected nodes that write an archive.</summary>
    public IReadOnlyList<string> Writers { get; init => field = value ?? []; } = [];

    /// <summary>Names of the connected nodes that take over if a writer fails.</summary>
    public IReadOnlyList<string> Standbys { get; init => field = value ?? []; } = [];

    /// <summary>Problems of the archive, each in a sentence.</summary>
    public IReadOnlyList<string> Problems { get; init => field = value ?? []; } = [];

    /// <summary>Describes the newest restore point, and the nodes of the archive.</summary>
    internal string Summarize() =>
        AgeSeconds switch
        {
            null => "no restore point is known",
            < 120 => $"the newest restore point is {AgeSeconds} s old",
            < 2 * 3600 => $"the newest restore point is {AgeSeconds / 60} min old",
            < 2 * 86_400 => $"the newest restore point is {AgeSeconds / 3600} h old",
            _ => $"the newest restore point is {AgeSeconds / 86_400} days old",
        }
        + (Writers.Count == 0 ? "" : $"; the archive is written by {string.Join(", ", Writers)}")
        + (Standbys.Count == 0 ? "" : $"; {string.Join(", ", Standbys)} can take over");

    /// <summary>Returns the problems that are not already shown as those of a node.</summary>
    internal IEnumerable<string> ProblemsBeside(IEnumerable<NodeDescription> nodes) =>
        Problems.Except(nodes.Select(node => $"node {node.Name}: {node.Problem}"));
}
