using RaftKv.AspNetCore.Http;
using RaftKv.Consensus.Tenants.Balancing;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Whole nodes measure their partitions, and move and split them by themselves. A minute of theirs lasts a second here.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class BalanceKeeperTests
{
    private static readonly BalanceLimits Small = new() { Interval = TimeSpan.FromSeconds(1), QuietWork = 10 * 4096, SmallBytes = 64 << 10 };

    [Fact]
    public async Task A_busy_tenant_leaves_a_pinned_one_and_every_node_tells_why()
    {
        await using var cluster = await StartAsync();
        var node = cluster.Nodes[0].Node;
        var group = await CreateNeighboursAsync(node);
        await UseAsync(node, ["pinned", "free"], i => $"k{i}", () => cluster.Nodes.All(n => n.Node.Describe().Balancing is { Actions: [_] }));
        await Wait.UntilAsync(async () => (await node.Tenants.DescribeAsync("free")).Groups[0] != group);
        Assert.Matches(
            $@"^tenant free moves from group {group} to group \d, because group {group} has [\d.]+ times its share of the load$",
            node.Describe().Balancing!.Actions[0].Text);

        // The ring does not take it back, until an operator asks for that.
        await UseAsync(node, ["pinned", "free"], i => $"k{i}", After(seconds: 20));
        Assert.NotEqual(group, (await node.Tenants.DescribeAsync("free")).Groups[0]);
        Assert.Equal((group, 1), ((await node.Tenants.DescribeAsync("pinned")).Groups[0], node.Describe().Balancing!.Actions.Count));
        await node.Tenants.MoveAsync("free", 0, null);
        Assert.Equal(group, (await node.Tenants.DescribeAsync("free")).Groups[0]);
    }

    [Fact]
    public async Task A_large_tenant_moves_only_when_all_nodes_are_there_and_leaves_a_group_that_loses_its_weight()
    {
        await using var cluster = await StartAsync(nodes: 6);
        var node = cluster.Nodes[0].Node;
        var group = await CreateNeighboursAsync(node);
        await cluster.Nodes[2].KillAsync();
        await FillAsync(node, "pinned", "free");
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(10), default);
        Assert.Equal($"node {cluster.Nodes[2].Name} is not connected", node.Describe().Balancing!.Wait);
        Assert.Empty(node.Describe().Balancing!.Actions);

        await cluster.Nodes[2].RestartAsync();
        await Wait.UntilAsync(async () => (await node.Tenants.DescribeAsync("free")).Groups[0] != group);
        await Wait.UntilAsync(() => node.Describe().Balancing is { Wait: null, Actions: [{ Tenant: "free" }] });
        var chosen = (await node.Tenants.DescribeAsync("free")).Groups[0];
        await node.Groups.SetWeightAsync(chosen, 0);
        await Wait.UntilAsync(async () => (await node.Tenants.DescribeAsync("free")).Groups[0] != chosen);
    }

    [Fact]
    public async Task One_node_with_manual_placement_stops_all_moves()
    {
        var count = 0;
        await using var cluster = await StartAsync(o => o.ManualPlacement = ++count == 2, nodes: 6);
        var node = cluster.Nodes[0].Node;
        var group = await CreateNeighboursAsync(node);
        await FillAsync(node, "pinned", "free");
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(20), default);
        Assert.Equal([group], (await node.Tenants.DescribeAsync("free")).Groups);
        Assert.Contains("--manual-placement", node.Describe().Balancing!.Wait, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task New_partitions_of_a_tenant_are_in_different_groups_unless_placement_is_manual(bool isManual)
    {
        await using var cluster = await StartAsync(o => (o.ManualPlacement, o.Balancing) = (isManual, new()));
        var tenants = cluster.Nodes[0].Node.Tenants;
        List<int> groups = [];
        for (var i = 0; i < 6; i++)
        {
            await tenants.CreateAsync($"t{i}", new() { Partitions = i % 2 == 0 ? 4 : 1 });
            await tenants.AlterAsync($"t{i}", settings => settings with { Partitions = 4 });
            await Wait.UntilAsync(async () => (await tenants.DescribeAsync($"t{i}")).Groups.Count == 4);
            groups.Add((await tenants.DescribeAsync($"t{i}")).Groups.Distinct().Count());
        }

        Assert.Equal(!isManual, groups.TrueForAll(count => count == 4));
    }

    [Theory]
    [InlineData("k*", 2)]
    [InlineData("the only key", 1)]
    [InlineData("{tag}*", 1)]
    public async Task A_busy_tenant_that_allows_it_is_split_unless_its_requests_need_one_key(string keys, int partitions)
    {
        await using var cluster = await StartAsync();
        var node = cluster.Nodes[0].Node;
        await node.Tenants.CreateAsync("busy", new() { MaxPartitions = 2 });
        await UseAsync(node, ["busy"], i => keys.Replace("*", $"{i}", StringComparison.Ordinal), After(seconds: 12));
        Assert.Equal(partitions, (await node.Tenants.DescribeAsync("busy")).Groups.Distinct().Count());
        var told = node.Describe().Balancing!;
        Assert.Contains(partitions == 2 ? "tenant busy is split into 2" : "would not help", told.Actions is [var action] ? action.Text : told.Wait,
            StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_tenant_that_needs_a_split_and_allows_none_is_a_problem_of_the_console()
    {
        await using var cluster = await StartAsync();
        var node = cluster.Nodes[0].Node;
        await node.Tenants.CreateAsync("busy");
        await UseAsync(node, ["busy"], i => $"k{i}", () => node.Describe().Balancing is { NeedsAttention: true });
        Assert.Contains(
            ClusterSummary.Of(node.Describe(), node.DescribeReadiness()).Problems, p => p.Command == "raftkv tenant alter busy --max-partitions 2");
        Assert.Single((await node.Tenants.DescribeAsync("busy")).Groups);
        await Wait.UntilAsync(() => node.Describe().Balancing is null);
    }

    [Fact]
    public async Task A_guard_that_a_rollback_brings_back_prevents_the_split()
    {
        await using var cluster = await StartAsync();
        var node = cluster.Nodes[0].Node;
        await node.Tenants.CreateAsync("busy");
        await node.Tenants.Open("busy").GuardAsync("job/", "runner");
        using var backup = new MemoryStream();
        await node.BackupAsync(backup);
        await node.Tenants.Open("busy").UnguardAsync("job/");
        await node.Tenants.AlterAsync("busy", settings => settings with { MaxPartitions = 2 });
        backup.Position = 0;
        await node.RestoreAsync(backup, new() { Tenants = ["busy"], Replace = true });

        await UseAsync(node, ["busy"], i => $"k{i}", After(seconds: 12));
        Assert.Single((await node.Tenants.DescribeAsync("busy")).Groups);
        Assert.Contains("a split could separate guarded keys", node.Describe().Balancing!.Wait, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_lower_maximum_ends_a_doubling_that_has_begun()
    {
        await using var cluster = await StartAsync();
        var (node, parts) = (cluster.Nodes[0].Node, cluster.Nodes[0].Node.Parts);
        await node.Tenants.CreateAsync("a", new() { Partitions = 16, MaxPartitions = 32 });
        var record = (await parts.Catalogue.FindTenantAsync("a", default))!;
        Assert.True(await parts.Tenants.Splits.TryRequestAsync(new("a", record, 32, ""), new CatalogueUpdate(), default));
        await node.Tenants.AlterAsync("a", settings => settings with { MaxPartitions = 0 });
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(10), default);
        Assert.InRange((await node.Tenants.DescribeAsync("a")).Settings.Partitions, 16, 18);
    }

    [Fact]
    public async Task A_maximum_of_partitions_has_the_conditions_of_a_split_and_a_client_can_set_it()
    {
        await using var cluster = await StartAsync();
        using var client = cluster.CreateClient();
        await client.Tenants.CreateAsync("a", new() { MaxPartitions = 4 });
        await client.Tenants.AlterAsync("a", settings => settings with { MaxKeys = 100 });
        Assert.Equal(new TenantSettings { MaxPartitions = 4, MaxKeys = 100 }, (await client.Tenants.DescribeAsync("a")).Settings);
        await Assert.ThrowsAsync<ArgumentException>(() => client.Tenants.AlterAsync("a", settings => settings with { MaxKeys = 3 }));
        await Assert.ThrowsAsync<ArgumentException>(() => client.Tenants.AlterAsync("default", settings => settings with { MaxPartitions = 2 }));
        await client.Tenants.AlterAsync("a", settings => settings with { MaxPartitions = 0 });
        Assert.Equal(0, (await client.Tenants.DescribeAsync("a")).Settings.MaxPartitions);
    }

    [Fact]
    public void The_console_is_not_green_without_a_recent_backup_or_with_two_nodes_or_a_wrong_clock()
    {
        var group = new GroupDescription(1, "n1", 1, 1, 1, ["n1"], []);
        var single = new ClusterDescription([new("n1", "a:1", true)], 1, [group]) { Backups = new() { AgeSeconds = 3_600 } };
        Assert.Empty(ProblemsOf(single));
        Assert.Empty(ProblemsOf(single with { Backups = new() { ArchiveAgeSeconds = 5 } }));
        Assert.Equal(["Set up an archive"], ProblemsOf(single with { Backups = new() }));
        Assert.Equal(["Set up an archive"], ProblemsOf(single with { Backups = new() { AgeSeconds = 3 * 86_400 } }));
        var pair = single with { Nodes = [.. single.Nodes, new("n2", "b:1", true, ClockAheadMs: -5_000)] };
        Assert.Equal(["Start a third node", "Set the clock of node n2"], ProblemsOf(pair));

        static IEnumerable<string> ProblemsOf(ClusterDescription cluster) =>
            ClusterSummary.Of(cluster, new("n1", true, null, [])).Problems.Select(problem => problem.Text.Split('.')[0]);
    }

    private static Task<RaftKv.Testing.TestCluster> StartAsync(Action<RaftKvOptions>? configure = null, int nodes = 3) =>
        PatientCluster.StartAsync(nodes, options =>
        {
            (options.Groups, options.Balancing) = (4, Small);
            configure?.Invoke(options);
        });

    /// <summary>Creates the tenants "free" and "pinned" in one group, and returns it.</summary>
    private static async Task<uint> CreateNeighboursAsync(RaftKvNode node)
    {
        await node.Tenants.CreateAsync("free");
        await node.Tenants.CreateAsync("pinned");
        var group = (await node.Tenants.DescribeAsync("free")).Groups[0];
        await node.Tenants.MoveAsync("pinned", 0, group);
        return group;
    }

    private static Task<PutResult[]> FillAsync(RaftKvNode node, params string[] tenants) =>
        Task.WhenAll(tenants.Select(name => node.Tenants.Open(name).PutAsync("large", new string('x', 200_000)).AsTask()));

    private static Func<bool> After(int seconds)
    {
        var began = Ambient.Time.GetTimestamp();
        return () => Ambient.Time.GetElapsedTime(began).TotalSeconds > seconds;
    }

    /// <summary>Writes about 400 keys a second to each tenant. Any failed request fails the test.</summary>
    private static async Task UseAsync(RaftKvNode node, string[] tenants, Func<int, string> keyOf, Func<bool> isDone)
    {
        var isLate = After(seconds: 60);
        for (var i = 0; !isDone(); i += 20)
        {
            Assert.False(isLate(), "the cluster has not reacted");
            await Task.WhenAll(
            [
                .. tenants.SelectMany(_ => Enumerable.Range(i, 20), (name, key) => node.Tenants.Open(name).PutAsync(keyOf(key % 500), "v").AsTask()),
                Wait.SimulatedAsync(TimeSpan.FromMilliseconds(50), default),
            ]);
        }
    }
}
