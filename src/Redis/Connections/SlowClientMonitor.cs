using RaftKv.Hosting.Ports;

namespace RaftKv.Redis.Connections;

/// <summary>
/// Checks all connections once a second, and disconnects clients that send a command too slowly. Also disconnects
/// clients that stall while the server stops, and clients that show no valid token to a server that requires one.
/// Wakes the connections whose memory waits for their client.
/// </summary>
internal sealed partial class SlowClientMonitor(RespServer server) : PeriodicCheck(TimeSpan.FromSeconds(1), server.Context.Logger)
{
    /// <summary>Time for a client to receive its replies when the server stops.</summary>
    private static readonly TimeSpan StopTime = TimeSpan.FromSeconds(1);

    /// <summary>A client that has not received a reply for this time may be sending the rest of its pipeline first.</summary>
    private static readonly TimeSpan SendingTime = TimeSpan.FromSeconds(1);

    public void CheckClients()
    {
        var now = server.Context.Clock.GetTimestamp();
        server.MeasureCommands(now);
        var memory = server.Context.Memory;
        var isInputStuck = memory.Input.Used > 0 && server.Clients.Any(static client => client.WaitsWithInput);
        foreach (var client in server.Clients)
        {
            if (client.IsEvicted)
                continue;
            if (client.Session.IsServerStopping && client.ReplyStartedAt is { } last && server.Context.Clock.GetElapsedTime(last, now) >= StopTime)
            {
                client.Disconnect();
                continue;
            }

            // A client that was refused may wait: its tenant's tokens do not concern clients of the default tenant.
            client.LoginStartedAt = server.Context.RequiresToken && client.Session.NeedsAuthentication ? client.LoginStartedAt ?? now : null;
            if (client.LoginStartedAt is { } asked && server.Context.Clock.GetElapsedTime(asked, now) >= ClientAdmission.LoginTime)
            {
                LogNoToken(server.Context.Logger, client.Session.Id, client.Session.RemoteAddress, (int)ClientAdmission.LoginTime.TotalSeconds);
                client.Disconnect();
                continue;
            }

            // The clients that wait for its reply's memory may hold the input that it waits for.
            client.MustBeRead = isInputStuck && client is { ReservedBytes: > 0, ReplyStartedAt: { } flushed }
                && server.Context.Clock.GetElapsedTime(flushed, now) >= SendingTime && memory.Replies.HasWaiters(client.Session.Tenant);
            if (client.MustBeRead || client.DelaysReadAhead || client.IsAwaited)
                client.Session.Wake();
            if (client.CommandStartedAt is not { } began)
                continue;
            var allowed = server.Context.Limits.CommandTimeout
                + TimeSpan.FromSeconds(client.HeldBytes / (double)server.Context.Limits.MinBytesPerSecond);
            if (server.Context.Clock.GetElapsedTime(began, now) <= allowed)
                continue;
            LogIncompleteCommand(server.Context.Logger, client.Session.Id, client.Session.RemoteAddress,
                (long)server.Context.Clock.GetElapsedTime(began, now).TotalSeconds, server.Context.Limits.MinBytesPerSecond);
            client.Disconnect();
        }
    }

    protected override Task CheckAllAsync(CancellationToken stopping)
    {
        CheckClients();
        return Task.CompletedTask;
    }

    [LoggerMessage(24, LogLevel.Debug, "disconnected client {id} at {address}: it has shown no valid token for {seconds} s")]
    private static partial void LogNoToken(ILogger logger, long id, string address, int seconds);

    [LoggerMessage(21, LogLevel.Warning,
        "disconnected client {id} at {address}: its command is incomplete after {seconds} s, at less than {slowest} bytes a second")]
    private static partial void LogIncompleteCommand(ILogger logger, long id, string address, long seconds, int slowest);
}
