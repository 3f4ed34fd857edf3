using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Watches;

namespace RaftKv.Hosting.Tenants;

/// <summary>The feeds of a node. All readers of a key share one, which ends some time after its last read. Thread-safe.</summary>
internal sealed class TenantFeeds(Catalogue catalogue, GroupRequests requests, TenantClients clients)
{
    private const int MaxFeeds = 256;

    private static readonly TimeSpan IdleTime = TimeSpan.FromSeconds(15);

    private readonly Lock _gate = new();
    private readonly Dictionary<byte[], (TenantFeed Feed, long ReadAt)> _feeds = new(BytesComparer.Instance);

    /// <summary>Returns the tenants in which a key, or one with a prefix, may have changed after a position. Waits up to a second for one.</summary>
    /// <remarks>
    /// New, restored and altered tenants count as changed, and for a prefix also dropped ones. Position 0, and one from another node or an ended
    /// feed, begins with all tenants.
    /// </remarks>
    public Task<ChangedTenants> ReadAsync(byte[] key, long position, CancellationToken cancellationToken, bool isPrefix = false)
    {
        byte[] id = [isPrefix ? (byte)1 : (byte)0, .. key];
        TenantFeed feed;
        lock (_gate)
        {
            if (clients.Stopping.IsCancellationRequested)
                throw new UnavailableException(UnavailableCause.Stopping, "This node has stopped.");
            var isNew = !_feeds.TryGetValue(id, out var known);
            if (isNew && _feeds.Count == MaxFeeds)
                throw new UnavailableException(UnavailableCause.Other, $"This node follows its limit of {MaxFeeds} queues in all tenants.");
            feed = isNew ? new TenantFeed(catalogue, requests, clients.Context?.Level, key, isPrefix) : known.Feed;
            _feeds[id] = (feed, catalogue.Clock.GetTimestamp());
            // The feed serves all readers, so it does not get the execution context of the first one.
            if (isNew)
                Ambient.Post(started => FullHeap.Guard(RunAsync(id, started)), feed);
        }

        return feed.ReadAsync(position, cancellationToken);
    }

    private async Task RunAsync(byte[] id, TenantFeed feed)
    {
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(clients.Stopping);
        var following = feed.RunAsync(stop.Token);
        while (!stop.IsCancellationRequested && !TryRemoveIdle(id))
            await catalogue.Clock.DelayAsync(IdleTime, stop.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await stop.CancelAsync().ConfigureAwait(false);
        await following.ConfigureAwait(false);
    }

    private bool TryRemoveIdle(byte[] id)
    {
        lock (_gate)
            return catalogue.Clock.GetElapsedTime(_feeds[id].ReadAt) >= IdleTime && _feeds.Remove(id);
    }
}
