using System.Net;
using System.Text;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using RaftKv.Engine;
using RaftKv.Engine.Sockets;
using RaftKv.Hosting.Metrics;
using RaftKv.Hosting.Ports;
using RaftKv.Redis.Connections;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Scripts;

namespace RaftKv.Redis.Listeners;

/// <summary>The parts with which a Kestrel serves Redis clients: that of <c>raftkv serve</c>, and that of an embedded node.</summary>
internal static class RespListeners
{
    /// <summary>Time for the requests in progress when the ports close. The node completes its own work within the request timeout.</summary>
    public static readonly TimeSpan DrainTime = TimeSpan.FromSeconds(5);

    /// <summary>Time in which a failed node still answers its clients, with errors.</summary>
    public static readonly TimeSpan FailedDrainTime = TimeSpan.FromSeconds(1);

    private const int Backlog = 1024;

    private static readonly byte[] TooManyClients = Encoding.ASCII.GetBytes($"-{RespSession.TooManyClients}\r\n");

    /// <summary>Returns the addresses for a <see cref="CappedTransport"/>. An address is null if its port is switched off.</summary>
    public static IEnumerable<CappedEndpoint> Cap(RespServer server, IPEndPoint? plain, IPEndPoint? tls)
    {
        var reactors = server.Reactors.Count > 0 ? new ReactorTransport(server.Reactors, Backlog) : null;
        if (plain is not null)
            yield return new CappedEndpoint(plain, server.Admission, TooManyClients) { Transport = reactors };
        if (tls is not null)
            yield return new CappedEndpoint(tls, server.Admission, []) { Transport = reactors };
    }

    /// <summary>Serves the connections of one address, with TLS if there is a certificate.</summary>
    public static void Serve(IConnectionBuilder listen, RespServer server, CertificateFiles? certificate = null)
    {
        ConnectionDelegate serve = new RespConnectionHandler(server).OnConnectedAsync;
        var tls = certificate is null ? null : new TlsAcceptor(certificate, server.Context.Clock, server.Context.Logger);
        listen.Run(async connection =>
        {
            using var place = connection.Features.Get<ClientAdmission.Place>();
            await (tls is null ? serve(connection) : tls.ServeAsync(connection, serve));
        });
    }

    /// <summary>Returns the checks that run from before the first client until after the last one.</summary>
    public static IEnumerable<PeriodicCheck> CreateChecks(RespServer server, CertificateFiles? certificate)
    {
        yield return new SlowClientMonitor(server);
        yield return server.Context.TokenUses;
        yield return new ScriptCopier(((ScriptService)server.Context.Scripts!).Exchange, server.Context);
        if (certificate is not null)
            yield return new CertificateWatch(certificate, GuardedTime.Instance, server.Context.Logger);
    }

    /// <summary>Adds the instruments for the connections of each protocol, and for the certificate.</summary>
    public static void Observe(NodeMetrics metrics, CertificateFiles? certificate, params (string Name, ClientAdmission Admission)[] protocols)
    {
        foreach (var (name, admission) in protocols)
            metrics.Requests.ObserveConnections(name, () => admission.Open);
        if (certificate is not null)
            metrics.Certificates["clients"] = () => certificate.ExpiresAt;
    }

    /// <summary>Sets the options of the sockets that no reactor serves.</summary>
    public static void Configure(SocketTransportOptions sockets)
    {
        // Handlers never block, so a change of threads for each read and send would only cost time.
        sockets.UnsafePreferInlineScheduling = true;
        sockets.Backlog = Backlog;
        // Bytes of a client that is not read are kept here, outside of all other limits. The size is small, because
        // there may be thousands of clients.
        sockets.MaxReadBufferSize = 128 << 10;
    }
}
