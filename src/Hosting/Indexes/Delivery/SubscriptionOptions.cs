using RaftKv.Engine;

namespace RaftKv.Hosting.Indexes;

/// <summary>Options of a subscription. They hold for one instance.</summary>
public sealed class SubscriptionOptions
{
    /// <summary>Time for which the next batch collects changes.</summary>
    internal static readonly TimeSpan CollectTime = TimeSpan.FromMilliseconds(50);

    internal static readonly TimeSpan FirstRetryDelay = TimeSpan.FromMilliseconds(250);

    private static readonly TimeSpan Shortest = TimeSpan.FromSeconds(1), Longest = TimeSpan.FromDays(1);

    /// <summary>Maximum number of records and deleted keys in a batch, from 1 to 1,000. Defaults to 500. A batch also ends near 4 MiB.</summary>
    public int MaxBatchSize { get; init => field = Allowed.Between(value, 1, 1_000); } = 500;

    /// <summary>Maximum number of tenants whose batches are handled at a time, from 1 to 1,000. Defaults to 8.</summary>
    public int Concurrency { get; init => field = Allowed.Between(value, 1, 1_000); } = 8;

    /// <summary>Longest pause before a retry, from 1 s to 1 day. Defaults to 30 s. The pause doubles from 250 ms on.</summary>
    public TimeSpan MaxRetryDelay { get; init => field = Allowed.Between(value, Shortest, Longest); } = TimeSpan.FromSeconds(30);

    /// <summary>Lag above which the health check <c>raftkv-services</c> is degraded, from 1 s to 1 day. Defaults to 1 min.</summary>
    public TimeSpan MaxLag { get; init => field = Allowed.Between(value, Shortest, Longest); } = TimeSpan.FromMinutes(1);

    /// <summary>Returns true for the names of the tenants that have the subscription; null for all tenants.</summary>
    /// <remarks>The function must be quick and thread-safe, and always give a name the same answer.</remarks>
    public Func<string, bool>? TenantFilter { get; init; }

    /// <summary>Raise this number to make all tenants send their present state, as for a new property of the type. Defaults to 0.</summary>
    /// <remarks>A tenant sends it again whenever an instance with a lower number has had a turn, as can happen during a deployment.</remarks>
    public int Generation { get; init => field = Allowed.Between(value, 0, int.MaxValue); }

    /// <summary>Returns the pause after failures in a row. It grows slowly, because they may all be due to refused records.</summary>
    internal TimeSpan PauseAfter(long failures) =>
        TimeSpan.FromMilliseconds(Math.Clamp(failures, CollectTime.TotalMilliseconds, MaxRetryDelay.TotalMilliseconds));
}
