using Microsoft.Extensions.Diagnostics.HealthChecks;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Raft;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>In a cluster of two, one node votes in all groups, and the other one keeps a copy of each as a learner.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class TwoNodeTests
{
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task The_learner_has_all_groups_and_can_be_recovered(int founders)
    {
        await using var cluster = new TestCluster(founders, o => o.Groups = 2 * ReplicaPlanner.MaxMovingGroups);
        await cluster.StartAllAsync();
        var shop = await cluster[0].Tenants.CreateAsync("shop", new TenantSettings { Partitions = 4 });
        await shop.PutAsync("early", "1");
        var second = founders == 2 ? cluster[1] : await cluster.JoinAsync("n2");
        await cluster[0].Groups.AddAsync();
        await AwaitRolesAsync(cluster[0], second);
        await shop.PutAsync("late", "2");
        await PassAsync(5);
        await cluster.StopAsync(0);
        await second.StopAsync();

        Assert.Empty(await SurvivorRecovery.Open(second.Options.DataDirectory).RunAsync(acceptsLoss: false).WithPatience());
        await using var survivor = await RaftKvNode.StartAsync(second.Options);
        await survivor.FirstReady.WithPatience();
        var kept = survivor.Tenants.Open("shop");
        Assert.Equal(("1", "2"), ((await kept.GetAsync("early"))?.Text, (await kept.GetAsync("late"))?.Text));
    }

    [Fact]
    public async Task The_voter_restarts_and_serves_without_the_learner_and_an_empty_node_gets_a_new_copy()
    {
        await using var cluster = await StartAsync();
        await cluster.StopAsync(1);
        Directory.Delete(cluster.DirectoryOf(1), recursive: true);
        await cluster.StopAsync(0);
        await (await cluster.StartAsync(0)).FirstReady.WithPatience();
        await cluster[0].DefaultTenant.PutAsync("k", "2");

        var empty = await cluster.JoinAsync("n2");
        await AwaitRolesAsync(cluster[0], empty);
        await empty.AwaitAppliedAsync("k", "2");
    }

    [Fact]
    public async Task A_restarted_learner_keeps_its_copy_while_the_voter_is_away()
    {
        await using var cluster = await StartAsync();
        await cluster.StopAsync(0);
        await cluster.StopAsync(1);
        await cluster.StartAsync(1);
        await PassAsync(30);
        Assert.False(cluster[1].IsReady);
        await cluster[1].AwaitAppliedAsync("k", "1");
        await cluster.StartAsync(0);
        await cluster[1].FirstReady.WithPatience();
        await cluster[1].DefaultTenant.PutAsync("k", "2");
    }

    [Fact]
    public async Task A_lost_learner_stays_a_member_until_another_node_has_the_copy()
    {
        await using var cluster = await StartAsync(o => o.ReplaceLostNodesAfter = TimeSpan.FromSeconds(20));
        await cluster.StopAsync(1);
        await PassAsync(30);
        var health = ReplicasHealthCheck.Check(cluster[0].Describe(), cluster[0].Runtime.Groups);
        Assert.EndsWith("no connection to the spare copy on n2", health.Description, StringComparison.Ordinal);
        await cluster[0].Members.RemoveAbsentAsync(new Absence(2), default);
        Assert.Equal(2, (await cluster[0].Members.ListAsync()).Count);
        Assert.All(cluster[0].Runtime.Groups.Groups, g => Assert.Equal(2UL, g.Learner));

        var third = await cluster.JoinAsync("n3");
        await Wait.UntilAsync(() => cluster[0].Runtime.Groups.Groups.All(g => g.Learner == 3));
        await third.AwaitAppliedAsync("k", "1");
        await cluster[0].Members.RemoveAbsentAsync(new Absence(2), default);
        await AwaitRolesAsync(cluster[0], third);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public async Task A_drained_node_keeps_its_copy_until_it_is_removed(int leaving)
    {
        await using var cluster = await StartAsync();
        var (drained, other) = (cluster[leaving], cluster[1 - leaving]);
        await other.Members.DrainAsync(drained.Name);
        await AwaitRolesAsync(other, drained);
        await other.DefaultTenant.PutAsync("k", "2");
        await drained.AwaitAppliedAsync("k", "2");

        await other.Members.RemoveAsync(drained.Name).WithPatience();
        await Wait.UntilAsync(() => other.Runtime.Views.All(v => ReplicaPlacement.IsHeldBy(v.Configuration, [other.Running.Number])));
        Assert.Equal("2", (await other.DefaultTenant.GetAsync("k"))?.Text);
    }

    [Fact]
    public async Task The_removal_of_a_learner_waits_until_its_successor_has_all_groups()
    {
        await using var cluster = await StartAsync(o => (o.Groups, o.DrainTime) = (4 * ReplicaPlanner.MaxMovingGroups, TimeSpan.Zero));
        await cluster[0].Members.DrainAsync("n2");
        await cluster.JoinAsync("n3");
        await Wait.UntilAsync(() => cluster[0].Runtime.IsConnected(3));
        await cluster[0].Members.RemoveAsync("n2").WithPatience();
        // The node's own list of groups can be older than the catalogue.
        await cluster[0].Members.Records.ChangeAsync(
            (record, map) =>
            {
                Assert.All(map.Groups, g => Assert.Equal(3UL, g.Learner));
                return Task.FromResult(record);
            },
            default);
    }

    [Fact]
    public async Task The_removal_of_a_learner_waits_for_a_successor_that_is_disconnected()
    {
        await using var cluster = await StartAsync(o => o.DrainTime = TimeSpan.Zero);
        await cluster[0].Members.Records.ChangeAsync(r => r with { Members = [.. r.Members, new MemberRecord(3, "n3", "127.0.0.1:1")] }, default);
        var refusal = await Assert.ThrowsAsync<UnavailableException>(() => cluster[0].Members.RemoveAsync("n2"));
        Assert.Contains("its spare copies wait for n3, which cannot be reached", refusal.Message, StringComparison.Ordinal);
        Assert.All(cluster[0].Runtime.Groups.Groups, g => Assert.Equal(2UL, g.Learner));
    }

    [Fact]
    public async Task The_health_check_is_degraded_until_the_first_spare_copy_is_complete()
    {
        await using var cluster = new TestCluster(1);
        await cluster.StartAllAsync();
        await cluster[0].Groups.SetReplicationFactorAsync(3);
        await cluster[0].Members.Records.ChangeAsync(r => r with { Members = [.. r.Members, new MemberRecord(2, "away", "127.0.0.1:1")] }, default);
        await PassAsync(5);
        var check = new ReplicasHealthCheck(cluster[0]);
        Assert.EndsWith("the spare copy is not complete", (await check.CheckHealthAsync(new())).Description, StringComparison.Ordinal);

        await cluster.JoinAsync("n2");
        await Wait.UntilAsync(async () => (await check.CheckHealthAsync(new())).Status == HealthStatus.Healthy);
    }

    [Fact]
    public async Task A_third_node_changes_nothing_until_it_is_connected()
    {
        await using var cluster = await StartAsync();
        await cluster[0].Members.Records.ChangeAsync(r => r with { Members = [.. r.Members, new MemberRecord(3, "n3", "127.0.0.1:1")] }, default);
        await PassAsync(10);
        Assert.All(cluster[0].Runtime.Groups.Groups, g => Assert.Equal((1UL, 2UL), (Assert.Single(g.Replicas), g.Learner)));

        await (await cluster.JoinAsync("n3")).FirstReady.WithPatience();
        await Wait.UntilAsync(() => cluster[1].Runtime.Views.All(v => ReplicaPlacement.IsHeldBy(v.Configuration, [1, 2, 4])));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public async Task Two_members_that_remain_of_three_get_the_same_roles(int factor)
    {
        await using var cluster = new TestCluster(3, o => (o.Groups, o.ReplicationFactor) = (3, factor));
        await cluster.StartAllAsync();
        await cluster.StopAsync(2);
        await PassAsync(5);
        // The entry of a give-up. That command needs a group that depends on the node.
        await cluster[0].Members.Records.ChangeAsync(r => r.Without(r.Find("n3")!), default);
        await cluster[0].Groups.SetReplicationFactorAsync(3);
        await Wait.UntilAsync(() => cluster[0].Runtime.Meta.Configuration is { IsJoint: false, Voters.Count: 1 });
        var voter = ReplicaId.NodeOf(cluster[0].Runtime.Meta.Configuration.Voters[0]);
        await Wait.UntilAsync(() => cluster[0].Runtime.Views.Count(v => ReplicaPlacement.IsHeldBy(v.Configuration, [voter], 3 - voter))
            == (factor == 1 ? 3 : 4));
    }

    [Fact]
    public async Task Both_nodes_vote_in_all_groups_while_the_cluster_can_return_to_an_earlier_version()
    {
        await using var cluster = new TestCluster(2, o => (o.FoundingLevel, o.ManualUpgrade) = (5, true));
        await cluster.StartAllAsync();
        await PassAsync(30);
        Assert.All(cluster[1].Runtime.Views, v => Assert.True(ReplicaPlacement.IsHeldBy(v.Configuration, [1, 2])));
        await cluster[0].Members.UpgradeAsync();
        await AwaitRolesAsync(cluster[0], cluster[1]);
    }

    [Fact]
    public async Task A_replication_factor_of_one_has_no_spare_copies_and_a_higher_one_brings_them_back()
    {
        await using var cluster = await StartAsync();
        await cluster[0].Groups.SetReplicationFactorAsync(1);
        await Wait.UntilAsync(() => cluster.Nodes.All(n => n!.Runtime.Groups.Groups.All(g => g is { Learner: 0, Former: [] })
            && n.Runtime.Views.Count(v => v.HasReplica && v.Group != NodeConfiguration.MetaGroup) == 1));
        await cluster[0].Groups.SetReplicationFactorAsync(3);
        await AwaitRolesAsync(cluster[0], cluster[1]);
        await cluster[1].AwaitAppliedAsync("k", "1");
    }

    private static async Task<TestCluster> StartAsync(Action<RaftKvOptions>? configure = null)
    {
        var cluster = new TestCluster(2, configure);
        await cluster.StartAllAsync();
        await AwaitRolesAsync(cluster[0], cluster[1]);
        await cluster[0].DefaultTenant.PutAsync("k", "1");
        await cluster[1].AwaitAppliedAsync("k", "1");
        return cluster;
    }

    /// <summary>Waits until both nodes hold all groups in their roles, also the meta group.</summary>
    private static Task AwaitRolesAsync(RaftKvNode voter, RaftKvNode learner) => Wait.UntilAsync(() => new[] { voter, learner }.All(node =>
        node.Runtime.Groups.Groups.All(g => g.Learner == learner.Running.Number)
        && node.Runtime.Views.All(v => v.HasReplica && ReplicaPlacement.IsHeldBy(v.Configuration, [voter.Running.Number], learner.Running.Number))));

    private static Task PassAsync(int seconds) => Wait.SimulatedAsync(TimeSpan.FromSeconds(seconds), default);
}
