using System.Runtime.CompilerServices;
using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.Caching.Hybrid;
using Microsoft.Extensions.Caching.Memory;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;

namespace RaftKv.Caching;

/// <summary>Keeps a <c>HybridCache</c> for each tenant in use, with its own memory cache and <see cref="CacheWatch"/>. Thread-safe.</summary>
/// <remarks>
/// Invariant: a cache belongs to the id of a tenant, so a later tenant of the same name never gets its copies: <c>TenantCacheTests</c>.
/// Invariant: a cache ends with its watch, because a rollback also takes back the times of tags, which it never reads again:
/// <c>TenantCacheTests</c>.
/// Invariant: only calls under way keep more caches than <see cref="TenantCacheOptions.MaxLocalTenants"/>: <c>TenantCacheTests</c>.
/// </remarks>
/// <param name="services">Root services of the application.</param>
/// <param name="registrations">Has the type of Microsoft's <c>HybridCache</c>, which is not public.</param>
/// <param name="options">The limits.</param>
internal sealed class TenantCaches(IServiceProvider services, IServiceCollection registrations, TenantCacheOptions options) : IDisposable
{
    /// <summary>Time between two checks whether a cache is still in use.</summary>
    public static readonly TimeSpan IdleTime = TimeSpan.FromMinutes(5);

    /// <summary>Memory of a short copy beside its value, which is all that <c>HybridCache</c> counts.</summary>
    private const int CopyBytes = 512;

    private const int TagsPerCopy = 4, FewTags = 256;

    private readonly ConditionalWeakTable<object, EvictionTurns> _turns = [];
    private readonly Lock _gate = new();
    private readonly Dictionary<(string? Name, uint Id), LocalCache> _caches = [];
    private readonly TimeProvider _clock = services.GetService<TimeProvider>() ?? Ambient.Time;
    private readonly ILogger _logger = ForgivingLoggerFactory.CreateLogger<CacheWatch>(services);
    private readonly ServiceDescriptor? _hybrid = registrations.LastOrDefault(s => s.ServiceType == typeof(HybridCache) && !s.IsKeyedService);
    private long _lastUse;
    private bool _isDisposed;

    /// <summary>Number of tenants with a cache.</summary>
    public int Count
    {
        get
        {
            lock (_gate)
                return _caches.Count;
        }
    }

    private long MaxCopies => Math.Max(1, options.MaxLocalBytesPerTenant / CopyBytes);

    public RaftKvCache CreateBackend(Tenant tenant) =>
        new(tenant, RaftKvCache.DefaultPrefix, _clock) { Turns = _turns.GetOrAdd(tenant.Client.Keys.ByName, static _ => new()) };

    /// <summary>Returns the cache of a pinned tenant. No other tenant displaces it until the result is disposed.</summary>
    public async ValueTask<Use> UseAsync(Tenant tenant, CancellationToken cancellationToken)
    {
        var key = (tenant.Client.Name, await tenant.Client.FindPinnedIdAsync(cancellationToken).ConfigureAwait(false));
        lock (_gate)
        {
            ObjectDisposedException.ThrowIf(_isDisposed, this);
            if (!_caches.TryGetValue(key, out var cache))
                _caches.Add(key, cache = Start(key, tenant));
            cache.Calls++;
            return new(this, cache);
        }
    }

    public void Dispose()
    {
        lock (_gate)
        {
            _isDisposed = true;
            foreach (var cache in _caches.Values.ToList())
                Remove(cache);
        }
    }

    private LocalCache Start((string? Name, uint Id) key, Tenant tenant)
    {
        if (_hybrid?.ImplementationType is not { } type || !LocalCopies.IsTypeOfHybridCache(type))
            throw new InvalidOperationException("TenantCache.Hybrid needs Microsoft's HybridCache, without a wrapper: call AddHybridCache.");
#pragma warning disable CA2000 // a call can outlast the cache, and a disposed memory cache would make it throw
        var memory = new MemoryCache(new MemoryCacheOptions { SizeLimit = options.MaxLocalBytesPerTenant });
#pragma warning restore CA2000
        HybridCache? hybrid = null;
        var tags = new LocalTags(new HybridCaches(() => [hybrid!], _logger));
        var watch = new CacheWatch(tenant, RaftKvCache.DefaultPrefix, new LocalCopies(memory), tags, _logger);
        var backend = new WatchedCache(CreateBackend(tenant), () => watch);
#pragma warning disable CA2000 // it holds nothing of its own
        var counted = new CountedMemory(memory, MaxCopies);
#pragma warning restore CA2000
        hybrid = (HybridCache)ActivatorUtilities.CreateInstance(new OwnServices(services, counted, backend), type);
        var cache = new LocalCache(key, hybrid, tags);
        // The watch must not keep the execution context of the request that starts it.
        Ambient.Post(clock => FullHeap.Guard(RunAsync(cache, watch, clock)), tenant.Client.Clock);
        return cache;
    }

    /// <summary>Watches until the watch fails, or the cache is displaced or idle.</summary>
    private async Task RunAsync(LocalCache cache, CacheWatch watch, ClientClock clock)
    {
        using var stop = new CancellationTokenSource();
        var watching = watch.RunOnceAsync(stop.Token);
        var ending = Task.WhenAny(watching, cache.Removed.Task);
        for (var seenUse = -1L; !TryRemove(cache, ending.IsCompleted, ref seenUse);)
            await ((Task)ending).WaitAsync(IdleTime, clock, CancellationToken.None).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await stop.CancelAsync().ConfigureAwait(false);
        await watching.ConfigureAwait(false);
    }

    /// <summary>Removes a cache that has ended, or has had no call since the previous check.</summary>
    private bool TryRemove(LocalCache cache, bool hasEnded, ref long seenUse)
    {
        lock (_gate)
        {
            var shouldRemove = hasEnded || (cache.Calls == 0 && cache.LastUse == seenUse);
            seenUse = cache.LastUse;
            if (shouldRemove)
                Remove(cache);
            return shouldRemove;
        }
    }

    private void EndCall(LocalCache cache)
    {
        lock (_gate)
        {
            cache.Calls--;
            cache.LastUse = ++_lastUse;
            // HybridCache never forgets a tag, so only a new cache frees them.
            if (cache.Tags.Count > FewTags + (TagsPerCopy * MaxCopies))
                Remove(cache);
            // HybridCache may still be writing the value of this call, and the end of the watch would discard that value.
            while (_caches.Count > options.MaxLocalTenants
                && _caches.Values.Where(other => other.Calls == 0 && other != cache).MinBy(static other => other.LastUse) is { } oldest)
                Remove(oldest);
        }
    }

    /// <summary>The caller holds the lock. A second removal must not remove the tenant's next cache.</summary>
    private void Remove(LocalCache cache)
    {
        if (cache.Removed.TrySetResult())
            _caches.Remove(cache.Key);
    }

    /// <summary>One call of a cache.</summary>
    internal readonly struct Use(TenantCaches owner, LocalCache cache) : IDisposable
    {
        public HybridCache Cache => cache.Hybrid;

        public void Dispose() => owner.EndCall(cache);
    }

    /// <summary>The cache of one tenant. Changed under the lock.</summary>
    internal sealed class LocalCache((string? Name, uint Id) key, HybridCache hybrid, LocalTags tags)
    {
        public (string? Name, uint Id) Key => key;

        public HybridCache Hybrid => hybrid;

        public LocalTags Tags => tags;

        public TaskCompletionSource Removed { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        /// <summary>Number of calls under way.</summary>
        public int Calls { get; set; }

        /// <summary>Place of its last call among the ended calls of all tenants.</summary>
        public long LastUse { get; set; }
    }

    /// <summary>Limits the number of copies. An empty value has no size, so lookups of unknown keys could otherwise fill the heap.</summary>
    private sealed class CountedMemory(MemoryCache memory, long maxCount) : IMemoryCache
    {
        public ICacheEntry CreateEntry(object key)
        {
            if (memory.Count > maxCount)
                memory.Compact(0.5);
            return memory.CreateEntry(key);
        }

        public bool TryGetValue(object key, out object? value) => memory.TryGetValue(key, out value);

        public void Remove(object key) => memory.Remove(key);

        public void Dispose()
        {
        }
    }

    /// <summary>The services of the application, with the two caches of one tenant.</summary>
    private sealed class OwnServices(IServiceProvider application, IMemoryCache memory, IDistributedCache backend) : IKeyedServiceProvider
    {
        public object? GetService(Type serviceType) => serviceType == typeof(IMemoryCache) ? memory
            : serviceType == typeof(IDistributedCache) ? backend
            : serviceType == typeof(IServiceProvider) ? this
            : application.GetService(serviceType);

        /// <summary>The application's options can name another backend, which all tenants would share.</summary>
        public object? GetKeyedService(Type serviceType, object? serviceKey) =>
            serviceType == typeof(IDistributedCache) ? backend : ((IKeyedServiceProvider)application).GetKeyedService(serviceType, serviceKey);

        public object GetRequiredKeyedService(Type serviceType, object? serviceKey) =>
            GetKeyedService(serviceType, serviceKey) ?? application.GetRequiredKeyedService(serviceType, serviceKey);
    }
}
