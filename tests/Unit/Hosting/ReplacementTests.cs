using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Members that groups cannot do without leave the cluster only when an operator gives them up.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class ReplacementTests
{
    [Fact]
    public async Task Two_voters_of_a_group_are_neither_replaced_nor_removed_until_they_are_given_up()
    {
        await using var cluster = new TestCluster(5, o => o.Groups = 1);
        await cluster.StartAllAsync();
        await cluster[0].DefaultTenant.PutAsync("k", "1");
        await Wait.UntilAsync(() => cluster.Nodes.All(n => n!.Runtime.Groups.Groups is [{ Replicas.Count: 3, Former.Count: 0 }]));
        var voters = cluster[0].Runtime.Groups.Groups[0].Replicas.Select(number => (int)number - 1).ToArray();
        var (survivor, lost) = (cluster[voters[0]], voters[1..]);
        var names = lost.Select(i => cluster[i].Name).ToArray();
        var reason = $"group 1 has no majority without the data of {names[0]}, {names[1]}";
        await survivor.AwaitPeersAsync();
        await Assert.ThrowsAsync<MembershipException>(() => survivor.Members.GiveUpAsync(names[0]));

        await StopAsync(lost);
        foreach (var name in names)
            Assert.Contains(reason, (await Assert.ThrowsAsync<RaftKvStartException>(() => JoinEmptyAsync(name))).Message, StringComparison.Ordinal);
        await cluster.StartAsync(lost[0]);
        await survivor.AwaitMembersAsync(members => members[lost[0]].Alive);
        Assert.Equal("1", (await survivor.DefaultTenant.GetAsync("k"))?.Text);
        await Assert.ThrowsAsync<MembershipException>(() => survivor.Members.GiveUpAsync(names[1]));

        await StopAsync(lost[0]);
        await survivor.Members.DrainAsync(names[0]);
        // Only the removal reads the option after the start.
        survivor.Options.RequestTimeout = TimeSpan.FromMilliseconds(100);
        var blocked = await Assert.ThrowsAsync<UnavailableException>(() => survivor.Members.RemoveAsync(names[0]).WithPatience());
        Assert.Contains(reason, blocked.Message, StringComparison.Ordinal);
        Assert.StartsWith(reason, (await survivor.Members.ListAsync())[lost[0]].DrainObstacle, StringComparison.Ordinal);
        await Wait.UntilAsync(() => !survivor.IsReady);

        foreach (var name in names)
            await survivor.Members.GiveUpAsync(name);
        await (await JoinEmptyAsync(names[0])).FirstReady.WithPatience();
        await Wait.UntilAsync(() => survivor.IsReady);
        await survivor.Groups.AddAsync();
        Assert.Equal([0, 1], (await survivor.Groups.ListAsync()).Select(g => g.Weight));

        Task<RaftKvNode> JoinEmptyAsync(string name) => cluster.JoinAsync(name, o => o.DataDirectory += "-empty");

        async Task StopAsync(params int[] nodes)
        {
            foreach (var i in nodes)
                await cluster.StopAsync(i);
            foreach (var node in new[] { cluster[0], survivor })
                await node.AwaitMembersAsync(members => members.Count(m => m.Alive) == 3);
        }
    }

    [Fact]
    public async Task A_group_that_is_given_up_gets_no_new_partitions()
    {
        await using var cluster = new TestCluster(3, o => (o.Groups, o.ReplicationFactor) = (3, 1));
        await cluster.StartAllAsync();
        await cluster.AwaitSingleReplicasAsync();
        var lost = cluster[0].Runtime.Groups.Groups.Single(g => g.IsOn(3)).Number;
        await cluster[0].Tenants.CreateAsync("old", new TenantSettings { Partitions = 16 });
        await cluster.StopAsync(2);
        await cluster[0].AwaitMembersAsync(members => members is [_, { Alive: true }, { Alive: false }]);
        await cluster[0].Members.GiveUpAsync("n3");
        await cluster[1].Tenants.CreateAsync("new", new TenantSettings { Partitions = 16 });
        Assert.DoesNotContain(await cluster[1].Tenants.Parts.Descriptions.ListPartitionsAsync("new", default), p => p.Group == lost);
        await Assert.ThrowsAsync<GroupChangeException>(() => cluster[1].Groups.SetWeightAsync(lost, 1));
    }

    [Fact]
    public async Task The_latest_former_member_and_the_highest_number_are_remembered_after_many_have_left()
    {
        await using var cluster = new TestCluster(1);
        await cluster.StartAllAsync();
        var left = Enumerable.Range(2, 120).Reverse().Select(n => new MemberRecord((ulong)n, $"n{n}", "127.0.0.1:1"));
        var members = (await cluster[0].Members.Records.ChangeAsync(record => record with { Left = [.. left] }, default)).ToMembership();
        Assert.Equal((100, "n2", 121UL), (members.FormerMembers.Count, members.PastNameOf(2), members.HighestNumber));
    }

    /// <summary>A plan that has changed twice names nodes that never got the data.</summary>
    [Fact]
    public async Task A_moving_group_must_answer_before_one_of_its_nodes_is_replaced()
    {
        await using var cluster = new TestCluster(3, o => (o.Groups, o.ReplicationFactor) = (3, 1));
        await cluster.StartAllAsync();
        await cluster.AwaitSingleReplicasAsync();
        await cluster.StopAsync(2);
        await cluster[0].AwaitMembersAsync(members => members is [_, { Alive: true }, { Alive: false }]);
        var (runtime, map) = (cluster[0].Runtime, cluster[0].Runtime.Groups);
        var moving = map.With([.. map.Groups.Select(g => g with { Former = [1, 2, 3] })]);
        var dependent = await new Majorities(runtime, cluster[0].Options).FindDependentAsync(3, moving, runtime.Members, default);
        Assert.Equal(map.Groups.Single(g => g.IsOn(3)).Number, Assert.Single(dependent).Number);
    }

    [Fact]
    public async Task A_removal_is_decided_again_if_the_groups_change_before_its_entry()
    {
        await using var cluster = new TestCluster(1);
        await cluster.StartAllAsync();
        await cluster.JoinAsync("n2");
        var result = await cluster[0].Members.Records.ChangeAsync(
            async (record, map) =>
            {
                if (map.ReplicationFactor == 5)
                    return record;
                await cluster[0].Groups.SetReplicationFactorAsync(5);
                return record.Without(record.Find("n2")!);
            },
            default);
        Assert.NotNull(result.Find("n2"));
    }
}
