using Microsoft.Extensions.Logging;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Watches;

namespace RaftKv.Caching;

/// <summary>Watches the keys of the cache, and reports their changes to the copies and tags of this instance.</summary>
/// <remarks>
/// Invariant: copies stay while no watch runs, unless the tenant was dropped. The next watch drops all of them and compares the tags, so it
/// needs no change history: <c>LocalCopyTests</c>.
/// </remarks>
internal sealed partial class CacheWatch(Tenant tenant, string keyPrefix, LocalCopies copies, LocalTags tags, ILogger logger)
{
    private static readonly TimeSpan Backoff = TimeSpan.FromSeconds(1);

    private readonly TaskCompletionSource _firstAttempt = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private bool _hasFailed;

    public LocalCopies Copies => copies;

    public LocalTags Tags => tags;

    /// <summary>Completes when the first watch has begun or failed. Reads and writes wait for it, so the first watch misses nothing.</summary>
    public Task FirstAttempt => _firstAttempt.Task;

    /// <summary>Watches until the token is cancelled. Never throws.</summary>
    public async Task RunAsync(CancellationToken stop)
    {
        while (!stop.IsCancellationRequested)
        {
            var pause = Backoff;
            try
            {
                await WatchAsync(stop).ConfigureAwait(false);
            }
#pragma warning disable CA1031 // whatever has ended the watch, the next one repairs the copies
            catch (Exception e)
#pragma warning restore CA1031
            {
                if (!_hasFailed && !stop.IsCancellationRequested)
                    LogWatchFailed(logger, e.Message);
                // The next tenant of the name must not get these values.
                if (Obstacles.Of(e) == Obstacle.NoTenant)
                    copies.TryDropAll();
                // After a restore all copies are outdated, and the next watch can begin at once.
                if (e is HistoryCompactedException)
                    pause = TimeSpan.Zero;
                else if (!stop.IsCancellationRequested)
                    tenant.Client.ReportProblem("cache watch", e.Message, pause);
                _hasFailed = true;
            }

            copies.SetWatched(false);
            _firstAttempt.TrySetResult();
            await Task.Delay(pause, Ambient.Time, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            tags.ForgetEchoes();
        }

        _firstAttempt.TrySetResult();
    }

    /// <summary>Watches until the first failure, and then drops all copies. Never throws. The caller must discard its caches then.</summary>
    public async Task RunOnceAsync(CancellationToken stop)
    {
        var watching = WatchAsync(stop);
        await watching.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (watching.Exception?.InnerException is RaftKvException failure && failure.IsOutage())
            tenant.Client.ReportProblem("cache watch", failure.Message, TimeSpan.FromSeconds(1));
        copies.TryDropAll();
        copies.SetWatched(false);
        _firstAttempt.TrySetResult();
    }

    [LoggerMessage(92, LogLevel.Warning, "a HybridCache may miss the invalidation of a tag: {reason}")]
    public static partial void LogPassOnFailed(ILogger logger, string reason);

    [LoggerMessage(90, LogLevel.Warning, "HybridCache may return outdated values until the cache can watch its keys again: {reason}")]
    private static partial void LogWatchFailed(ILogger logger, string reason);

    [LoggerMessage(91, LogLevel.Information, "the cache watches its keys again, and has dropped the local copies of HybridCache")]
    private static partial void LogWatchResumed(ILogger logger);

    private static long TimeOf(Entry tag) => LocalTags.TimeOf(tag.Value.Span[Math.Min(CacheEntryHeader.Size, tag.Value.Length)..]);

    private async Task WatchAsync(CancellationToken stop)
    {
        var hasBegun = false;
        await foreach (var batch in tenant.Pin().WatchAsync(keyPrefix, cancellationToken: stop).ConfigureAwait(false))
        {
            if (!hasBegun)
            {
                hasBegun = true;
                copies.SetWatched(true);
                if (_hasFailed)
                    await CatchUpAsync(stop).ConfigureAwait(false);
                _firstAttempt.TrySetResult();
            }

            foreach (var change in batch.Changes)
                await ApplyAsync(change).ConfigureAwait(false);
        }
    }

    private async Task CatchUpAsync(CancellationToken stop)
    {
        await DropAllAsync().ConfigureAwait(false);
        var prefix = keyPrefix + RaftKvCache.TagPrefix;
        await foreach (var tag in tenant.ScanAsync(prefix, cancellationToken: stop).ConfigureAwait(false))
            await tags.CatchUpAsync(tag.Name[prefix.Length..], TimeOf(tag.Entry)).ConfigureAwait(false);
        _hasFailed = false;
        LogWatchResumed(logger);
    }

    private Task ApplyAsync(Change change)
    {
        if (change.Type == ChangeType.Cleared)
            return DropAllAsync();
        // A copy has its own expiry. And the report of an expiry can arrive while a factory already makes the next value.
        if (change.Type == ChangeType.Expired)
            return Task.CompletedTask;
        var key = change.Name[keyPrefix.Length..];
        if (RaftKvCache.TagOf(key) is not { } tag)
            copies.OnChanged(key);
        else if (change.Entry is { } entry)
            return tags.OnInvalidatedAsync(tag, TimeOf(entry));
        return Task.CompletedTask;
    }

    // The tag is the last resort: it also makes this instance ignore the entries in the cluster.
    private Task DropAllAsync() => copies.TryDropAll() ? Task.CompletedTask : tags.Caches.PassOnAsync(LocalTags.Everything);
}
