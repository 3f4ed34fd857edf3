using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.Caching.Hybrid;
using RaftKv.Hosting;

namespace RaftKv.Caching;

/// <summary>The cache of the <see cref="CurrentTenant"/>. <c>AddRaftKvTenantCache</c> adds it as a scoped service. Thread-safe.</summary>
/// <remarks>
/// The entries are keys of the tenant that begin with <c>cache:</c>. So its rollback, export and drop cover them, and its quotas count them.
/// A full tenant evicts keys with this prefix for a new entry, but not for other writes.
/// </remarks>
public sealed class TenantCache
{
    internal TenantCache(CurrentTenant current, TenantCaches caches)
    {
        var tenant = current.Tenant.Pin();
        Distributed = caches.CreateBackend(tenant);
        Hybrid = new TenantHybridCache(tenant, caches);
    }

    /// <summary>The entries in the cluster, without local copies.</summary>
    public IDistributedCache Distributed { get; }

    /// <summary>A <c>HybridCache</c> with the options and serializers of <c>AddHybridCache</c>. Its keys and tags are the tenant's own.</summary>
    /// <remarks>
    /// <para>The local copies of a tenant end shortly after its rollback or drop, and never reach a later tenant of the same name.</para>
    /// <para>The first call of a scope can throw an <see cref="UnavailableException"/> if the tenant is missing or does not answer. Each call
    /// throws an <see cref="InvalidOperationException"/> if <c>AddHybridCache</c> was not called.</para>
    /// </remarks>
    public HybridCache Hybrid { get; }
}
