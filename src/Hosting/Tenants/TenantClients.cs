using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Tenants;

/// <summary>Opens the clients of tenants, with their routes and quotas. Thread-safe.</summary>
internal sealed class TenantClients(Catalogue catalogue, CommandLimits limits, TenantLimiters? limiters)
{
    /// <summary>What the clients of the tenants share.</summary>
    public ClientContext? Context { get; init; }

    /// <summary>Fires when the node stops.</summary>
    public CancellationToken Stopping => Context?.Stopping ?? CancellationToken.None;

    /// <summary>Completes when the application may create tenants: the initial restore has ended, or the node has none.</summary>
    public Task Restored { get; init; } = Task.CompletedTask;

    /// <summary>Holds the requests of opened tenants until the initial restore has ended. An earlier write would prevent it.</summary>
    public IOperationExecutor? AfterRestore { get; init; }

    /// <inheritdoc cref="TenantDirectory.Open"/>
    public TenantClient Open(string name)
    {
        var keys = RoutesOf(name);
        TenantLimiter? limiter = null;
        // Callers can open any number of names, so an unused limiter must be collected.
        var user = limiters?.AcquireUntilCollected(name, out limiter);
        return new(AfterRestore ?? catalogue.Executor, keys, limits, catalogue.Timeout, limiter, Context) { LimiterUser = user };
    }

    /// <summary>Returns a tenant for the node's own reads, which its quota neither counts nor refuses.</summary>
    public TenantClient OpenWithoutQuota(string name, TimeSpan leastTimeout) =>
        new(catalogue.Executor, RoutesOf(name), limits, leastTimeout > catalogue.Timeout ? leastTimeout : catalogue.Timeout, context: Context);

    /// <summary>Returns a client whose requests pass another executor. Its limiter is never collected.</summary>
    public TenantClient OpenThrough(IOperationExecutor executor, string name) =>
        new(executor, RoutesOf(name), limits, catalogue.Timeout, limiters?.Acquire(name), Context);

    /// <summary>Returns a client without a quota for the partitions of a record.</summary>
    public TenantClient OpenRecord(string name, TenantRecord record) =>
        new(catalogue.Executor, new TenantRoutes(catalogue.Executor, name, record), limits, catalogue.Timeout);

    private IKeyRouter RoutesOf(string name) => TenantRules.CheckName(name) == TenantRecord.Default ? new FixedRoute(PartitionRoute.Default)
        : new TenantRoutes(catalogue.Executor, name, onMissing: () => DescribeMissingAsync(name));

    /// <summary>Returns the reason for requests that find no tenant. It does not fail, because the requests wait for the result.</summary>
    private async Task<(string Reason, bool HasNoTenant)?> DescribeMissingAsync(string tenant)
    {
        try
        {
            if (await catalogue.DescribeRestoreAsync(tenant, ReadConsistency.Stale, default).ConfigureAwait(false) is { } reason)
                return (reason, false);
        }
        catch (RaftKvException)
        {
            // The catalogue has answered that the tenant does not exist.
        }

        return ($"there is no tenant {tenant}", true);
    }
}
