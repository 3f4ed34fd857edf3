using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting;

/// <summary>The state of the cluster or of a tenant that has made a request fail.</summary>
internal enum Obstacle
{
    /// <summary>The exception does not come from the store.</summary>
    None,

    /// <summary>No leader, overload, contention, a full disk, a restore under way, or a feature level that is too low.</summary>
    Unavailable,

    /// <summary>A write has got no answer, and may have taken effect.</summary>
    Unanswered,

    NoTenant,

    /// <summary>The token of a client is revoked, or does not allow the request.</summary>
    Denied,

    /// <summary>The quota of operations is used up.</summary>
    Throttled,

    /// <summary>The quota of keys or bytes is used up.</summary>
    Full,

    /// <summary>The request does not fit the data or a limit: a key of another kind, a guard, a lost lock, a value that is too long.</summary>
    Mismatch,
}

/// <summary>The classification of errors for all background services.</summary>
/// <remarks>
/// All instances run the same services, and a service that throws stops its host and node. So one state of one tenant would stop the cluster.
/// Invariant: a service reports each obstacle to <see cref="ServiceProblems"/>, waits and goes on (<c>BackgroundServiceTests</c>).
/// </remarks>
internal static class Obstacles
{
    public static Obstacle Of(Exception error) => error switch
    {
        UnknownTenantException => Obstacle.NoTenant,
        UnavailableException or TransactionConflictException => Obstacle.Unavailable,
        ClientAccessException => Obstacle.Denied,
        OutcomeUnknownException => Obstacle.Unanswered,
        QuotaExceededException { Quota: TenantQuota.Operations } => Obstacle.Throttled,
        QuotaExceededException { Quota: TenantQuota.Keys or TenantQuota.Bytes or TenantQuota.Elements } => Obstacle.Full,
        RaftKvException => Obstacle.Mismatch,
        _ => Obstacle.None,
    };

    public static bool IsObstacle(this Exception error) => Of(error) != Obstacle.None;

    /// <summary>True if the cluster has not served the request.</summary>
    public static bool IsOutage(this Exception error) => Of(error) is Obstacle.Unavailable or Obstacle.Unanswered;

    /// <summary>
    /// Returns the exception, or an inner one, by which the store has refused a sound request without effect. Null if there is none.
    /// </summary>
    public static Exception? FindRefusal(Exception? error) => error is UnknownTenantException { IsOfScope: true } ? null
        : error is null || Of(error) is Obstacle.Unavailable or Obstacle.NoTenant or Obstacle.Denied or Obstacle.Throttled or Obstacle.Full
            ? error : FindRefusal(error.InnerException);
}
