using Microsoft.AspNetCore.Hosting.Server;
using Microsoft.AspNetCore.Hosting.Server.Features;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Ports;
using RaftKv.Hosting.Settings;

namespace RaftKv.AspNetCore.Mapping;

/// <summary>Reports the addresses of the application's web server as open ports, if <c>MapRaftKv</c> admits every client.</summary>
internal static class AnonymousRoutes
{
    /// <summary>Checks an endpoint that has all its conventions. ASP.NET Core builds it for the application's first request at the latest.</summary>
    public static void Report(EndpointBuilder endpoint, RaftKvNode node, IServiceProvider application)
    {
        if (!new AccessRule(new Endpoint(null, new(endpoint.Metadata), null)).IsOpen)
            return;
        // The web server knows its addresses only after its start.
        var lifetime = application.GetRequiredService<IHostApplicationLifetime>();
        lifetime.ApplicationStarted.Register(() =>
        {
            using var loggers = new ForgivingLoggerFactory(application.GetRequiredService<ILoggerFactory>());
            foreach (var url in application.GetService<IServer>()?.Features.Get<IServerAddressesFeature>()?.Addresses ?? [])
            {
                var address = AddressOf(url);
                node.Parts.OpenPorts.Add(
                    OpenPort.Find(isHttp: true, address, requiresToken: false, "replace AllowAnonymous of MapRaftKv by another access rule"),
                    loggers.CreateLogger(LogCategories.Clients));
                lifetime.ApplicationStopped.Register(() => node.Parts.OpenPorts.Remove(address));
            }
        });
    }

    /// <summary>Returns null for a URL that is no address of TCP.</summary>
    private static HostPort? AddressOf(string url)
    {
        try
        {
            return BindingAddress.Parse(url) is { IsUnixPipe: false, IsNamedPipe: false } tcp ? new(tcp.Host.Trim('[', ']'), tcp.Port) : null;
        }
        catch (FormatException)
        {
            return null;
        }
    }
}
