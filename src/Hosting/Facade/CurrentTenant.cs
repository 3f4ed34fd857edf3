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
}
