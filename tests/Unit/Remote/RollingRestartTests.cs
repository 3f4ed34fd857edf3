using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Remote;

/// <summary>A client beside nodes that restart one after the other, each as soon as the previous one is ready.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class RollingRestartTests
{
    [Fact]
    public async Task A_watch_of_a_quiet_key_continues()
    {
        await using var cluster = await TestCluster.StartAsync(3, o => o.RequestTimeout = TimeSpan.FromMinutes(1));
        using var client = cluster.CreateClient(o => o.RequestTimeout = TimeSpan.FromMinutes(1));
        var tenant = client.Tenant;
        await using var watch = tenant.WatchAsync("quiet").GetAsyncEnumerator();
        Assert.True(await watch.MoveNextAsync());
        var change = FindChangeAsync();
        foreach (var node in cluster.Nodes)
        {
            await tenant.IncrementAsync("busy");
            await node.Node.StopAsync();
            await tenant.IncrementAsync("busy");
            await node.RestartAsync();
            await node.Node.FirstReady;
        }

        await tenant.PutAsync("quiet", "changed");
        Assert.Equal("changed", await change);

        async Task<string?> FindChangeAsync()
        {
            while (watch.Current.Changes.Count == 0)
                Assert.True(await watch.MoveNextAsync());
            return watch.Current.Changes[0].Entry?.Text;
        }
    }
}
