using System.Diagnostics.CodeAnalysis;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Watches;

namespace RaftKv.Hosting.Collections;

/// <summary>
/// The callers that wait for messages of one queue on this node, the oldest first. The channel takes for them while messages are due. Only an
/// idle receiver watches and reads the queue, which needs no log entry. Callers hold the gate of the channel.
/// </summary>
[SuppressMessage("Design", "CA1001", Justification = "RunAsync disposes the signal.")]
internal sealed class QueueReceiver(StoredQueue queue, QueueChannel channel) : IOpenCall
{
    /// <summary>Longest time between two reads. No watch reports that the wall clocks were set, which can make a date due.</summary>
    private const long MaxWaitMilliseconds = 60_000;

    private readonly LinkedList<TaskCompletionSource<QueueDelivery>> _waiters = [];
    private readonly KeySignal _signal = new(queue.Client, queue.DueKey, queue.Node.Stopping);

    // Not the object of the handle: a read by another caller would end the idle state without a call of the channel.
    private readonly QueuePause _pause = queue.Pause.Copy();

    // True from a read that has found due messages until their take. Otherwise slow commands could make each read of the pause too old.
    private bool _isTakeAllowed;

    // Set while a take is under way.
    private TaskCompletionSource? _taking;

    // Returns the messages that were taken for cancelled callers.
    private Task _returning = Task.CompletedTask;

    // Set while RunAsync has nothing to do.
    private TaskCompletionSource? _parked;

    // The newest answer of the group, with the timestamp from which its wait counts. Null if the queue has to be read.
    private (long Wait, ulong Revision, long At)? _known;
    private int _users;

    public StoredQueue Queue => queue;

    /// <summary>True if callers wait, and a recent read has found no pause.</summary>
    public bool CanTake => Wanted > 0 && (_isTakeAllowed || _pause.IsKnownAbsent);

    public bool IsDue { get; private set; }

    private int Wanted => _waiters.Count;

    private bool IsIdle => Wanted > 0 && !(IsDue && CanTake) && _taking is null;

    private bool IsUnused => Wanted == 0 && _users == 0 && _taking is null;

    public async Task<QueueDelivery> ReceiveAsync(CancellationToken cancellationToken)
    {
        var waiter = _waiters.AddLast(new TaskCompletionSource<QueueDelivery>(TaskCreationOptions.RunContinuationsAsynchronously));
        var registration = cancellationToken.UnsafeRegister((_, token) => Cancel(waiter, token), null);
        var open = new LinkedListNode<IOpenCall>(this);
        if (queue.Client.Executor.OpenCalls?.Add(open) is { } failure)
            Fail(TenantChecks.NotServed(failure));
        channel.OnCall();
        try
        {
            return await waiter.Value.Task.ConfigureAwait(false);
        }
        finally
        {
            // Dispose would wait for the callback, which needs the gate.
            registration.Unregister();
            OpenCalls.Remove(open);
        }
    }

    /// <summary>Keeps the receiver while no caller waits, until <see cref="RemoveUserAsync"/>.</summary>
    public void AddUser() => _users++;

    /// <summary>Ends when the messages that were taken for cancelled callers are back in the queue. Needs no gate.</summary>
    public async Task RemoveUserAsync()
    {
        Task? taking;
        lock (channel.Gate)
        {
            _users--;
            taking = _taking?.Task;
            EndIfUnused();
        }

        await (taking ?? Task.CompletedTask).ConfigureAwait(false);
        await Volatile.Read(ref _returning).ConfigureAwait(false);
    }

    /// <summary>Makes the receiver read the queue again. Needs no gate.</summary>
    public void Wake() => _signal.Wake();

    public void WatchIfIdle()
    {
        if (IsIdle)
            _parked?.TrySetResult();
    }

    /// <summary>Returns the number of messages to take.</summary>
    public int BeginTake()
    {
        (IsDue, _isTakeAllowed, _taking) = (false, false, new(TaskCreationOptions.RunContinuationsAsynchronously));
        return Wanted;
    }

    public void EndTake((long Wait, ulong Revision, List<QueueDelivery> Deliveries) answer)
    {
        var given = 0;
        for (; given < answer.Deliveries.Count && _waiters.First is { } first; _waiters.RemoveFirst())
            first.Value.SetResult(answer.Deliveries[given++]);
        if (given < answer.Deliveries.Count)
            _returning = Task.WhenAll(_returning, QueueDelivery.ReleaseAsync(answer.Deliveries.Skip(given)));
        Note(answer.Wait, answer.Revision);
        CancelTake(isDue: false);
    }

    /// <summary>Ends a take that has had no effect.</summary>
    public void CancelTake(bool isDue)
    {
        IsDue |= isDue;
        _taking?.SetResult();
        _taking = null;
        EndIfUnused();
    }

    public void FailTake(Exception error)
    {
        Fail(error);
        Wake();
        CancelTake(isDue: false);
    }

    /// <summary>Runs until the receiver has neither waiters nor users. Needs no gate.</summary>
    public async Task RunAsync()
    {
        await using var disposal = _signal.ConfigureAwait(false);
        while (true)
        {
            Task? parked;
            (long, ulong, long)? known;
            lock (channel.Gate)
            {
                if (IsUnused)
                {
                    channel.Remove(this);
                    return;
                }

                _parked = IsIdle ? null : new(TaskCreationOptions.RunContinuationsAsynchronously);
                (parked, known) = (_parked?.Task, _known);
            }

            await (parked ?? WatchAsync(known)).ConfigureAwait(false);
        }
    }

    // Messages of a lost take come back after their lease.
    void IOpenCall.EndWithoutAnswer(Refusal reason) => Ambient.Post(FailWaiters, reason.ToException());

    private void FailWaiters(Exception error)
    {
        lock (channel.Gate)
            Fail(error);
    }

    /// <summary>Waits until the queue may have changed or a message is due, and reads the pause and the queue.</summary>
    private async Task WatchAsync((long Wait, ulong Revision, long At)? known)
    {
        try
        {
            if (known is var (wait, revision, at) && TimeSpan.FromMilliseconds(wait) - queue.Node.Time.GetElapsedTime(at) is { Ticks: > 0 } left)
            {
                // Timers round down.
                using var timer = queue.Node.Time.CreateTimer(
                    _ => Wake(), null, TimeSpan.FromMilliseconds(Math.Ceiling(left.TotalMilliseconds)), Timeout.InfiniteTimeSpan);
                await _signal.WaitAsync(revision).ConfigureAwait(false);
            }

            lock (channel.Gate)
            {
                _known = null;
                if (IsUnused)
                    return;
            }

            var isPaused = _pause.BlocksTakesAsync(queue.Node.Stopping).AsTask();
            var reading = queue.PeekAsync(isOfWorker: true, queue.Node.Stopping).AsTask();
            await Task.WhenAll(isPaused, reading).ConfigureAwait(false);
            if (await isPaused.ConfigureAwait(false))
            {
                await queue.Client.Clock.DelayAsync(QueuePause.ReadInterval, queue.Node.Stopping).ConfigureAwait(false);
                return;
            }

            var read = await reading.ConfigureAwait(false);
            lock (channel.Gate)
            {
                Note(read.Wait, read.Revision);
                // A take that is under way serves this read. The flag would otherwise outlast it, and allow a take after a later pause.
                _isTakeAllowed = IsDue && Wanted > 0 && _taking is null;
                if (IsDue)
                    channel.OnCall(sendsAtOnce: true);
            }
        }
#pragma warning disable CA1031 // the waiters get the exception
        catch (Exception e)
#pragma warning restore CA1031
        {
            lock (channel.Gate)
                Fail(e);
        }
    }

    /// <summary>A read and a take can be under way together, and their answers come in any order.</summary>
    private void Note(long wait, ulong revision)
    {
        if (_known?.Revision > revision)
            return;
        (_known, IsDue) = ((Math.Min(wait, MaxWaitMilliseconds), revision, queue.Node.Time.GetTimestamp()), wait == 0);
    }

    private void Fail(Exception error)
    {
        (_known, IsDue, _isTakeAllowed) = (null, false, false);
        if (error is OutcomeUnknownException)
        {
            // Messages of this take come back after their lease. The next read shows whether the cluster answers.
            QueueLog.CannotTake(queue, error.Message);
            return;
        }

        foreach (var waiter in _waiters)
            waiter.TrySetException(error is OperationCanceledException ? NodeQueues.Stopped() : error);
        _waiters.Clear();
    }

    private void Cancel(LinkedListNode<TaskCompletionSource<QueueDelivery>> waiter, CancellationToken token)
    {
        lock (channel.Gate)
        {
            if (!waiter.Value.TrySetCanceled(token))
                return;
            _waiters.Remove(waiter);
            _isTakeAllowed &= Wanted > 0;
            EndIfUnused();
        }
    }

    private void EndIfUnused()
    {
        if (!IsUnused)
            return;
        _parked?.TrySetResult();
        Wake();
    }
}
