namespace RaftKv.Hosting.Commands;

/// <summary>
/// Decides whether the handler of a custom command may run on a shard's thread, where nothing can interrupt its computations. The first call
/// runs on another thread, and so do the calls after a slow one. Thread-safe: a lost update only changes their number.
/// </summary>
internal sealed class HandlerTimes
{
    /// <summary>Calls that leave the shard for each millisecond of a slow one. Their changes of threads cost less than that call.</summary>
    private const int CallsPerMillisecond = 16;

    private const int MaxCalls = 1 << 16;

    private volatile int _callsToProve = 1;

    public bool IsQuick => _callsToProve == 0;

    public void Record(TimeSpan time)
    {
        var calls = (int)Math.Min((long)time.TotalMilliseconds * CallsPerMillisecond, MaxCalls);
        if (calls > 0 || !IsQuick)
            _callsToProve = Math.Max(calls, _callsToProve - 1);
    }
}
