using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.Hosting;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Testing;

/// <summary>The cluster in memory that the tests of a service use.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public class TestClusterTests
{
    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    [Trait(Timing.Name, Timing.Real)]
    public async Task A_key_lives_until_the_test_has_advanced_the_clock_by_its_time_to_live(int nodes)
    {
        await using var cluster = await TestCluster.StartAsync(nodes, options => options.RequestTimeout = Patience);
        await cluster.Tenant.PutAsync("session", "ada", new WriteOptions { ExpiresAfter = TimeSpan.FromMinutes(20) });
        await cluster.Clock.AdvanceAsync(TimeSpan.FromMinutes(19));
        foreach (var node in cluster.Nodes)
            Assert.Equal("ada", (await node.Tenant.GetAsync("session"))?.Text);
        await cluster.Clock.AdvanceAsync(TimeSpan.FromMinutes(1));
        foreach (var node in cluster.Nodes)
            Assert.Null(await node.Tenant.GetAsync("session"));
    }

    /// <summary>The next leader must not return to an earlier time, which would bring the key back.</summary>
    [Fact]
    public async Task An_expired_key_stays_away_when_the_leader_is_killed_at_once()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        await cluster.Tenant.PutAsync("k", "v", new WriteOptions { ExpiresAfter = TimeSpan.FromHours(1) });
        await cluster.Clock.AdvanceAsync(TimeSpan.FromHours(1));
        var killed = cluster.Leader;
        await killed.KillAsync();
        var other = cluster.Nodes.First(n => n != killed);
        Assert.Null(await other.Tenant.GetAsync("k"));
        await other.Tenant.PutAsync("k", "w", new WriteOptions { ExpiresAfter = TimeSpan.FromHours(1) });
        Assert.Equal("w", (await other.Tenant.GetAsync("k"))?.Text);
    }

    /// <summary>The nodes forget sessions without a request for an hour, and open others.</summary>
    [Fact]
    public async Task Every_node_serves_after_days_without_a_request_and_shows_the_date_of_the_clock()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        for (var day = 1; day <= 3; day++)
        {
            await cluster.Clock.AdvanceAsync(TimeSpan.FromDays(1));
            foreach (var node in cluster.Nodes)
                await node.Tenant.IncrementAsync("n");
            await cluster.Tenant.PutAsync("k", "v", new WriteOptions { ExpiresAfter = TimeSpan.FromHours(1) });
            var left = (await cluster.Tenant.GetAsync("k"))!.Value.ExpiresAt - cluster.Clock.GetUtcNow();
            Assert.InRange(left!.Value, TimeSpan.FromMinutes(59), TimeSpan.FromMinutes(61));
        }

        Assert.Equal("9", (await cluster.Tenant.GetAsync("n"))?.Text);
    }

    [Fact]
    public async Task A_lock_is_lost_when_its_time_to_live_passes_and_kept_when_less_passes()
    {
        await using var cluster = await TestCluster.StartAsync();
        await using var held = await cluster.Tenant.LockAsync("job", new LockOptions { TimeToLive = TimeSpan.FromSeconds(30) });
        for (var i = 0; i < 4; i++)
        {
            await cluster.Clock.AdvanceAsync(TimeSpan.FromSeconds(20));
            Assert.Null(await cluster.Tenant.TryLockAsync("job"));
        }

        Assert.False(held.Lost.IsCancellationRequested);
        await cluster.Clock.AdvanceAsync(TimeSpan.FromSeconds(31));
        var lost = new TaskCompletionSource();
        await using var registration = held.Lost.Register(lost.SetResult);
        await lost.Task.WithPatience();
        await using var next = await cluster.Tenant.TryLockAsync("job");
        Assert.True(next!.FencingToken > held.FencingToken);
    }

    [Theory]
    [InlineData("cut off")]
    [InlineData("paused")]
    [InlineData("killed")]
    [InlineData("restarted")]
    public async Task A_holder_that_cannot_renew_its_lock_knows_of_the_loss_when_the_advance_ends(string fault)
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var leader = cluster.Leader;
        var holder = cluster.Nodes.First(n => n != leader);
        var held = await holder.Tenant.LockAsync("job", new LockOptions { TimeToLive = TimeSpan.FromHours(1) });
        if (fault == "cut off")
            holder.CutOff();
        else if (fault == "paused")
            holder.Pause();
        else
            await holder.KillAsync();
        if (fault == "restarted")
            await holder.RestartAsync();

        await cluster.Clock.AdvanceAsync(TimeSpan.FromMinutes(59));
        Assert.False(held.Lost.IsCancellationRequested);
        await cluster.Clock.AdvanceAsync(TimeSpan.FromMinutes(1));
        Assert.True(held.Lost.IsCancellationRequested);
        await using var next = await leader.Tenant.TryLockAsync("job");
        Assert.NotNull(next);
    }

    [Theory]
    [InlineData("cut off")]
    [InlineData("paused")]
    [InlineData("killed")]
    public async Task A_lock_ends_in_an_advance_right_after_the_loss_of_the_leader(string fault)
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var leader = cluster.Leader;
        var held = await leader.Tenant.LockAsync("job", new LockOptions { TimeToLive = TimeSpan.FromHours(1) });
        if (fault == "cut off")
            leader.CutOff();
        else if (fault == "paused")
            leader.Pause();
        else
            await leader.KillAsync();

        await cluster.Clock.AdvanceAsync(TimeSpan.FromHours(2));
        Assert.True(held.Lost.IsCancellationRequested);
        await using var next = await cluster.Nodes.First(n => n != leader).Tenant.TryLockAsync("job");
        Assert.NotNull(next);
    }

    [Fact]
    public async Task A_node_that_was_stopped_in_order_does_not_run_and_can_be_restarted()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var stopped = cluster.Nodes[1];
        await cluster.Tenant.PutAsync("k", "v");
        await stopped.Node.StopAsync();
        Assert.False(stopped.IsRunning);
        await cluster.Clock.AdvanceAsync(TimeSpan.FromHours(1)).WithPatience();
        Assert.Throws<InvalidOperationException>(stopped.Pause);
        await stopped.RestartAsync();
        Assert.Equal("v", (await stopped.Tenant.GetAsync("k"))?.Text);
    }

    [Fact]
    public async Task The_clock_advances_when_most_nodes_run_but_one_group_has_no_majority()
    {
        await using var cluster = await StartFiveNodesAsync();
        var leader = cluster.Leader.Node;
        var voters = leader.Describe().Groups.First(g => g.Id == leader.DefaultGroup).Voters;
        await cluster.Tenant.PutAsync("k", "v", new WriteOptions { ExpiresAfter = TimeSpan.FromHours(1) });
        var lost = cluster.Nodes.Where(n => voters.Take(2).Contains(n.Name)).ToList();
        lost.ForEach(n => n.CutOff());
        await cluster.Clock.AdvanceAsync(TimeSpan.FromHours(2));
        lost.ForEach(n => n.Reconnect());
        await cluster.Clock.AdvanceAsync(TimeSpan.Zero);
        Assert.Null(await cluster.Tenant.GetAsync("k"));
    }

    [Fact]
    public async Task A_killed_leader_is_replaced_and_returns_with_its_data()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        await cluster.Tenant.PutAsync("k", "v");
        var killed = cluster.Leader;
        await killed.KillAsync();
        Assert.False(killed.IsRunning);
        await Assert.ThrowsAsync<UnavailableException>(() => killed.Tenant.GetAsync("k").AsTask());
        var others = cluster.Nodes.Where(n => n != killed).ToList();
        Assert.Equal("v", (await others[0].Tenant.GetAsync("k"))?.Text);
        await others[1].Tenant.PutAsync("k", "w");
        Assert.Contains(cluster.Leader, others);
        await killed.RestartAsync();
        Assert.Equal("w", (await killed.Tenant.GetAsync("k"))?.Text);
    }

    [Fact]
    public async Task A_cluster_without_a_majority_has_no_leader_to_wait_for()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        await Task.WhenAll(cluster.Nodes.Select(n => n.KillAsync()));
        await cluster.Nodes[1].RestartAsync();
        Assert.Throws<InvalidOperationException>(() => cluster.Leader);
        await cluster.Nodes[2].RestartAsync();
        Assert.NotEqual(cluster.Nodes[0], cluster.Leader);
    }

    [Fact]
    public async Task A_single_node_keeps_its_data_when_it_is_killed()
    {
        await using var cluster = await TestCluster.StartAsync();
        for (var i = 1; i <= 3; i++)
        {
            Assert.Equal(i, await cluster.Tenant.IncrementAsync("n"));
            await cluster.Nodes[0].KillAsync();
            await cluster.Nodes[0].RestartAsync();
        }
    }

    [Fact]
    [Trait(Timing.Name, Timing.Real)]
    public async Task Requests_through_a_paused_leader_wait_while_the_others_go_on()
    {
        await using var cluster = await TestCluster.StartAsync(3, options => options.RequestTimeout = TimeSpan.FromMinutes(1));
        var paused = cluster.Leader;
        var other = cluster.Nodes.First(n => n != paused);
        paused.Pause();
        var waiting = paused.Tenant.IncrementAsync("n", 10).AsTask();
        // The property waits for the election.
        Assert.NotEqual(paused, cluster.Leader);
        Assert.Equal(1, await other.Tenant.IncrementAsync("n"));
        Assert.False(waiting.IsCompleted);
        paused.Resume();
        Assert.Equal(11, await waiting.WithPatience());
    }

    [Fact]
    public async Task A_node_that_is_cut_off_refuses_requests_until_it_reaches_the_others_again()
    {
        await using var cluster = await TestCluster.StartAsync(3, options => options.RequestTimeout = Patience);
        var alone = cluster.Leader;
        alone.CutOff();
        var soon = new WriteOptions { Timeout = TimeSpan.FromMilliseconds(50) };
        await Assert.ThrowsAnyAsync<RaftKvException>(() => alone.Tenant.IncrementAsync("alone", 1, soon).AsTask());
        var other = cluster.Nodes.First(n => n != alone);
        await other.Tenant.PutAsync("k", "v");
        alone.Reconnect();
        Assert.Equal("v", (await alone.Tenant.GetAsync("k"))?.Text);
    }

    [Fact]
    public async Task The_clock_advances_without_a_majority_and_counts_when_there_is_a_leader_again()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        await cluster.Tenant.PutAsync("k", "v", new WriteOptions { ExpiresAfter = TimeSpan.FromHours(1) });
        await cluster.Nodes[1].KillAsync();
        cluster.Nodes[2].CutOff();
        await cluster.Clock.AdvanceAsync(TimeSpan.FromHours(2));
        cluster.Nodes[2].Reconnect();
        await cluster.Clock.AdvanceAsync(TimeSpan.Zero);
        Assert.Null(await cluster.Tenant.GetAsync("k"));
    }

    [Fact]
    public async Task Clusters_do_not_share_data_or_time()
    {
        var clusters = await Task.WhenAll(TestCluster.StartAsync(), TestCluster.StartAsync());
        await using var one = clusters[0];
        await using var other = clusters[1];
        await one.Tenant.PutAsync("k", "v", new WriteOptions { ExpiresAfter = TimeSpan.FromHours(1) });
        await other.Clock.AdvanceAsync(TimeSpan.FromHours(1));
        Assert.Null(await other.Tenant.GetAsync("k"));
        Assert.NotNull(await one.Tenant.GetAsync("k"));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task An_application_gets_the_node_of_the_test_and_does_not_stop_it(bool hasItsOwn)
    {
        await using var cluster = await TestCluster.StartAsync(3);
        for (var i = 0; i < 2; i++)
        {
            var builder = Host.CreateEmptyApplicationBuilder(null);
            if (hasItsOwn)
                builder.Services.AddRaftKv(o => o.DataDirectory = "/nowhere/that/exists");
            builder.Services.AddTenant("orders");
            builder.Services.AddRaftKv(cluster.Nodes[i]);
            using var host = builder.Build();
            await host.StartAsync();
            Assert.Same(cluster.Nodes[i].Node, host.Services.GetRequiredService<RaftKvNode>());
            Assert.Equal(i + 1, await host.Services.GetRequiredService<Tenant>().IncrementAsync("n"));
            Assert.Equal(i + 1, await host.Services.GetRequiredKeyedService<Tenant>("orders").IncrementAsync("n"));
            await host.StopAsync();
        }

        Assert.Equal("2", (await cluster.Tenant.GetAsync("n"))?.Text);
    }

    [Fact]
    public async Task Misuse_has_a_clear_error()
    {
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(() => TestCluster.StartAsync(0));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(() => TestCluster.StartAsync(8));
        await Assert.ThrowsAsync<ArgumentException>(() => TestCluster.StartAsync(1, o => o.HeartbeatInterval = TimeSpan.FromMinutes(1)));
        await using var cluster = await TestCluster.StartAsync();
        var node = cluster.Nodes[0];
        await Assert.ThrowsAsync<InvalidOperationException>(node.RestartAsync);
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(() => cluster.Clock.AdvanceAsync(TimeSpan.FromTicks(-1)));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(() => cluster.Clock.AdvanceAsync(TimeSpan.MaxValue));
        await cluster.Tenant.PutAsync("k", "v");
        node.Resume();
        await node.KillAsync();
        await node.KillAsync();
        Assert.Throws<InvalidOperationException>(node.Pause);
        Assert.Throws<InvalidOperationException>(() => cluster.Leader);
        await cluster.Clock.AdvanceAsync(TimeSpan.FromDays(1));
        await cluster.DisposeAsync();
    }

    [Fact]
    public void Another_version_of_RaftKv_is_refused()
    {
        TestCluster.RequireSameVersion(new Version(0, 2, 0, 0), new Version(0, 2, 0, 0));
        Assert.Equal(
            "RaftKv.Testing 0.2.0 needs the same version of the package RaftKv, which is 0.3.1 here.",
            Assert.Throws<InvalidOperationException>(() => TestCluster.RequireSameVersion(new(0, 2, 0, 0), new(0, 3, 1, 0))).Message);
    }

    /// <summary>Starts five nodes, and waits until each data group has only its three replicas.</summary>
    private static async Task<TestCluster> StartFiveNodesAsync()
    {
        var cluster = await TestCluster.StartAsync(5);
        await Wait.UntilAsync(
            () => cluster.Nodes.SelectMany(n => n.Node.Describe().Groups).GroupBy(g => g.Id)
                .All(views => views.All(g => g.Voters.Count == 3) && views.Count(g => g.IsElsewhere) == 2));
        return cluster;
    }
}
