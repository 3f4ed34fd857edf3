using System.Collections.Concurrent;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Transport;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Node;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Joining, draining and removing nodes of a running cluster.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class MemberDirectoryTests
{
    [Fact]
    public async Task The_description_has_the_time_at_which_a_node_was_lost()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        await Wait.UntilAsync(() => Third() is { Alive: true, DisconnectedAt: null });
        await cluster[2].FirstReady;
        var before = Ambient.Time.GetUtcNow().AddMilliseconds(-1);
        await cluster.StopAsync(2);
        await Wait.UntilAsync(() => Third() is { Alive: false, DisconnectedAt: not null });
        Assert.InRange(Third().DisconnectedAt!.Value, before, Ambient.Time.GetUtcNow());
        await cluster.StartAsync(2);
        await Wait.UntilAsync(() => Third() is { Alive: true, DisconnectedAt: null });

        NodeDescription Third() => cluster[0].Describe().Nodes[2];
    }

    [Fact]
    public async Task A_joined_node_replaces_a_removed_one_and_serves_its_data()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        await cluster[0].DefaultTenant.PutAsync("before", "1");
        var joined = await cluster.JoinAsync("n4");
        await joined.FirstReady.WithPatience();
        Assert.Equal("1", (await joined.DefaultTenant.GetAsync("before"))?.Text);

        await joined.AwaitPeersAsync();
        var waits = new ConcurrentQueue<string>();
        await joined.Members.RemoveAsync("n2", new Progress<string>(waits.Enqueue));
        await Wait.UntilAsync(() => waits.Any(wait => wait.StartsWith("other nodes are taking over group", StringComparison.Ordinal)));
        Assert.StartsWith("this node was removed from the cluster;", await cluster[1].Failure.WithPatience());
        await cluster[0].AwaitMembersAsync(listed => listed.All(m => m is { Alive: true, Votes: 3 }));
        var members = await cluster[0].Members.ListAsync();
        Assert.Equal([("n1", 3), ("n3", 3), ("n4", 3)], members.Select(m => (m.Name, m.Votes)));
        Assert.All(members, m => Assert.Equal(PeerVersions.Program, m.Version));
        Assert.All(joined.Describe().Nodes, n => Assert.Equal(PeerVersions.Program, n.Version));

        // With n3 stopped, a majority needs n4.
        await cluster.StopAsync(2);
        await joined.DefaultTenant.PutAsync("after", "2");
        Assert.Equal("2", (await cluster[0].DefaultTenant.GetAsync("after"))?.Text);
    }

    [Fact]
    public async Task A_node_that_lost_its_disk_rejoins_as_a_new_member_under_its_old_name()
    {
        await using var cluster = new TestCluster(3, o => o.Groups = 16);
        await cluster.StartAllAsync();
        await cluster[0].DefaultTenant.PutAsync("k", "1");
        await cluster.StopAsync(2);
        Directory.Delete(cluster.DirectoryOf(2), recursive: true);
        await cluster[0].AwaitMembersAsync(members => !members[2].Alive);
        var back = await cluster.JoinAsync("n3");
        await back.FirstReady.WithPatience();
        // Ready means that the next node may be stopped.
        Assert.All(back.Runtime.Views, view => Assert.True(view.HasReplica && Majorities.Votes(back.Running.Number, view.Configuration)));
        await cluster.StopAsync(0);
        Assert.Equal("1", (await back.DefaultTenant.GetAsync("k"))?.Text);
        Assert.Equal(["n1", "n2", "n3"], (await cluster[1].Members.ListAsync()).Select(m => m.Name));
    }

    [Fact]
    public async Task A_node_is_unready_and_serves_for_its_drain_time_before_it_is_removed()
    {
        await using var cluster = new TestCluster(1);
        await cluster.StartAllAsync();
        var leaving = await cluster.JoinAsync("n2", o => o.DrainTime = TimeSpan.FromHours(1));
        await leaving.FirstReady.WithPatience();
        var waits = new ConcurrentQueue<string>();
        var removal = cluster[0].Members.RemoveAsync("n2", new Progress<string>(waits.Enqueue));
        await Wait.UntilAsync(() => waits.Contains("it is unready, and serves its clients until its drain time ends"));
        await Wait.UntilAsync(() => leaving.DescribeReadiness().Reason == "this node is being removed from the cluster");
        await leaving.DefaultTenant.PutAsync("k", "1");
        await cluster[0].Members.DrainAsync("n2", drain: false);
        await Assert.ThrowsAsync<MembershipException>(() => removal.WithPatience());
    }

    [Fact]
    public async Task A_node_below_the_feature_level_of_the_cluster_cannot_join()
    {
        await using var cluster = new TestCluster(1);
        await cluster.StartAllAsync();
        await cluster[0].FirstReady.WithPatience();
        cluster[0].Runtime.Versions.ClusterLevel = FeatureLevel.Current + 1;
        var refusal = await Assert.ThrowsAsync<RaftKvStartException>(() => cluster.JoinAsync("n2"));
        Assert.Contains(
            $"node n2 runs RaftKv {PeerVersions.Program}, which reads feature level {FeatureLevel.Current}; the cluster uses level "
            + $"{FeatureLevel.Current + 1}",
            refusal.Message,
            StringComparison.Ordinal);
        Assert.Single(await cluster[0].Members.ListAsync());
        cluster[0].Runtime.Versions.ClusterLevel = FeatureLevel.Current;
        await cluster.JoinAsync("n2");
        Assert.Equal(2, (await cluster[0].Members.ListAsync()).Count);
    }

    /// <summary>Peers cannot dial the wrong address. After the restart, the node announces the right one itself.</summary>
    [Fact]
    public async Task A_node_that_joined_with_a_wrong_address_serves_after_a_restart_with_the_right_one()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        await cluster[0].DefaultTenant.PutAsync("k", "1");
        var right = "";
        var lost = await cluster.JoinAsync("n4", o =>
        {
            right = o.Members[0].Address;
            (o.ListenAddress, o.Members) = (right, [new RaftKvMember("n4", $"127.0.0.1:{FreePorts.Take()}")]);
        });
        await lost.StopAsync();
        var found = await cluster.JoinAsync("n4", o => o.Members = [new RaftKvMember("n4", right)]);
        await found.FirstReady.WithPatience();
        Assert.Equal("1", (await found.DefaultTenant.GetAsync("k"))?.Text);
    }

    /// <summary>Peers do not dial a removed node, and they refuse its connections.</summary>
    [Fact]
    public async Task A_node_removed_while_it_was_down_stops_at_its_next_start()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        await cluster[0].DefaultTenant.PutAsync("k", "1");
        await (await cluster.JoinAsync("n4")).FirstReady.WithPatience();
        await cluster[0].AwaitPeersAsync();
        await cluster.StopAsync(2);
        await cluster[0].Members.RemoveAsync("n3");
        Assert.StartsWith("this node was removed from the cluster;", await (await cluster.StartAsync(2)).Failure.WithPatience());
    }

    [Fact]
    public async Task Invalid_changes_of_members_are_refused_with_a_reason_and_change_nothing()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        await cluster[0].DefaultTenant.PutAsync("k", "1");
        // A majority serves before the third node is connected, and a disconnected node could be replaced by a node of the same name.
        await cluster[0].AwaitPeersAsync();
        await RefusedAsync(
            "n2", o => o.DataDirectory += "-new", "the cluster has a running node n2: choose another name");
        await RefusedAsync("n4", o => o.ClusterName = "other", "this cluster has no name, not 'other' as expected");
        await RefusedAsync("n4", o => o.Groups = 7, "this cluster has 2 groups, not 7 as expected");
        Assert.Equal(
            "Each group needs 3 voters, and without n2 only 2 other nodes can vote: let another node join first. Nothing was changed.",
            (await Assert.ThrowsAsync<MembershipException>(() => cluster[0].Members.RemoveAsync("n2"))).Message);
        await Assert.ThrowsAsync<UnknownMemberException>(() => cluster[0].Members.DrainAsync("n9"));
        Assert.Equal([("n1", false), ("n2", false), ("n3", false)], (await cluster[0].Members.ListAsync()).Select(m => (m.Name, m.Draining)));

        async Task RefusedAsync(string name, Action<RaftKvOptions> configure, string reason)
        {
            var refused = await Assert.ThrowsAsync<RaftKvStartException>(() => cluster.JoinAsync(name, configure));
            Assert.EndsWith(reason, refused.Message, StringComparison.Ordinal);
        }
    }

    /// <summary>The meta group keeps three voters whatever the replication factor is, and the drain would never end.</summary>
    [Fact]
    public async Task With_one_replica_per_group_the_third_node_can_be_drained_only_after_another_has_joined()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        await cluster[0].Groups.SetReplicationFactorAsync(1);
        // Two data groups with one replica each, and the meta group with three.
        await cluster[0].AwaitMembersAsync(members => members.All(m => m.Alive) && members.Sum(m => m.Votes) == 5);
        Assert.Equal(
            "The meta group needs 3 voters, and without n2 only 2 other nodes can vote: let another node join first. Nothing was changed.",
            (await Assert.ThrowsAsync<MembershipException>(() => cluster[0].Members.DrainAsync("n2"))).Message);
        Assert.DoesNotContain(await cluster[0].Members.ListAsync(), m => m.Draining);

        var joined = await cluster.JoinAsync("n4");
        await joined.FirstReady.WithPatience();
        await joined.AwaitPeersAsync();
        await joined.Members.RemoveAsync("n2").WithPatience();
        Assert.Equal(["n1", "n3", "n4"], (await cluster[0].Members.ListAsync()).Select(m => m.Name));
    }

    [Fact]
    public async Task Each_node_reports_the_end_of_a_drain()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        await (await cluster.JoinAsync("n4")).FirstReady.WithPatience();
        await cluster[0].AwaitPeersAsync();
        await cluster[0].Members.DrainAsync("n2");
        for (var i = 0; i < 3; i++)
            await cluster[i].AwaitMembersAsync(members => members[1] is { Draining: true, Votes: 0, DrainObstacle: null });
    }

    /// <summary>Each group needs three voters, and a drained node cannot be one.</summary>
    [Fact]
    public async Task A_drained_node_cannot_replace_another_one()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        await (await cluster.JoinAsync("n4")).FirstReady.WithPatience();
        var members = cluster[0].Members;
        await cluster[0].AwaitPeersAsync();
        await members.DrainAsync("n4");
        // A second call has no further effect.
        await members.DrainAsync("n4");
        Assert.Equal(
            "Each group needs 3 voters, and without n3 only 2 other nodes can vote: let another node join first. Nothing was changed.",
            (await Assert.ThrowsAsync<MembershipException>(() => members.DrainAsync("n3"))).Message);
        Assert.Equal(["n4"], (await members.ListAsync()).Where(m => m.Draining).Select(m => m.Name));
        await members.DrainAsync("n4", drain: false);
        await members.DrainAsync("n3");
        Assert.Equal(["n3"], (await members.ListAsync()).Where(m => m.Draining).Select(m => m.Name));
        // The founding, the new node, and three changes.
        var catalogue = new Tenant(cluster[0].Runtime, new FixedRoute(PartitionRoute.Catalogue), CommandLimits.Default, Patience);
        Assert.Equal(5UL, MembersRecord.Read((await catalogue.GetAsync(CatalogueKeys.Members))!.Value.Value.Span).Version);
    }

    [Theory]
    [InlineData(0, 1, 1, "Each group needs 1 voter, and without n2 no other node can vote")]
    [InlineData(1, 1, 2, "The meta group needs 2 voters, and without n2 only 1 other node can vote")]
    [InlineData(4, 5, 5, "Each group needs 5 voters, and without n2 only 4 other nodes can vote")]
    [InlineData(1, 1, 1, null)]
    [InlineData(3, 1, 5, null)]
    public void The_refusal_of_a_drain_says_which_groups_lack_voters(int left, int inEach, int inMeta, string? reason) =>
        Assert.Equal(
            reason is null ? null : reason + ": let another node join first. Nothing was changed.",
            MemberDirectory.RefusalOf("n2", left, inEach, inMeta));
}
