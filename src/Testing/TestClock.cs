using RaftKv.Engine;

namespace RaftKv.Testing;

/// <summary>
/// The clock of a <see cref="TestCluster"/>. It runs like a real one, and <see cref="AdvanceAsync"/> adds to it. Thread-safe.
/// </summary>
/// <remarks>
/// Keys, leases and locks of the cluster expire by this clock, messages of queues become due, and rate limiters refill. A service that
/// gets it as its <see cref="TimeProvider"/> has the same time: its timers and delays fire when the test advances the clock.
/// </remarks>
public sealed class TestClock : TimeProvider
{
    /// <summary>Leaves room for times to live before the end of the calendar.</summary>
    private static readonly DateTimeOffset LastDate = new(9000, 1, 1, 0, 0, 0, TimeSpan.Zero);

    private readonly Func<TimeSpan, Task> _advanceCluster;
    private readonly Lock _gate = new();
    private readonly HashSet<ClockTimer> _timers = [];
    private readonly HashSet<Task> _runningCallbacks = [];
    private long _advancedTicks;

    internal TestClock(Func<TimeSpan, Task> advanceCluster) => _advanceCluster = advanceCluster;

    /// <summary>Frequency of <see cref="GetTimestamp"/>: 10,000,000 per second.</summary>
    public override long TimestampFrequency => TimeSpan.TicksPerSecond;

    private TimeSpan Advanced => TimeSpan.FromTicks(Volatile.Read(ref _advancedTicks));

    /// <summary>Returns the date and time of the cluster.</summary>
    public override DateTimeOffset GetUtcNow() => Ambient.Time.GetUtcNow() + Advanced;

    /// <summary>Returns a timestamp that grows with the time of the cluster.</summary>
    public override long GetTimestamp() => (Ambient.Time.GetElapsedTime(0) + Advanced).Ticks;

    /// <summary>Creates a timer that fires by this clock.</summary>
    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        ArgumentNullException.ThrowIfNull(callback);
        var timer = new ClockTimer(this, callback, state);
        timer.Change(dueTime, period);
        return timer;
    }

    /// <summary>
    /// Lets time pass at once. When the task ends, no key or lock is left whose time to live is over, and the holder of such a lock knows
    /// that it is lost. The callbacks of all due timers have run, the earliest first.
    /// </summary>
    /// <remarks>
    /// A process that holds a lock cannot renew it meanwhile, as if it had been suspended for that time. Timeouts of requests do not pass.
    /// <para>Without a majority of its replicas nothing expires in a group. It does soon after they have returned.</para>
    /// <para>An exception of a timer's callback ends the task. Asynchronous work that a callback has begun can still be under way.</para>
    /// </remarks>
    /// <param name="time">Time to add; not negative.</param>
    /// <exception cref="ArgumentOutOfRangeException">The time is negative, or leads beyond the year 9000.</exception>
    public async Task AdvanceAsync(TimeSpan time)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(time, TimeSpan.Zero);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(time, LastDate - GetUtcNow());
        Interlocked.Add(ref _advancedTicks, time.Ticks);
        // Callbacks run on the pool, as those of system timers do.
        await _advanceCluster(time).ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        List<ClockTimer> timers;
        lock (_gate)
            timers = [.. _timers];
        try
        {
            foreach (var timer in timers.OrderBy(t => t.DueAt))
                timer.Fire();
        }
        finally
        {
            foreach (var timer in timers)
                timer.Schedule();
        }

        // A system timer may have called a due timer first.
        Task running;
        lock (_gate)
            running = Task.WhenAll(_runningCallbacks);
        await running.ConfigureAwait(false);
    }

    /// <summary>A timer that counts with its clock. A system timer wakes it, and each advance of the clock schedules it again.</summary>
    private sealed class ClockTimer : ITimer
    {
        private const double LongestSleep = 86_400_000;

        private readonly TestClock _clock;
        private readonly ITimer _wake;
        private readonly Lock _gate = new();
        private readonly TimerCallback _callback;
        private readonly object? _state;
        private readonly ExecutionContext? _context = ExecutionContext.Capture();
        private bool _isDisposed;
        private TimeSpan _period;
        private long _dueAt = long.MaxValue;

        public ClockTimer(TestClock clock, TimerCallback callback, object? state)
        {
            (_clock, _callback, _state) = (clock, callback, state);
            _wake = Ambient.Time.CreateTimer(static timer => ((ClockTimer)timer!).Fire(), this, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        }

        /// <summary>Timestamp of the next call.</summary>
        public long DueAt => Volatile.Read(ref _dueAt);

        public bool Change(TimeSpan dueTime, TimeSpan period)
        {
            lock (_gate)
            {
                if (_isDisposed)
                    return false;
                _period = period;
                SetDue(dueTime);
                return Schedule();
            }
        }

        /// <summary>Sets the system timer to the rest of the time. Returns false if this timer was disposed.</summary>
        public bool Schedule()
        {
            lock (_gate)
            {
                // System timers truncate the time to whole milliseconds, and have a maximum.
                var rest = Math.Ceiling(TimeSpan.FromTicks(_dueAt - _clock.GetTimestamp()).TotalMilliseconds);
                return _wake.Change(
                    _dueAt == long.MaxValue ? Timeout.InfiniteTimeSpan : TimeSpan.FromMilliseconds(Math.Clamp(rest, 0, LongestSleep)),
                    Timeout.InfiniteTimeSpan);
            }
        }

        public void Dispose()
        {
            lock (_gate)
            {
                _isDisposed = true;
                SetDue(Timeout.InfiniteTimeSpan);
            }

            _wake.Dispose();
        }

        public ValueTask DisposeAsync()
        {
            Dispose();
            return ValueTask.CompletedTask;
        }

        /// <summary>Calls the callback if it is due.</summary>
        public void Fire()
        {
            var ended = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            lock (_gate)
            {
                if (_clock.GetTimestamp() < _dueAt)
                {
                    Schedule();
                    return;
                }

                lock (_clock._gate)
                    _clock._runningCallbacks.Add(ended.Task);
                SetDue(_period == TimeSpan.Zero ? Timeout.InfiniteTimeSpan : _period);
                Schedule();
            }

            try
            {
                if (_context is null)
                    _callback(_state);
                else
                    ExecutionContext.Run(_context, _callback.Invoke, _state);
            }
            finally
            {
                lock (_clock._gate)
                    _clock._runningCallbacks.Remove(ended.Task);
                ended.SetResult();
            }
        }

        /// <summary>Sets the time until the next call. The clock knows only timers that wait for one.</summary>
        private void SetDue(TimeSpan time)
        {
            var isWaiting = time != Timeout.InfiniteTimeSpan;
            var now = _clock.GetTimestamp();
            _dueAt = isWaiting ? now + Math.Min(time.Ticks, long.MaxValue - now) : long.MaxValue;
            lock (_clock._gate)
                _ = isWaiting ? _clock._timers.Add(this) : _clock._timers.Remove(this);
        }
    }
}
