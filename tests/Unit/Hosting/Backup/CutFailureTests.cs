using RaftKv.Consensus.Groups;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;
using MemoryCluster = RaftKv.Testing.TestCluster;

namespace RaftKv.Tests.Unit.Hosting.Backup;

/// <summary>Cuts while nodes stop, groups change and partitions move.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class CutFailureTests
{
    private const int Keys = 200;

    /// <summary>The leaders let commands go on after a while, so the write lies between the cut of its group and its resumption.</summary>
    [Fact]
    public async Task A_cut_whose_coordinator_was_too_slow_is_repeated()
    {
        await using var cluster = await MemoryCluster.StartAsync(1, o => o.Groups = 2);
        var node = new InterposedCutNode(cluster.Nodes[0].Node, () => cluster.Tenant.PutAsync("late", "1").AsTask());
        await using var cut = await node.CreateCuts().OpenAsync(CancellationToken.None);
        Assert.Equal(["late"], (await cut.ReadAsync("default")).Keys);
        // On a busy machine, further attempts can be too slow.
        Assert.NotEqual(0, node.FailedAttempts);
        Assert.Equal((node.FailedAttempts + 1) * 3, node.Cuts);
    }

    [Fact]
    public async Task A_cut_succeeds_on_a_slow_disk_and_names_one_that_is_too_slow()
    {
        await using var cluster = await MemoryCluster.StartAsync(1);
        var node = cluster.Nodes[0].Node;
        await cluster.Tenant.PutAsync("color", "blue");
        // The first cut waits until the new cluster has its feature level.
        await (await node.Cuts.OpenAsync(CancellationToken.None)).DisposeAsync();
        await using var cut = await new SlowCutNode(node, TimeSpan.FromSeconds(0.6)).CreateCuts().OpenAsync(CancellationToken.None);
        Assert.Equal([new("color", "blue")], await cut.ReadAsync("default"));
        var refusal = await Assert.ThrowsAsync<CutException>(() =>
            new SlowCutNode(node, TimeSpan.FromSeconds(4)).CreateCuts().OpenAsync(CancellationToken.None));
        Assert.EndsWith("the disk of a node is too slow.", refusal.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public async Task A_cut_is_repeated_without_a_group_that_was_removed_meanwhile(int earlierReads)
    {
        await using var cluster = await MemoryCluster.StartAsync(1, o => o.Groups = 1);
        var node = cluster.Nodes[0].Node;
        await cluster.Tenant.PutAsync("color", "blue");
        var added = await node.Groups.AddAsync(weight: 1);
        // A cut reads each group before it begins and after all groups have continued.
        var interposed = new InterposedCutNode(node, () => Task.CompletedTask)
        {
            BeforeRead = group => group == added && earlierReads-- == 0 ? RemoveAsync() : Task.CompletedTask,
        };
        await using var cut = await interposed.CreateCuts().OpenAsync(CancellationToken.None);
        Assert.Equal([new("color", "blue")], await cut.ReadAsync("default"));
        Assert.Null(node.Runtime.Groups.Find(added));

        async Task RemoveAsync()
        {
            await node.Groups.RemoveAsync(added);
            await Wait.UntilAsync(() => node.Runtime.Groups.Find(added) is null);
        }
    }

    [Fact]
    public async Task A_leader_can_die_during_a_cut()
    {
        await using var cluster = await MemoryCluster.StartAsync(3);
        await cluster.Tenant.PutAsync("color", "blue");
        var leader = cluster.Leader;
        var other = cluster.Nodes.First(n => n != leader);
        var node = new InterposedCutNode(other.Node, leader.KillAsync);
        await using var cut = await node.CreateCuts().OpenAsync(CancellationToken.None);
        await other.Tenant.PutAsync("color", "red");
        Assert.Equal([new("color", "blue")], await cut.ReadAsync("default"));
    }

    [Fact]
    public async Task A_group_without_a_leader_is_named()
    {
        await using var cluster = await MemoryCluster.StartAsync(3);
        // The first cut waits until the new cluster has its feature level.
        await (await cluster.Nodes[0].Node.Cuts.OpenAsync(CancellationToken.None)).DisposeAsync();
        await cluster.Nodes[1].KillAsync();
        await cluster.Nodes[2].KillAsync();
        var refusal = await Assert.ThrowsAsync<CutException>(() => cluster.Nodes[0].Node.Cuts.OpenAsync(CancellationToken.None));
        Assert.Matches("^Group [012] does not answer, so no consistent backup is possible: .*leader", refusal.Message);
    }

    [Fact]
    public async Task A_cut_is_repeated_while_the_map_lists_a_group_that_the_shards_do_not_know()
    {
        await using var cluster = await MemoryCluster.StartAsync(1, o => o.Groups = 2);
        var node = cluster.Nodes[0].Node;
        await node.DefaultTenant.PutAsync("color", "blue");
        var looks = 0;
        var cuts = new ClusterCuts(
            node.Runtime, node.Running.Number, () => ++looks <= 2 ? GroupMap.CreateFirst(3, 1) : node.Runtime.Groups,
            node.DefaultTenant.Client.Level);
        await using var cut = await cuts.OpenAsync(CancellationToken.None);
        Assert.Equal([new("color", "blue")], await cut.ReadAsync("default"));
    }

    [Fact]
    public async Task Cuts_are_complete_while_partitions_are_divided_and_move_to_other_groups()
    {
        await using var cluster = await MemoryCluster.StartAsync(1, o => o.Groups = 2);
        var node = cluster.Nodes[0].Node;
        var tenant = await node.Tenants.CreateAsync("orders");
        for (var i = 0; i < Keys; i++)
            await tenant.PutAsync($"key-{i:D3}", "1");
        var changes = Task.Run(async () =>
        {
            await node.Tenants.AlterAsync("orders", s => s with { Partitions = 6 });
            await Wait.UntilAsync(async () => (await node.Tenants.DescribeAsync("orders")).Groups.Count >= 6);
            var added = await node.Groups.AddAsync(weight: 100);
            await Wait.UntilAsync(async () => (await node.Groups.DescribeAsync(added)).Partitions > 0);
            await node.Groups.RemoveAsync(added);
        });
        var cuts = 0;
        for (var isLast = false; !isLast; cuts++)
        {
            isLast = changes.IsCompleted;
            await using var cut = await node.Cuts.OpenAsync(CancellationToken.None);
            Assert.Equal(Keys, (await cut.ReadAsync("orders", pageBytes: 10_000)).Count);
        }

        await changes;
        Assert.True(cuts > 1);
    }

    /// <summary>Each group has one replica, so each node must read groups of the others.</summary>
    [Fact]
    public async Task A_node_reads_groups_of_which_it_has_no_replica()
    {
        await using var cluster = new TestCluster(3, o => (o.Groups, o.ReplicationFactor) = (4, 1));
        await cluster.StartAllAsync();
        var tenant = await cluster[0].Tenants.CreateAsync("orders", new TenantSettings { Partitions = 8 });
        for (var i = 0; i < Keys; i++)
            await tenant.PutAsync($"key-{i:D3}", "1");
        await cluster.AwaitSingleReplicasAsync();
        foreach (var node in cluster.Nodes)
        {
            await using var cut = await node!.Cuts.OpenAsync(CancellationToken.None);
            await tenant.DeleteAsync("key-007");
            Assert.Equal(Keys, (await cut.ReadAsync("orders")).Count);
            await tenant.PutAsync("key-007", "1");
        }
    }

    [Fact]
    public async Task Two_cuts_can_be_open_at_the_same_time()
    {
        await using var cluster = await MemoryCluster.StartAsync(3);
        await cluster.Tenant.PutAsync("x", "1");
        var opened = await Task.WhenAll(cluster.Nodes.Take(2).Select(n => n.Node.Cuts.OpenAsync(CancellationToken.None)));
        await cluster.Tenant.PutAsync("x", "2");
        await opened[0].DisposeAsync();
        Assert.Equal([new("x", "1")], await opened[1].ReadAsync("default"));
        await opened[1].DisposeAsync();
        await Assert.ThrowsAsync<ObjectDisposedException>(() => opened[1].ReadAsync("default"));
    }
}
