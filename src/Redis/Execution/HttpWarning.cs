namespace RaftKv.Redis.Execution;

/// <summary>Logs HTTP requests at the RESP port, at most once a minute. Thread-safe.</summary>
internal sealed partial class HttpWarning(ILogger logger)
{
    private long _next;

    public void LogHttpRequest(RespSession session)
    {
        var now = session.Server.Clock.GetUtcNow().Ticks;
        var next = Interlocked.Read(ref _next);
        if (now >= next && Interlocked.CompareExchange(ref _next, now + TimeSpan.TicksPerMinute, next) == next)
            LogHttp(logger, session.Id, session.RemoteAddress);
    }

    [LoggerMessage(1, LogLevel.Warning,
        "disconnected client {id} at {address}: it sent an HTTP request to the RESP port; a web page may try to attack this "
        + "node through a browser")]
    private static partial void LogHttp(ILogger logger, long id, string address);
}
