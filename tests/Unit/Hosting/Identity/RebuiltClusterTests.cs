using Microsoft.Extensions.Diagnostics.HealthChecks;
using RaftKv.Hosting;
using RaftKv.Hosting.Requests;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using MemoryCluster = RaftKv.Testing.TestCluster;

namespace RaftKv.Tests.Unit.Hosting.Identity;

/// <summary>A cluster that is created again with the same settings differs from the lost one.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class RebuiltClusterTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_client_says_what_has_happened_and_what_to_do(bool isTokenLost)
    {
        await using var site = await Installation.StartAsync("shop");
        var client = site.Connect(isTokenLost ? await site.Node.Tenants.CreateTokenAsync("shop") : null);
        await client.Tenant.PutAsync("k", "");
        await site.UndergoAsync(Reuse.Recovery);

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
            await cluster.StartAllAsync();
            var written = await Task.WhenAll(cluster.Nodes.Select(node => node!.DefaultTenant.PutAsync("k", "").AsTask()));
            var id = Assert.Single(cluster.Nodes.Select(node => node!.Running.Open.Directory.Identity.Cluster).Distinct());
            await Task.WhenAll(Enumerable.Range(0, nodes).Select(cluster.StopAsync));
            for (var i = 0; i < nodes; i++)
                Directory.Delete(cluster.DirectoryOf(i), recursive: true);
            return (id, written.Min(put => put.Revision));
        }
    }

    [Fact]
    public async Task A_new_cluster_accepts_writes_although_a_founder_has_left_before_the_first_level()
    {
        var isManual = true;
        await using var cluster = new TestCluster(3, o => o.ManualUpgrade = isManual);
        await cluster.StartAllAsync();
        await Task.WhenAll(cluster.Nodes.Select(node => node!.FirstReady));
        await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.StopAsync));
        isManual = false;
        await Task.WhenAll(cluster.StartAsync(0), cluster.StartAsync(1));
        Assert.True((await cluster[0].DefaultTenant.PutAsync("k", "", new() { Timeout = TimeSpan.FromSeconds(18) })).Written);
    }

    [Fact]
    public async Task A_second_recovery_from_one_backup_begins_above_the_first()
    {
        await using var site = await Installation.StartAsync("shop");
        // After a restore, the revisions of a backup are ahead of the date.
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
        await using var cluster = new TestCluster(2, o => o.ManualUpgrade = o.NodeName == "n2");
        await cluster.StartAllAsync();
        // A write shows the wait only if the first node leads. After 20 s the wait ends in any case.
        Assert.True(SpinWait.SpinUntil(() => !cluster[0].Runtime.IsAwaitingFirstLevel, TimeSpan.FromSeconds(18)));
        Assert.True((await cluster[0].DefaultTenant.PutAsync("k", "")).Written);
    }

    [Fact]
    public async Task A_client_stays_healthy_if_another_cluster_has_only_one_of_its_addresses()
    {
        await using var one = await MemoryCluster.StartAsync(1);
        await using var other = await MemoryCluster.StartAsync(2);
        var client = one.CreateClient(new TestDialler([one.Nodes[0], other.Nodes[1]]), null);
        Assert.True(SpinWait.SpinUntil(
            () => client.Executor.Describe() is (true, _, var nodes) && nodes.Contains(PortRefusal.OtherCluster, StringComparison.Ordinal),
            TimeSpan.FromMinutes(1)));
        Assert.Equal(HealthStatus.Healthy, (await new ClientHealthCheck(client, []).CheckHealthAsync(new())).Status);
    }
}
