namespace RaftKv.Hosting.Node;

/// <summary>What a data directory holds, and whether it is sound. <c>raftkv doctor</c> prints it.</summary>
internal sealed record DirectoryReport
{
    /// <summary>The examined directory.</summary>
    public required string Path { get; init; }

    /// <summary>True if a node can start with the directory and needs no data from other nodes.</summary>
    public bool IsSound => Findings.Count == 0;

    /// <summary>Name of the node; null if the file <c>identity</c> is damaged.</summary>
    public string? Node { get; set; }

    /// <summary>Name of the cluster; empty for a cluster without a name.</summary>
    public string? Cluster { get; set; }

    /// <summary>Members of the cluster, as the node knows them.</summary>
    public IReadOnlyList<string> Members { get; set; } = [];

    /// <summary>Feature level of the cluster. Programs that do not know it refuse the directory.</summary>
    public int FeatureLevel { get; set; }

    /// <summary>True if the directory has data keys, and so encrypted files.</summary>
    public bool IsEncrypted { get; set; }

    /// <summary>Bytes of the write-ahead log's files.</summary>
    public long LogBytes { get; set; }

    public List<StoreReport> Stores { get; } = [];

    public List<GroupReport> Groups { get; } = [];

    public List<TenantReport> Tenants { get; } = [];

    public List<Finding> Findings { get; } = [];
}

/// <summary>A store, with the bytes of its files.</summary>
internal sealed record StoreReport(int Store, long Bytes, bool IsIntact);

/// <summary>
/// A replica in the directory: the last entry that its checkpointed state contains, the entries of its log, and a hash of the state, which is
/// equal for all replicas at the same entry.
/// </summary>
internal sealed record GroupReport(
    uint Group, ulong Term, ulong Applied, ulong FirstEntry, ulong LastEntry, long Keys, long Bytes, string? StateHash);

/// <summary>Keys of a tenant in this directory's replicas, as of the checkpoints.</summary>
internal sealed record TenantReport(string Name, long Keys, long Bytes);

/// <summary>A problem of the directory.</summary>
/// <param name="Problem">One sentence without a full stop.</param>
/// <param name="Remedy">What to do, in one sentence without a full stop.</param>
internal sealed record Finding(string Problem, string Remedy);
