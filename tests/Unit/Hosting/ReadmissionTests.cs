using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>An empty node has the list of members with which its cluster was founded, and no address to join.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class ReadmissionTests
{
    [Fact]
    public async Task Each_founder_in_turn_is_replaced_by_an_empty_node_with_the_same_settings()
    {
        await using var cluster = new TestCluster(3, Hurry);
        await cluster.StartAllAsync();
        await cluster[0].DefaultTenant.PutAsync("k", "1");
        for (var i = 0; i < 3; i++)
        {
            await LoseAsync(cluster, i);
            var node = await cluster.StartAsync(i);
            await node.FirstReady.WithPatience();
            Assert.Equal((ulong)i + 4, node.Running.Number);
        }

        await cluster.StopAsync(0);
        await (await cluster.StartAsync(0)).FirstReady.WithPatience();
        Assert.Equal(4UL, cluster[0].Running.Number);
        Assert.Equal("1", (await cluster[0].DefaultTenant.GetAsync("k"))?.Text);
        Assert.Equal(["n1", "n2", "n3"], (await cluster[0].Members.ListAsync()).Select(m => m.Name));
    }

    [Fact]
    public async Task An_empty_node_waits_while_its_cluster_works_and_the_status_says_so()
    {
        Assert.Equal(TimeSpan.FromMinutes(5), new RaftKvOptions().ReplaceEmptyNodesAfter);
        await using var cluster = new TestCluster(3, o => o.ReplaceEmptyNodesAfter = TimeSpan.FromSeconds(30));
        await cluster.StartAllAsync();
        await LoseAsync(cluster, 2);
        await cluster.StopAsync(1);
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(40), default);
        var node = cluster.Nodes[2] = new RaftKvNode(cluster.OptionsOf(2));
        var opening = node.Lifecycle.OpenAsync(NullLoggerFactory.Instance, default);
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(40), default);
        await cluster.StartAsync(1);

        await Wait.SimulatedAsync(TimeSpan.FromSeconds(28), default);
        Assert.Contains("takes the place of member n3 after 30 s", node.DescribeReadiness().Reason, StringComparison.Ordinal);
        Assert.StartsWith("a node with an empty data directory", cluster[0].Describe().Nodes[2].Problem, StringComparison.Ordinal);
        Assert.False(opening.IsCompleted);

        await opening.WithPatience();
        await node.FirstReady.WithPatience();
        Assert.Equal([(0, null), (0, null), (1, null)], cluster[0].Describe().Nodes.Select(n => (n.Replacements, n.Problem)));
    }

    [Theory]
    [InlineData(false, 20, true)]
    [InlineData(false, 365, false)]
    [InlineData(true, 0, false)]
    public async Task A_wait_goes_on_through_a_restart_unless_the_member_was_back_or_the_pause_is_long(bool wasBack, int pause, bool goesOn)
    {
        await using var cluster = new TestCluster(3, o => o.ReplaceEmptyNodesAfter = TimeSpan.FromSeconds(30));
        await cluster.StartAllAsync();
        await cluster.StopAsync(2);
        var options = cluster.OptionsOf(2);
        options.DataDirectory += "-empty";
        Assert.False(await IsAdmittedAsync());
        if (wasBack)
        {
            await (await cluster.StartAsync(2)).FirstReady.WithPatience();
            await cluster.StopAsync(2);
        }

        await Wait.SimulatedAsync(TimeSpan.FromSeconds(pause), default);
        Assert.Equal(goesOn, await IsAdmittedAsync());

        async Task<bool> IsAdmittedAsync()
        {
            await using var node = new RaftKvNode(options.Copy());
            var opening = node.Lifecycle.OpenAsync(NullLoggerFactory.Instance, default);
            await Wait.SimulatedAsync(TimeSpan.FromSeconds(22), default);
            return opening.IsCompletedSuccessfully;
        }
    }

    [Fact]
    public async Task A_second_machine_with_the_name_of_a_member_does_not_take_its_place_during_a_restart()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        await cluster.StopAsync(2);
        var options = cluster.OptionsOf(2);
        (options.DataDirectory, options.Members) = ($"{options.DataDirectory}-twin", [.. options.Members.Take(2), new("n3", "127.0.0.1:1")]);
        var twin = RaftKvNode.StartAsync(options);
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(30), default);
        await (await cluster.StartAsync(2)).FirstReady.WithPatience();
        var refusal = await Assert.ThrowsAsync<RaftKvStartException>(twin.WithPatience);
        Assert.EndsWith("choose another name", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_empty_node_that_gets_no_answer_at_its_start_ends_when_its_cluster_appears()
    {
        await using var cluster = new TestCluster(3, Hurry);
        await cluster.StartAllAsync();
        for (var i = 0; i < 2; i++)
        {
            await LoseAsync(cluster, i);
            await (await cluster.StartAsync(i)).FirstReady.WithPatience();
        }

        await LoseAsync(cluster, 2);
        await Task.WhenAll(cluster.StopAsync(0), cluster.StopAsync(1));
        var founder = await cluster.StartAsync(2);
        await Task.WhenAll(cluster.StartAsync(0), cluster.StartAsync(1));
        await founder.Failure.WithPatience();
        await cluster.StopAsync(2);
        await (await cluster.StartAsync(2)).FirstReady.WithPatience();
        Assert.Equal(6UL, cluster[2].Running.Number);
    }

    [Fact]
    public async Task A_second_process_with_the_settings_of_a_running_member_does_not_wait_for_its_place()
    {
        await using var cluster = new TestCluster(3, Hurry);
        await cluster.StartAllAsync();
        var options = cluster.OptionsOf(2);
        options.DataDirectory += "-twin";
        var refusal = await Assert.ThrowsAsync<RaftKvStartException>(() => RaftKvNode.StartAsync(options).WithPatience());
        Assert.StartsWith("another node runs at", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_first_node_of_a_grown_cluster_is_replaced_if_it_lists_the_others()
    {
        await using var cluster = new TestCluster(1, Hurry);
        await cluster.StartAllAsync();
        await cluster[0].DefaultTenant.PutAsync("k", "1");
        RaftKvNode[] others = [await cluster.JoinAsync("n2"), await cluster.JoinAsync("n3")];
        await others[1].FirstReady.WithPatience();
        await LoseAsync(cluster, 0);
        var options = cluster.OptionsOf(0);
        options.Members = [.. options.Members, .. others.Select(node => node.Options.Members[0])];
        await (cluster.Nodes[0] = await RaftKvNode.StartAsync(options)).FirstReady.WithPatience();
        Assert.Equal((4UL, "1"), (cluster[0].Running.Number, (await cluster[0].DefaultTenant.GetAsync("k"))?.Text));
    }

    [Fact]
    public async Task A_node_whose_mount_is_missing_does_not_replace_the_only_copy_of_a_group()
    {
        await using var cluster = new TestCluster(3, o => (o.Groups, o.ReplicationFactor, o.ReplaceEmptyNodesAfter) = (3, 1, TimeSpan.Zero));
        await cluster.StartAllAsync();
        await cluster.AwaitSingleReplicasAsync();
        await cluster.StopAsync(2);
        var options = cluster.OptionsOf(2);
        options.DataDirectory += "-empty";
        await AssertWaitsAsync(options, "has no majority without the data of n3");
        await (await cluster.StartAsync(2)).FirstReady.WithPatience();
        Assert.Equal(3UL, cluster[2].Running.Number);
    }

    [Fact]
    public async Task An_old_machine_only_delays_the_founders_of_a_new_cluster()
    {
        await using var cluster = new TestCluster(3, Hurry);
        await cluster.StartAllAsync();
        await cluster[0].DefaultTenant.PutAsync("k", "old");
        await LoseAsync(cluster, 0);
        await LoseAsync(cluster, 1);
        await Wait.UntilAsync(() => !cluster[2].Runtime.Meta.IsLeaderReachable);
        var first = cluster.Nodes[0] = new RaftKvNode(cluster.OptionsOf(0));
        var opening = first.Lifecycle.OpenAsync(NullLoggerFactory.Instance, default);
        await Wait.UntilAsync(() => first.DescribeReadiness().Reason!.EndsWith("stop that old member", StringComparison.Ordinal));

        await LoseAsync(cluster, 2);
        await opening.WithPatience();
        await cluster.StartAsync(1);
        await (await cluster.StartAsync(2)).FirstReady.WithPatience();
        Assert.Equal(1UL, first.Running.Number);
        Assert.Null(await first.DefaultTenant.GetAsync("k"));
    }

    [Fact]
    public async Task A_survivor_that_was_recovered_alone_admits_no_founder()
    {
        await using var cluster = new TestCluster(3, Hurry);
        await cluster.StartAllAsync();
        await cluster.StopAsync(2);
        await LoseAsync(cluster, 0);
        await LoseAsync(cluster, 1);
        var recovery = SurvivorRecovery.Open(cluster.DirectoryOf(2), cluster.OptionsOf(2), new RaftKv.Engine.Io.PhysicalFileSystem());
        await recovery.RunAsync(default);
        await (await cluster.StartAsync(2)).FirstReady.WithPatience();
        Assert.Equal(1UL, (await cluster.StartAsync(0)).Running.Number);
        Assert.Single(await cluster[2].Members.ListAsync());
    }

    [Fact]
    public async Task A_node_with_an_initial_restore_joins_only_members_that_have_that_option_too()
    {
        await using var cluster = new TestCluster(3, Hurry);
        await cluster.StartAllAsync();
        await LoseAsync(cluster, 0);
        var options = cluster.OptionsOf(0);
        options.RestoreFrom = Directory.CreateDirectory($"{options.DataDirectory}-backups").FullName;
        await Assert.ThrowsAsync<RaftKvStartException>(() => RaftKvNode.StartAsync(options).WithPatience());
        Assert.Equal(3UL, (await cluster[1].Members.Records.ReadAsync(default)).ToMembership().HighestNumber);

        // After the start, only the answers to other nodes read the option.
        cluster[1].Options.RestoreFrom = options.RestoreFrom;
        await cluster[1].DefaultTenant.PutAsync("k", "1");
        cluster.Nodes[0] = await RaftKvNode.StartAsync(options).WithPatience();
        Assert.Equal("1", (await cluster[0].DefaultTenant.GetAsync("k"))?.Text);
    }

    private static void Hurry(RaftKvOptions options) => options.ReplaceEmptyNodesAfter = TimeSpan.FromSeconds(1);

    private static async Task AssertWaitsAsync(RaftKvOptions options, string reason)
    {
        await using var node = new RaftKvNode(options);
        _ = node.Lifecycle.OpenAsync(NullLoggerFactory.Instance, default);
        await Wait.UntilAsync(() => node.DescribeReadiness().Reason!.Contains(reason, StringComparison.Ordinal));
    }

    private static async Task LoseAsync(TestCluster cluster, int node)
    {
        await cluster.StopAsync(node);
        Directory.Delete(cluster.DirectoryOf(node), recursive: true);
    }
}
