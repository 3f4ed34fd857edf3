using System.Net;
using System.Net.Security;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting.Server;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Https;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.Options;
using RaftKv.Engine.Sockets;
using RaftKv.Redis.Connections;
using RaftKv.Redis.Listeners;
using RaftKv.Server.Http;

namespace RaftKv.Server.Listeners;

/// <summary>
/// The listeners of a process: RESP and HTTP on Kestrel, in one host. When it stops, it accepts no further connections,
/// answers the requests in progress, and ends.
/// </summary>
internal static partial class ServerHost
{
    /// <summary>
    /// Time for the requests in progress when the host stops. The node completes its own work within the request
    /// timeout.
    /// </summary>
    public static readonly TimeSpan DrainTime = TimeSpan.FromSeconds(5);

    private const int Backlog = 1024;

    /// <summary>Error text of Redis.</summary>
    private static readonly byte[] TooManyClients = "-ERR max number of clients reached\r\n"u8.ToArray();

    /// <summary>Closes without a status, so that an EventSource reconnects and a proxy tries another node.</summary>
    private static readonly byte[] NoAnswer = [];

    /// <summary>Builds the host. It listens once it is started.</summary>
    /// <param name="certificate">Certificate of the ports with TLS; null if there are none.</param>
    public static WebApplication Build(RespServer server, NodeView node, ClientEndpoints endpoints, CertificateFiles? certificate = null,
        LogLevel logLevel = LogLevel.Information, bool logsJson = false)
    {
        // Only the command line configures the host. Other builders also read environment variables and an
        // appsettings.json in the working directory, which may be invalid or open another port.
        var builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions { ContentRootPath = AppContext.BaseDirectory });
        builder.Services.AddRoutingCore();
        ConsoleLogging.Add(builder.Logging, logLevel, logsJson);
        builder.Services.AddSingleton(server);
        builder.Services.AddSingleton<IHostLifetime, NoLifetime>();
        builder.Services.Configure<HostOptions>(o => o.ShutdownTimeout = DrainTime);
        builder.Services.Configure<SocketTransportOptions>(Configure);
        builder.Services.AddHostedService<SlowClientMonitor>();
        builder.Services.AddSingleton<IHostedService>(server.Context.TokenUses);
        var budget = DescriptorBudget.OfProcess();
        if (budget.IsTight)
            LogFewDescriptors(server.Context.Logger, budget.Limit, server.MaxClients, budget.MaxHttpConnections);
        var httpSlots = new ConnectionSlots("HTTP", budget.MaxHttpConnections, server.Context.Logger, TimeProvider.System)
        {
            Logins = node.Administrators is null ? null : new PendingLogins(),
        };
        node.Metrics?.Observe(
            "raftkv.connections", "{connection}", "Open connections of clients.",
            () => [new(server.Slots.Used, ProtocolTag("resp")), new(httpSlots.Used, ProtocolTag("http"))]);
        if (certificate is not null)
        {
            builder.Services.AddHostedService(_ => new CertificateWatch(certificate, TimeProvider.System, server.Context.Logger));
            if (node.Metrics is { } metrics)
                metrics.Certificates["clients"] = () => certificate.ExpiresAt.LocalDateTime;
        }

        var reactors = server.Reactors.Count > 0 ? new ReactorTransport(server.Reactors, Backlog) : null;
        CappedEndpoint[] capped =
        [
            .. Cap(endpoints.Resp, server.Slots, TooManyClients, reactors), .. Cap(endpoints.Http, httpSlots, NoAnswer),
            .. Cap(endpoints.RespTls, server.Slots, NoAnswer, reactors), .. Cap(endpoints.HttpTls, httpSlots, NoAnswer),
        ];
        // The last registration is used first.
        builder.Services.AddSingleton<IConnectionListenerFactory>(services => new CappedTransport(
            new SocketTransportFactory(services.GetRequiredService<IOptions<SocketTransportOptions>>(),
                services.GetRequiredService<ILoggerFactory>()), capped));
        builder.WebHost.UseKestrelCore().UseKestrelHttpsConfiguration().ConfigureKestrel(kestrel =>
        {
            kestrel.AddServerHeader = false;
            // Limit for requests without an own limit.
            kestrel.Limits.MaxRequestBodySize = 64 << 10;
            // Paths and queries contain keys of up to 64 KiB, with three characters for each escaped byte.
            kestrel.Limits.MaxRequestLineSize = 256 << 10;
            // An incomplete request occupies one of few connections.
            kestrel.Limits.RequestHeadersTimeout = TimeSpan.FromSeconds(5);
            var http = new HttpConnections(httpSlots, server.Context.Clock);
            var tls = certificate is null ? null : new TlsAcceptor(certificate, server.Context.Clock, server.Context.Logger);
            // The order is that of ClientEndpoints.
            if (endpoints.Resp is { } resp)
                kestrel.Listen(resp, listen => ServeResp(listen, server));
            if (endpoints.Http is { } plain)
                kestrel.Listen(plain, listen => listen.Use(next => connection => http.ServeAsync(connection, next)));
            if (endpoints.RespTls is { } respTls)
                kestrel.Listen(respTls, listen => ServeResp(listen, server, tls));
            if (endpoints.HttpTls is { } httpTls)
                kestrel.Listen(httpTls, listen =>
                {
                    listen.Use(next => connection => http.ServeAsync(connection, next));
                    ServeHttps(listen, certificate!);
                });
        });
        if (capped.Length == 0)
            builder.Services.AddSingleton<IServer, NoServer>();
        var app = builder.Build();
        HttpApi.Map(app, node, server.Context.Administration, server.Context.Logins, server.Context.TokenUses);
        return app;
    }

    /// <summary>Builds a host without TLS.</summary>
    public static WebApplication Build(RespServer server, NodeView node, IPEndPoint? resp, IPEndPoint? http) =>
        Build(server, node, new ClientEndpoints(resp, http));

    private static IEnumerable<CappedEndpoint> Cap(
        IPEndPoint? address, ConnectionSlots slots, byte[] refusal, IConnectionListenerFactory? transport = null) =>
        address is null ? [] : [new CappedEndpoint(address, slots, refusal) { Transport = transport }];

    private static void ServeResp(ListenOptions listen, RespServer server, TlsAcceptor? tls = null)
    {
        listen.Use(next => async connection =>
        {
            using var login = server.Slots.Logins?.Begin(connection.Abort);
            connection.Features.Set(login);
            try
            {
                await (tls is null ? next(connection) : tls.ServeAsync(connection, next));
            }
            finally
            {
                server.Slots.Release();
            }
        });
        listen.UseConnectionHandler<RespConnectionHandler>();
    }

    private static void ServeHttps(ListenOptions listen, CertificateFiles certificate)
    {
        // The limits of a connection count on one request at a time.
        listen.Protocols = HttpProtocols.Http1;
        listen.UseHttps(new TlsHandshakeCallbackOptions
        {
            HandshakeTimeout = SlowClientMonitor.LoginTime,
            OnConnection = _ => new(TlsTransport.OptionsFor(certificate.Context)),
        });
    }

    private static KeyValuePair<string, object?> ProtocolTag(string protocol) => new("network.protocol.name", protocol);

    private static void Configure(SocketTransportOptions sockets)
    {
        // Handlers never block, so a change of threads for each read and send would only cost time.
        sockets.UnsafePreferInlineScheduling = true;
        sockets.Backlog = Backlog;
        // Bytes of a client that is not read are kept here, outside of all other limits. The size is small, because
        // there may be thousands of clients.
        sockets.MaxReadBufferSize = 128 << 10;
    }

    [LoggerMessage(60, LogLevel.Warning,
        "this process may open only {limit} files and connections, so it accepts at most {clients} RESP and {http} HTTP "
        + "connections; to accept more, raise the limit (ulimit -n)")]
    private static partial void LogFewDescriptors(ILogger logger, long limit, int clients, int http);

    /// <summary>The command handles signals, because it also stops the nodes.</summary>
    private sealed class NoLifetime : IHostLifetime
    {
        public Task WaitForStartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
