using RaftKv.Engine;
using RaftKv.Hosting.Locks;

namespace RaftKv.Hosting.Jobs;

/// <summary>Options of the election that chooses the instance for a singleton or a schedule. Give all instances the same.</summary>
public sealed class SingletonOptions
{
    /// <summary>
    /// Time to live of the lock, from 100 ms to a day. Defaults to 30 s. Another instance takes over this long after a crash. An instance that
    /// cannot reach a majority stops the service within this time.
    /// </summary>
    public TimeSpan LockTime { get; init => field = Allowed.Between(value, TimeSpan.FromMilliseconds(100), TimeSpan.FromDays(1)); } =
        LockOptions.DefaultTimeToLive;

    /// <summary>
    /// Name of the tenant with the lock and the schedule's queue, as given to <c>AddTenant</c>. Defaults to null: the default tenant.
    /// Only writes to this tenant can require the lock or complete a run.
    /// </summary>
    public string? Tenant { get; init; }
}
