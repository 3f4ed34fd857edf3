using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Node;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>The cluster removes a member that has been away for a day. The tests write most of that day into the catalogue.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class AbsentMemberTests
{
    private static readonly TimeSpan Day = AbsentMemberKeeper.RemovalTime;

    [Fact]
    public async Task A_member_is_removed_after_a_day_in_which_the_cluster_ran_and_joins_again_with_its_old_directory()
    {
        await using var cluster = new TestCluster(4);
        await cluster.StartAllAsync();
        await cluster[0].DefaultTenant.PutAsync("k", "1");
        await cluster.StopAsync(3);
        await RestartWithAbsenceAsync(cluster, 4, Day - TimeSpan.FromSeconds(100));
        await PassAsync(70);
        Assert.DoesNotContain(cluster[0].Runtime.Groups.Groups, g => g.IsOn(4));
        await RestartAsync(cluster, offSeconds: 1_800);
        await PassAsync(30);
        Assert.Equal(4, (await cluster[0].Members.ListAsync()).Count);

        await PassAsync(40);
        Assert.Equal(["n1", "n2", "n3"], (await cluster[0].Members.ListAsync()).Select(m => m.Name));
        var entry = Assert.Single((await cluster[0].Parts.Audit.ListAsync(null, "removeNode", 10, default)).Entries);
        Assert.Equal(("cluster", "n4: unreachable for 24 h"), (entry.Who, entry.Detail));
        Assert.Empty((await cluster[0].Members.Records.ReadAbsencesAsync(default)).Members);

        // A supervisor starts the node again after its failure.
        Assert.EndsWith("its next start joins as a new member", await (await cluster.StartAsync(3)).Failure.WithPatience(), StringComparison.Ordinal);
        Assert.False(cluster[3].Lifecycle.AwaitsStop);
        await cluster.StopAsync(3);
        await (await cluster.StartAsync(3)).FirstReady.WithPatience();
        Assert.Equal((5UL, "1"), (cluster[3].Running.Number, (await cluster[3].DefaultTenant.GetAsync("k"))?.Text));
    }

    [Fact]
    public async Task A_member_with_replicas_stays_and_its_return_ends_its_absence()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        await cluster.StopAsync(2);
        await RestartWithAbsenceAsync(cluster, 3, 2 * Day);
        await PassAsync(70);
        await cluster[0].Members.RemoveAbsentAsync(new Absence(3), default);
        Assert.Equal(3, (await cluster[0].Members.ListAsync()).Count);
        await cluster.StartAsync(2);
        await PassAsync(5);
        Assert.Empty((await cluster[0].Members.Records.ReadAbsencesAsync(default)).Members);
    }

    [Theory]
    [InlineData(1, 1)]
    [InlineData(48, 2)]
    public async Task A_member_is_not_removed_before_it_counts_as_lost(int lostAfterHours, int members)
    {
        await using var cluster = new TestCluster(1, o => o.ReplaceLostNodesAfter = TimeSpan.FromHours(lostAfterHours));
        await cluster.StartAllAsync();
        await (await cluster.JoinAsync("n2")).StopAsync();
        await RestartWithAbsenceAsync(cluster, 2, Day);
        await PassAsync(70);
        Assert.Equal(members, (await cluster[0].Members.ListAsync()).Count);
    }

    private static Task PassAsync(int seconds) => Wait.SimulatedAsync(TimeSpan.FromSeconds(seconds), default);

    private static async Task RestartWithAbsenceAsync(TestCluster cluster, ulong member, TimeSpan absence)
    {
        await cluster[0].Members.Records.WriteAbsencesAsync(new([new(member, (long)absence.TotalMilliseconds)]), default);
        await RestartAsync(cluster, offSeconds: 0);
    }

    private static async Task RestartAsync(TestCluster cluster, int offSeconds)
    {
        var running = Enumerable.Range(0, cluster.Nodes.Length).Where(i => cluster.Nodes[i] is not null).ToList();
        await Task.WhenAll(running.Select(cluster.StopAsync));
        await PassAsync(offSeconds);
        foreach (var i in running)
            await cluster.StartAsync(i);
    }
}
