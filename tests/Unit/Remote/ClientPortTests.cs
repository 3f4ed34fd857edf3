using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;
using Xunit;

namespace RaftKv.Tests.Unit.Remote;

[Trait(Tier.Name, Tier.Gate)]
public sealed class ClientPortTests
{
    [Fact]
    public async Task The_token_of_a_tenant_opens_only_that_tenant_over_a_socket()
    {
        await using var cluster = new TestCluster(1, o => o.ClientAddress = "127.0.0.1:0");
        var node = await cluster.StartAsync(0);
        await node.Tenants.CreateAsync("a");
        await node.Tenants.CreateAsync("b");
        var options = new RaftKvClientOptions
        {
            Addresses = node.Running.ClientListener!.EndPoint.ToString(),
            Tenant = "a",
            Token = await node.Tenants.CreateTokenAsync("a"),
            RequestTimeout = TimeSpan.FromSeconds(30),
        };
        using var client = new RaftKvClient(options);
        var value = new string('v', 3 << 20);
        await client.Tenant.PutAsync("k", value);
        Assert.Equal(value, (await client.Tenant.GetAsync("k"))?.Text);
        await Assert.ThrowsAsync<ClientAccessException>(() => client.Tenants.Open("b").GetAsync("k").AsTask());
        await Assert.ThrowsAsync<ClientAccessException>(() => client.Tenants.Open("default").PutAsync("k", "").AsTask());
        await Assert.ThrowsAsync<ClientAccessException>(() => client.Tenants.DropAsync("a"));
        options.Token = "wrong";
        using var stranger = new RaftKvClient(options);
        await Assert.ThrowsAsync<ClientAccessException>(() => stranger.Tenant.GetAsync("k").AsTask());
    }
}
