using System.Net;

namespace RaftKv.Bench.Load;

/// <summary>Kind of requests.</summary>
public enum Mix
{
    /// <summary>Writes only.</summary>
    Set,

    /// <summary>Reads only.</summary>
    Get,

    /// <summary>Nine reads for each write.</summary>
    Mixed,

    /// <summary>Transactions that write two keys, or one key in each partition.</summary>
    Pair,
}

/// <summary>Options of a load.</summary>
public sealed record LoadOptions
{
    /// <summary>Addresses to which clients connect in turn.</summary>
    public required IReadOnlyList<DnsEndPoint> EndPoints { get; init; }

    /// <summary>Tenant of the keys; null for the default tenant.</summary>
    public string? Tenant { get; init; }

    /// <summary>Token of the tenant.</summary>
    public string? Token { get; init; }

    /// <summary>Number of connections.</summary>
    public int Clients { get; init; } = 256;

    /// <summary>Number of requests that a client sends at once before it waits for the replies. For closed loops only.</summary>
    public int Pipeline { get; init; } = 1;

    /// <summary>Size of a value in bytes.</summary>
    public int Size { get; init; } = 256;

    /// <summary>Reads, writes, or both.</summary>
    public Mix Mix { get; init; } = Mix.Set;

    /// <summary>Number of different keys, chosen with equal probability.</summary>
    public int Keys { get; init; } = 100_000;

    /// <summary>Number of keys that are the fields of one hash, for HSET and HGET; 0 for SET and GET.</summary>
    public int Fields { get; init; }

    /// <summary>
    /// For <see cref="Mix.Pair"/>: the number of the tenant's partitions, of which a transaction writes one key each; 1 for two keys in one
    /// partition.
    /// </summary>
    public int Partitions { get; init; } = 1;

    /// <summary>Measured time.</summary>
    public TimeSpan Duration { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>Time before the measurement.</summary>
    public TimeSpan WarmUp { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Total requests per second, sent when due whatever the earlier replies (open loop); 0 to send each request after the previous reply
    /// (closed loop).
    /// </summary>
    public double Rate { get; init; }

    /// <summary>
    /// Redis only: number of replicas for the WAIT command that follows each pipeline. Its writes count when WAIT is answered. For closed
    /// loops only.
    /// </summary>
    public int WaitReplicas { get; init; }

    /// <summary>Seed of the keys and the mix.</summary>
    public int Seed { get; init; } = 1;
}
