namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Feature of a request whose rights are checked only at its start, as an application's login is. Its event stream ends after a minute, so
/// the client has to connect again and pass another check.
/// </summary>
internal sealed class StreamLimit(TimeProvider clock)
{
    private static readonly TimeSpan MaxTime = TimeSpan.FromMinutes(1);

    /// <summary>Starts the timer that ends a stream. Dispose it before <paramref name="ending"/>.</summary>
    public ITimer Start(CancellationTokenSource ending) =>
        clock.CreateTimer(static source => _ = ((CancellationTokenSource)source!).CancelAsync(), ending, MaxTime, Timeout.InfiniteTimeSpan);
}
