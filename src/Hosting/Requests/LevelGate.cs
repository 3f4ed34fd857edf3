namespace RaftKv.Hosting.Requests;

/// <summary>
/// Tells callers which feature level the cluster has, and lets them wait until it can apply their commands. Sends no request. Thread-safe.
/// </summary>
/// <remarks>Invariant: a waiter checks its condition after each <see cref="Signal"/>, also one during a check (<c>LevelGateTests</c>).</remarks>
internal abstract class LevelGate(ClientClock clock)
{
    /// <summary>A timeout can be longer than any timer.</summary>
    private static readonly TimeSpan LongestTimer = TimeSpan.FromDays(1);

    // Each signal replaces the task, so a waiter that is still checking its condition sees the signal.
    private TaskCompletionSource _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>The level that writes may use.</summary>
    public abstract int Current { get; }

    /// <summary>True if the programs of all members know the commands of a level. That is enough for a query.</summary>
    public abstract bool IsReached(int level);

    /// <summary>True if the cluster cannot reach the level without an operator. False while a cluster or this node is only starting.</summary>
    public abstract bool IsBlocked(int level);

    /// <summary>Returns the reason why the cluster does not have the level.</summary>
    public abstract string DescribeObstacle(int level);

    /// <summary>Makes all waiters check their conditions, on the thread pool. Call it after each change that a condition depends on.</summary>
    public void Signal() => Interlocked.Exchange(ref _changed, new(TaskCreationOptions.RunContinuationsAsynchronously)).SetResult();

    /// <summary>Waits until a condition holds or a time has passed.</summary>
    public async Task WaitAsync(Func<bool> condition, TimeSpan timeout, CancellationToken cancellationToken)
    {
        var began = clock.GetTimestamp();
        while (true)
        {
            var changed = Volatile.Read(ref _changed);
            var left = timeout - clock.GetElapsedTime(began);
            if (condition() || left <= TimeSpan.Zero)
                return;
            // Timers truncate the time to whole milliseconds.
            var time = left < LongestTimer ? TimeSpan.FromMilliseconds(Math.Ceiling(left.TotalMilliseconds)) : LongestTimer;
            await changed.Task.WaitAsync(time, clock, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            cancellationToken.ThrowIfCancellationRequested();
        }
    }
}
