using RaftKv.Consensus.Groups;

namespace RaftKv.Tests.Harness.Scheduling;

/// <summary>Clocks of a machine: a monotonic clock with an arbitrary start and drift, and a wall clock that can jump.</summary>
internal sealed class MachineClock(Scheduler scheduler, int driftPerMillion, long error = 0) : TimeProvider, IClock
{
    // A Saturday in November 2026.
    private const long Epoch = 1_795_248_000_000;

    private long _origin;
    private long _jump = error;

    /// <inheritdoc/>
    public long Now => _origin + scheduler.Now + (scheduler.Now / 1_000_000 * driftPerMillion)
        + (scheduler.Now % 1_000_000 * driftPerMillion / 1_000_000);

    /// <inheritdoc/>
    public ulong BootId { get; private set; }

    /// <inheritdoc/>
    public long UnixMilliseconds => Epoch + (scheduler.Now / 1_000_000) + _jump;

    /// <summary>Error of the wall clock in milliseconds.</summary>
    public long Error => _jump;

    /// <summary>True time in milliseconds since the Unix epoch, which no machine knows.</summary>
    public static long TrueUnixMilliseconds(Scheduler scheduler) => Epoch + (scheduler.Now / 1_000_000);

    /// <inheritdoc/>
    public override long TimestampFrequency => 1_000_000_000;

    /// <summary>Returns the monotonic clock. With the runtime's clock, a run would depend on the load of this computer.</summary>
    public override long GetTimestamp() => Now;

    /// <inheritdoc/>
    public override DateTimeOffset GetUtcNow() => DateTimeOffset.FromUnixTimeMilliseconds(UnixMilliseconds);

    /// <summary>Creates a timer in simulated time.</summary>
    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        var context = ExecutionContext.Capture();
        var timer = new EventTimer(scheduler, context is null ? () => callback(state) : () => ExecutionContext.Run(context, callback.Invoke, state));
        timer.Change(dueTime, period);
        return timer;
    }

    /// <summary>Restarts the monotonic clock with the machine.</summary>
    public void Restart(long origin)
    {
        _origin = origin - scheduler.Now;
        BootId++;
    }

    /// <summary>Changes the wall clock.</summary>
    public void Jump(long milliseconds) => _jump += milliseconds;

    /// <summary>Returns the simulated nanoseconds until this clock reaches a time, at least 1.</summary>
    public long Until(long time)
    {
        var left = time - Now;
        return left <= 0 ? 1 : left == long.MaxValue ? long.MaxValue : (long)(left / (1 + (driftPerMillion / 1e6))) + 1;
    }

    private sealed class EventTimer(Scheduler scheduler, Action fire) : ITimer
    {
        private int _changes;
        private bool _isDisposed;

        public bool Change(TimeSpan dueTime, TimeSpan period)
        {
            var change = ++_changes;
            if (dueTime == Timeout.InfiniteTimeSpan)
                return !_isDisposed;
            scheduler.After(dueTime.Ticks * 100, () =>
            {
                if (_isDisposed || change != _changes)
                    return;
                if (period > TimeSpan.Zero)
                    Change(period, period);
                fire();
            });
            return !_isDisposed;
        }

        public void Dispose() => _isDisposed = true;

        public ValueTask DisposeAsync()
        {
            Dispose();
            return ValueTask.CompletedTask;
        }
    }
}
