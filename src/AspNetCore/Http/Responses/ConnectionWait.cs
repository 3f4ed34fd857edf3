namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Records whether an HTTP connection waits for its client (to send a request or to read a response) or for the node. A
/// stopping node waits for its own work, but only briefly for clients. Thread-safe.
/// </summary>
internal sealed class ConnectionWait(TimeProvider clock)
{
    /// <summary>Value of <see cref="_waitsForClientSince"/> while the connection waits for the node.</summary>
    private const long WaitsForNode = long.MaxValue;

    private long _waitsForClientSince = clock.GetTimestamp();

    /// <summary>True after a request that the node admits: with a valid token, or for a path that needs none. It can then stay idle.</summary>
    public bool IsAdmitted { get; private set; }

    /// <summary>Time for which the connection has waited for its client; zero while it waits for the node.</summary>
    public TimeSpan ClientWaitTime =>
        Volatile.Read(ref _waitsForClientSince) is var since and not WaitsForNode ? clock.GetElapsedTime(since) : TimeSpan.Zero;

    public static void SetWaitsForNode(HttpContext context) => context.Features.Get<ConnectionWait>()?.Set(isForClient: false);

    public static void SetWaitsForClient(HttpContext context) => context.Features.Get<ConnectionWait>()?.Set(isForClient: true);

    public static void SetAdmitted(HttpContext context)
    {
        if (context.Features.Get<ConnectionWait>() is { } connection)
            connection.IsAdmitted = true;
    }

    private void Set(bool isForClient) => Volatile.Write(ref _waitsForClientSince, isForClient ? clock.GetTimestamp() : WaitsForNode);
}
