using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;
using RaftKv.Engine.Io;
using RaftKv.Engine.Sockets;
using RaftKv.Hosting.Ports;
using RaftKv.Redis.Connections;

namespace RaftKv.Redis.Listeners;

/// <summary>An address for clients, with its admission, and the reply to clients for which the process has no descriptor.</summary>
internal sealed record CappedEndpoint(EndPoint EndPoint, ClientAdmission Admission, byte[] Refusal)
{
    /// <summary>Accepts the connections; null for Kestrel's sockets.</summary>
    public IConnectionListenerFactory? Transport { get; init; }

    /// <summary>The clients' sockets in the container; null without one.</summary>
    public ClientSockets? Container { get; init; } = ClientSockets.OfProcess;

    /// <summary>True if new connections must not wait for memory, because a late answer would cost the node a restart.</summary>
    public bool ServesProbes { get; init; }
}

/// <summary>
/// Gives each connection a <see cref="ClientAdmission.Place"/> as a feature, which the code that serves it disposes. That happens before the
/// next connection is accepted. Otherwise the connections would use as many descriptors as a client opens.
/// </summary>
internal sealed class CappedTransport(IConnectionListenerFactory sockets, IReadOnlyList<CappedEndpoint> cappedEndpoints) : IConnectionListenerFactory
{
    public async ValueTask<IConnectionListener> BindAsync(EndPoint endpoint, CancellationToken cancellationToken = default)
    {
        var capped = cappedEndpoints.FirstOrDefault(d => ReferenceEquals(d.EndPoint, endpoint));
        try
        {
            var listener = await (capped?.Transport ?? sockets).BindAsync(endpoint, cancellationToken);
            return capped is null ? listener : new Listener(listener, capped);
        }
        catch (SocketException e)
        {
            // The message of the system names no address.
            throw new IOException($"{endpoint}: {e.Message}", e);
        }
    }

    private sealed class Listener(IConnectionListener listener, CappedEndpoint capped) : IConnectionListener
    {
        public EndPoint EndPoint => listener.EndPoint;

        public async ValueTask<ConnectionContext?> AcceptAsync(CancellationToken cancellationToken = default)
        {
            while (true)
            {
                if (!capped.ServesProbes && capped.Container is { } clients)
                    await clients.PauseAsync(capped.Admission.Open);
                var connection = await listener.AcceptAsync(cancellationToken);
                var kestrel = connection?.Features.Get<IConnectionSocketFeature>();
                if (kestrel is not null)
                    ClientKeepAlive.Enable(kestrel.Socket);
                if (connection is null)
                    return null;
                if (!DescriptorReserve.IsShort)
                {
                    await AdmitAsync(connection, kestrel?.Socket ?? connection.Features.Get<ReactorSocket>()?.Socket);
                    return connection;
                }

                await RefuseAsync(connection);
            }
        }

        public ValueTask UnbindAsync(CancellationToken cancellationToken = default) => listener.UnbindAsync(cancellationToken);

        public ValueTask DisposeAsync() => listener.DisposeAsync();

        private async ValueTask AdmitAsync(ConnectionContext connection, Socket? socket)
        {
            var notice = new ResetNotice();
            connection.Features.Set(notice);
            var place = await capped.Admission.AcceptAsync(() =>
            {
                connection.Abort();
                notice.Send();
            });
            connection.Features.Set(place);
            if (socket is not null)
                capped.Container?.Add(socket, capped.Admission.Open, place!.Close);
        }

        private async Task RefuseAsync(ConnectionContext connection)
        {
            await using (connection)
            {
                try
                {
                    // The kernel accepts these few bytes at once, even if the client does not read.
                    await connection.Transport.Output.WriteAsync(capped.Refusal);
                }
                catch (Exception e) when (e is IOException or ConnectionAbortedException or InvalidOperationException)
                {
                    // The client is gone.
                }
            }
        }
    }
}
