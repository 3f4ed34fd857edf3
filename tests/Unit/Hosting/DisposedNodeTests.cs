using RaftKv.Hosting;
using RaftKv.Hosting.Locks;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Calls of a node that was disposed. A loop that repeats unavailable requests must end then.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class DisposedNodeTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Calls_of_a_disposed_node_end_with_ObjectDisposedException(bool blocks)
    {
        await using var cluster = new TestCluster(1);
        var node = await cluster.StartAsync(0);
        var (kv, orders, added) = (node.DefaultTenant, await node.Tenants.CreateAsync("orders"), node.Tenants.OpenOrCreate("added", null));
        await added.PutAsync("k", "v");
        await kv.PutAsync("k", "v");
        await node.StopAsync();
        await Assert.ThrowsAsync<UnavailableException>(() => kv.GetAsync("k").AsTask());

        if (blocks)
            node.Dispose();
        else
            await node.DisposeAsync();

        foreach (var tenant in new[] { kv, orders, added, node.Tenants.Open("orders"), node.Tenants.OpenOrCreate("late", null) })
        {
            await AssertDisposedAsync(() => tenant.GetAsync("k").AsTask());
            await AssertDisposedAsync(() => tenant.PutAsync("k", "v").AsTask());
            await AssertDisposedAsync(() => tenant.UpdateAsync("k", static value => value));
            await AssertDisposedAsync(() => tenant.ScanAsync("").ToListAsync().AsTask());
            await AssertDisposedAsync(() => tenant.WatchAsync().ToListAsync().AsTask());
            await AssertDisposedAsync(() => tenant.LockAsync("lock"));
        }

        await AssertDisposedAsync(() => node.Tenants.CreateAsync("new"));
        await AssertDisposedAsync(() => node.Tenants.ListAsync().ToListAsync().AsTask());
        await AssertDisposedAsync(() => node.Members.ListAsync());
        await AssertDisposedAsync(() => node.Groups.ListAsync());
        await AssertDisposedAsync(() => node.SkipEntryAsync(1, 1));
        await AssertDisposedAsync(() => node.BackupAsync(Stream.Null));
        await AssertDisposedAsync(() => node.RestoreAsync(Stream.Null));
        // Probes and a second stop need no running node.
        Assert.False(node.DescribeReadiness().Ready);
        await node.StopAsync();
    }

    [Fact]
    public async Task A_request_under_way_can_be_repeated_at_another_node()
    {
        await using var cluster = new TestCluster(3);
        // Without its peers, the node has no leader.
        var node = await cluster.StartAsync(0);
        var read = node.DefaultTenant.GetAsync("k", new ReadOptions { Timeout = 2 * Patience });
        await node.DisposeAsync().AsTask().WithPatience();
        await Assert.ThrowsAsync<UnavailableException>(read.AsTask).WithPatience();
    }

    [Fact]
    public async Task A_lock_can_be_disposed_after_its_node()
    {
        await using var cluster = new TestCluster(1);
        var node = await cluster.StartAsync(0);
        var held = await node.DefaultTenant.LockAsync("lock");
        var leadership = await new Election(node.DefaultTenant, "election").CampaignAsync("me");
        await node.DisposeAsync();
        await node.Renewer.RenewAllAsync(held.Route.Group);
        await held.DisposeAsync();
        await leadership.DisposeAsync();
    }

    private static async Task AssertDisposedAsync(Func<Task> call) =>
        Assert.Equal(nameof(RaftKvNode), (await Assert.ThrowsAsync<ObjectDisposedException>(() => call().WithPatience())).ObjectName);
}
