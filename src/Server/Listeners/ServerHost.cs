using System.Net;
using System.Net.Security;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting.Server;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Https;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.Options;
using RaftKv.AspNetCore.Http;
using RaftKv.Engine.Sockets;
using RaftKv.Hosting.Ports;
using RaftKv.Redis.Connections;
using RaftKv.Redis.Listeners;

namespace RaftKv.Server.Listeners;

/// <summary>
/// The listeners of a process: RESP and HTTP on Kestrel, in one host. When it stops, it accepts no further connections,
/// answers the requests in progress, and ends.
/// </summary>
internal static partial class ServerHost
{
    /// <summary>Closes without a status, so that an EventSource reconnects and a proxy tries another node.</summary>
    private static readonly byte[] NoAnswer = [];

    /// <summary>Builds the host. It listens once it is started.</summary>
    /// <param name="certificate">Certificate of the ports with TLS; null if there are none.</param>
    public static WebApplication Build(RespServer server, NodeView node, ClientEndpoints endpoints, CertificateFiles? certificate = null,
        LogLevel logLevel = LogLevel.Information, bool logsJson = false, DescriptorBudget? budget = null)
    {
        // Only the command line configures the host. Other builders also read environment variables and an
        // appsettings.json in the working directory, which may be invalid or open another port.
        var builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions { ContentRootPath = AppContext.BaseDirectory });
        builder.Services.AddRoutingCore();
        ConsoleLogging.Add(builder.Logging, logLevel, logsJson);
        builder.Services.AddSingleton<IHostLifetime, NoLifetime>();
        builder.Services.Configure<HostOptions>(o => o.ShutdownTimeout = RespListeners.DrainTime);
        builder.Services.Configure<SocketTransportOptions>(RespListeners.Configure);
        foreach (var check in RespListeners.CreateChecks(server, certificate))
            builder.Services.AddSingleton<IHostedService>(_ => check);
        budget ??= DescriptorBudget.OfProcess();
        if (budget.IsTight || budget.IsTightForSetting)
            LogFewDescriptors(server.Context.Logger, budget.Limit, server.MaxClients, budget.MaxHttpConnections);
        var admission = new ClientAdmission("HTTP", budget.MaxHttpConnections, budget.SpareConnections, server.Context.Logger, TimeProvider.System);
        if (node.Metrics is { } metrics)
            RespListeners.Observe(metrics, certificate, ("resp", server.Admission), ("http", admission));
        CappedEndpoint[] capped =
        [
            .. RespListeners.Cap(server, endpoints.Resp, endpoints.RespTls),
            .. new[] { endpoints.Http, endpoints.HttpTls }.OfType<IPEndPoint>()
                .Select(address => new CappedEndpoint(address, admission, NoAnswer) { ServesProbes = true }),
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
            // An incomplete request occupies a connection.
            kestrel.Limits.RequestHeadersTimeout = TimeSpan.FromSeconds(5);
            var http = new HttpConnections(requiresToken: node.Administrators is not null, new HeadMemory(budget.MemoryBytes), server.Context.Clock);
            // The order is that of ClientEndpoints.
            if (endpoints.Resp is { } resp)
                kestrel.Listen(resp, listen => RespListeners.Serve(listen, server));
            if (endpoints.Http is { } plain)
                kestrel.Listen(plain, listen => listen.Use(http.ServeAsync).Use(http.ReadHeadsAsync));
            if (endpoints.RespTls is { } respTls)
                kestrel.Listen(respTls, listen => RespListeners.Serve(listen, server, certificate));
            if (endpoints.HttpTls is { } httpTls)
                kestrel.Listen(httpTls, listen =>
                {
                    listen.Use(http.ServeAsync);
                    ServeHttps(listen, certificate!);
                    listen.Use(http.ReadHeadsAsync);
                });
        });
        if (capped.Length == 0)
            builder.Services.AddSingleton<IServer, NoServer>();
        var app = builder.Build();
        app.Use(HeadReader.RunAsync);
        HttpApi.Map(app, node, server.Context.Administration, server.Context.Logins, server.Context.TokenUses);
        return app;
    }

    /// <summary>Builds a host without TLS.</summary>
    public static WebApplication Build(RespServer server, NodeView node, IPEndPoint? resp, IPEndPoint? http) =>
        Build(server, node, new ClientEndpoints(resp, http));

    public static void ServeHttps(ListenOptions listen, CertificateFiles certificate)
    {
        // The limits of a connection count on one request at a time.
        listen.Protocols = HttpProtocols.Http1;
        listen.Use(next => async connection =>
        {
            using var handshake = new TlsHandshake { Place = connection.Features.Get<ClientAdmission.Place>() };
            connection.Features.Set(handshake);
            connection.Transport = new HandshakePipe(connection.Transport, handshake);
            await next(connection);
        });
        listen.UseHttps(new TlsHandshakeCallbackOptions
        {
            HandshakeTimeout = ClientAdmission.LoginTime,
            OnConnection = _ => new(TlsHandshake.OptionsFor(certificate.Context)),
        });
        listen.Use(next => connection =>
        {
            connection.Features.Get<TlsHandshake>()!.Dispose();
            return next(connection);
        });
    }

    [LoggerMessage(60, LogLevel.Warning,
        "this process may open only {limit} files and connections, so it accepts at most {clients} RESP and {http} HTTP "
        + "connections; to accept more, raise the limit (ulimit -n)")]
    private static partial void LogFewDescriptors(ILogger logger, long limit, int clients, int http);

    /// <summary>The command handles signals, because it also stops the nodes.</summary>
    internal sealed class NoLifetime : IHostLifetime
    {
        public Task WaitForStartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
