using System.Net;
using System.Net.Sockets;
using System.Text;
using Microsoft.AspNetCore.Builder;
using RaftKv.AspNetCore.Http;
using RaftKv.Hosting.Cluster;
using RaftKv.Redis.Connections;
using RaftKv.Server.Listeners;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Server.Resp;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Listeners;

/// <summary>Clients of a node whose connections are all in use.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class PendingLoginTests
{
    [Fact]
    public async Task Silent_connections_give_way_to_clients_with_tokens()
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Thread, clock: TimeProvider.System, requiresToken: true);
        var login = $"AUTH orders {await fixture.CreateTenantAsync("orders")}\r\n";
        await using var app = await StartAsync(fixture);
        using var known = await ConnectAsync(app, login, "+OK\r\n");
        var silent = new List<Socket>();
        for (var i = 0; i < 200; i++)
            silent.Add(await ConnectAsync(app, "PING\r\n", "-NOAUTH"));
        using var late = await ConnectAsync(app, login, "+OK\r\n");
        Assert.Equal("+PONG\r\n", await AskAsync(known, "PING\r\n"));
        // Both places are taken by clients with tokens.
        using var refused = await ConnectAsync(app, login, "-ERR max number of clients reached");
        silent.ForEach(s => s.Dispose());
        await app.StopAsync();
    }

    [Fact]
    public async Task Where_no_token_is_required_open_connections_stay()
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Thread, clock: TimeProvider.System);
        await using var app = await StartAsync(fixture);
        using var one = await ConnectAsync(app, "PING\r\n", "+PONG\r\n");
        using var two = await ConnectAsync(app, "PING\r\n", "+PONG\r\n");
        using var refused = await ConnectAsync(app, "PING\r\n", "-ERR max number of clients reached");
        Assert.Equal(("+PONG\r\n", "+PONG\r\n"), (await AskAsync(one, "PING\r\n"), await AskAsync(two, "PING\r\n")));
        await app.StopAsync();
    }

    private static async Task<WebApplication> StartAsync(RespFixture fixture)
    {
        var view = new NodeView(() => new ClusterDescription([], 1, []), () => new ReadinessDescription("n1", true, null, []),
            (_, _, _) => Task.FromResult(false));
        var app = ServerHost.Build(new RespServer(fixture.Server.Context) { MaxClients = 2 }, view, new IPEndPoint(IPAddress.Loopback, 0), null);
        await app.StartAsync();
        return app;
    }

    /// <summary>Connects and sends a text. The reply begins with the expected one.</summary>
    private static async Task<Socket> ConnectAsync(WebApplication app, string sent, string expected)
    {
        var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        await socket.ConnectAsync(IPAddress.Loopback, new Uri(app.Urls.Single()).Port);
        Assert.StartsWith(expected, await AskAsync(socket, sent), StringComparison.Ordinal);
        return socket;
    }

    private static async Task<string> AskAsync(Socket socket, string sent)
    {
        var reply = new byte[100];
        await socket.SendAsync(Encoding.ASCII.GetBytes(sent));
        return Encoding.ASCII.GetString(reply, 0, await socket.ReceiveAsync(reply).WaitAsync(TimeSpan.FromSeconds(60)));
    }
}
