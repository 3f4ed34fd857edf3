using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Machines of another life of a cluster return, and end none of its nodes.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class OtherLifeTests
{
    [Fact]
    public async Task Old_machines_at_the_addresses_of_most_members_end_no_node()
    {
        await using var cluster = new TestCluster(3);
        var old = await RunAndCopyAsync(cluster);
        for (var i = 0; i < 3; i++)
            Directory.Delete(cluster.DirectoryOf(i), recursive: true);
        await cluster.StartAllAsync();
        for (var i = 1; i < 3; i++)
        {
            await cluster.StopAsync(i);
            old[i].PutBack();
            await cluster.StartAsync(i);
        }

        Assert.False(await FailsAsync(cluster[0]));
    }

    [Fact]
    public async Task A_newer_directory_ends_no_node_of_a_cluster_that_was_put_back_and_prevents_no_restart()
    {
        await using var cluster = new TestCluster(3);
        var copies = await RunAndCopyAsync(cluster);
        await RunAndCopyAsync(cluster);
        for (var i = 1; i < 3; i++)
        {
            copies[i].PutBack();
            await cluster.StartAsync(i);
        }

        await cluster[1].DefaultTenant.PutAsync("k", "v");
        await Wait.UntilAsync(() => cluster[1].Runtime.Meta.Leader != 0 && cluster[2].Runtime.Meta.Leader != 0);
        await cluster.StartAsync(0);
        Assert.False(await FailsAsync(cluster[1]));
        await cluster.StopAsync(1);
        Assert.False(await FailsAsync(await cluster.StartAsync(1)));
        Assert.Equal("v", (await cluster[2].DefaultTenant.GetAsync("k"))?.Text);
        Assert.False(cluster[2].Runtime.IsConnected(1));
    }

    [Fact]
    public async Task A_single_copy_stops_although_its_peer_has_missed_its_later_start()
    {
        await using var cluster = new TestCluster(3);
        var copies = await RunAndCopyAsync(cluster);
        await cluster.StartAsync(0);
        Assert.False(await FailsAsync(await cluster.StartAsync(1)));
        await cluster.StopAsync(0);
        Assert.False(await FailsAsync(await cluster.StartAsync(2)));
        await cluster.StopAsync(1);
        copies[0].PutBack();

        Assert.Matches("the cluster remembers start 2", await (await cluster.StartAsync(0)).Failure.WithPatience());
        await cluster.StopAsync(0);
        await (await cluster.StartAsync(1)).DefaultTenant.PutAsync("k", "v");
    }

    private static async Task<DirectoryCopy[]> RunAndCopyAsync(TestCluster cluster)
    {
        await cluster.StartAllAsync();
        await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.StopAsync));
        return [.. Enumerable.Range(0, 3).Select(i => new DirectoryCopy(cluster.DirectoryOf(i)))];
    }

    internal static async Task<bool> FailsAsync(RaftKvNode node, int seconds = 4) =>
        await Record.ExceptionAsync(() => node.Failure.WaitAsync(TimeSpan.FromSeconds(seconds), Ambient.Time)) is not TimeoutException;
}
