namespace RaftKv.Engine;

/// <summary>Cancels its token after a time, or with another token. A linked source of the runtime knows only the system's clock.</summary>
public sealed class TimeLimit : CancellationTokenSource
{
    private readonly CancellationTokenRegistration _link;

    /// <summary>Creates a limit that follows <see cref="Ambient.Time"/>.</summary>
    public TimeLimit(TimeSpan time, CancellationToken other = default)
        : this(time, Ambient.Time, other)
    {
    }

    public TimeLimit(TimeSpan time, TimeProvider clock, CancellationToken other = default)
        : base(time, clock) => _link = other.UnsafeRegister(static limit => ((TimeLimit)limit!).Cancel(), this);

    /// <summary>Replaces the remaining time. <see cref="Timeout.InfiniteTimeSpan"/> stops the timer.</summary>
    public void Change(TimeSpan time) => CancelAfter(time);

    protected override void Dispose(bool disposing)
    {
        _link.Dispose();
        base.Dispose(disposing);
    }
}
