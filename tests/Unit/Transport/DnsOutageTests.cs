using System.Net;
using System.Net.Sockets;
using RaftKv.Consensus.Transport;
using RaftKv.Hosting.Remote;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Sockets;
using Xunit;

namespace RaftKv.Tests.Unit.Transport;

/// <summary>Connections of nodes and clients while DNS is slow or fails.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class DnsOutageTests
{
    private readonly FakeDns _dns = new();

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_node_connects_again_without_DNS(bool isSlow)
    {
        await using var one = new TestNode(1, options: TestNode.Options with { Resolver = _dns.Resolver });
        await using var two = new TestNode(2);
        Start(one, two);
        await one.Handler.ExpectAsync("connected 2");
        _dns.Break(isSlow);
        await one.Transport.RemovePeerAsync(2);
        one.Transport.SetPeer(new PeerAddress(2, "n2.test", two.Port));
        await Wait.UntilAsync(() => one.Transport.IsConnected(2));
    }

    [Fact]
    public async Task A_node_logs_slow_DNS_and_uses_an_answer_that_comes_after_its_timeout()
    {
        var late = _dns.Hang();
        await using var one = new TestNode(1, options: TestNode.Options with { Resolver = _dns.Resolver });
        await using var two = new TestNode(2);
        Start(one, two);
        await one.Logger.ExpectAsync("DNS has not answered for n2.test");
        _dns.Break(isSlow: true);
        late.SetResult([IPAddress.Loopback]);
        await one.Handler.ExpectAsync("connected 2");
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_client_connects_again_without_DNS(bool isSlow)
    {
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        var address = $"localhost:{((IPEndPoint)listener.LocalEndpoint).Port}";
        var dialler = new SocketDialler(new() { Addresses = address }) { Resolver = _dns.Resolver };
        (await dialler.ConnectAsync(address, default)).Close();
        _dns.Break(isSlow);
        (await dialler.ConnectAsync(address, default)).Close();
        Assert.Equal(2, _dns.Queries);
    }

    [Theory]
    [InlineData(true, "DNS has not answered for n2.test")]
    [InlineData(false, "DNS does not resolve n2.test")]
    public async Task The_refusal_of_another_cluster_counts_only_when_DNS_confirms_the_address(bool isSlow, string cause)
    {
        await _dns.Resolver.ResolveAsync("n2.test", default);
        var late = _dns.Hang();
        if (!isSlow)
            _dns.Break(isSlow: false);
        await using var one = new TestNode(1, options: TestNode.Options with { Resolver = _dns.Resolver });
        await using var stranger = new TestNode(2, cluster: 8);
        Start(one, stranger);
        await one.Logger.ExpectAsync($"may be outdated; {cause}");
        one.Handler.ExpectNothingMore();

        _dns.Answer(IPAddress.Loopback);
        late.SetResult([IPAddress.Loopback]);
        Assert.StartsWith("refused 2", await one.Handler.NextAsync(), StringComparison.Ordinal);
    }

    private static void Start(TestNode one, TestNode two)
    {
        one.Transport.SetPeer(new PeerAddress(2, "n2.test", two.Port));
        two.SetPeer(1, one.Port);
        two.Transport.Start();
        one.Transport.Start();
    }
}
