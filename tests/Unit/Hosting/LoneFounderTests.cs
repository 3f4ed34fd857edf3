using RaftKv.Consensus.Transport;
using RaftKv.Engine;
using RaftKv.Engine.Io;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Unit.Hosting.OtherLifeTests;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>A node lists only itself, and so founds a cluster whenever its directory is empty.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class LoneFounderTests
{
    private const string Claimed = "a member of another cluster claims it";

    [Fact]
    public async Task A_late_claim_stops_a_founder_with_data_until_an_operator_deletes_the_mark()
    {
        await using var cluster = new TestCluster(1);
        var others = await GrowAsync(cluster, 2);
        await Task.WhenAll(others.Select(node => node.StopAsync()));
        await EmptyFirstAsync(cluster);
        await (await cluster.StartAsync(0)).DefaultTenant.PutAsync("k", "second");
        Assert.False(await FailsAsync(cluster[0], seconds: 70));

        await using (await RaftKvNode.StartAsync(others[0].Options))
            Assert.Contains(Claimed, await cluster[0].Failure.WithPatience(), StringComparison.Ordinal);
        await cluster.StopAsync(0);
        var again = await cluster.StartAsync(0);
        await Assert.ThrowsAsync<UnavailableException>(async () => await again.DefaultTenant.GetAsync("k"));
        Assert.Contains("delete the file 'claimed'", await again.Failure.WithPatience(), StringComparison.Ordinal);
        await cluster.StopAsync(0);

        File.Delete(Path.Combine(cluster.DirectoryOf(0), "claimed"));
        Assert.Equal("second", (await (await cluster.StartAsync(0)).DefaultTenant.GetAsync("k"))?.Text);
    }

    [Fact]
    public async Task A_mutual_claim_stops_a_founder_only_while_the_claimant_runs()
    {
        await using var cluster = new TestCluster(1);
        var real = (await GrowAsync(cluster, 1))[0];
        await real.StopAsync();
        await EmptyFirstAsync(cluster);
        await cluster.StartAllAsync();
        var empty = real.Options.Copy();
        empty.DataDirectory += "-empty";
        await using (var joined = await RaftKvNode.StartAsync(empty))
            await joined.DefaultTenant.PutAsync("k", "v");

        await using (await RaftKvNode.StartAsync(real.Options))
            Assert.Contains(Claimed, await cluster[0].Failure.WithPatience(), StringComparison.Ordinal);
        await cluster.StopAsync(0);
        Assert.Equal("v", (await (await cluster.StartAsync(0)).DefaultTenant.GetAsync("k"))?.Text);
    }

    [Fact]
    public async Task A_recovery_makes_a_claimed_founder_a_cluster_that_no_member_claims()
    {
        await using var cluster = new TestCluster(1);
        await GrowAsync(cluster, 2);
        await EmptyFirstAsync(cluster);
        await (await cluster.StartAsync(0)).Failure.WithPatience();
        await cluster.StopAsync(0);
        await SurvivorRecovery.Open(cluster.DirectoryOf(0), cluster.OptionsOf(0), new PhysicalFileSystem()).RunAsync(default);
        await (await cluster.StartAsync(0)).DefaultTenant.PutAsync("k", "new");
        Assert.False(await FailsAsync(cluster[0]));
    }

    [Fact]
    public async Task A_first_node_that_was_replaced_before_is_claimed_under_its_new_number()
    {
        await using var cluster = new TestCluster(1);
        var others = await GrowAsync(cluster, 2);
        await EmptyFirstAsync(cluster);
        var options = cluster.OptionsOf(0);
        options.Join = others[0].Options.Members[0].Address;
        await others[0].DefaultTenant.PutAsync("k", "v");
        await (cluster.Nodes[0] = await RaftKvNode.StartAsync(options)).FirstReady.WithPatience();
        await EmptyFirstAsync(cluster);
        Assert.Contains(Claimed, await (await cluster.StartAsync(0)).Failure.WithPatience(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_member_that_has_lost_its_data_and_its_address_to_join_is_claimed_too()
    {
        await using var cluster = new TestCluster(1);
        var others = await GrowAsync(cluster, 2);
        await others[1].StopAsync();
        var options = others[1].Options.Copy();
        (options.Join, options.DataDirectory) = (null, $"{options.DataDirectory}-empty");
        await using var empty = await RaftKvNode.StartAsync(options);
        Assert.Contains(Claimed, await empty.Failure.WithPatience(), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_removed_first_node_is_claimed_only_if_the_cluster_has_removed_it_by_itself(bool wasAbsent)
    {
        await using var cluster = new TestCluster(1);
        var others = await GrowAsync(cluster, 3);
        await EmptyFirstAsync(cluster);
        await others[0].Members.RemoveAsync("n1");
        await others[0].Members.Records.ChangeAsync(record => record with { Left = [record.Left[0] with { WasAbsent = wasAbsent }] }, default);
        await Wait.UntilAsync(() => others.TrueForAll(node => node.Runtime.Members.Find("n1") is null));
        Assert.Equal(wasAbsent, await FailsAsync(await cluster.StartAsync(0)));
    }

    [Theory]
    [InlineData("other", null)]
    [InlineData("n1", "other")]
    public async Task A_claim_stops_no_founder_with_another_name_or_cluster_name(string name, string? clusterName)
    {
        await using var cluster = new TestCluster(1);
        await GrowAsync(cluster, 2);
        await EmptyFirstAsync(cluster);
        var options = cluster.OptionsOf(0);
        (options.NodeName, options.ClusterName, options.Members) = (name, clusterName, [new(name, options.Members[0].Address)]);
        Assert.False(await FailsAsync(cluster.Nodes[0] = await RaftKvNode.StartAsync(options)));
    }

    [Fact]
    public async Task A_first_node_that_lacks_the_name_of_its_cluster_is_claimed()
    {
        await using var cluster = new TestCluster(1, o => o.ClusterName = "prod");
        await GrowAsync(cluster, 2);
        await EmptyFirstAsync(cluster);
        var options = cluster.OptionsOf(0);
        options.ClusterName = null;
        Assert.True(await FailsAsync(cluster.Nodes[0] = await RaftKvNode.StartAsync(options)));
    }

    [Theory]
    [InlineData(0, true)]
    [InlineData(1, true)]
    [InlineData(2, false)]
    public async Task A_claim_stops_only_a_founder_that_needs_no_other_vote(int joined, bool fails)
    {
        await using var cluster = new TestCluster(1);
        await GrowAsync(cluster, joined);
        var node = cluster[0];
        Assert.False(node.Runtime.Refusals.RecordRefusal(4, RefusalCode.Incarnation, "another directory", node.Runtime.Members));
        Assert.Equal(fails, await FailsAsync(node));
        if (fails)
            return;
        Assert.Matches("another cluster still runs: another directory", node.Describe().Nodes[0].Problem);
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
            Assert.Contains("a member of another cluster claims it", await emptied.Failure, StringComparison.Ordinal);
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

    private static async Task<List<RaftKvNode>> GrowAsync(TestCluster cluster, int joining)
    {
        await cluster.StartAllAsync();
        List<RaftKvNode> others = [];
        for (var i = 0; i < joining; i++)
        {
            others.Add(await cluster.JoinAsync($"n{i + 2}"));
            await others[i].FirstReady.WithPatience();
        }

        return others;
    }

    private static async Task EmptyFirstAsync(TestCluster cluster)
    {
        await cluster.StopAsync(0);
        Directory.Delete(cluster.DirectoryOf(0), recursive: true);
    }
}
