using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting;

/// <summary>
/// The tenant for which a request or a message is handled. <c>AddTenantResolver</c> and <c>AddRaftKvWorkers</c> add it as a scoped service.
/// </summary>
public sealed class CurrentTenant
{
    /// <summary>Name of the tenant.</summary>
    public required string Name { get; init; }

    /// <summary>Its keys, collections, queues and locks.</summary>
    /// <remarks>After the tenant is dropped, calls throw <c>UnknownTenantException</c>, even if a new tenant has the name.</remarks>
    public required Tenant Tenant { get; init; }

    /// <summary>Returns the name, an <c>@</c> and a number that no other tenant of the cluster has had, for names such as a hub's groups.</summary>
    /// <remarks>The first call of a request or connection can need a read. Do not store the result: a restore can change the number.</remarks>
    /// <exception cref="Tenants.UnknownTenantException">The tenant does not exist.</exception>
    public async ValueTask<string> GetUniqueNameAsync(CancellationToken cancellationToken = default) =>
        $"{Name}@{await Tenant.Client.Pin().FindPinnedIdAsync(cancellationToken).ConfigureAwait(false)}";
}
