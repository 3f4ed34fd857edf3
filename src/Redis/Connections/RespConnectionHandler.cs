using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;
using RaftKv.Engine.Sockets;
using RaftKv.Hosting.Ports;

namespace RaftKv.Redis.Connections;

/// <summary>
/// Connection handler for Kestrel: one call for each accepted connection, which returns when the connection ends.
/// </summary>
internal sealed class RespConnectionHandler(RespServer server) : ConnectionHandler
{
    /// <summary>Key in the items of a connection that had subscriptions at its end.</summary>
    public static readonly object WasSubscriber = new();

    public override async Task OnConnectedAsync(ConnectionContext connection)
    {
        var socket = connection.Features.Get<ReactorSocket>();
        var client = server.Open($"{connection.RemoteEndPoint}", $"{connection.LocalEndPoint}", socket?.Descriptor ?? -1);
        using var resp = new RespConnection(server, connection.Transport, server.PumpOf(client, socket?.Reactor), client) { Socket = socket };
        client.Session.Place = connection.Features.Get<ClientAdmission.Place>();
        connection.Features.Get<ResetNotice>()?.SetReceiver(client.Disconnect);
        try
        {
            // Signalled when the host stops. A broken connection is detected by its reads and writes.
            var stop = connection.Features.Get<IConnectionLifetimeNotificationFeature>()?.ConnectionClosedRequested ?? CancellationToken.None;
            await using var registration = stop.UnsafeRegister(static state => ((RespConnection)state!).Stop(), resp);
            resp.Start();
            await resp.Closed;
            if (client.Session.Subscriber.Count > 0)
                connection.Items[WasSubscriber] = true;
            // Otherwise the transport would keep trying to send to a client that does not read.
            if (resp.IsBroken)
                connection.Abort();
        }
        finally
        {
            server.Close(client);
        }
    }
}
