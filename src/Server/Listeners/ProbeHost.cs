using Microsoft.AspNetCore.Hosting.Server;
using RaftKv.Engine.Sockets;

namespace RaftKv.Server.Listeners;

/// <summary>
/// The HTTP ports of a node that waits for its initial restore, or was removed. Without an answer to its liveness probe, the node would be
/// restarted, and would restore or join again.
/// </summary>
internal static class ProbeHost
{
    /// <summary>Leaves the descriptors of the process to the node.</summary>
    private const int MaxConnections = 128;

    /// <summary>Builds the host. It listens once it is started.</summary>
    public static WebApplication Build(RequestDelegate answer, ClientEndpoints endpoints, CertificateFiles? certificate)
    {
        var builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions { ContentRootPath = AppContext.BaseDirectory });
        builder.Services.AddSingleton<IHostLifetime, ServerHost.NoLifetime>();
        builder.WebHost.UseKestrelCore().UseKestrelHttpsConfiguration().ConfigureKestrel(kestrel =>
        {
            kestrel.AddServerHeader = false;
            kestrel.Limits.MaxConcurrentConnections = MaxConnections;
            kestrel.Limits.KeepAliveTimeout = kestrel.Limits.RequestHeadersTimeout = TimeSpan.FromSeconds(5);
            if (endpoints.Http is { } plain)
                kestrel.Listen(plain);
            if (endpoints.HttpTls is { } tls)
                kestrel.Listen(tls, listen => ServerHost.ServeHttps(listen, certificate!));
        });
        if (endpoints is { Http: null, HttpTls: null })
            builder.Services.AddSingleton<IServer, NoServer>();
        var app = builder.Build();
        app.Run(answer);
        return app;
    }
}
