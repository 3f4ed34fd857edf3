using RaftKv.Engine.State;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

[Trait(Tier.Name, Tier.Gate)]
public class ClusterTests
{
    [Fact]
    public async Task A_single_node_keeps_acknowledged_writes_across_a_restart()
    {
        await using var cluster = new TestCluster(1);
        await cluster.StartAllAsync();
        Assert.Equal(ResultStatus.Ok, await TestCluster.PutAsync(cluster[0], "k", "v"));
        Assert.Equal("v", await TestCluster.GetAsync(cluster[0], "k"));
        await cluster.StopAsync(0);
        await cluster.StartAsync(0);
        Assert.Equal("v", await TestCluster.GetAsync(cluster[0], "k"));
    }

    [Fact]
    public async Task A_write_on_any_node_is_read_on_every_node()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        for (var i = 0; i < 3; i++)
        {
            Assert.Equal(ResultStatus.Ok, await TestCluster.PutAsync(cluster[i], $"k{i}", $"v{i}"));
            for (var j = 0; j < 3; j++)
                Assert.Equal($"v{i}", await TestCluster.GetAsync(cluster[j], $"k{i}"));
        }
    }

    [Fact]
    public async Task A_majority_serves_without_the_old_leader_which_catches_up_later()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        Assert.Equal(1, await TestCluster.IncrementAsync(cluster[0], "n"));
        var leader = cluster.IndexOf(await cluster[0].AwaitLeaderAsync());
        var survivor = (leader + 1) % 3;
        await cluster.StopAsync(leader);
        for (var i = 2; i <= 100; i++)
            Assert.Equal(i, await TestCluster.IncrementAsync(cluster[survivor], "n"));
        await cluster.StartAsync(leader);
        Assert.Equal("100", await TestCluster.GetAsync(cluster[leader], "n"));
    }

    [Theory]
    [InlineData(null)]
    [InlineData("a secret that has enough characters for a test")]
    public async Task A_follower_too_far_behind_receives_a_snapshot(string? secret)
    {
        var file = Path.GetTempFileName();
        await File.WriteAllTextAsync(file, secret);
        await using var cluster = new TestCluster(3, o =>
        {
            o.ClusterSecretFile = secret is null ? null : file;
            o.CheckpointBytes = 1 << 20;
            o.RetainedLogBytes = 0;
        });
        await cluster.StartAllAsync();
        await TestCluster.PutAsync(cluster[0], "first", "1");
        var follower = await cluster[0].AwaitLeaderAsync() == "n1" ? 1 : 0;
        var other = Enumerable.Range(0, 3).First(i => i != follower);
        await cluster.StopAsync(follower);
        var value = new string('x', 4096);
        for (var round = 0; round < 40; round++)
            await Task.WhenAll(Enumerable.Range(0, 64).Select(i => TestCluster.PutAsync(cluster[other], $"key-{round}-{i}", value)));
        await cluster.StartAsync(follower);
        Assert.Equal("1", await TestCluster.GetAsync(cluster[follower], "first"));
        Assert.Equal(value, await TestCluster.GetAsync(cluster[follower], "key-39-63"));
        // While the follower is behind, the leader serves its reads. The follower serves stale reads itself.
        await cluster[follower].AwaitAppliedAsync("key-0-0", value);
        File.Delete(file);
    }

    /// <summary>A node with a full disk behaves like this: it is connected, and peers see no other sign of the problem.</summary>
    [Fact]
    public async Task A_leader_reports_a_node_that_accepts_no_leadership_as_a_problem()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        await TestCluster.PutAsync(cluster[0], "k", "v");
        await Task.WhenAll(cluster.Nodes.Select(n => n!.AwaitPeersAsync()));
        Assert.All(cluster[0].Describe().Nodes, node => Assert.Null(node.Problem));
        await cluster[2].TransferLeadershipsAsync();
        await Wait.UntilAsync(async () => await cluster[0].AwaitLeaderAsync() != "n3");
        string? problem = null;
        await Wait.UntilAsync(async () =>
        {
            var leader = cluster[cluster.IndexOf(await cluster[0].AwaitLeaderAsync())];
            await TestCluster.PutAsync(leader, "k", "v");
            return leader != cluster[2] && (problem = leader.Describe().Nodes.Single(n => n.Name == "n3").Problem) is not null;
        });
        Assert.Equal("it accepts no leadership: its disk is full or does not answer, it keeps stalling, or it is about to stop", problem);
        Assert.Equal("this node is stopping", cluster[2].Describe().Nodes.Single(n => n.Name == "n3").Problem);
    }
}
