using RaftKv.Consensus.Groups;
using RaftKv.Engine;

namespace RaftKv.Hosting.Requests;

/// <summary>
/// The clock of all code that waits for requests. It measures timeouts and pauses, and decides where callers continue. This class uses
/// <see cref="Ambient"/> for both. Thread-safe.
/// </summary>
/// <param name="application">The time of a test cluster; null if the application has no time of its own.</param>
internal class ClientClock(TimeProvider? application = null) : TimeProvider
{
    public static ClientClock Default { get; } = new();

    /// <summary>Time of messages, schedules and rate limits. A test cluster advances only this time, so no request times out by that.</summary>
    public TimeProvider Application => application ?? this;

    public override long TimestampFrequency => Ambient.Time.TimestampFrequency;

    /// <summary>Returns the clock of an executor's callers.</summary>
    public static ClientClock Of(IOperationExecutor executor) => executor.CallerClock as ClientClock ?? Default;

    public override long GetTimestamp() => Ambient.Time.GetTimestamp();

    public override DateTimeOffset GetUtcNow() => Ambient.Time.GetUtcNow();

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
        Ambient.Time.CreateTimer(callback, state, dueTime, period);

    public virtual Task DelayAsync(TimeSpan time, CancellationToken cancellationToken) => Task.Delay(time, this, cancellationToken);

    /// <summary>Returns a random time below a bound, so that competing callers do not meet again.</summary>
    public static TimeSpan Jitter(TimeSpan bound) => TimeSpan.FromTicks(Ambient.Random.NextInt64(bound.Ticks));

    /// <summary>Continues a caller whose wait has ended. The calling thread can be a shard's, so the caller never runs within this call.</summary>
    public virtual void Continue(IThreadPoolWorkItem caller) => Ambient.Post(caller);
}
