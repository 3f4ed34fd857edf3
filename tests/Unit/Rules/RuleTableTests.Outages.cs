using RaftKv.Engine.Budgets;
using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;
using Xunit;

namespace RaftKv.Tests.Unit.Rules;

// The rules for a cluster that cannot serve a sound request.
public sealed partial class RuleTableTests
{
    private static readonly Row NoLeader = Unavailable(UnavailableCause.NoLeader, "CLUSTERDOWN", "no-leader");
    private static readonly Row DiskFull = Unavailable(UnavailableCause.DiskFull, "CLUSTERDOWN", "disk-full");
    private static readonly Row NoMemory = Unavailable(UnavailableCause.NoMemory, "OOM", "no-memory");
    private static readonly Row Stopping = Unavailable(UnavailableCause.Stopping, "CLUSTERDOWN", "stopping");

    /// <summary>For refusals that come only at the end of the timeout.</summary>
    private static readonly TimeSpan ShortTimeout = TimeSpan.FromSeconds(5);

    private static readonly string[] KeysOfBothGroups = [.. Enumerable.Range(0, 32).Select(i => $"k{i}")];

    [Fact]
    public async Task Without_a_leader_nothing_is_served()
    {
        var token = await StartShopInBothGroupsAsync(replicas: 3, ShortTimeout);
        var node = Cluster.Nodes[0];
        var readers = await node.ConnectAllAsync(Shop, token);
        var writers = await node.ConnectAllAsync(Shop, token);
        var coordinators = await node.ConnectAllAsync(Shop, token);
        await Row.Served.CheckAsync(writers, c => c.PutAsync("k", "v"));
        await Task.WhenAll(Cluster.Nodes.Skip(1).Select(other => other.StopAsync()));
        await Wait.UntilAsync(() => !node.Node.Runtime.Views.Any(view => view.IsLeaderReachable));
        await RuleCluster.RepeatAsync(() => readers[Way.Embedded].PutAllAsync(KeysOfBothGroups, "v"), until: NoLeader.Embedded);
        await Task.WhenAll(
            NoLeader.CheckAsync(readers, c => c.GetAsync("k")),
            NoLeader.CheckAsync(writers, c => AwaitNodeAsync(() => c.PutAsync("k", "v"))),
            NoLeader.CheckAsync(coordinators, c => AwaitNodeAsync(() => c.PutAllAsync(KeysOfBothGroups, "v"))));

        // The node refuses at the deadline. If it stands still just then, its client ends the write without that answer.
        static async Task<string> AwaitNodeAsync(Func<Task<string>> write) =>
            await write() is var answer && answer.Contains("had answered through the node", StringComparison.Ordinal) ? await write() : answer;
    }

    [Theory]
    [InlineData(3)]
    [InlineData(1)]
    public Task A_full_disk_refuses_new_data_at_every_node_and_allows_removals(int replicas) =>
        CheckShortageAsync(replicas, DiskFull, FillDisk);

    [Theory]
    [InlineData(3)]
    [InlineData(1)]
    public Task Full_memory_refuses_new_data_at_every_node_and_allows_removals(int replicas) =>
        CheckShortageAsync(replicas, NoMemory, node => node.Node.Runtime.Memory.Add(MemoryPart.Indexes, node.Node.Runtime.Memory.FullAt));

    [Fact]
    public async Task A_stopping_node_ends_waits_and_serves_no_more()
    {
        var callers = await StartShopAsync(configure: o => o.RequestTimeout = ShortTimeout);
        var shop = Cluster.Tenants.Open(Shop);
        await shop.AcquireLockAsync("job", "holder", TimeSpan.FromHours(1));
        var waits = (Stopping with { Client = Row.DoesNotApply("its wait goes on at another node") }).CheckAsync(callers, c => c.LockAsync("job"));
        await RuleCluster.RepeatAsync(async () => $"{(await shop.ListLocksAsync().SingleAsync()).Waiting.Count}", until: "3");
        await Cluster.Nodes[0].StopAsync();
        await waits;
        await new Row(Stopping.Embedded, NoLeader.Client, Caller.Closed, Caller.Closed).CheckAsync(callers, c => c.GetAsync("k"));
    }

    private static Row Unavailable(UnavailableCause cause, string prefix, string name) =>
        new($"UnavailableException {cause}", $"UnavailableException {cause}", prefix, $"503 unavailable {name}");

    /// <summary>Leaves less than the space that the store keeps free for the log and its reserve, and makes the store notice that.</summary>
    private static void FillDisk(RuleNode node)
    {
        node.Disk.MaxFreeBytes = 10 << 20;
        foreach (var shard in node.Node.Runtime.Shards)
            shard.Inbox.Post(() => shard.Context.Space.MeasureRoom());
    }

    /// <summary>Fills all nodes but one, which has a replica of each group or of none, and asks at each node.</summary>
    private async Task CheckShortageAsync(int replicas, Row refused, Action<RuleNode> fill)
    {
        // A forwarded write waits three seconds for space. Its refusal must come well before its deadline.
        var token = await StartShopInBothGroupsAsync(replicas, 2 * ShortTimeout);
        var callersOfNodes = await Task.WhenAll(Cluster.Nodes.Select(node => node.ConnectAllAsync(Shop, token)));
        await Row.Served.CheckAsync(callersOfNodes[0], c => c.PutAsync("old", "v"));
        var spared = Cluster.Nodes.First(node => node.Node.Describe().Groups.All(group => group.IsElsewhere == (replicas == 1)));
        Cluster.Nodes.Except([spared]).ToList().ForEach(fill);
        await Task.WhenAll(callersOfNodes.Select(async callers =>
        {
            await RuleCluster.RepeatAsync(() => callers[Way.Embedded].PutAsync("new", "v"), until: refused.Embedded);
            await refused.CheckAsync(callers, c => c.PutAsync("new", "v"));
            await refused.CheckAsync(callers, c => c.PutAllAsync(KeysOfBothGroups, "v"));
            await Row.Served.CheckAsync(callers, c => c.GetAsync("old"));
            await Row.Served.CheckAsync(callers, c => c.DeleteAsync("old"));
        }));
        Assert.Null(await Cluster.Tenants.Open(Shop).GetAsync("old"));
    }

    /// <summary>Returns the tenant's token.</summary>
    private async Task<string> StartShopInBothGroupsAsync(int replicas, TimeSpan timeout)
    {
        // The default budget grows when a node of another test stops, which would end a shortage.
        await Cluster.StartAsync(3, o =>
        {
            (o.ReplicationFactor, o.RequestTimeout, o.MemoryBytes) = (replicas, timeout, 512 << 20);
            // On a busy machine a silent connection would be closed, which leaves the outcome of a forwarded write unknown.
            if (replicas == 1)
                o.ElectionTimeout = TimeSpan.FromSeconds(2);
        });
        await NodeWaits.AwaitReplicasAsync([.. Cluster.Nodes.Select(node => node.Node)], replicas);
        await Wait.UntilAsync(() => Cluster.Nodes.Sum(node => node.Node.Describe().Groups.Count(group => !group.IsElsewhere)) == 2 * replicas);
        var token = await Cluster.CreateTenantAsync(Shop, new() { Partitions = 8 });
        Assert.Equal(2, (await Cluster.Tenants.DescribeAsync(Shop)).Groups.Distinct().Count());
        return token;
    }
}
