using RaftKv.Hosting;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Leases and elections.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class LeaseTests
{
    [ApiFact]
    public async Task Keys_live_as_long_as_their_lease()
    {
        await using var cluster = new TestCluster(1);
        var tenant = (await cluster.StartAsync(0)).Api().Tenant;
        var lease = await tenant.CreateLeaseAsync(TimeSpan.FromSeconds(5));
        var options = new WriteOptions { Lease = lease };
        await tenant.PutAsync("services/a", "10.0.0.1", options);
        Assert.Equal(1, await tenant.IncrementAsync("services/count", 1, options));
        Assert.Equal(2, await tenant.IncrementAsync("services/count"));
        using var batch = tenant.CreateBatch().RequireLock(lease).Put("services/b", "10.0.0.2", options).Put("config", "stays");
        Assert.True((await tenant.BatchAsync(batch)).Succeeded);
        using var careless = tenant.CreateBatch();
        Assert.Throws<ArgumentException>(() => careless.Put("k", "v", options));
        Assert.Null((await tenant.GetAsync("services/a"))!.Value.ExpiresAt);
        // The wait is longer than the time to live, so the lease must have been renewed.
        Assert.Null(await tenant.TryLockAsync(lease.Name, new LockOptions { Wait = TimeSpan.FromSeconds(5.5) }));
        Assert.Equal("10.0.0.1", (await tenant.GetAsync("services/a"))?.Text);
        await lease.DisposeAsync();
        var left = new List<string>();
        await foreach (var entry in tenant.ScanAsync(""))
            left.Add(entry.Name);
        Assert.Equal(["config"], left);
        Assert.Equal(
            lease.FencingToken,
            (await Assert.ThrowsAsync<StaleFencingTokenException>(() => tenant.PutAsync("services/a", "late", options).AsTask())).FencingToken);
    }

    [ApiFact]
    public async Task A_lease_is_in_the_partition_of_its_keys()
    {
        await using var cluster = new TestCluster(1, o => o.Groups = 2);
        var node = await cluster.StartAsync(0);
        var tenant = await node.Api().Tenants.CreateAsync("orders", new TenantSettings { Partitions = 8 });
        await using var lease = await tenant.CreateLeaseAsync(TimeSpan.FromSeconds(10), near: "{cart:7}/items");
        await tenant.PutAsync("{cart:7}/owner", "me", new WriteOptions { Lease = lease });
        var refused = 0;
        for (var i = 0; i < 8; i++)
        {
            try
            {
                await tenant.PutAsync($"other-{i}", "x", new WriteOptions { Lease = lease });
            }
            catch (ArgumentException e)
            {
                Assert.Contains("the same {tag}", e.Message, StringComparison.Ordinal);
                refused++;
            }
        }

        Assert.True(refused > 0, "all keys are in the partition of the lease");
        await lease.DisposeAsync();
        Assert.Null(await tenant.GetAsync("{cart:7}/owner"));
    }

    [ApiFact]
    public async Task An_election_has_one_leader_at_a_time_and_drops_its_value_with_it()
    {
        await using var cluster = new TestCluster(1);
        var tenant = (await cluster.StartAsync(0)).Api().Tenant;
        var election = new Election(tenant, "reports");
        Assert.Null(await election.GetLeaderAsync());
        var first = await election.CampaignAsync("a");
        var next = election.CampaignAsync("b");
        using var over = new CancellationTokenSource();
        await using var observed = election.ObserveAsync(over.Token).GetAsyncEnumerator(over.Token);
        Assert.True(await observed.MoveNextAsync());
        Assert.Equal("a", observed.Current?.Value);
        await first.ProclaimAsync("a again");
        Assert.True(await observed.MoveNextAsync());
        Assert.Equal("a again", observed.Current?.Value);
        Assert.False(next.IsCompleted);
        await first.DisposeAsync();
        await using var second = await next;
        Assert.True(second.Lock.FencingToken > first.Lock.FencingToken);
        Assert.Equal("b", (await election.GetLeaderAsync())?.Value);
        await Assert.ThrowsAsync<StaleFencingTokenException>(() => first.ProclaimAsync("late"));
        Assert.Throws<ArgumentException>(() => new Election(tenant, "a}b"));
    }

    /// <summary>Two owners acquire two locks in opposite order.</summary>
    [ApiFact]
    public async Task A_deadlock_is_refused()
    {
        await using var cluster = new TestCluster(1);
        var tenant = (await cluster.StartAsync(0)).Api().Tenant;
        await using var a = await tenant.LockAsync("a", new LockOptions { Owner = "x" });
        var b = await tenant.LockAsync("b", new LockOptions { Owner = "y" });
        var waits = tenant.LockAsync("a", new LockOptions { Owner = "y" });
        await Wait.UntilAsync(async () => (await tenant.ListLocksAsync("a").FirstAsync()).Waiting.Count != 0);
        Assert.Contains(
            "y has held lock b since",
            (await Assert.ThrowsAsync<DeadlockException>(() => tenant.LockAsync("b", new LockOptions { Owner = "x" }))).Message,
            StringComparison.Ordinal);
        await a.DisposeAsync();
        await (await waits).DisposeAsync();
        await b.DisposeAsync();
    }
}
