using RaftKv.AspNetCore.Http;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

[Trait(Tier.Name, Tier.Gate)]
public sealed class NamesakeApiTests
{
    [Fact]
    public async Task A_request_whose_body_arrives_late_does_not_write_to_the_next_tenant_of_the_name()
    {
        await using var node = await HttpNode.StartAsync(view => view with { Administrators = new AdministratorToken("the-token-of-a-test") });
        var token = await node.Tenants.CreateTokenAsync("orders");
        using var socket = await node.ConnectAsync(
            $"PUT /v1/tenants/orders/keys/k HTTP/1.1\r\nHost: 127.0.0.1\r\nAuthorization: Bearer {token}\r\n"
            + "Expect: 100-continue\r\nContent-Length: 3\r\n\r\n");
        using var answers = new StreamReader(new System.Net.Sockets.NetworkStream(socket));
        Assert.Equal(("HTTP/1.1 100 Continue", ""), (await answers.ReadLineAsync(), await answers.ReadLineAsync()));
        await node.Tenants.DropAsync("orders");
        var next = await node.Tenants.CreateAsync("orders");
        await socket.SendAsync("old"u8.ToArray());
        Assert.Equal("HTTP/1.1 404 Not Found", await answers.ReadLineAsync());
        Assert.Null(await next.GetAsync("k"));
    }
}
