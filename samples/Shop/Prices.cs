using Microsoft.Extensions.Caching.Hybrid;
using RaftKv.Hosting;
using RaftKv.Hosting.Collections;

namespace RaftKv.Samples.Shop;

/// <summary>The prices in cents. Visitors get them from a cache, which can lag; cashiers do not.</summary>
internal sealed class Prices([FromKeyedServices("shop")] Tenant shop, HybridCache cache)
{
    private readonly TenantHash<long> _stored = shop.Hash("prices", ShopJson.Default.Int64);

    public async ValueTask<long?> FindAsync(string product, CancellationToken stop) =>
        (await _stored.GetAsync(product, cancellationToken: stop))?.Value;

    public ValueTask<long?> FindCachedAsync(string product) => cache.GetOrCreateAsync($"price:{product}", stop => FindAsync(product, stop));

    /// <summary>Repeat it after a failure, or the caches can keep the old price until it expires.</summary>
    public async Task SetAsync(string product, long cents)
    {
        await _stored.PutAsync(product, cents);
        await cache.RemoveAsync($"price:{product}");
    }
}
