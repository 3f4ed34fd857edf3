using Microsoft.Extensions.Diagnostics.HealthChecks;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Remote;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Watches;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using MemoryCluster = RaftKv.Testing.TestCluster;

namespace RaftKv.Tests.Unit.Hosting.Identity;

/// <summary>A cluster that is created again with the same settings differs from the lost one.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class RebuiltClusterTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_client_says_what_has_happened_and_what_to_do(bool isTokenLost)
    {
        await using var site = await Installation.StartAsync("shop");
        var client = site.Connect(isTokenLost ? await site.Node.Tenants.CreateTokenAsync("shop") : null);
        var held = await client.Tenant.LockAsync("job", new() { TimeToLive = TimeSpan.FromHours(1) });
        await site.UndergoAsync(Reuse.Recovery);
        await Wait.UntilAsync(() => held.Lost.IsCancellationRequested);

        var refusal = await Assert.ThrowsAsync<UnavailableException>(() => client.Tenant.PutAsync("k", "").AsTask());
        var health = await new ClientHealthCheck(client, []).CheckHealthAsync(new());
        Assert.Equal((HealthStatus.Unhealthy, false), (health.Status, client.IsConnected));
        Assert.All([refusal.Message, health.Description], text => Assert.Matches("was created again.*restart the application", text));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public async Task All_founders_get_a_new_id_and_the_very_first_write_gets_a_higher_revision(int nodes)
    {
        await using var cluster = new TestCluster(nodes);
        var (first, second) = (await LiveAsync(), await LiveAsync());
        Assert.NotEqual(first.Id, second.Id);
        Assert.True(second.Revision > first.Revision + 1_000, $"{second.Revision} follows {first.Revision}");

        async Task<(ulong Id, ulong Revision)> LiveAsync()
        {
            await cluster.StartUnsettledAsync();
            var written = await Task.WhenAll(cluster.Nodes.Select(node => node!.DefaultTenant.PutAsync("k", "").AsTask()));
            var id = Assert.Single(cluster.Nodes.Select(node => node!.Running.Open.Directory.Identity.Cluster).Distinct());
            await Task.WhenAll(Enumerable.Range(0, nodes).Select(cluster.StopAsync));
            for (var i = 0; i < nodes; i++)
                Directory.Delete(cluster.DirectoryOf(i), recursive: true);
            return (id, written.Min(put => put.Revision));
        }
    }

    /// <summary>Two founders become final, and stop before the first log entry. The third one never runs.</summary>
    [Fact]
    public async Task A_disturbed_founding_still_begins_at_the_date()
    {
        await using var cluster = new TestCluster(3);
        var second = (await cluster.StartAsync(1)).Running.Open.Own.Current;
        await cluster.StopAsync(1);
        var first = (await cluster.StartAsync(0)).Running.Open.Own;
        first.OnPeerAgreed(second, [], FeatureLevel.Current);
        Assert.True(first.OnPeerAgreed(new(second.Cluster, 3, "n3", 3) { IsFinal = false }, [], FeatureLevel.Current));
        await cluster.StopAsync(0);
        var adopting = (await cluster.StartAsync(1)).Running.Open.Own;
        Assert.True(adopting.OnPeerAgreed(first.Current, [first.Current.Incarnation, second.Incarnation, 3], first.FoundingLevel));
        await cluster.StopAsync(1);

        await Task.WhenAll(cluster.StartAsync(0), cluster.StartAsync(1));
        Assert.True((await cluster[0].DefaultTenant.PutAsync("k", "")).Revision > 1UL << 50);
        Assert.Equal(FeatureLevel.Current, await cluster[1].Members.UpgradeAsync());
    }

    [Fact]
    public async Task A_cluster_that_counts_from_1_refuses_a_later_position_and_names_a_valid_one()
    {
        await using var site = await Installation.StartAsync("default");
        var position = (await site.Tenant.WatchAsync().FirstAsync()).Position;
        await using var next = await MemoryCluster.StartAsync(1, o => o.KeepsFirstLevel = true);
        await next.Tenant.PutAsync("k", "");
        await ReadChangeAsync((await Assert.ThrowsAsync<HistoryCompactedException>(() => ReadChangeAsync(position))).FirstAvailable);

        Task ReadChangeAsync(string from) => next.Tenant.WatchAsync("", new() { From = from }).FirstAsync(b => b.Changes.Count > 0).AsTask();
    }

    [Fact]
    public async Task A_second_recovery_from_one_backup_begins_above_the_first()
    {
        await using var site = await Installation.StartAsync("shop");
        await site.UndergoAsync(Reuse.Rollback);
        await site.BackUpAsync();
        await site.UndergoAsync(Reuse.Recovery);
        var first = (await site.Tenant.PutAsync("k", "")).Revision;
        await site.UndergoAsync(Reuse.Recovery);
        Assert.True((await site.Tenant.PutAsync("k", "")).Revision > first + 500);
    }

    [Fact]
    public async Task No_founder_holds_writes_back_if_another_one_upgrades_manually()
    {
        await using var cluster = new TestCluster(2, o => (o.FoundingLevel, o.ManualUpgrade) = (0, o.NodeName == "n2"));
        await cluster.StartUnsettledAsync();
        Assert.True((await cluster[0].DefaultTenant.PutAsync("k", "")).Written);
        Assert.All(cluster.Nodes, node => Assert.Equal(FeatureLevel.First, node!.Running.Open.Directory.Level));
    }

    [Fact]
    public async Task A_client_stays_healthy_if_another_cluster_has_only_one_of_its_addresses()
    {
        await using var one = await MemoryCluster.StartAsync(1);
        await using var other = await MemoryCluster.StartAsync(2);
        // The cluster that answers first becomes the client's own.
        await other.Nodes[1].KillAsync();
        var client = one.CreateClient(new TestDialler([one.Nodes[0], other.Nodes[1]]), null);
        await Wait.UntilAsync(() => client.IsConnected);
        await other.Nodes[1].RestartAsync();
        await Wait.UntilAsync(
            () => client.Executor.Describe() is (true, _, var nodes) && nodes.Contains(PortRefusal.OtherCluster.Reason, StringComparison.Ordinal));
        Assert.Equal(HealthStatus.Healthy, (await new ClientHealthCheck(client, []).CheckHealthAsync(new())).Status);

        // The restart makes the client hear from its own cluster after the other one.
        await one.Nodes[0].KillAsync();
        await Wait.UntilAsync(() => !client.IsConnected);
        await one.Nodes[0].RestartAsync();
        await Wait.UntilAsync(() => client.IsConnected);
        await one.Nodes[0].KillAsync();
        await Wait.UntilAsync(() => !client.IsConnected);
        Assert.False(client.Executor.Describe().IsReplaced);
    }
}
