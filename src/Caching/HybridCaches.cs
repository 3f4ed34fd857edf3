using System.Collections.Concurrent;
using Microsoft.Extensions.Caching.Hybrid;
using Microsoft.Extensions.Logging;

namespace RaftKv.Caching;

/// <summary>The <c>HybridCache</c> services of this instance whose backend is the cache. Thread-safe.</summary>
/// <remarks>
/// <c>HybridCache</c> does not tell its backend. So each one reads <see cref="ProbeKey"/> once, and counts if that read arrives at the cache.
/// Invariant: a <c>HybridCache</c> with another backend is not invalidated, and one that fails stops no other: <c>LocalCopyTests</c>.
/// </remarks>
/// <param name="findAll">Returns all <c>HybridCache</c> services. Not called before the first invalidation.</param>
/// <param name="logger">Logger of the watch.</param>
internal sealed class HybridCaches(Func<HybridCache[]> findAll, ILogger logger)
{
    private const string ProbeKey = "raftkv";

    private static readonly HybridCacheEntryOptions ProbeOptions = new()
    {
        Flags = HybridCacheEntryFlags.DisableLocalCache | HybridCacheEntryFlags.DisableDistributedCacheWrite
            | HybridCacheEntryFlags.DisableUnderlyingData,
    };

    private readonly AsyncLocal<bool> _isPassingOn = new();
    private readonly AsyncLocal<HybridCache?> _probed = new();
    private readonly ConcurrentQueue<HybridCache> _caches = new();
    private readonly Lock _gate = new();
    private volatile bool _hasProbed;

    /// <summary>True if the caller is a <c>HybridCache</c> that writes an invalidation which it got from this class.</summary>
    public bool IsPassingOn => _isPassingOn.Value;

    /// <summary>Adds the <c>HybridCache</c> that is reading a key and returns true, if the read is a probe.</summary>
    public bool TryAnswerProbe(string key)
    {
        // A decorator may have changed the key.
        if (_probed.Value is not { } cache || RaftKvCache.TagOf(key) is not null)
            return false;
        _caches.Enqueue(cache);
        return true;
    }

    /// <summary>Invalidates a tag in this instance only. Never throws.</summary>
    /// <param name="tag">The tag.</param>
    /// <param name="isOwn">True if one of the caches has made the invalidation.</param>
    public async Task PassOnAsync(string tag, bool isOwn = false)
    {
        if (!_hasProbed)
            await GuardAsync(ProbeAll).ConfigureAwait(false);
        if (isOwn && _caches.Count == 1)
            return;
        _isPassingOn.Value = true;
        foreach (var cache in _caches)
            await GuardAsync(() => cache.RemoveByTagAsync(tag)).ConfigureAwait(false);
    }

    private ValueTask ProbeAll()
    {
        var all = findAll();
        lock (_gate)
        {
            // The read reaches a backend before the call returns. Another backend may take long to answer, so nothing waits for it.
            foreach (var cache in _hasProbed ? [] : all)
                _ = GuardAsync(() => ProbeAsync(cache));
            _hasProbed = true;
        }

        return ValueTask.CompletedTask;
    }

    private async ValueTask ProbeAsync(HybridCache cache)
    {
        _probed.Value = cache;
        await cache.GetOrCreateAsync(ProbeKey, static _ => ValueTask.FromResult(""), ProbeOptions).ConfigureAwait(false);
    }

    private async Task GuardAsync(Func<ValueTask> call)
    {
        try
        {
            await call().ConfigureAwait(false);
        }
#pragma warning disable CA1031 // the caches are code of the application
        catch (Exception e)
#pragma warning restore CA1031
        {
            CacheWatch.LogPassOnFailed(logger, e.Message);
        }
    }
}
