using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Adding, changing and removing data groups of a running cluster through <see cref="GroupCatalogue"/>.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class GroupCatalogueTests
{
    [Fact]
    public async Task A_group_is_added_serves_on_every_node_and_is_removed()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        Assert.Equal([(1U, 1), (2U, 1)], (await cluster[0].Groups.ListAsync()).Select(g => (g.Id, g.Weight)));
        Assert.Equal(3U, await cluster[0].Groups.AddAsync(weight: 100));
        var added = await cluster[1].Groups.DescribeAsync(3);
        Assert.Equal((100, "n1 n2 n3", 0), (added.Weight, string.Join(' ', added.Voters), added.Partitions));

        // The new group has most of the weight and gets most partitions of a new tenant.
        var tenant = await cluster[2].Tenants.CreateAsync("orders", new() { Partitions = 8 });
        for (var i = 0; i < 20; i++)
            await tenant.PutAsync($"k{i}", "1");
        var held = (await cluster[0].Groups.DescribeAsync(3)).Partitions!.Value;
        Assert.InRange(held, 5, 8);
        Assert.Equal(held, (await cluster[0].Groups.PlanRemovalAsync(3)).Count);

        // The removal first moves the partitions to other groups. A node that is down learns of the change when it restarts.
        await cluster.StopAsync(2);
        await cluster[0].Groups.RemoveAsync(3);
        tenant = cluster[0].Tenants.Open("orders");
        for (var i = 0; i < 20; i++)
            Assert.Equal("1", (await tenant.GetAsync($"k{i}"))?.Text);
        Assert.Equal(4U, await cluster[1].Groups.AddAsync());
        var back = await cluster.StartAsync(2);
        await back.FirstReady;
        Assert.Equal([1U, 2U, 4U], back.Describe().Groups.Select(g => g.Id));
        Assert.Equal([1U, 2U, 4U], (await back.Groups.ListAsync()).Select(g => g.Id));
    }

    [Fact]
    public async Task A_first_transaction_succeeds_with_routes_that_name_a_removed_group()
    {
        await using var cluster = new TestCluster(1);
        var node = await cluster.StartAsync(0);
        await node.FirstReady;
        var group = await node.Groups.AddAsync(weight: 2);
        var tenant = await node.Tenants.CreateAsync("orders", new() { Partitions = 8 });
        Assert.InRange((await node.Groups.DescribeAsync(group)).Partitions!.Value, 1, 7);
        await tenant.PutAsync("k0", "old");
        await node.Groups.RemoveAsync(group);
        await tenant.TransactAsync(tx =>
        {
            for (var i = 0; i < 100; i++)
                tx.Put($"k{i}", "new");
            return Task.CompletedTask;
        });
        Assert.Equal("new", (await tenant.GetAsync("k0"))?.Text);
    }

    [Fact]
    public async Task A_fourth_node_gets_its_share_of_the_replicas_and_replaces_a_lost_node()
    {
        await using var cluster = new TestCluster(3, o => (o.Groups, o.ReplaceLostNodesAfter) = (8, TimeSpan.FromSeconds(1)));
        await cluster.StartAllAsync();
        var tenant = cluster[0].DefaultTenant;
        for (var i = 0; i < 100; i++)
            await tenant.PutAsync($"k{i}", $"{i}");
        var joined = await cluster.JoinAsync("n4");
        await AwaitAsync(joined, groups => Loads(groups).SequenceEqual([("n1", 6), ("n2", 6), ("n3", 6), ("n4", 6)]));
        foreach (var node in (RaftKvNode[])[cluster[0], cluster[1], cluster[2], joined])
            Assert.Equal("99", (await node.DefaultTenant.GetAsync("k99"))?.Text);
        Assert.Equal(6, joined.Describe().Groups.Count(g => !g.IsElsewhere));

        await cluster.StopAsync(1);
        await AwaitAsync(joined, groups => Loads(groups).SequenceEqual([("n1", 8), ("n3", 8), ("n4", 8)]));
        Assert.Equal("99", (await joined.DefaultTenant.GetAsync("k99"))?.Text);
        var back = await cluster.StartAsync(1);
        await AwaitAsync(joined, groups => Loads(groups).SequenceEqual([("n1", 6), ("n2", 6), ("n3", 6), ("n4", 6)]));
        Assert.Equal("99", (await back.DefaultTenant.GetAsync("k99"))?.Text);

        static IEnumerable<(string, int)> Loads(IReadOnlyList<GroupSummary> groups) =>
            groups.SelectMany(g => g.Voters).GroupBy(v => v).Select(v => (v.Key, v.Count())).Order();
    }

    [Fact]
    public async Task A_leadership_is_transferred_to_the_named_node_while_requests_continue()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        await cluster[0].FirstReady;
        foreach (var name in (string[])["n3", "n1", "n2"])
        {
            await cluster[0].Groups.TransferLeadershipAsync(1, name);
            for (var i = 0; (await cluster[2].Groups.ListAsync())[0].Leader != name; i++, await Wait.PauseAsync())
                await cluster[i % 3].DefaultTenant.PutAsync("k", $"{i}");
        }

        await cluster[0].Groups.TransferLeadershipAsync(1, null);
        Assert.Null((await cluster[0].Groups.ListAsync())[0].PreferredLeader);
    }

    /// <summary>Waits until no group is moving and a condition holds.</summary>
    private static Task AwaitAsync(RaftKvNode node, Func<IReadOnlyList<GroupSummary>, bool> condition) =>
        Wait.UntilAsync(async () => await node.Groups.ListAsync() is var groups && !groups.Any(g => g.IsMoving) && condition(groups));

    [Fact]
    public async Task Invalid_changes_of_groups_are_refused_with_a_reason_and_change_nothing()
    {
        await using var cluster = new TestCluster(1);
        var groups = (await cluster.StartAsync(0)).Groups;
        async Task RefusedAsync<T>(Func<Task> change, string reason)
            where T : Exception => Assert.StartsWith(reason, (await Assert.ThrowsAsync<T>(change)).Message, StringComparison.Ordinal);
        await RefusedAsync<GroupChangeException>(() => groups.RemoveAsync(0), "Group 0 is the meta group and cannot be removed.");
        await RefusedAsync<GroupChangeException>(() => groups.RemoveAsync(1), "Group 1 holds the default tenant's keys and cannot be removed");
        await RefusedAsync<UnknownGroupException>(() => groups.RemoveAsync(9), "There is no data group 9 in the cluster.");
        await RefusedAsync<UnknownMemberException>(() => groups.TransferLeadershipAsync(2, "n9"), "There is no node n9 in the cluster.");
        await RefusedAsync<ArgumentOutOfRangeException>(() => groups.AddAsync(DataGroup.MaxWeight + 1), "A group's weight is 0 to 100, not 101.");
        await groups.SetWeightAsync(1, 0);
        await RefusedAsync<GroupChangeException>(
            () => groups.SetWeightAsync(2, 0),
            "This change of the groups is not possible: the weights of all groups together are 0; they must be 1 to 8192. Nothing was changed.");
        Assert.Equal([(1U, 0), (2U, 1)], (await groups.ListAsync()).Select(g => (g.Id, g.Weight)));
    }

    [Fact]
    public async Task Concurrent_additions_create_separate_groups()
    {
        await using var cluster = new TestCluster(1);
        var groups = (await cluster.StartAsync(0)).Groups;
        Assert.Equal([3U, 4U, 5U], (await Task.WhenAll(groups.AddAsync(), groups.AddAsync(0), groups.AddAsync(2))).Order());
        Assert.Equal(5, (await groups.ListAsync()).Sum(g => g.Weight));
    }
}
