using Microsoft.Extensions.Caching.Hybrid;
using RaftKv.Hosting;
using RaftKv.Hosting.Collections;

namespace RaftKv.Samples.Shop;

/// <summary>The prices in cents, behind a cache.</summary>
internal sealed class Prices(Tenant shop, HybridCache cache)
{
    private readonly TenantHash<long> _stored = shop.Hash("prices", ShopJson.Default.Int64);

    public ValueTask<long?> FindAsync(string product) =>
        cache.GetOrCreateAsync($"price:{product}", async stop => (await _stored.GetAsync(product, cancellationToken: stop))?.Value);

    public async Task SetAsync(string product, long cents)
    {
        await _stored.PutAsync(product, cents);
        await cache.RemoveAsync($"price:{product}");
    }
}
