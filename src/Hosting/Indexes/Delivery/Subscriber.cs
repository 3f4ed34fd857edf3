using System.Diagnostics;
using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Watches;

namespace RaftKv.Hosting.Indexes;

/// <summary>A batch before its records are converted to the application's type.</summary>
internal sealed record RawBatch(IReadOnlyList<KeyEntry> Records, IReadOnlyList<string> DeletedKeys, long Version, long? DropBelowVersion = null)
{
    public bool HasKeys => Records.Count + DeletedKeys.Count > 0;
}

/// <summary>Serves one subscription in all tenants. A tenant has a <see cref="TenantDelivery"/> only while it may have work. Thread-safe.</summary>
/// <remarks>Invariant: no state of a tenant and no exception of the handler ends the subscriber (<c>SubscriptionTests</c>).</remarks>
/// <param name="name">Name of the subscription.</param>
/// <param name="records">Keys of the set.</param>
/// <param name="options">The limits.</param>
/// <param name="context">The node or client.</param>
/// <param name="open">Returns the client of a tenant.</param>
/// <param name="handler">Gives a batch of a tenant to the application.</param>
internal sealed partial class Subscriber(
    string name,
    RecordKeys records,
    SubscriptionOptions options,
    ClientContext context,
    Func<string, TenantClient> open,
    Func<RecordStore, RawBatch, CancellationToken, Task> handler) : IDisposable
{
    /// <summary>Number of tenants that begin their first reads between two pauses.</summary>
    private const int Burst = 100;

    private static readonly TimeSpan BurstPause = TimeSpan.FromMilliseconds(100), Tick = TimeSpan.FromSeconds(1);

    /// <summary>A feed that is silent for longer counts as failing. Its request can have a much longer timeout.</summary>
    private static readonly TimeSpan LongestSilence = TimeSpan.FromSeconds(10);

    private readonly Dictionary<string, (TenantDelivery Delivery, Task Run)> _active = [];

    // Guarded by the lock of _active.
    private readonly Dictionary<Func<Task<ChangedTenants>>, FeedState> _feeds = [];

    // Limits the batches that are read or handled at a time.
    private readonly SemaphoreSlim _slots = new(options.Concurrency);

    // Limit the pages of resends and the drops that wait for a slot, so that changes find few of them ahead.
    private readonly SemaphoreSlim _pages = new(options.Concurrency), _drops = new(options.Concurrency);

    // Failed batches of all tenants since the receiver has accepted one.
    private long _failures;

    public string Name => name;

    public SubscriptionOptions Options => options;

    public ClientClock Clock => context.Clock;

    /// <summary>Returns true if the catalogue has no tenant with a name.</summary>
    public required Func<string, CancellationToken, Task<bool>> IsDropped { get; init; }

    /// <summary>Runs until the token fires, and then waits for the handlers. Call it once.</summary>
    /// <param name="feeds">Each waits briefly for the next tenants that may have work. Its first calls return all tenants.</param>
    /// <param name="stop">Ends the task without an exception.</param>
    public async Task RunAsync(IEnumerable<Func<Task<ChangedTenants>>> feeds, CancellationToken stop)
    {
        context.Metrics?.SubscriptionLags[this] = (name, () => FindFurthest().Lag);
        await Task.WhenAll([WatchLagAsync(stop), .. feeds.Select(feed => FollowAsync(feed, stop))]).ConfigureAwait(false);
        context.Metrics?.SubscriptionLags.TryRemove(this, out _);
        Task ended;
        lock (_active)
            ended = Task.WhenAll(_active.Values.Select(static entry => entry.Run));
        await ended.ConfigureAwait(false);
    }

    public void Dispose()
    {
        _slots.Dispose();
        _pages.Dispose();
        _drops.Dispose();
    }

    /// <summary>Runs the read and the <see cref="TryHandleAsync"/> of a resend's page. It can wait for a quota without a slot.</summary>
    public Task<T> RunPageAsync<T>(Func<Task<T>> work, CancellationToken cancellationToken) => RunAsync(_pages, work, cancellationToken);

    /// <summary>Runs the <see cref="TryHandleAsync"/> of a drop. Thousands of them can wait at a start.</summary>
    public Task<T> RunDropAsync<T>(Func<Task<T>> work, CancellationToken cancellationToken) => RunAsync(_drops, work, cancellationToken);

    /// <summary>Gives a batch to the handler, unless it has no content. Throws if the read does, and returns the handler's exception.</summary>
    /// <remarks>The read waits for a slot, so waiting tenants hold no records in memory.</remarks>
    public Task<(RawBatch Batch, Exception? Failure)> TryHandleAsync(
        RecordStore store, Func<Task<RawBatch>> read, CancellationToken cancellationToken) => RunAsync(_slots, async () =>
        {
            var batch = await read().ConfigureAwait(false);
            return (batch, batch.HasKeys || batch.DropBelowVersion is not null
                ? await TryCallHandlerAsync(store, batch, cancellationToken).ConfigureAwait(false) : null);
        }, cancellationToken);

    /// <summary>Returns the pause after a failed batch. All tenants count together, so that they do not flood a receiver that is away.</summary>
    public TimeSpan CountFailure() => options.PauseAfter(Interlocked.Increment(ref _failures));

    /// <summary>Returns a store that stays with the tenant which answers first.</summary>
    public RecordStore Open(string tenant) => new(open(tenant).Pin(), records.Prefix);

    /// <summary>Removes the delivery of an idle tenant, unless a change has arrived meanwhile.</summary>
    public bool TryRemove(string tenant)
    {
        lock (_active)
            return !_active[tenant].Delivery.HasChange && _active.Remove(tenant);
    }

    /// <summary>Shows a failure in the health check and the log. The health check gets no message that could have keys or values.</summary>
    public void Report(string? tenant, Exception failure, TimeSpan pause)
    {
        var reason = (tenant is null ? "" : $"tenant {tenant}: ")
            + (failure is UnavailableException or QuotaExceededException or LimitExceededException or ClientAccessException
                ? failure.Message : $"a delivery has thrown {failure.GetType().Name}");
        if (context.Problems.Report($"subscription {name}", reason, pause))
            LogFailure(context.Logger, failure, name, reason);
    }

    [LoggerMessage(620, LogLevel.Warning, "subscription {name} cannot deliver, and tries again: {reason}")]
    private static partial void LogFailure(ILogger logger, Exception failure, string name, string reason);

    [LoggerMessage(621, LogLevel.Warning, "subscription {name} lags: {reason}")]
    private static partial void LogLag(ILogger logger, string name, string reason);

    private static async Task<T> RunAsync<T>(SemaphoreSlim limit, Func<Task<T>> work, CancellationToken cancellationToken)
    {
        await limit.WaitAsync(cancellationToken).ConfigureAwait(false);
        try
        {
            return await work().ConfigureAwait(false);
        }
        finally
        {
            limit.Release();
        }
    }

    private async Task<Exception?> TryCallHandlerAsync(RecordStore store, RawBatch batch, CancellationToken cancellationToken)
    {
        RequestMetrics.ResumeSpans();
        var span = Activity.Current = Tracing.HasListeners ? Tracing.Start($"deliver {name}", ActivityKind.Consumer) : null;
        span?.SetTag("db.namespace", store.Client.Name);
        Exception? failure = null;
        try
        {
            await handler(store, batch, cancellationToken).ConfigureAwait(false);
            if (batch.HasKeys)
                Interlocked.Exchange(ref _failures, 0);
        }
#pragma warning disable CA1031 // the handler can throw anything, and gets the records again
        catch (Exception e)
#pragma warning restore CA1031
        {
            failure = e;
        }

        if (span is not null)
            Tracing.End(span, failure?.GetType().FullName);
        return failure;
    }

    /// <summary>The tenant is null for a failing feed, which can hide the changes of any tenant.</summary>
    private (string? Tenant, TimeSpan Lag) FindFurthest()
    {
        lock (_active)
        {
            return _active.Select(static pair => (Tenant: (string?)pair.Key, pair.Value.Delivery.Lag))
                .Append((Tenant: null, Lag: FindFailingFeed() is { } feed ? SilenceOf(feed) : TimeSpan.Zero)).MaxBy(static t => t.Lag);
        }
    }

    private FeedState? FindFailingFeed()
    {
        lock (_active)
            return _feeds.Values.Where(feed => feed.Failure is not null || SilenceOf(feed) > LongestSilence).MaxBy(SilenceOf);
    }

    private TimeSpan SilenceOf(FeedState feed) => feed.Silence + Clock.GetElapsedTime(feed.AnsweredAt);

    private async Task WatchLagAsync(CancellationToken stop)
    {
        while (!stop.IsCancellationRequested)
        {
            if (FindFailingFeed() is { } feed)
                Report(null, feed.Failure ?? new UnavailableException(UnavailableCause.Other, "The cluster does not answer the watch."), Tick);
            if (FindFurthest() is var (tenant, lag) && lag > options.MaxLag
                && $"{(tenant is null ? "the watch of the tenants" : $"tenant {tenant}")} is {(long)lag.TotalSeconds} s behind" is var reason
                && context.Problems.Report($"lag of subscription {name}", reason, Tick))
                LogLag(context.Logger, name, reason);
            await Clock.DelayAsync(Tick, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private async Task FollowAsync(Func<Task<ChangedTenants>> feed, CancellationToken stop)
    {
        NoteFeed(feed, null);
        while (!stop.IsCancellationRequested)
        {
            try
            {
                var changed = await feed().ConfigureAwait(false);
                NoteFeed(feed, changed.Problem is { } problem ? new UnavailableException(UnavailableCause.Other, problem) : null, changed.Silence);
                foreach (var tenants in changed.Names.Chunk(Burst))
                {
                    // Thousands of reads at once would overload the node.
                    if (tenants.Count(tenant => Notify(tenant, changed.Dropped.Contains(tenant), stop)) > Burst / 2)
                        await Clock.DelayAsync(BurstPause, stop).ConfigureAwait(false);
                }
            }
            catch (Exception e) when (e.IsObstacle() || stop.IsCancellationRequested)
            {
                if (!stop.IsCancellationRequested)
                    NoteFeed(feed, e);
                await Clock.DelayAsync(Tick, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }
    }

    private void NoteFeed(Func<Task<ChangedTenants>> feed, Exception? failure, TimeSpan silence = default)
    {
        lock (_active)
            _feeds[feed] = failure is null ? new(Clock.GetTimestamp(), silence) : _feeds[feed] with { Failure = failure };
    }

    /// <summary>Returns true if the tenant was idle.</summary>
    private bool Notify(string tenant, bool isDropped, CancellationToken stop)
    {
        lock (_active)
        {
            if (_active.TryGetValue(tenant, out var known))
            {
                known.Delivery.Notify(isDropped);
                return false;
            }

            var delivery = new TenantDelivery(this, tenant);
            delivery.Notify(isDropped);
            _active.Add(tenant, (delivery, Task.Run(() => delivery.RunAsync(stop), CancellationToken.None)));
            return true;
        }
    }

    /// <summary>The last good answer of a feed, with its <see cref="ChangedTenants.Silence"/>, and the failure since then.</summary>
    private sealed record FeedState(long AnsweredAt, TimeSpan Silence, Exception? Failure = null);
}
