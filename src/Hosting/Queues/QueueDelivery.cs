using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Collections;

/// <summary>A message that this node has taken, with its lease. Thread-safe.</summary>
/// <remarks>
/// Invariant: the lease counts from before the request that got it, so it ends here no later than in the group (<c>QueueFailureTests</c>).
/// </remarks>
internal sealed class QueueDelivery
{
    /// <summary>Pause after a request that the cluster has not served. Like timeouts, it does not follow the clock of a test.</summary>
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(250);

    private readonly Lock _gate = new();
    private readonly CancellationSignal _lost;
    private readonly CancellationTokenRegistration _onDrop;
    private long _renewedAt;
    private volatile bool _isSettling;
    private volatile bool _hasEnded;
    private volatile bool _isCompleted;

    /// <param name="queue">The queue of the message.</param>
    /// <param name="source">The pinned client that has taken the message.</param>
    /// <param name="message">The message.</param>
    /// <param name="askedAt">Timestamp of the node's clock before the take.</param>
    public QueueDelivery(StoredQueue queue, TenantClient source, TakenMessage message, long askedAt)
    {
        (Queue, Number, State, Value) = (queue, message.Number, message.State, message.Value);
        CanHaveReceipt = queue.CanExchange;
        _lost = new CancellationSignal(queue.Node.Logger, queue.Node.Time);
        Extend(askedAt);
        Source = source;
        _onDrop = source.Dropped.UnsafeRegister(static lost => _ = ((CancellationSignal)lost!).CancelAsync(), _lost);
    }

    public StoredQueue Queue { get; }

    /// <summary>Stays with the tenant of the message. <see cref="Queue"/> may follow the name: a later tenant refuses the delivery's token.</summary>
    public TenantClient Source { get; }

    public byte[] Number { get; }

    public string Id => field ??= Queue.IdOf(Number, State);

    public MessageState State { get; }

    public byte[] Value { get; }

    /// <summary>Fixed at the take, so that two transactions which complete this delivery hold the same key.</summary>
    public bool CanHaveReceipt { get; }

    /// <summary>True if the last request for the end of the delivery is a completion.</summary>
    public bool IsCompleting { get; private set; }

    public CancellationToken Lost => _lost.Token;

    /// <summary>Also true if the lease has ended and the timer of <see cref="Lost"/> is late.</summary>
    public bool IsLost => Lost.IsCancellationRequested || Left <= TimeSpan.Zero;

    /// <summary>What follows a failure of this attempt.</summary>
    public Settlement AfterFailure => Queue.HasDeadLetters && State.Attempts >= Queue.Options.MaxAttempts ? Settlement.DeadLetter : Settlement.Retry;

    /// <summary>The part by which the group has prolonged the lease. Messages that were lost together must not return together.</summary>
    public TimeSpan DelayAfterLoss =>
        TimeSpan.FromMilliseconds(QueueLease.SpreadOf((long)Queue.Options.LeaseTime.TotalMilliseconds, Number, State.Attempts));

    private TimeSpan Left => Queue.Options.LeaseTime - Queue.Node.Time.GetElapsedTime(Volatile.Read(ref _renewedAt));

    /// <summary>Returns messages that no handler has worked on to the end. Their attempts do not count.</summary>
    public static Task ReleaseAsync(params IEnumerable<QueueDelivery> deliveries) =>
        Task.WhenAll(deliveries.Select(static delivery => delivery.EndAsync(Settlement.Release)));

    /// <summary>Notes the answer to a renewal that was sent after a timestamp.</summary>
    public void OnRenewed(bool isValid, long askedAt)
    {
        if (isValid)
            Extend(askedAt);
        // The worker's own completion can overtake the renewal, and must not cancel its handler.
        else if (!_isSettling)
            MarkLost();
    }

    public void MarkLost()
    {
        _onDrop.Unregister();
        if (!_hasEnded)
            _ = _lost.CancelAsync();
    }

    /// <summary>Ends the delivery. Returns false if it has ended in another way. After an exception the node goes on renewing it.</summary>
    /// <remarks>Later writes can pass a completion with <paramref name="mayShare"/>, so a call of the application does not set it.</remarks>
    public async ValueTask<bool> SettleAsync(
        Settlement settlement, TimeSpan delay, string? error, bool mayShare, CancellationToken cancellationToken)
    {
        if (_hasEnded)
            return _isCompleted && settlement == Settlement.Complete;
        _isSettling = true;
        IsCompleting = settlement == Settlement.Complete;
        using var span = QueueSpans.StartSettle(this, settlement);
        bool isValid;
        try
        {
            isValid = settlement == Settlement.Complete && mayShare
                ? await Queue.Node.SendAsync(new QueueItem(Queue) { Completed = this }, cancellationToken).ConfigureAwait(false)
                : await Queue.TrySettleAsync(Queue.EncodeSettle(settlement, delay, error, this), null, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception e) when (span is not null)
        {
            QueueSpans.SetError(span, e);
            throw;
        }

        if (!isValid)
            MarkLost();
        End(isValid && settlement == Settlement.Complete);
        if (isValid && settlement == Settlement.DeadLetter)
            QueueLog.DeadLetter(this);
        return isValid;
    }

    /// <summary>
    /// Like <see cref="SettleAsync"/>, without exceptions: if the cluster does not answer, the message comes back after its lease.
    /// With <paramref name="giveUp"/>, the request is repeated until that token fires.
    /// </summary>
    public async Task EndAsync(Settlement settlement, TimeSpan delay = default, string? error = null, CancellationToken? giveUp = null)
    {
        while (!_hasEnded)
        {
            try
            {
                if (!await SettleAsync(settlement, delay, error, mayShare: true, CancellationToken.None).ConfigureAwait(false)
                    && settlement == Settlement.Complete)
                    QueueLog.NotSettled(this, "Another worker has got it, or an unanswered request has completed it.");
            }
            catch (Exception e) when (e.IsObstacle() || e is ObjectDisposedException)
            {
                // The result of work on a dropped tenant must not end the message of a restored one.
                if ((e.IsOutage() || e is ClientAccessException) && giveUp is { IsCancellationRequested: false } token)
                {
                    await Queue.Client.Clock.DelayAsync(RetryPause, token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                }
                else
                {
                    End(isCompleted: false);
                    QueueLog.NotSettled(this, e.Message);
                }
            }
        }
    }

    /// <summary>Adds the completion to the commit of a transaction. It needs no read: the command compares the token.</summary>
    public void Complete(TenantTransaction transaction)
    {
        var command = Queue.EncodeCompletion(this);
        transaction.AddQueueCommand(Queue.DueKey, command, identity: this, onCompleted: () => End(isCompleted: true));
        _isSettling = true;
    }

    private void Extend(long askedAt)
    {
        lock (_gate)
        {
            if (_hasEnded)
                return;
            Volatile.Write(ref _renewedAt, Math.Max(_renewedAt, askedAt));
            _lost.CancelAfter(TimeSpan.FromTicks(Math.Max(Left.Ticks, 0)));
        }
    }

    private void End(bool isCompleted)
    {
        lock (_gate)
        {
            _isCompleted |= isCompleted;
            _hasEnded = true;
            _lost.CancelAfter(Timeout.InfiniteTimeSpan);
        }

        _onDrop.Unregister();
        Queue.Node.StopRenewing(this);
    }
}
