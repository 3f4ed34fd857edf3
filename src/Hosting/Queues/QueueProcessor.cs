namespace RaftKv.Hosting.Collections;

/// <summary>The workers of one call of <see cref="TenantQueue{T}.ProcessAsync"/>. Each takes a message, handles it, and ends its delivery.</summary>
/// <typeparam name="T">Type of the values.</typeparam>
internal sealed class QueueProcessor<T>(TenantQueue<T> queue, StoredQueue stored, Func<QueueMessage<T>, CancellationToken, Task> handler)
{
    private readonly QueueBackoff _backoff = new(stored.Node.Time);
    private CancellationToken _caller;

    /// <summary>A handler can see the caller's token before the linked one has fired.</summary>
    private bool IsStopping => _caller.IsCancellationRequested || stored.Node.Stopping.IsCancellationRequested;

    /// <summary>Call it once.</summary>
    public async Task RunAsync(int concurrency, CancellationToken cancellationToken)
    {
        _caller = cancellationToken;
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, stored.Node.Stopping);
        var receiver = stored.Node.UseReceiver(stored);
        try
        {
            await Task.WhenAll(Enumerable.Range(0, concurrency).Select(worker => Task.Run(() => WorkAsync(worker, stop), CancellationToken.None)))
                .ConfigureAwait(false);
        }
        finally
        {
            await receiver.RemoveUserAsync().ConfigureAwait(false);
        }

        if (!cancellationToken.IsCancellationRequested)
            throw NodeQueues.Stopped();
    }

    /// <summary>An error that is no <see cref="Obstacle"/> is a defect, and stops all workers.</summary>
    private async Task WorkAsync(int worker, CancellationTokenSource stop)
    {
        var (ending, isStopping) = (Task.CompletedTask, (Func<bool>)(() => IsStopping));
        try
        {
            while (!IsStopping && !stop.IsCancellationRequested)
            {
                // Timers round down, so the wait gets another millisecond.
                if (_backoff.WaitOf(worker) is { Ticks: > 0 } wait)
                {
                    await Task.Delay(wait + TimeSpan.FromMilliseconds(1), stored.Node.Time, stop.Token)
                        .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                }
                else if (await TryDequeueAsync(stop.Token).ConfigureAwait(false) is { } message)
                {
                    await ending.ConfigureAwait(false);
                    ending = await QueueHandling.RunAsync(message, handler, _backoff, isStopping, stop.Token).ConfigureAwait(false);
                    // A completion shares its command with the next take.
                    if (!message.Delivery.IsCompleting)
                        await ending.ConfigureAwait(false);
                }
            }

            await ending.ConfigureAwait(false);
        }
        finally
        {
            await stop.CancelAsync().ConfigureAwait(false);
        }
    }

    private async Task<QueueMessage<T>?> TryDequeueAsync(CancellationToken stop)
    {
        try
        {
            return await queue.DequeueAsync(stop).ConfigureAwait(false);
        }
        catch (Exception e) when (e.IsObstacle() || stop.IsCancellationRequested)
        {
            if (!IsStopping && !stop.IsCancellationRequested)
                QueueLog.CannotTake(stored, e.Message);
            _backoff.PauseTakes();
            return null;
        }
    }
}
