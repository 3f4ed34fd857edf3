using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Options;
using RaftKv.Engine;
using RaftKv.Hosting;

namespace RaftKv.Caching;

/// <summary>Registers the distributed cache.</summary>
public static class RaftKvCacheServiceCollectionExtensions
{
    /// <summary>
    /// Adds an <see cref="IDistributedCache"/> that all nodes of the cluster share. <c>HybridCache</c> and the sessions of
    /// ASP.NET Core use it.
    /// </summary>
    /// <remarks>
    /// <para>Each read of an entry with a sliding expiration restarts its window, which costs a write. Other reads cost none.</para>
    /// <para>When the tenant has reached its quota, entries that expire soon make room for new ones.</para>
    /// <para>A change drops the copies of <c>HybridCache</c> in other instances: <see cref="RaftKvCacheOptions.InvalidateLocalCopies"/>.</para>
    /// </remarks>
    /// <param name="services">Services of the application, with <c>AddRaftKv</c>.</param>
    /// <param name="configure">Sets the options. Null for the defaults.</param>
    public static IServiceCollection AddRaftKvCache(this IServiceCollection services, Action<RaftKvCacheOptions>? configure = null)
    {
        ArgumentNullException.ThrowIfNull(services);
        services.AddOptions();
        if (configure is not null)
            services.Configure(configure);
        services.TryAddSingleton<CacheWatchService>();
        services.AddHostedService(provider => provider.GetRequiredService<CacheWatchService>());
        return services.AddSingleton<IDistributedCache>(Create);
    }

    /// <summary>Adds the scoped service <see cref="TenantCache"/>, whose entries lie in the <see cref="CurrentTenant"/>.</summary>
    /// <remarks>It does not need <see cref="AddRaftKvCache"/>, and changes neither the injected <see cref="IDistributedCache"/> nor the injected
    /// <c>HybridCache</c>.</remarks>
    /// <param name="services">Services of the application, with <c>AddRaftKv</c> and <c>AddTenantResolver</c>.</param>
    /// <param name="options">Limits of the local copies. Null for the defaults. A later call replaces them.</param>
    public static IServiceCollection AddRaftKvTenantCache(this IServiceCollection services, TenantCacheOptions? options = null)
    {
        ArgumentNullException.ThrowIfNull(services);
        services.AddSingleton(root => new TenantCaches(root, services, options ?? new()));
        services.TryAddScoped(static scope => new TenantCache(scope.GetRequiredService<CurrentTenant>(), scope.GetRequiredService<TenantCaches>()));
        return services;
    }

    private static IDistributedCache Create(IServiceProvider provider)
    {
        var options = provider.GetRequiredService<IOptions<RaftKvCacheOptions>>().Value;
        var tenant = options.Tenant is not { } name
            ? provider.GetRequiredService<Tenant>()
            : provider.GetKeyedService<Tenant>(name)
                ?? throw new InvalidOperationException($"The tenant '{name}' of the cache is not registered: call AddTenant(\"{name}\").");
        var cache = new RaftKvCache(tenant, options.KeyPrefix, provider.GetService<TimeProvider>() ?? Ambient.Time);
        var watches = provider.GetRequiredService<CacheWatchService>();
        return options.InvalidateLocalCopies ? new WatchedCache(cache, () => watches.StartWatch(tenant, options.KeyPrefix)) : cache;
    }
}
