using RaftKv.Consensus.Transport;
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

    [Theory]
    [InlineData("nothing", true)]
    [InlineData("lock", true)]
    [InlineData("key", false)]
    [InlineData("tenant", false)]
    [InlineData("member", false)]
    [InlineData("time", false)]
    public async Task An_old_member_ends_only_the_start_of_an_empty_single_founder(string has, bool fails)
    {
        await using var cluster = new TestCluster(1);
        var node = await cluster.StartAsync(0);
        await node.FirstReady.WithPatience();
        await (has switch
        {
            "key" => node.DefaultTenant.PutAsync("k", "v").AsTask(),
            "lock" => Task.Run(async () => await node.DefaultTenant.AcquireLockAsync("job", "me", TimeSpan.FromHours(1))),
            "tenant" => node.Tenants.CreateAsync("shop"),
            "member" => cluster.JoinAsync("n2"),
            "time" => FailsAsync(node, seconds: 11),
            _ => Task.CompletedTask,
        });
        await Wait.UntilAsync(() => has != "member" || node.Runtime.Members.Members.Count == 2);
        Assert.False(node.Runtime.Refusals.RecordRefusal(4, RefusalCode.Incarnation, "another directory", node.Runtime.Members));
        Assert.Equal(fails, await FailsAsync(node));
        if (fails)
            return;
        Assert.Matches("earlier cluster still runs: another directory", node.Describe().Nodes[0].Problem);
        await Wait.UntilAsync(() => node.Describe().Nodes[0].Problem is null);
    }

    [Fact]
    public async Task The_emptied_first_node_of_a_grown_cluster_accepts_no_write()
    {
        const string address = "10.0.0.1:7001";
        await using var cluster = new TestCluster(1, o => o.Members = [new("n1", address)]);
        await (await cluster.StartAsync(0)).DefaultTenant.PutAsync("k", "v");
        var second = await cluster.JoinAsync("n2", o => o.Join = address);
        await (await cluster.JoinAsync("n3", o => o.Join = address)).FirstReady.WithPatience();
        await cluster.StopAsync(0);
        Directory.Delete(cluster.DirectoryOf(0), recursive: true);
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(20), default);

        using var interruption = new CancellationTokenSource(TimeSpan.FromSeconds(1), Ambient.Time);
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => RaftKvNode.StartAsync(cluster.OptionsOf(0), null, interruption.Token));
        // A supervisor starts it again.
        for (var start = 0; start < 3; start++)
        {
            var emptied = await cluster.StartAsync(0);
            await Assert.ThrowsAsync<UnavailableException>(async () => await emptied.DefaultTenant.PutAsync("k", "lost"));
            Assert.Contains("its earlier cluster still has a member", await emptied.Failure, StringComparison.Ordinal);
            await cluster.StopAsync(0);
        }

        Assert.Equal("v", (await second.DefaultTenant.GetAsync("k"))?.Text);
    }

    [Fact]
    public async Task A_node_joins_a_founder_that_still_waits_for_earlier_members()
    {
        const string address = "10.0.0.1:7001";
        await using var cluster = new TestCluster(1, o => o.Members = [new("n1", address)]);
        var founding = cluster.StartAsync(0);
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(1), default);
        Assert.False(founding.IsCompleted);
        await (await cluster.JoinAsync("n2", o => o.Join = address)).DefaultTenant.PutAsync("k", "v");
        Assert.Equal("v", (await (await founding).DefaultTenant.GetAsync("k"))?.Text);
    }

    [Theory]
    [InlineData("10.0.0.1:7001", true)]
    [InlineData("127.0.0.1:7001", false)]
    public async Task Only_the_first_start_of_a_founder_that_other_machines_can_reach_waits(string address, bool waits)
    {
        await using var cluster = new TestCluster(1, o => o.Members = [new("n1", address)]);
        foreach (var expected in new[] { waits, false })
        {
            var began = Ambient.Time.GetTimestamp();
            await (await cluster.StartAsync(0)).DefaultTenant.PutAsync("k", "v");
            Assert.Equal(expected, Ambient.Time.GetElapsedTime(began) >= TimeSpan.FromSeconds(2));
            await cluster.StopAsync(0);
        }
    }

    [Fact]
    public async Task An_old_member_ends_the_restarts_of_a_founder_only_until_one_has_succeeded()
    {
        await using var cluster = new TestCluster(1);
        (bool, int, bool)[] starts = [(true, 4, true), (true, 4, true), (false, 0, false), (true, 4, true), (false, 12, false), (true, 4, false)];
        foreach (var (isClaimed, seconds, fails) in starts)
        {
            var node = await cluster.StartAsync(0);
            await node.FirstReady.WithPatience();
            if (isClaimed)
                node.Runtime.Refusals.RecordRefusal(4, RefusalCode.Incarnation, "another directory", node.Runtime.Members);
            Assert.Equal(fails, await FailsAsync(node, seconds));
            await cluster.StopAsync(0);
        }
    }

    private static async Task<DirectoryCopy[]> RunAndCopyAsync(TestCluster cluster)
    {
        await cluster.StartAllAsync();
        await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.StopAsync));
        return [.. Enumerable.Range(0, 3).Select(i => new DirectoryCopy(cluster.DirectoryOf(i)))];
    }

    private static async Task<bool> FailsAsync(RaftKvNode node, int seconds = 4) =>
        await Record.ExceptionAsync(() => node.Failure.WaitAsync(TimeSpan.FromSeconds(seconds), Ambient.Time)) is not TimeoutException;
}
