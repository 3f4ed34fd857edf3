using RaftKv.Engine;

namespace RaftKv.Hosting.Collections;

/// <summary>Options of the workers that serve a queue in all tenants. The limits count for each instance.</summary>
public sealed class WorkerPoolOptions
{
    private const int MaxConcurrency = 10_000;

    /// <summary>Maximum number of handlers at a time, in all tenants together; from 1 to 10,000. Defaults to 16.</summary>
    public int Concurrency { get; init => field = Allowed.Between(value, 1, MaxConcurrency); } = 16;

    /// <summary>
    /// Maximum number of handlers at a time in one tenant, from 1 to 10,000. Defaults to half of <see cref="Concurrency"/>, rounded up, so that
    /// a tenant whose handlers hang leaves workers for the others.
    /// </summary>
    public int ConcurrencyPerTenant { get => field == 0 ? (Concurrency + 1) / 2 : field; init => field = Allowed.Between(value, 1, MaxConcurrency); }

    /// <summary>Attempts, delays and lease time of the messages; null for the defaults.</summary>
    public QueueOptions? Queue { get; init; }

    /// <summary>Returns true for the names of the tenants that the workers serve; null for all tenants.</summary>
    /// <remarks>
    /// The workers call the function before they read a tenant's queue or take messages, so it must be quick and thread-safe. If it throws,
    /// they log the reason and ask again later. After false, they ask again when the queue changes, and once an hour.
    /// </remarks>
    public Func<string, bool>? TenantFilter { get; init; }
}
