using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>The health check of an embedded node.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class HealthCheckTests
{
    [Fact]
    public async Task A_ready_node_is_healthy_until_it_fails()
    {
        await using var cluster = new TestCluster(1);
        var node = await cluster.StartAsync(0);
        await node.FirstReady;
        Assert.Equal((HealthStatus.Healthy, "node n1 is ready"), await CheckAsync(node));
        node.Runtime.Fail("injected by the test");
        await node.Failure;
        Assert.Equal((HealthStatus.Unhealthy, "node n1 has failed: injected by the test"), await CheckAsync(node));
    }

    [Fact]
    public async Task A_node_without_a_quorum_is_degraded_so_that_no_probe_restarts_it()
    {
        await using var cluster = new TestCluster(2);
        var (status, reason) = await CheckAsync(await cluster.StartAsync(0));
        Assert.Equal(HealthStatus.Degraded, status);
        Assert.StartsWith("node n1 is not ready: ", reason, StringComparison.Ordinal);
        Assert.Contains("n2", reason, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_missing_replica_degrades_only_the_check_of_replicas()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        var services = new ServiceCollection().AddLogging().AddSingleton(cluster[0]);
        services.AddHealthChecks().AddRaftKv().AddRaftKvReplicas();
        await using var provider = services.BuildServiceProvider();
        var health = provider.GetRequiredService<HealthCheckService>();
        // The founding needs all three nodes.
        await Task.WhenAll(cluster.Nodes.Select(node => node!.FirstReady));
        await cluster.StopAsync(2);
        await Wait.UntilAsync(async () => (await health.CheckHealthAsync()).Entries is var checks
            && checks["raftkv"].Status == HealthStatus.Healthy
            && checks["raftkv-replicas"] is { Status: HealthStatus.Degraded, Description: "groups 0-2: no connection to the replica on n3" });
        await cluster.StartAsync(2);
        await Wait.UntilAsync(async () => (await health.CheckHealthAsync()).Status == HealthStatus.Healthy);

        var whole = cluster[0].Describe();
        var lacking = whole with { Groups = [whole.Groups[0] with { Voters = ["n1", "n2"] }, whole.Groups[1] with { HaltedAt = 7 }] };
        Assert.Equal(
            "group 1: 2 of 3 replicas vote; group 2: this node's replica has halted",
            ReplicasHealthCheck.Check(lacking, cluster[0].Runtime.Groups).Description);
    }

    internal static Task<(HealthStatus Status, string? Reason)> CheckAsync(RaftKvNode node) =>
        CheckAsync(new ServiceCollection().AddSingleton(_ => node));

    internal static Task<(HealthStatus Status, string? Reason)> CheckAsync(RaftKv.Testing.TestNode node) =>
        CheckAsync(new ServiceCollection().AddApi(node));

    private static async Task<(HealthStatus Status, string? Reason)> CheckAsync(IServiceCollection services)
    {
        services.AddLogging().AddHealthChecks().AddRaftKv("live", "ready");
        var provider = services.BuildServiceProvider();
        var report = await provider.GetRequiredService<HealthCheckService>().CheckHealthAsync(check => check.Tags.Contains("live"));
        var entry = Assert.Single(report.Entries, e => e.Key == "raftkv").Value;
        return (entry.Status, entry.Description);
    }
}
