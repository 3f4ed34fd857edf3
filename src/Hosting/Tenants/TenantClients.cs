using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Clock;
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

    /// <summary>In a client without data: administers tenants through a node. Null in a node.</summary>
    public ITenantOperations? Remote { get; init; }

    public TenantRouters Routers { get; init; } = new(catalogue.Executor, catalogue.Clock);

    /// <inheritdoc cref="TenantDirectory.Open"/>
    public TenantClient Open(string name, Task<string?>? creation = null)
    {
        var keys = RoutesOf(name);
        // The limiter of a client without data has no limits, and only carries the name.
        var limiter = Remote is null ? null : new TenantLimiter(name, MonotonicClock.Current);
        // Callers can open any number of names, so an unused limiter must be collected.
        var user = limiters?.AcquireUntilCollected(name, out limiter);
        return new(catalogue.Executor, keys, limits, catalogue.Timeout, limiter, Context) { LimiterUser = user, Creation = creation };
    }

    /// <summary>Returns a tenant for the node's own reads, which its quota neither counts nor refuses.</summary>
    public TenantClient OpenWithoutQuota(string name, TimeSpan leastTimeout) =>
        new(catalogue.Executor, RoutesOf(name), limits, leastTimeout > catalogue.Timeout ? leastTimeout : catalogue.Timeout, context: Context);

    /// <summary>
    /// Returns a client without a quota that needs no leader for its routes; null if this node's replica of the catalogue lacks the tenant.
    /// </summary>
    public async Task<TenantClient?> OpenLocallyAsync(string name, TimeSpan timeout, CancellationToken cancellationToken)
    {
        var entry = name == TenantRecord.Default ? null
            : await catalogue.ReadAsync(TenantRecord.KeyOf(name), TenantRecord.Read, ReadConsistency.Stale, cancellationToken).ConfigureAwait(false);
        var keys = entry is { } found ? Routers.Admit(name, found.Record, found.Revision) : name == TenantRecord.Default ? Routers.Default : null;
        return keys is null ? null : new(catalogue.Executor, keys, limits, timeout, context: Context);
    }

    /// <summary>Returns a client without a quota for a tenant or a database.</summary>
    public TenantClient OpenRecord(string name) => new(catalogue.Executor, Routers.Of(name), limits, catalogue.Timeout);

    private IKeyRouter RoutesOf(string name) => Routers.Of(TenantRules.CheckName(name));
}
