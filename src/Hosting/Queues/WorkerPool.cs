using System.Collections.Concurrent;
using RaftKv.Hosting.Watches;

namespace RaftKv.Hosting.Collections;

/// <summary>Serves one queue in all tenants. A tenant has a <see cref="TenantConsumer{T}"/> only while it may have work.</summary>
/// <remarks>Invariant: no state of a tenant ends the pool or holds its workers (<c>WorkerPoolTests</c>).</remarks>
/// <typeparam name="T">Type of the values.</typeparam>
/// <param name="sample">The queue in any tenant.</param>
/// <param name="options">The limits.</param>
/// <param name="readChanges">Returns the tenants in which a key may have changed after a position; all tenants after 0.</param>
/// <param name="open">Returns the queue and the handler of a tenant.</param>
internal sealed class WorkerPool<T>(
    StoredQueue sample,
    WorkerPoolOptions options,
    Func<byte[], long, CancellationToken, Task<ChangedTenants>> readChanges,
    Func<string, (TenantQueue<T> Queue, Func<QueueMessage<T>, CancellationToken, Task> Handler)> open)
{
    private readonly Lock _gate = new();
    private readonly Dictionary<string, (TenantConsumer<T> Consumer, Task Run)> _consumers = [];
    private readonly ConcurrentDictionary<uint, long> _stalledAt = [];
    private CancellationToken _caller;
    private bool _needsSweep;

    /// <summary>Time between two reads of all tenants' queues. A queue whose next message is due much later needs no timer.</summary>
    public TimeSpan SweepInterval { get; } = TimeSpan.FromHours(1);

    public WorkerSlots Slots { get; } = new(options.Concurrency);

    public int MaxPerTenant => Math.Min(options.ConcurrencyPerTenant, options.Concurrency);

    public bool IsStopping => _caller.IsCancellationRequested || sample.Node.Stopping.IsCancellationRequested;

    /// <summary>Call it once.</summary>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        _caller = cancellationToken;
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, sample.Node.Stopping);
        sample.Node.TimeAdvanced += OnTimeAdvanced;
        try
        {
            await FollowAsync(stop.Token).ConfigureAwait(false);
        }
        finally
        {
            sample.Node.TimeAdvanced -= OnTimeAdvanced;
            await stop.CancelAsync().ConfigureAwait(false);
            Task ended;
            lock (_gate)
                ended = Task.WhenAll(_consumers.Values.Select(static entry => entry.Run));
            await ended.ConfigureAwait(false);
        }

        if (!cancellationToken.IsCancellationRequested)
            throw NodeQueues.Stopped();
    }

    /// <summary>Waits for requests that others wait behind. Returns false if they take so long that their group may be unavailable.</summary>
    public async Task<bool> AwaitBrieflyAsync(Task requests)
    {
        await requests.WaitAsync(TimeSpan.FromMilliseconds(250), sample.Client.Clock, CancellationToken.None)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return requests.IsCompleted;
    }

    /// <summary>Calls the application's filter, which can throw.</summary>
    public bool ShouldServe(string tenant) => options.TenantFilter?.Invoke(tenant) ?? true;

    /// <summary>Notes that a group is slow to answer a take.</summary>
    public void NoteStall(uint group) => _stalledAt[group] = sample.Client.Clock.GetTimestamp();

    /// <summary>True if a take has stalled in a group after a timestamp of the client's clock.</summary>
    public bool HasStalledSince(uint group, long timestamp) => _stalledAt.TryGetValue(group, out var stalledAt) && stalledAt > timestamp;

    /// <summary>Removes the consumer of an idle tenant, unless a change has arrived meanwhile.</summary>
    public bool TryRemove(string tenant)
    {
        lock (_gate)
            return !_consumers[tenant].Consumer.HasChange && _consumers.Remove(tenant);
    }

    private async Task FollowAsync(CancellationToken stop)
    {
        var (position, sweptAt) = (0L, sample.Node.Time.GetTimestamp());
        while (!IsStopping)
        {
            if (Interlocked.Exchange(ref _needsSweep, false) || sample.Node.Time.GetElapsedTime(sweptAt) >= SweepInterval)
                (position, sweptAt) = (0, sample.Node.Time.GetTimestamp());
            try
            {
                (var names, position, var problem) = await readChanges(sample.DueKey, position, stop).ConfigureAwait(false);
                if (problem is not null)
                    Report(problem);
                var firstReads = Task.WhenAll(names.Select(name => Notify(name, stop)));
                // Thousands of reads at once would overload the node.
                if (names.Count == ChangedTenants.MaxNames)
                    await AwaitBrieflyAsync(firstReads).ConfigureAwait(false);
            }
            catch (Exception e) when (e.IsObstacle() || IsStopping)
            {
                Report(e.Message);
                await sample.Client.Clock.DelayAsync(QueueBackoff.Pause, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }
    }

    private void Report(string problem)
    {
        if (!IsStopping)
            QueueLog.PoolCannotTake(sample, problem, QueueBackoff.Pause);
    }

    /// <summary>Makes the consumer of a tenant read its queue. Returns the first read of a new consumer.</summary>
    private Task Notify(string tenant, CancellationToken stop)
    {
        lock (_gate)
        {
            if (_consumers.TryGetValue(tenant, out var known))
            {
                known.Consumer.Notify();
                return Task.CompletedTask;
            }

            var (queue, handler) = open(tenant);
            var consumer = new TenantConsumer<T>(this, tenant, queue, handler, stop);
            _consumers.Add(tenant, (consumer, Task.Run(consumer.RunAsync, CancellationToken.None)));
            return consumer.FirstRead;
        }
    }

    private void OnTimeAdvanced()
    {
        Volatile.Write(ref _needsSweep, true);
        lock (_gate)
        {
            foreach (var (consumer, _) in _consumers.Values)
                consumer.Notify();
        }
    }
}
