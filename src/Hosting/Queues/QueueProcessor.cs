using RaftKv.Engine.State.Commands.Queues;

namespace RaftKv.Hosting.Collections;

/// <summary>The workers of one call of <see cref="TenantQueue{T}.ProcessAsync"/>. Each takes a message, handles it, and ends its delivery.</summary>
/// <remarks>
/// Invariant: a cancelled handler's message goes back however the handler ends, because its work may be unfinished (<c>QueueWorkerTests</c>).
/// Invariant: a refusal by the store costs a message no attempt (<c>BackgroundServiceTests</c>).
/// </remarks>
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
        try
        {
            await Task.WhenAll(Enumerable.Range(0, concurrency).Select(worker => Task.Run(() => WorkAsync(worker, stop), CancellationToken.None)))
                .ConfigureAwait(false);
        }
        finally
        {
            await stored.Node.AwaitTakeAsync(stored).ConfigureAwait(false);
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
                // Timers round down, so the wait gets another millisecond.
                if (_backoff.WaitOf(worker) is { Ticks: > 0 } wait)
                    await Task.Delay(wait + TimeSpan.FromMilliseconds(1), stored.Node.Time, stop.Token)
                        .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                else if (await TryDequeueAsync(stop.Token).ConfigureAwait(false) is { } message)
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
        catch (Exception e) when (e.IsObstacle() || stop.IsCancellationRequested)
        {
            if (!IsStopping && !stop.IsCancellationRequested)
                QueueLog.CannotTake(stored, e.Message);
            _backoff.PauseTakes();
            return null;
        }
    }

    private async Task HandleAsync(QueueMessage<T> message, CancellationToken stop)
    {
        var (delivery, failure, hasBegun) = (message.Delivery, default(Exception), false);
        try
        {
            var either = new CancellationSignal(stored.Node.Logger, stored.Node.Time);
            using var onStop = either.CancelWith(stop);
            using var onLoss = either.CancelWith(message.Lost);
            hasBegun = !IsStopped() && !message.Lost.IsCancellationRequested;
            if (hasBegun)
                await handler(message, either.Token).ConfigureAwait(false);
        }
#pragma warning disable CA1031 // the message keeps the exception as its error
        catch (Exception e)
#pragma warning restore CA1031
        {
            failure = e;
        }

        var (isStopped, isLost) = (IsStopped(), message.Lost.IsCancellationRequested);
        if (!isStopped && Obstacles.FindRefusal(failure) is { } refusal)
        {
            var pause = _backoff.NoteRefusal(delivery.Id, Obstacles.Of(refusal));
            QueueLog.HandlerRefused(delivery, refusal.Message, pause);
            await delivery.EndAsync(Settlement.Release, pause, QueueMessage<T>.Describe(refusal), giveUp: stop).ConfigureAwait(false);
            return;
        }

        if (failure is null)
            _backoff.NoteSuccess();
        else if (!((isStopped || isLost) && failure is OperationCanceledException))
            QueueLog.HandlerFailed(delivery, failure);
        // A loss counts, because the handler may cause it at each attempt.
        var (settlement, delay, error) = isStopped || !hasBegun ? (Settlement.Release, TimeSpan.Zero, null)
            : isLost ? (delivery.AfterFailure, delivery.DelayAfterLoss, "The worker could not renew the message in time.")
            : failure is null ? (Settlement.Complete, TimeSpan.Zero, default(string))
            : (delivery.AfterFailure, stored.Options.DelayAfter(message.Attempt), QueueMessage<T>.Describe(failure));
        // The loss does not end the repetitions: the group accepts the request until another worker has taken the message.
        await delivery.EndAsync(settlement, delay, error, giveUp: stop).ConfigureAwait(false);

        bool IsStopped() => IsStopping || stop.IsCancellationRequested;
    }
}
