using RaftKv.Engine.Encryption;

namespace RaftKv.Consensus.Groups.Node;

/// <summary>The node that opens a data directory, and the values for a new directory.</summary>
public sealed record DataDirectoryRequest
{
    public required string Name { get; init; }

    /// <summary>
    /// The nodes that the start was configured with. For a new cluster these are its founders, including this node,
    /// numbered by <see cref="Membership.CreateFirst"/>. For an existing directory only their names and addresses are
    /// used.
    /// </summary>
    public required Membership Members { get; init; }

    /// <summary>Id of the cluster, for a new directory. An existing one keeps its own.</summary>
    public required ulong Cluster { get; init; }

    /// <summary>The cluster of a new directory; null to create a cluster with <see cref="Members"/>.</summary>
    public Admission? Place { get; init; }

    /// <summary>False refuses a directory without a final identity.</summary>
    public bool CanCreate { get; init; } = true;

    /// <summary>Name of the cluster; null accepts the name in an existing directory.</summary>
    public string? ClusterName { get; init; }

    /// <summary>
    /// Number of data groups; null accepts the number in an existing directory, or
    /// <see cref="DataDirectory.DefaultGroups"/>.
    /// </summary>
    public int? Groups { get; init; }

    /// <summary>
    /// Number of stores of a new directory, 1 to <see cref="DataDirectory.MaxStores"/>. An existing one keeps its own.
    /// </summary>
    public required int Stores { get; init; }

    /// <summary>Key of an encrypted directory; null for a plain one.</summary>
    public MasterKey? MasterKey { get; init; }

    /// <summary>Returns the milliseconds since 1970. The age of data keys depends on it.</summary>
    public Func<long> UnixMilliseconds { get; init; } = static () => 0;

    /// <summary>A random number, not 0: the incarnation of a new directory.</summary>
    public required ulong FreshIncarnation { get; init; }
}
