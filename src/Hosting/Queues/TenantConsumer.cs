using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Collections;

/// <summary>Takes the messages of one tenant for a <see cref="WorkerPool{T}"/>, and starts their handlers. It has one take under way.</summary>
/// <remarks>
/// Invariant: a handler runs only with a slot, and a request to the store holds a slot only briefly (<c>WorkerPoolTests</c>).
/// </remarks>
/// <typeparam name="T">Type of the values.</typeparam>
internal sealed class TenantConsumer<T>(
    WorkerPool<T> pool, string tenant, TenantQueue<T> queue, Func<QueueMessage<T>, CancellationToken, Task> handler, CancellationToken stop)
{
    /// <summary>Time between two reads of a pause. No change reports its end, and thousands of tenants can be paused.</summary>
    private const long PausedMilliseconds = 5_000;

    private readonly StoredQueue _stored = queue.Stored;
    private readonly QueueBackoff _backoff = new(queue.Stored.Node.Time);
    private readonly Backoff _retries = new(QueueBackoff.Pause, 8 * QueueBackoff.Pause);
    private readonly TaskCompletionSource _firstRead = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private TaskCompletionSource _wake = new();
    private bool _hasChange = true;

    // Messages that are taken, and whose result is not stored yet.
    private int _inWork;

    // Size of the next take; 0 if no message is known to be due. It doubles during a backlog, so a single message reserves a single slot.
    private int _wanted;

    // Time from a timestamp to the next read of the queue; null if only a change needs one.
    private (long From, TimeSpan Time)? _nextRead;

    // Timestamp of the group's last answer, on the client's clock.
    private long _answeredAt;

    public Task FirstRead => _firstRead.Task;

    public bool HasChange => Volatile.Read(ref _hasChange);

    private bool IsStopping => pool.IsStopping || stop.IsCancellationRequested;

    private TimeProvider Time => _stored.Node.Time;

    private WorkerGate Gate => _stored.Node.Workers;

    private uint Group => _stored.Client.RouteOf(_stored.DueKey).Group;

    /// <summary>Notes that the queue may have changed. Thread-safe.</summary>
    public void Notify()
    {
        Interlocked.Exchange(ref _hasChange, true);
        Wake();
    }

    /// <summary>Runs until the tenant is idle or the pool stops, and no message is in work.</summary>
    public async Task RunAsync()
    {
        using var onStop = stop.UnsafeRegister(_ => Wake(), null);
        while (true)
        {
            // Replaced before the state is read, so that no change is missed.
            Interlocked.Exchange(ref _wake, new(TaskCreationOptions.RunContinuationsAsynchronously));
            var inWork = Volatile.Read(ref _inWork);
            if (inWork == 0 && (IsStopping || (_nextRead is null && pool.TryRemove(tenant))))
                return;
            var wait = FindWait(inWork);
            if (wait <= TimeSpan.Zero)
            {
                await (Gate.Opened is { IsCompleted: false } opened ? Task.WhenAny(opened, _wake.Task) : AskAsync(inWork)).ConfigureAwait(false);
                continue;
            }

            // Timers round down, so the wait gets another millisecond.
            await _wake.Task.WaitAsync((wait + TimeSpan.FromMilliseconds(1)) ?? Timeout.InfiniteTimeSpan, Time, CancellationToken.None)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private void Wake() => Volatile.Read(ref _wake).TrySetResult();

    /// <summary>Returns the time before the next request; null if it needs a change, or the end of a message.</summary>
    private TimeSpan? FindWait(int inWork) =>
        IsStopping || inWork >= pool.MaxPerTenant ? null
        : _backoff.WaitOf(inWork) is { Ticks: > 0 } pause ? pause
        : HasChange ? TimeSpan.Zero
        : _nextRead is { } next ? next.Time - Time.GetElapsedTime(next.From) : null;

    /// <summary>Takes messages if some are due. Otherwise only reads the queue, which needs neither a slot nor a log entry.</summary>
    private async Task AskAsync(int inWork)
    {
        Interlocked.Exchange(ref _hasChange, false);
        try
        {
            if (!pool.ShouldServe(tenant))
            {
                (_wanted, _nextRead) = (0, null);
                return;
            }

            var wait = TimeSpan.FromMilliseconds(_wanted > 0
                ? await TakeAsync(inWork).ConfigureAwait(false)
                : (await _stored.PeekAsync(isOfWorker: true, stop).ConfigureAwait(false)).Wait);
            _wanted = wait == TimeSpan.Zero ? Math.Clamp(2 * _wanted, 1, pool.MaxPerTenant) : 0;
            _nextRead = wait < 2 * pool.SweepInterval ? (Time.GetTimestamp(), wait) : null;
            _answeredAt = _stored.Client.Clock.GetTimestamp();
            _retries.Reset();
        }
#pragma warning disable CA1031 // even a defect costs only a request of this tenant
        catch (Exception e)
#pragma warning restore CA1031
        {
            (_wanted, _nextRead) = (0, null);
            // The pool hears of a tenant that returns.
            if (IsStopping || Obstacles.Of(e) == Obstacle.NoTenant)
                return;
            var pause = Obstacles.Of(e) == Obstacle.Throttled ? QueueBackoff.Pause : _retries.Next();
            _nextRead = (Time.GetTimestamp(), pause);
            _backoff.PauseTakes();
            QueueLog.PoolCannotTake(_stored, $"tenant {tenant}: {e.Message}", pause);
        }
        finally
        {
            _firstRead.TrySetResult();
        }
    }

    /// <summary>Returns the milliseconds until the next message is due.</summary>
    private async Task<long> TakeAsync(int inWork)
    {
        var count = Math.Min(_wanted, pool.MaxPerTenant - inWork);
        while (count > 1 && _backoff.WaitOf(inWork + count - 1) > TimeSpan.Zero)
            count /= 2;
        var slots = await pool.Slots.AcquireAsync(tenant, count).ConfigureAwait(false);
        // Thousands of consumers can wait for a group that is down. Their takes would hold the slots one after the other, so they read first.
        // They do that only once, so that a group which is merely slow still gets its takes.
        if (pool.HasStalledSince(Group, _answeredAt))
        {
            pool.Slots.Release(tenant, slots);
            if ((await _stored.PeekAsync(isOfWorker: true, stop).ConfigureAwait(false)).Wait is > 0 and var later)
                return later;
            slots = await pool.Slots.AcquireAsync(tenant, count).ConfigureAwait(false);
        }

        // The store may have refused a handler during the wait.
        if (IsStopping || _backoff.WaitOf(0) > TimeSpan.Zero || !Gate.TryEnter(out _))
        {
            pool.Slots.Release(tenant, slots);
            return 0;
        }

        try
        {
            // The wait for slots can take as long as other tenants' handlers.
            if (!pool.ShouldServe(tenant))
                return 0;
            var taking = TakeUnlessPausedAsync(slots);
            if (!await pool.AwaitBrieflyAsync(taking).ConfigureAwait(false))
            {
                pool.NoteStall(Group);
                pool.Slots.Release(tenant, slots);
                slots = 0;
            }

            var (wait, _, deliveries) = await taking.ConfigureAwait(false);
            foreach (var delivery in deliveries)
            {
                // No other instance can get these messages, so they go before new takes.
                if (slots == 0)
                    slots = await pool.Slots.AcquireAsync(tenant, 1, isUrgent: true).ConfigureAwait(false);
                slots--;
                Interlocked.Increment(ref _inWork);
                Gate.Enter();
                _ = Task.Run(() => HandleAsync(delivery), CancellationToken.None);
            }

            return wait;
        }
        finally
        {
            pool.Slots.Release(tenant, slots);
            Gate.Exit();
        }
    }

    private async Task<(long Wait, ulong Revision, List<QueueDelivery> Deliveries)> TakeUnlessPausedAsync(int count) =>
        await _stored.Pause.BlocksTakesAsync(stop).ConfigureAwait(false)
            ? (PausedMilliseconds, 0, [])
            : await _stored.TakeAsync(count).ConfigureAwait(false);

    private async Task HandleAsync(QueueDelivery delivery)
    {
        var ending = Task.CompletedTask;
        try
        {
            // The read waits only if it has to return an unreadable message.
            var reading = queue.TryReadAsync(delivery).AsTask();
            ending = reading.IsCompleted && await reading.ConfigureAwait(false) is { } message
                ? await QueueHandling.RunAsync(message, handler, _backoff, () => IsStopping, stop).ConfigureAwait(false) : reading;
            await pool.AwaitBrieflyAsync(ending).ConfigureAwait(false);
        }
        finally
        {
            pool.Slots.Release(tenant);
            await ending.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            // After a defect, the message comes again at the end of its lease.
            _stored.Node.StopRenewing(delivery);
            Interlocked.Decrement(ref _inWork);
            Gate.Exit();
            Wake();
        }
    }
}
