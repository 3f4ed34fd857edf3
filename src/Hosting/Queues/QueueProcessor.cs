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
        try
        {
            while (!IsStopping && !stop.IsCancellationRequested)
            {
                if (stored.Node.Workers.TryEnter(out var closing))
                    await WorkUntilClosedAsync(worker, closing, stop.Token).ConfigureAwait(false);
                else
                    await stored.Node.Workers.Opened.WaitAsync(stop.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }
        finally
        {
            await stop.CancelAsync().ConfigureAwait(false);
        }
    }

    /// <summary>Exits the <see cref="WorkerGate"/> at its end. Both tokens end the takes, but only <paramref name="stop"/> a handler.</summary>
    private async Task WorkUntilClosedAsync(int worker, CancellationToken closing, CancellationToken stop)
    {
        var (ending, isStopping) = (Task.CompletedTask, (Func<bool>)(() => IsStopping));
        try
        {
            using var either = CancellationTokenSource.CreateLinkedTokenSource(closing, stop);
            while (!IsStopping && !stop.IsCancellationRequested && !closing.IsCancellationRequested)
            {
                // Timers round down, so the wait gets another millisecond.
                if (_backoff.WaitOf(worker) is { Ticks: > 0 } wait)
                {
                    await Task.Delay(wait + TimeSpan.FromMilliseconds(1), stored.Node.Time, either.Token)
                        .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                }
                else if (await TryDequeueAsync(either.Token).ConfigureAwait(false) is { } message)
                {
                    await ending.ConfigureAwait(false);
                    ending = await QueueHandling.RunAsync(message, handler, _backoff, isStopping, stop).ConfigureAwait(false);
                    // A completion shares its command with the next take.
                    if (!message.Delivery.IsCompleting)
                        await ending.ConfigureAwait(false);
                }
            }

            await ending.ConfigureAwait(false);
        }
        finally
        {
            stored.Node.Workers.Exit();
        }
    }

    private async Task<QueueMessage<T>?> TryDequeueAsync(CancellationToken stop)
    {
        try
        {
            return await queue.ReceiveAsync(stop).ConfigureAwait(false);
        }
        catch (Exception e) when (e.IsObstacle() || stop.IsCancellationRequested)
        {
            if (IsStopping || stop.IsCancellationRequested)
                return null;
            QueueLog.CannotTake(stored, e.Message);
            _backoff.PauseTakes();
            return null;
        }
    }
}
