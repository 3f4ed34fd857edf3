using System.Security.Authentication;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;
using RaftKv.Engine.Sockets;
using RaftKv.Hosting.Ports;

namespace RaftKv.Redis.Listeners;

/// <summary>Makes the TLS handshake of a Redis client, then passes the connection on with its decrypted side.</summary>
internal sealed partial class TlsAcceptor(CertificateFiles certificate, TimeProvider clock, ILogger logger)
{
    private const byte HandshakeRecord = 22;

    private static readonly byte[] PlainRefusal = "-ERR this port accepts only TLS; use redis-cli --tls, or the plain port\r\n"u8.ToArray();

    public async Task ServeAsync(ConnectionContext connection, ConnectionDelegate next)
    {
        var transport = connection.Transport;
        using var tls = new TlsTransport(transport, connection.Features.Get<ClientAdmission.Place>());
        if (!await TryAcceptAsync(connection, tls))
            return;
        connection.Transport = tls;
        try
        {
            await next(connection);
            await tls.EndAsync();
        }
        catch (Exception e) when (e is IOException or InvalidOperationException)
        {
            // The client is gone.
        }
        finally
        {
            connection.Transport = transport;
        }
    }

    private async Task<bool> TryAcceptAsync(ConnectionContext connection, TlsTransport tls)
    {
        // A pending read ends only with its connection.
        await using var late = clock.CreateTimer(
            static c => ((ConnectionContext)c!).Abort(), connection, ClientAdmission.LoginTime, Timeout.InfiniteTimeSpan);
        var stop = connection.Features.Get<IConnectionLifetimeNotificationFeature>()?.ConnectionClosedRequested ?? CancellationToken.None;
        await using var registration = stop.UnsafeRegister(static c => ((ConnectionContext)c!).Abort(), connection);
        try
        {
            await tls.AcceptAsync(certificate.Context);
            return true;
        }
        catch (Exception e) when (e is AuthenticationException or IOException or InvalidOperationException or OperationCanceledException)
        {
            LogFailed(logger, $"{connection.RemoteEndPoint}", (e.InnerException ?? e).Message);
        }

        if (tls.Records.FirstByte is not (null or HandshakeRecord))
            await connection.Transport.Output.WriteAsync(PlainRefusal);
        return false;
    }

    [LoggerMessage(63, LogLevel.Debug, "the client at {address} did not complete the TLS handshake: {reason}")]
    private static partial void LogFailed(ILogger logger, string address, string reason);
}
