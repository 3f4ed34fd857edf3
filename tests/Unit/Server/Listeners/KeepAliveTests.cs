using System.Globalization;
using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using RaftKv.Engine.Sockets;
using RaftKv.Hosting.Ports;
using RaftKv.Redis.Listeners;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Listeners;

/// <summary>Every port for clients, with or without TLS, accepts its connections through one of these two transports.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class KeepAliveTests
{
    [SkippableTheory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task The_kernel_probes_an_idle_client(bool hasReactor)
    {
        Skip.IfNot(File.Exists("/proc/net/tcp"), "only Linux shows the timers of sockets");
        using var reactor = new Reactor();
        var endpoint = new CappedEndpoint(
            new IPEndPoint(IPAddress.Loopback, 0), new ClientAdmission("test", 1, 8, NullLogger.Instance, TimeProvider.System), [])
        {
            Transport = hasReactor ? new ReactorTransport([reactor], backlog: 1) : null,
        };
        var sockets = new SocketTransportFactory(Options.Create(new SocketTransportOptions()), NullLoggerFactory.Instance);
        await using var listener = await new CappedTransport(sockets, [endpoint]).BindAsync(endpoint.EndPoint);
        using var client = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        await client.ConnectAsync(listener.EndPoint);
        await using var accepted = await listener.AcceptAsync();

        var ends = $":{((IPEndPoint)listener.EndPoint).Port:X4} 0100007F:{((IPEndPoint)client.LocalEndPoint!).Port:X4} ";
        var row = (await File.ReadAllLinesAsync("/proc/net/tcp")).First(line => line.Contains(ends, StringComparison.Ordinal));
        // The kind of the timer, and its time in hundredths of a second.
        var timer = row.Split(' ', StringSplitOptions.RemoveEmptyEntries)[5].Split(':');
        Assert.Equal("02", timer[0]);
        Assert.InRange(int.Parse(timer[1], NumberStyles.HexNumber, CultureInfo.InvariantCulture), 0, 100 * ClientKeepAlive.IdleSeconds);
    }
}
