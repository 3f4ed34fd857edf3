using System.Buffers;
using Microsoft.Extensions.Caching.Distributed;

namespace RaftKv.Caching;

/// <summary>
/// The cache, with a <see cref="CacheWatch"/> that learns of the reads and writes of <c>HybridCache</c>. The first read of <c>HybridCache</c>
/// starts the watch. Until then each call only goes to the cache. Thread-safe.
/// </summary>
/// <remarks>
/// <c>HybridCache</c> calls only the asynchronous methods for buffers, and <see cref="RemoveAsync"/>.
/// Invariant: the value of a factory replaces only the record that its load has read, however late the watch is: <c>LocalCopyTests</c>.
/// </remarks>
internal sealed class WatchedCache(RaftKvCache cache, Func<CacheWatch> startWatch) : IBufferDistributedCache
{
    private readonly Lazy<CacheWatch> _watch = new(startWatch);
    private readonly Lock _gate = new();

    // Completes when HybridCache has the times of all tags that it has asked for.
    private volatile Task _tagReads = Task.CompletedTask;

    /// <summary>The watch; null if no <c>HybridCache</c> uses the cache.</summary>
    public CacheWatch? Watch => _watch.IsValueCreated ? _watch.Value : null;

    // Not async: the load must begin in the caller's execution context.
    public ValueTask<bool> TryGetAsync(string key, IBufferWriter<byte> destination, CancellationToken token = default)
    {
        if (!LocalCopies.IsOfHybridCache(destination))
            return cache.TryGetAsync(key, destination, token);
        var watch = _watch.Value;
        if (watch.Tags.Caches.TryAnswerProbe(key))
            return new(false);
        if (RaftKvCache.TagOf(key) is not { } tag)
            return ReadEntryAsync(watch, watch.Copies.BeginLoad(key, watch.Tags.Invalidations), destination, token);

        // HybridCache continues inside the call that completes this source, so it has the time when the outer task ends.
        var result = new TaskCompletionSource<bool>();
        var delivery = ReadTagAsync(watch, key, tag, destination, token)
            .ContinueWith(result.SetFromTask, CancellationToken.None, TaskContinuationOptions.ExecuteSynchronously, TaskScheduler.Default);
        lock (_gate)
            _tagReads = Task.WhenAll(_tagReads, delivery);
        return new(result.Task);
    }

    public ValueTask SetAsync(string key, ReadOnlySequence<byte> value, DistributedCacheEntryOptions options, CancellationToken token = default) =>
        Watch is { } watch ? WriteAsync(watch, key, value, options, token) : cache.SetAsync(key, value, options, token);

    public Task RemoveAsync(string key, CancellationToken token = default) =>
        Watch is { } watch && RaftKvCache.TagOf(key) is null ? RemoveEntryAsync(watch, key, token) : cache.RemoveAsync(key, token);

    public Task<byte[]?> GetAsync(string key, CancellationToken token = default) => cache.GetAsync(key, token);

    public Task SetAsync(string key, byte[] value, DistributedCacheEntryOptions options, CancellationToken token = default) =>
        cache.SetAsync(key, value, options, token);

    public Task RefreshAsync(string key, CancellationToken token = default) => cache.RefreshAsync(key, token);

    public byte[]? Get(string key) => cache.Get(key);

    public bool TryGet(string key, IBufferWriter<byte> destination) => cache.TryGet(key, destination);

    public void Set(string key, byte[] value, DistributedCacheEntryOptions options) => cache.Set(key, value, options);

    public void Set(string key, ReadOnlySequence<byte> value, DistributedCacheEntryOptions options) => cache.Set(key, value, options);

    public void Refresh(string key) => cache.Refresh(key);

    public void Remove(string key) => cache.Remove(key);

    private async ValueTask<bool> ReadEntryAsync(CacheWatch watch, LocalCopies.Load load, IBufferWriter<byte> destination, CancellationToken token)
    {
        var tagReads = _tagReads;
        await watch.FirstAttempt.WaitAsync(token).ConfigureAwait(false);
        var (value, revision) = await cache.GetWithRevisionAsync(load.Key, token).ConfigureAwait(false);
        load.Revision = revision;
        // HybridCache accepts an invalidated entry that arrives before the time of its tag.
        await tagReads.WaitAsync(token).ConfigureAwait(false);
        if (value.IsEmpty || watch.Tags.IsOlderThanItsTags(value.Span))
            return false;
        destination.Write(value.Span);
        return true;
    }

    private async Task<bool> ReadTagAsync(CacheWatch watch, string key, string tag, IBufferWriter<byte> destination, CancellationToken token)
    {
        watch.Tags.Use(tag, null);
        await watch.FirstAttempt.WaitAsync(token).ConfigureAwait(false);
        var value = await cache.GetAsync(key, token).ConfigureAwait(false);
        watch.Tags.Use(tag, LocalTags.TimeOf(value));
        destination.Write(value);
        return value is not null;
    }

    private async ValueTask WriteAsync(
        CacheWatch watch, string key, ReadOnlySequence<byte> value, DistributedCacheEntryOptions options, CancellationToken token)
    {
        if (watch.Tags.Caches.IsPassingOn)
            return;
        var tag = RaftKvCache.TagOf(key);
        var load = watch.Copies.EndLoad(key);
        await watch.FirstAttempt.WaitAsync(token).ConfigureAwait(false);
        if (tag is not null)
            await watch.Tags.WriteAsync(tag, LocalTags.TimeOf(value.FirstSpan), PutAsync).ConfigureAwait(false);
        else if (load is null)
            await watch.Copies.WriteAsync(key, PutAsync).ConfigureAwait(false);
        else if (load.IsOutdated || watch.Tags.IsInvalidated(value.FirstSpan, load.Invalidations))
            watch.Copies.Drop(key); // The factory may have read its data before the change.
        else
            await watch.Copies.WriteAsync(key, () => ReplaceAsync(load.Revision)).ConfigureAwait(false);

        async Task<bool> PutAsync()
        {
            await cache.SetAsync(key, value, options, token).ConfigureAwait(false);
            return true;
        }

        async Task<bool> ReplaceAsync(ulong? read)
        {
            // After a failed read only the copy stays. It spares the factory during an outage.
            if (read is not { } revision)
                return false;
            if (await cache.ReplaceAsync(key, revision, value, options, token).ConfigureAwait(false))
                return true;
            watch.Copies.Drop(key);
            return false;
        }
    }

    private async Task RemoveEntryAsync(CacheWatch watch, string key, CancellationToken token)
    {
        await watch.FirstAttempt.WaitAsync(token).ConfigureAwait(false);
        await watch.Copies.WriteAsync(key, () =>
        {
            watch.Copies.Drop(key);
            return cache.RemoveAndReportAsync(key, token);
        }).ConfigureAwait(false);
    }
}
