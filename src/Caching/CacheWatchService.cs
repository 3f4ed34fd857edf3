using Microsoft.Extensions.Caching.Hybrid;
using Microsoft.Extensions.Caching.Memory;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;

namespace RaftKv.Caching;

/// <summary>Starts a <see cref="CacheWatch"/> on demand, and ends it before the node stops or when the services are disposed.</summary>
internal sealed class CacheWatchService(IServiceProvider services) : IHostedService, IDisposable
{
#pragma warning disable CA2213 // it holds no timer, and a watch that starts late still needs its token
    private readonly CancellationTokenSource _stop = new();
#pragma warning restore CA2213

    public CacheWatch StartWatch(Tenant tenant, string keyPrefix)
    {
        var logger = ForgivingLoggerFactory.CreateLogger<CacheWatch>(services);
        var watch = new CacheWatch(
            tenant,
            keyPrefix,
            new LocalCopies(services.GetRequiredService<IMemoryCache>()),
            new LocalTags(new HybridCaches(FindCaches, logger)),
            logger);
        // The watch must not keep the execution context of the request that starts it.
        Ambient.Post(stop => FullHeap.Guard(watch.RunAsync(stop)), _stop.Token);
        return watch;
    }

    public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StopAsync(CancellationToken cancellationToken) => _stop.CancelAsync();

    public void Dispose() => _stop.Cancel();

    private HybridCache[] FindCaches() =>
    [
        .. services.GetServices<HybridCache>()
            .Union(services is IKeyedServiceProvider ? services.GetKeyedServices<HybridCache>(KeyedService.AnyKey) : []),
    ];
}
