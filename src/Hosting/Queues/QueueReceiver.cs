using RaftKv.Hosting.Watches;

namespace RaftKv.Hosting.Collections;

/// <summary>
/// Takes messages of one queue for all callers that wait on this node, the oldest first. It has one watch, one timer and one request under way,
/// however many wait. The watch and the timer only say when to ask again, and only a message that is due causes a log entry.
/// </summary>
/// <remarks>
/// Invariant: the receiver waits only after a request that began after its watch of the key, so it misses no message (<c>TenantQueueTests</c>).
/// </remarks>
/// <param name="queue">The queue.</param>
/// <param name="gate">Protects the waiters.</param>
/// <param name="unregister">Called under the gate when the receiver ends.</param>
internal sealed class QueueReceiver(StoredQueue queue, Lock gate, Action unregister)
{
    private readonly LinkedList<TaskCompletionSource<QueueDelivery>> _waiters = [];
    private TaskCompletionSource _woken = new();
    private TaskCompletionSource? _taken;
    private IAsyncEnumerator<ChangeBatch>? _changes;
    private Task<bool>? _nextChange;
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

    /// <summary>Makes the receiver ask again. Call it under the gate.</summary>
    public void Wake() => _woken.TrySetResult();

    /// <summary>Runs until no caller waits.</summary>
    public async Task RunAsync()
    {
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(queue.Node.Stopping);
        while (BeginRound() is var count and > 0)
        {
            try
            {
                var (wait, revision) = _isDue
                    ? await TakeAsync(count).ConfigureAwait(false)
                    : await queue.PeekAsync(stop.Token).ConfigureAwait(false);
                _isDue = wait == 0;
                if (!_isDue && HasWaiters())
                    await WaitAsync(TimeSpan.FromMilliseconds(wait), revision, stop.Token).ConfigureAwait(false);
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

        await stop.CancelAsync().ConfigureAwait(false);
        await EndWatchAsync().ConfigureAwait(false);
    }

    /// <summary>Returns the number of waiters. With 0 the receiver has ended.</summary>
    private int BeginRound()
    {
        lock (gate)
        {
            _woken = new(TaskCreationOptions.RunContinuationsAsynchronously);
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
    private async Task WaitAsync(TimeSpan time, ulong revision, CancellationToken stop)
    {
        using var timer = new CancellationTokenSource();
        var timeOrWoken = Task.WhenAny(Task.Delay(time, queue.Node.Time, timer.Token), _woken.Task);
        try
        {
            if (_changes is null)
            {
                _changes = queue.Client.WatchWithMemoryAsync(queue.DueKey, new WatchOptions { IsKey = true }, null, stop).GetAsyncEnumerator(stop);
                await _changes.MoveNextAsync().ConfigureAwait(false);
                return;
            }

            while (await Task.WhenAny(_nextChange ??= _changes.MoveNextAsync().AsTask(), timeOrWoken).ConfigureAwait(false) != timeOrWoken)
            {
                await _nextChange.ConfigureAwait(false);
                _nextChange = null;
                if (_changes.Current.Changes.Any(change => change.Entry is not { } entry || entry.Revision > revision))
                    return;
            }
        }
        catch (HistoryCompactedException)
        {
            await EndWatchAsync().ConfigureAwait(false);
        }
        catch
        {
            await EndWatchAsync().ConfigureAwait(false);
            throw;
        }
        finally
        {
            await timer.CancelAsync().ConfigureAwait(false);
        }
    }

    private async Task EndWatchAsync()
    {
        if (_nextChange is Task pending)
            await pending.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        var changes = _changes;
        (_changes, _nextChange) = (null, null);
        if (changes is not null)
            await changes.DisposeAsync().ConfigureAwait(false);
    }
}
