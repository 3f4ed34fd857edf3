using Microsoft.Extensions.Caching.Hybrid;
using RaftKv.Hosting;

namespace RaftKv.Caching;

/// <summary>Passes each call to the <c>HybridCache</c> that a pinned tenant has at that time. A scope can outlast a rollback.</summary>
internal sealed class TenantHybridCache(Tenant tenant, TenantCaches caches) : HybridCache
{
    public override async ValueTask<T> GetOrCreateAsync<TState, T>(
        string key,
        TState state,
        Func<TState, CancellationToken, ValueTask<T>> factory,
        HybridCacheEntryOptions? options = null,
        IEnumerable<string>? tags = null,
        CancellationToken cancellationToken = default)
    {
        using var use = await caches.UseAsync(tenant, cancellationToken).ConfigureAwait(false);
        return await use.Cache.GetOrCreateAsync(key, state, factory, options, tags, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>The base class would store the value in a separate call, which misses a removal during the factory.</summary>
    public override async ValueTask<T> GetOrCreateAsync<TState, T>(
        string key,
        TState state,
        Func<TState, HybridCacheEntryContext, CancellationToken, ValueTask<T>> factory,
        HybridCacheEntryOptions? options = null,
        IEnumerable<string>? tags = null,
        CancellationToken cancellationToken = default)
    {
        using var use = await caches.UseAsync(tenant, cancellationToken).ConfigureAwait(false);
        return await use.Cache.GetOrCreateAsync(key, state, factory, options, tags, cancellationToken).ConfigureAwait(false);
    }

    public override async ValueTask SetAsync<T>(
        string key, T value, HybridCacheEntryOptions? options = null, IEnumerable<string>? tags = null, CancellationToken cancellationToken = default)
    {
        using var use = await caches.UseAsync(tenant, cancellationToken).ConfigureAwait(false);
        await use.Cache.SetAsync(key, value, options, tags, cancellationToken).ConfigureAwait(false);
    }

    public override async ValueTask RemoveAsync(string key, CancellationToken cancellationToken = default)
    {
        using var use = await caches.UseAsync(tenant, cancellationToken).ConfigureAwait(false);
        await use.Cache.RemoveAsync(key, cancellationToken).ConfigureAwait(false);
    }

    public override async ValueTask RemoveByTagAsync(string tag, CancellationToken cancellationToken = default)
    {
        using var use = await caches.UseAsync(tenant, cancellationToken).ConfigureAwait(false);
        await use.Cache.RemoveByTagAsync(tag, cancellationToken).ConfigureAwait(false);
    }
}
