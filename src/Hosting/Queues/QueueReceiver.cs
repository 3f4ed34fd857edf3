using System.Diagnostics.CodeAnalysis;
using RaftKv.Hosting.Watches;

namespace RaftKv.Hosting.Collections;

/// <summary>
/// Takes messages of one queue for all callers that wait on this node, the oldest first. It has one watch, one timer and one request under way,
/// however many wait. The watch and the timer only say when to ask again, and only a message that is due causes a log entry.
/// </summary>
/// <param name="queue">The queue.</param>
/// <param name="gate">Protects the waiters.</param>
/// <param name="unregister">Called under the gate when the receiver ends.</param>
[SuppressMessage("Design", "CA1001", Justification = "RunAsync disposes the signal.")]
internal sealed class QueueReceiver(StoredQueue queue, Lock gate, Action unregister)
{
    private readonly LinkedList<TaskCompletionSource<QueueDelivery>> _waiters = [];
    private readonly KeySignal _signal = new(queue.Client, queue.DueKey, queue.Node.Stopping);
    private TaskCompletionSource? _taken;
    private bool _isDue;

    /// <summary>Ends when the messages of the take under way are handed out or returned. Read it under the gate.</summary>
    public Task Taken => _taken?.Task ?? Task.CompletedTask;

    /// <summary>Adds a waiter. Call it under the gate.</summary>
    public async Task<QueueDelivery> ReceiveAsync(CancellationToken cancellationToken)
    {
        var waiter = _waiters.AddLast(new TaskCompletionSource<QueueDelivery>(TaskCreationOptions.RunContinuationsAsynchronously));
        var registration = cancellationToken.UnsafeRegister((_, token) => Cancel(waiter, token), null);
        try
        {
            return await waiter.Value.Task.ConfigureAwait(false);
        }
        finally
        {
            // Dispose would wait for the callback, which needs the gate.
            registration.Unregister();
        }
    }

    /// <summary>Makes the receiver ask again.</summary>
    public void Wake() => _signal.Wake();

    /// <summary>Runs until no caller waits.</summary>
    public async Task RunAsync()
    {
        await using var disposal = _signal.ConfigureAwait(false);
        while (BeginRound() is var count and > 0)
        {
            try
            {
                var (wait, revision) = _isDue
                    ? await TakeAsync(count).ConfigureAwait(false)
                    : await queue.PeekAsync(queue.Node.Stopping).ConfigureAwait(false);
                _isDue = wait == 0;
                if (!_isDue && HasWaiters())
                    await WaitAsync(TimeSpan.FromMilliseconds(wait), revision).ConfigureAwait(false);
            }
            catch (OutcomeUnknownException e)
            {
                // Messages of this take come back after their lease. The next read shows whether the cluster answers.
                QueueLog.CannotTake(queue, e.Message);
                _isDue = false;
            }
#pragma warning disable CA1031 // the waiters get the exception
            catch (Exception e)
#pragma warning restore CA1031
            {
                _isDue = false;
                FailWaiters(e is OperationCanceledException ? NodeQueues.Stopped() : e);
            }
        }
    }

    /// <summary>Returns the number of waiters. With 0 the receiver has ended.</summary>
    private int BeginRound()
    {
        lock (gate)
        {
            if (_waiters.Count == 0)
                unregister();
            else if (_isDue)
                _taken = new(TaskCreationOptions.RunContinuationsAsynchronously);
            return _waiters.Count;
        }
    }

    private bool HasWaiters()
    {
        lock (gate)
            return _waiters.Count > 0;
    }

    private void Cancel(LinkedListNode<TaskCompletionSource<QueueDelivery>> waiter, CancellationToken token)
    {
        lock (gate)
        {
            if (!waiter.Value.TrySetCanceled(token))
                return;
            _waiters.Remove(waiter);
            if (_waiters.Count == 0)
                Wake();
        }
    }

    private void FailWaiters(Exception error)
    {
        lock (gate)
        {
            foreach (var waiter in _waiters)
                waiter.SetException(error);
            _waiters.Clear();
        }
    }

    private async Task<(long Wait, ulong Revision)> TakeAsync(int count)
    {
        try
        {
            var (wait, revision, deliveries) = await queue.TakeAsync(count).ConfigureAwait(false);
            var given = 0;
            lock (gate)
            {
                for (; given < deliveries.Count && _waiters.First is { } first; _waiters.RemoveFirst())
                    first.Value.SetResult(deliveries[given++]);
            }

            // The other waiters were cancelled meanwhile.
            await QueueDelivery.ReleaseAsync(deliveries.Skip(given)).ConfigureAwait(false);
            return (wait, revision);
        }
        finally
        {
            _taken!.SetResult();
        }
    }

    /// <summary>Returns after a time, or when the queue may have changed since a revision. That is at once if the watch has just begun.</summary>
    private async Task WaitAsync(TimeSpan time, ulong revision)
    {
        using var timer = queue.Node.Time.CreateTimer(_ => Wake(), null, time, Timeout.InfiniteTimeSpan);
        await _signal.WaitAsync(revision).ConfigureAwait(false);
    }
}
