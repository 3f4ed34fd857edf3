using RaftKv.Consensus.Groups;
using RaftKv.Engine;

namespace RaftKv.Hosting.Backup;

/// <summary>The facts by which an operator recognizes the cluster of a backup.</summary>
internal sealed record BackupSource : CatalogueObject
{
    /// <summary>The id in the cluster's status. It differs from <see cref="BackupHeader.Cluster"/> after a recovery or an upgrade.</summary>
    public string? Id { get; init; }

    /// <summary>Name of the cluster; null if it has none.</summary>
    public string? Name { get; init; }

    /// <summary>The node that made the backup, as NAME=ADDRESS.</summary>
    public string? Node { get; init; }

    /// <summary>Other clusters from whose backups this one has restored all tenants; null if there are none.</summary>
    public IReadOnlyList<string>? Ancestors { get; init; }

    /// <summary>Returns a printable phrase for each fact that a header has.</summary>
    public static IEnumerable<string> Describe(BackupHeader header)
    {
        if (header.Source?.Id is { } id && id != header.Cluster)
            yield return $"continued by {PrintableText.Of(id)}";
        if (header.Source?.Name is { } name)
            yield return $"named '{PrintableText.Of(name)}'";
        if ((header.Source?.Node ?? header.Archive) is { } node)
            yield return $"node {PrintableText.Of(node)}";
        if (header.Source?.Ancestors is [_, ..] ancestors)
            yield return $"restored from {PrintableText.Of(string.Join(" and ", ancestors))}";
    }
}
