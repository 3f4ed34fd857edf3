using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;
using RaftKv.AspNetCore.Http;
using RaftKv.Hosting.Ports;

namespace RaftKv.Server.Listeners;

/// <summary>
/// Serves HTTP connections, and disconnects clients that keep a connection without a use: while the host stops, or without a
/// valid token where one is required.
/// </summary>
internal sealed class HttpConnections(bool requiresToken, HeadMemory heads, TimeProvider clock)
{
    /// <summary>Time for a client to finish sending a request or reading a response when the host stops.</summary>
    private static readonly TimeSpan StopTime = TimeSpan.FromSeconds(1);

    public async Task ServeAsync(ConnectionContext connection, ConnectionDelegate next)
    {
        var turn = new ConnectionWait(clock);
        connection.Features.Set(turn);
        using var ended = new CancellationTokenSource();
        using var place = connection.Features.Get<ClientAdmission.Place>();
        var stopping = connection.Features.Get<IConnectionLifetimeNotificationFeature>()?.ConnectionClosedRequested ?? CancellationToken.None;
        try
        {
            await using var registration = stopping.UnsafeRegister(_ => _ = EndSlowAsync(connection, turn, ended.Token), null);
            if (requiresToken)
                _ = EndWithoutTokenAsync(connection, turn, ended.Token);
            await next(connection);
        }
        finally
        {
            await ended.CancelAsync();
        }
    }

    /// <summary>Follows the requests of a connection. This step comes after TLS.</summary>
    public async Task ReadHeadsAsync(ConnectionContext connection, ConnectionDelegate next)
    {
        using var reader = new HeadReader(connection, heads);
        connection.Transport = reader;
        connection.Features.Set(reader);
        connection.Features.Get<ClientAdmission.Place>()?.IsIdle = () => !reader.IsInRequest;
        await next(connection);
    }

    /// <summary>Disconnects a client that keeps its connection open while the host stops.</summary>
    private async Task EndSlowAsync(ConnectionContext connection, ConnectionWait turn, CancellationToken ended)
    {
        do
            await Task.Delay(StopTime, clock, ended).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        while (!ended.IsCancellationRequested && turn.ClientWaitTime < StopTime);
        if (!ended.IsCancellationRequested)
            connection.Abort(new ConnectionAbortedException("The client did not finish its request in time while the host was stopping."));
    }

    /// <summary>Disconnects a client without an admitted request. A request in progress may still be admitted.</summary>
    private async Task EndWithoutTokenAsync(ConnectionContext connection, ConnectionWait turn, CancellationToken ended)
    {
        await Task.Delay(ClientAdmission.LoginTime, clock, ended).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        while (!ended.IsCancellationRequested && !turn.IsAdmitted && turn.ClientWaitTime == TimeSpan.Zero)
            await Task.Delay(StopTime, clock, ended).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!ended.IsCancellationRequested && !turn.IsAdmitted)
            connection.Abort(new ConnectionAbortedException("The client did not show a valid token in time."));
    }
}
