using Microsoft.Extensions.Caching.Distributed;
using RaftKv.Caching;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Caching;

/// <summary>The cache of an application with three instances, one of which ends.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class CacheFailoverTests
{
    [Fact]
    public async Task A_sliding_expiration_goes_on_with_the_next_leader()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var caches = cluster.Nodes.ToDictionary(n => n, n => new RaftKvCache(n.Tenant, "cache:", cluster.Clock));
        var sliding = new DistributedCacheEntryOptions { SlidingExpiration = TimeSpan.FromMinutes(20) };
        await caches[cluster.Nodes[0]].SetStringAsync("session", "ada", sliding);
        await caches[cluster.Nodes[0]].SetStringAsync("unused", "bob", sliding);

        await cluster.Clock.AdvanceAsync(TimeSpan.FromMinutes(15));
        Assert.Equal("ada", await caches[cluster.Nodes[1]].GetStringAsync("session"));
        await cluster.Leader.KillAsync();
        var left = cluster.Nodes.Where(n => n.IsRunning).ToList();
        await cluster.Clock.AdvanceAsync(TimeSpan.FromMinutes(15));
        Assert.Null(await caches[left[0]].GetStringAsync("unused"));
        Assert.Equal("ada", await caches[left[0]].GetStringAsync("session"));
        await cluster.Clock.AdvanceAsync(TimeSpan.FromMinutes(15));
        Assert.Equal("ada", await caches[left[1]].GetStringAsync("session"));
        await cluster.Clock.AdvanceAsync(TimeSpan.FromMinutes(20));
        Assert.Null(await caches[left[1]].GetStringAsync("session"));
    }
}
