using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>A replica whose state differs from the other replicas, in a running cluster.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class StateComparisonTests
{
    private const uint Group = 1;

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task The_state_of_a_quorum_replaces_the_one_that_differs(bool isLeader)
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        await cluster[0].DefaultTenant.PutAsync("n", "1");
        await Wait.UntilAsync(() => cluster.Nodes.All(n => n!.Runtime.Views[(int)Group].FeatureLevel == FeatureLevel.Current));
        var leader = cluster[cluster.IndexOf(await cluster[0].AwaitLeaderAsync())];
        var wrong = isLeader ? leader : cluster.Nodes.First(n => n != leader)!;
        await wrong.AwaitAppliedAsync("n");
        await InShardAsync(wrong, state => state.Write(Keyspace.User, "n"u8, new RecordHeader(1, 0), "7"u8));
        // The counter has another value on one node, and so another result.
        foreach (var node in cluster.Nodes)
            await node!.DefaultTenant.IncrementAsync("n", 1);

        await Wait.UntilAsync(async () => await ReadAsync(wrong) == "4", "the wrong state was not replaced");
        Assert.Equal("4", (await wrong.DefaultTenant.GetAsync("n"))?.Text);
        Assert.All(cluster.Nodes, n => Assert.Equal(0UL, n!.Describe().Groups.Single(g => g.Id == Group).HaltedAt));
        await wrong.DefaultTenant.PutAsync("after", "1");
    }

    private static async Task<string> ReadAsync(RaftKvNode node)
    {
        var text = "";
        await InShardAsync(node, state =>
        {
            using var value = new PooledBuffer();
            if (state.Read(new Space(0, Keyspace.User), "n"u8, value, out _))
                text = Encoding.UTF8.GetString(value.Span);
        });
        return text;
    }

    private static Task InShardAsync(RaftKvNode node, Action<IGroupState> action)
    {
        var done = new TaskCompletionSource();
        var shard = node.Runtime.Shards.Single(s => s.Context.Replicas.Find(Group) is not null);
        shard.Inbox.Post(() =>
        {
            action(shard.Context.Replicas.Find(Group)!.Machine.State);
            done.SetResult();
        });
        return done.Task.WithPatience();
    }
}
