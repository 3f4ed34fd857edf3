using RaftKv.Engine.State.Commands.Queues;

namespace RaftKv.Hosting.Collections;

/// <summary>The workers of one call of <see cref="TenantQueue{T}.ProcessAsync"/>. Each takes a message, handles it, and ends its delivery.</summary>
/// <typeparam name="T">Type of the values.</typeparam>
internal sealed class QueueProcessor<T>(TenantQueue<T> queue, StoredQueue stored, Func<QueueMessage<T>, CancellationToken, Task> handler)
{
    public async Task RunAsync(int concurrency, CancellationToken cancellationToken)
    {
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, stored.Node.Stopping);
        try
        {
            await Task.WhenAll(Enumerable.Range(0, concurrency).Select(_ => Task.Run(() => WorkAsync(stop), CancellationToken.None)))
                .ConfigureAwait(false);
        }
        finally
        {
            await stored.Node.AwaitTakeAsync(stored).ConfigureAwait(false);
        }

        if (!cancellationToken.IsCancellationRequested)
            throw NodeQueues.Stopped();
    }

    /// <summary>An error that would repeat, such as a key of another kind, stops all workers.</summary>
    private async Task WorkAsync(CancellationTokenSource stop)
    {
        try
        {
            while (!stop.IsCancellationRequested)
            {
                if (await TryDequeueAsync(stop.Token).ConfigureAwait(false) is { } message)
                    await HandleAsync(message, stop.Token).ConfigureAwait(false);
            }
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
        catch (Exception e) when (QueueDelivery.IsTransient(e) || stop.IsCancellationRequested)
        {
            await Task.Delay(QueueDelivery.Backoff, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            return null;
        }
    }

    private async Task HandleAsync(QueueMessage<T> message, CancellationToken stop)
    {
        using var either = CancellationTokenSource.CreateLinkedTokenSource(stop, message.Lost);
        var (settlement, delay, error) = (Settlement.Complete, TimeSpan.Zero, default(string));
        try
        {
            stop.ThrowIfCancellationRequested();
            await handler(message, either.Token).ConfigureAwait(false);
        }
        catch (Exception) when (stop.IsCancellationRequested)
        {
            settlement = Settlement.Release;
        }
#pragma warning disable CA1031 // the message keeps the exception as its error
        catch (Exception e)
#pragma warning restore CA1031
        {
            (settlement, delay, error) = (message.Delivery.AfterFailure, stored.Options.DelayAfter(message.Attempt), QueueMessage<T>.Describe(e));
        }

        await message.Delivery.EndAsync(settlement, delay, error, giveUp: either.Token).ConfigureAwait(false);
    }
}
