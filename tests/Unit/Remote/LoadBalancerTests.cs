using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using RaftKv.Hosting;
using RaftKv.Hosting.Remote;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Remote;

/// <summary>Nodes behind a load balancer, and a client that has only its address.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class LoadBalancerTests
{
    [Fact]
    public async Task A_client_leaves_a_node_that_is_cut_off_when_the_balancer_has_a_better_one()
    {
        await using var cluster = await TestCluster.StartAsync(3, o => o.RequestTimeout = TimeSpan.FromSeconds(60));
        var (first, second) = (cluster.Nodes[0], cluster.Nodes[1]);
        var balancer = new Balancer(cluster) { Node = first };
        var client = balancer.Client = cluster.CreateClient(balancer, null);
        var health = new ClientHealthCheck(client, []);
        Assert.Equal(1, await client.Tenant.IncrementAsync("n"));

        first.CutOff();
        var write = client.Tenant.IncrementAsync("n").AsTask();
        await Wait.UntilAsync(() => balancer.HasSeenTrial && !client.Executor.HasLeader());
        await Wait.UntilAsync(async () => await health.CheckHealthAsync(new()) is { Status: HealthStatus.Degraded, Description: { } text }
            && text.Contains("reach no leader", StringComparison.Ordinal));

        balancer.Node = second;
        Assert.Equal(2, await write);
        Assert.Equal(3, await client.Tenant.IncrementAsync("n"));
        await Wait.UntilAsync(async () => (await health.CheckHealthAsync(new())).Status == HealthStatus.Healthy);
        await Wait.UntilAsync(() => first.Node.Running.Clients.Clients == 0);
    }

    [Fact]
    public async Task The_health_check_for_balancers_fails_at_a_node_that_is_cut_off()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var node = cluster.Nodes[0].Node;
        await using var services = new ServiceCollection().AddLogging().AddSingleton(node)
            .AddHealthChecks().AddRaftKvTraffic().Services.BuildServiceProvider();
        await Wait.UntilAsync(() => IsAsync(HealthStatus.Healthy));
        cluster.Nodes[0].CutOff();
        await Wait.UntilAsync(() => IsAsync(HealthStatus.Degraded));

        async Task<bool> IsAsync(HealthStatus serving)
        {
            var checks = (await services.GetRequiredService<HealthCheckService>().CheckHealthAsync()).Entries;
            return checks["raftkv-traffic"].Status == serving;
        }
    }

    private sealed class Balancer(TestCluster cluster) : INodeDialler
    {
        public required TestNode Node { get; set; }

        public RaftKvClient? Client { get; set; }

        /// <summary>True if the client has dialled while it kept its connection.</summary>
        public bool HasSeenTrial { get; private set; }

        public Task<IReadOnlyList<string>> ResolveAsync(CancellationToken cancellationToken) => Task.FromResult<IReadOnlyList<string>>(["balancer"]);

        public Task<IFrameChannel> ConnectAsync(string address, CancellationToken cancellationToken)
        {
            var node = Node;
            HasSeenTrial |= Client is { IsConnected: true };
            return new TestDialler(cluster.Nodes).ConnectAsync(node.Name, cancellationToken);
        }
    }
}
