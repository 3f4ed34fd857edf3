using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;
using TestCluster = RaftKv.Testing.TestCluster;

namespace RaftKv.Tests.Unit.Web;

/// <summary>A simulated cluster whose group 2 has lost its only replica. Group 1 and the meta group still work.</summary>
internal sealed class LeaderlessGroup(TestCluster cluster, TestNode dead, TestNode running) : IAsyncDisposable
{
    public const uint Group = 2;

    public TestNode Dead => dead;

    public TestNode Running => running;

    /// <summary>The tenant <c>healthy</c> lies in group 1, and the tenant <c>stuck</c> in the group without a leader.</summary>
    public static async Task<LeaderlessGroup> StartAsync()
    {
        var cluster = await TestCluster.StartAsync(4, o => (o.Groups, o.ReplicationFactor, o.ManualPlacement) = (2, 1, true));
        await NodeWaits.AwaitReplicasAsync([.. cluster.Nodes.Select(node => node.Node)], 1);
        var (running, dead) = (HolderOf(1), HolderOf(Group));
        foreach (var (name, group) in new[] { ("healthy", 1u), ("stuck", Group) })
        {
            await running.Node.Tenants.CreateAsync(name, new TenantSettings { Partitions = 1 });
            await running.Node.Tenants.MoveAsync(name, 0, group);
        }

        await Wait.UntilAsync(async () => !await running.Node.Tenants.ListMovesAsync().AnyAsync());
        await dead.KillAsync();
        await running.Node.AwaitMembersAsync(members => members.Count(member => member.Alive) == 3);
        return new(cluster, dead, running);

        TestNode HolderOf(uint group) => cluster.Nodes[(int)cluster.Nodes[0].Node.Runtime.Groups.Find(group)!.Replicas[0] - 1];
    }

    /// <summary>The client waits longer than the nodes, so it gets their answers.</summary>
    public TenantDirectory OpenTenants(bool isClient) =>
        isClient ? cluster.CreateClient(o => o.RequestTimeout = 4 * running.Node.Options.RequestTimeout).Tenants : running.Node.Tenants;

    public ValueTask DisposeAsync() => cluster.DisposeAsync();
}
