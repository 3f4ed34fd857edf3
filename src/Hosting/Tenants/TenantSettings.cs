using System.Text.Json.Serialization;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;

namespace RaftKv.Hosting.Tenants;

/// <summary>Quotas and partitions of a tenant. The defaults set no limit.</summary>
public sealed record TenantSettings
{
    /// <summary>Number of partitions, 1 to 1,024. Defaults to 1. It can grow later, but not shrink.</summary>
    /// <remarks>
    /// A tenant with several partitions can use the leaders of as many groups. Batches and transactions over several
    /// partitions take more rounds, so keys that change together should have a common <c>{tag}</c>, which keeps them in
    /// one partition.
    /// </remarks>
    public int Partitions { get; init => field = Within(value, 1, TenantRecord.MaxPartitions, nameof(Partitions)); } = 1;

    /// <summary>Number of partitions up to which the cluster may split the tenant by itself, 0 to 1,024. Defaults to 0: never.</summary>
    /// <remarks>
    /// The cluster splits a partition that one leader or node can no longer serve. That cannot be undone, and can happen at any time. So keys
    /// that need one partition must have a common <c>{tag}</c> from the beginning, as with <see cref="Partitions"/>.
    /// </remarks>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public int MaxPartitions { get; init => field = Within(value, 0, TenantRecord.MaxPartitions, nameof(MaxPartitions)); }

    /// <summary>The most partitions that the tenant can get with these settings.</summary>
    internal int PossiblePartitions => Math.Max(Partitions, MaxPartitions);

    /// <summary>Maximum number of bytes of keys and values. Defaults to 0: no limit. Each partition has an even share.</summary>
    public long MaxBytes { get; init => field = Within(value, 0, long.MaxValue / 2, nameof(MaxBytes)); }

    /// <summary>Maximum number of keys. Defaults to 0: no limit. Each partition has an even share.</summary>
    public long MaxKeys { get; init => field = Within(value, 0, long.MaxValue / 2, nameof(MaxKeys)); }

    /// <summary>Maximum number of elements in large collections. Defaults to 0: no limit. Each partition has an even share.</summary>
    /// <remarks>
    /// Each element takes about as much memory as a key. A member of a sorted set counts twice. A collection counts once it has exceeded 64
    /// elements or 1 KiB; until then it is only a key. Needs feature level 4.
    /// </remarks>
    public long MaxElements { get; init => field = Within(value, 0, long.MaxValue / 2, nameof(MaxElements)); }

    /// <summary>Maximum length of a value in bytes. Defaults to 0: only the nodes' own limit.</summary>
    public long MaxValueBytes { get; init => field = Within(value, 0, long.MaxValue / 2, nameof(MaxValueBytes)); }

    /// <summary>Maximum number of operations per second on each node, 0 to 1,000,000,000. Defaults to 0: no limit.</summary>
    /// <remarks>
    /// Commands of clients and calls of embedding applications count together. Each operation of a batch or transaction
    /// counts, and once more for every 16 KiB of its command and result. The operations of a second can come at once.
    /// </remarks>
    public int MaxOperationsPerSecond { get; init => field = Within(value, 0, 1_000_000_000, nameof(MaxOperationsPerSecond)); }

    /// <summary>Maximum number of client connections to each node. Defaults to 0: only the node's own limit.</summary>
    public int MaxConnections { get; init => field = Within(value, 0, int.MaxValue, nameof(MaxConnections)); }

    /// <summary>
    /// Share of a node while other tenants use it too, relative to their weights, 1 to 10,000. Defaults to 100. A tenant
    /// that is alone can use the whole node.
    /// </summary>
    public int Weight { get; init => field = Within(value, 1, TenantWeights.Max, nameof(Weight)); } = TenantWeights.Default;

    private static T Within<T>(T value, T least, T most, string name)
        where T : IComparable<T> =>
        value.CompareTo(least) >= 0 && value.CompareTo(most) <= 0
            ? value
            : throw new ArgumentOutOfRangeException(name, value, $"{name} must be between {least} and {most}.");
}
