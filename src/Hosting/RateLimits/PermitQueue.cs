namespace RaftKv.Hosting.RateLimits;

/// <summary>The calls of one limiter that wait for permits. Thread-safe.</summary>
/// <remarks>
/// Invariant: one request at a time asks for the oldest call, and for the following ones that the available permits cover
/// (<c>RateLimiterTests</c>).
/// </remarks>
/// <param name="limit">Maximum sum of the permits that calls wait for.</param>
/// <param name="time">Clock of the pauses.</param>
/// <param name="countAvailable">Returns the estimate of the available permits. A refusal lowers it below the refused number.</param>
/// <param name="ask">Requests permits.</param>
internal sealed class PermitQueue(int limit, TimeProvider time, Func<int> countAvailable, Func<int, ValueTask<PermitLease>> ask)
{
    /// <summary>Maximum time for which a refusal is trusted. Permits come early if a client deletes the key.</summary>
    public static readonly TimeSpan MaxPause = TimeSpan.FromSeconds(1);

    private readonly Lock _gate = new();
    private readonly LinkedList<Call> _calls = [];
    private volatile int _permits;
    private bool _isServing;
    private bool _isClosed;

    /// <summary>Sum of the permits that calls wait for.</summary>
    public int Permits => _permits;

    /// <summary>Waits for permits that were just refused. Returns that refusal if it has no time for a retry, or the queue has no room.</summary>
    public async ValueTask<PermitLease> WaitAsync(int permits, PermitLease refusal, CancellationToken cancellationToken)
    {
        LinkedListNode<Call> call;
        bool wasServing;
        lock (_gate)
        {
            if (refusal.RetryAfter is null || _isClosed || permits > limit - _permits)
                return refusal;
            call = _calls.AddLast(new Call(permits));
            _permits += permits;
            (wasServing, _isServing) = (_isServing, true);
        }

        if (!wasServing)
            _ = ServeAsync(PauseAsync(call.Value, refusal.RetryAfter.Value));
        using var registration = cancellationToken.Register(() => End([call], c => c.SetCanceled(cancellationToken)));
        return await call.Value.Task.ConfigureAwait(false);
    }

    /// <summary>Refuses the waiting calls, and accepts no more.</summary>
    public void Close()
    {
        lock (_gate)
        {
            _isClosed = true;
            RefuseAll(PermitLease.Refused);
        }
    }

    /// <summary>Ends early if the oldest call is cancelled, because the next one may need fewer permits.</summary>
    private async Task PauseAsync(Call oldest, TimeSpan wait) =>
        await ((Task)oldest.Task).WaitAsync(wait < MaxPause ? wait : MaxPause, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

    private async Task ServeAsync(Task firstPause)
    {
        await firstPause.ConfigureAwait(false);
        while (SelectOldestOrStop(countAvailable()) is [var oldest, ..] calls)
        {
            try
            {
                var lease = await ask(calls.Sum(c => c.Value.Permits)).ConfigureAwait(false);
                if (lease.IsAcquired)
                    End(calls, c => c.SetResult(lease));
                else if (lease.RetryAfter is not { } wait)
                    RefuseAll(lease);
                else if (calls.Count == 1)
                    await PauseAsync(oldest.Value, wait).ConfigureAwait(false);
            }
            catch (Exception e)
            {
                End(calls, c => c.SetException(e));
            }
        }
    }

    private List<LinkedListNode<Call>> SelectOldestOrStop(long available)
    {
        lock (_gate)
        {
            List<LinkedListNode<Call>> calls = [];
            for (var call = _calls.First; call is not null && (calls.Count == 0 || Math.Max(call.Value.Permits, 1) <= available); call = call.Next)
            {
                calls.Add(call);
                available -= call.Value.Permits;
            }

            _isServing = calls.Count > 0;
            return calls;
        }
    }

    private void RefuseAll(PermitLease refusal)
    {
        lock (_gate)
        {
            while (_calls.First is { } call)
                End([call], c => c.SetResult(refusal));
        }
    }

    /// <summary>Removes and completes the calls that still wait.</summary>
    private void End(List<LinkedListNode<Call>> calls, Action<Call> complete)
    {
        lock (_gate)
        {
            foreach (var call in calls.Where(c => c.List is not null))
            {
                _calls.Remove(call);
                _permits -= call.Value.Permits;
                complete(call.Value);
            }
        }
    }

    private sealed class Call(int permits) : TaskCompletionSource<PermitLease>(TaskCreationOptions.RunContinuationsAsynchronously)
    {
        public int Permits => permits;
    }
}
