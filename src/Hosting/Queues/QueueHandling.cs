using RaftKv.Engine.State.Commands.Queues;

namespace RaftKv.Hosting.Collections;

/// <summary>Calls the handler of a message, and decides what becomes of the message.</summary>
/// <remarks>
/// Invariant: a cancelled handler's message goes back however the handler ends, because its work may be unfinished (<c>QueueWorkerTests</c>).
/// Invariant: a refusal by the store costs a message no attempt (<c>BackgroundServiceTests</c>).
/// </remarks>
internal static class QueueHandling
{
    /// <summary>Ends with the handler. Returns the task that stores its result, which lasts as long as an outage.</summary>
    /// <remarks><paramref name="isStopping"/> reads the tokens that <paramref name="stop"/> is linked to. A handler can see those first.</remarks>
    public static async Task<Task> RunAsync<T>(
        QueueMessage<T> message,
        Func<QueueMessage<T>, CancellationToken, Task> handler,
        QueueBackoff backoff,
        Func<bool> isStopping,
        CancellationToken stop)
    {
        var (workers, storing) = (message.Delivery.Queue.Node.Workers, Task.CompletedTask);
        workers.BeginJob();
        try
        {
            return storing = await HandleAsync(message, handler, backoff, isStopping, stop).ConfigureAwait(false);
        }
        finally
        {
            _ = workers.EndJobAfterAsync(storing);
        }
    }

    private static async Task<Task> HandleAsync<T>(
        QueueMessage<T> message, Func<QueueMessage<T>, CancellationToken, Task> handler, QueueBackoff backoff, Func<bool> isStopping,
        CancellationToken stop)
    {
        var stored = message.Delivery.Queue;
        var (delivery, failure, hasBegun) = (message.Delivery, default(Exception), false);
        using var span = IsStopped() ? null : QueueSpans.StartProcess(delivery);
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
            QueueSpans.SetError(span, e);
        }

        var (isStopped, isLost) = (IsStopped(), message.Lost.IsCancellationRequested);
        if (!isStopped && Obstacles.FindRefusal(failure) is { } refusal)
        {
            var pause = backoff.NoteRefusal(delivery.Id, Obstacles.Of(refusal));
            QueueLog.HandlerRefused(delivery, refusal.Message, pause);
            return delivery.EndAsync(Settlement.Release, pause, QueueMessage<T>.Describe(refusal), giveUp: stop);
        }

        if (failure is null)
            backoff.NoteSuccess();
        else if (!((isStopped || isLost) && failure is OperationCanceledException))
            QueueLog.HandlerFailed(delivery, failure);
        // A loss counts, because the handler may cause it at each attempt.
        var (settlement, delay, error) = isStopped || !hasBegun ? (Settlement.Release, TimeSpan.Zero, null)
            : isLost ? (delivery.AfterFailure, delivery.DelayAfterLoss, "The worker could not renew the message in time.")
            : failure is null ? (Settlement.Complete, TimeSpan.Zero, default(string))
            : (delivery.AfterFailure, stored.Options.DelayAfter(message.Attempt), QueueMessage<T>.Describe(failure));
        // The loss does not end the repetitions: the group accepts the request until another worker has taken the message.
        return delivery.EndAsync(settlement, delay, error, giveUp: stop);

        bool IsStopped() => isStopping() || stop.IsCancellationRequested;
    }
}
