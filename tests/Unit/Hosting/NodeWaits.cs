using System.Runtime.CompilerServices;
using RaftKv.Consensus.Placement;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Tests.Harness;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Waits for states that a node reaches in the background. Neither an answered request nor readiness proves them.</summary>
internal static class NodeWaits
{
    /// <summary>Waits until the members, as the node lists them, meet a condition.</summary>
    public static Task AwaitMembersAsync(this RaftKvNode node, Func<IReadOnlyList<MemberDescription>, bool> condition,
        [CallerArgumentExpression(nameof(condition))] string text = "") =>
        Wait.UntilAsync(async () => condition(await node.Members.ListAsync()), text);

    /// <summary>Waits until the node is connected to all members. A node is ready as soon as it reaches the leaders.</summary>
    public static Task AwaitPeersAsync(this RaftKvNode node) => node.AwaitMembersAsync(members => members.All(m => m.Alive));

    /// <summary>Waits until the node's own replica has applied a write of the default tenant. A null value stands for any.</summary>
    public static Task AwaitAppliedAsync(this RaftKvNode node, string key, string? value = null) => Wait.UntilAsync(async () =>
        await node.DefaultTenant.GetAsync(key, new ReadOptions { Consistency = ReadConsistency.Stale, Timeout = Wait.Patience }) is { } entry
        && (value is null || entry.Text == value));

    /// <summary>Waits until the node knows a leader of the default tenant's group, and returns its name.</summary>
    public static async Task<string> AwaitLeaderAsync(this RaftKvNode node)
    {
        string? leader = null;
        await Wait.UntilAsync(() => (leader = node.Describe().Groups.Single(g => g.Id == node.DefaultGroup).Leader) is { Length: > 0 });
        return leader!;
    }

    /// <summary>Waits until each data group has one replica, in its final place. A first plan leaves out nodes that connect late.</summary>
    public static Task AwaitSingleReplicasAsync(this TestCluster cluster) => AwaitReplicasAsync(cluster.Nodes, 1);

    /// <summary>Waits until all founders of a cluster know that each data group has a number of replicas, in their final places.</summary>
    public static Task AwaitReplicasAsync(IReadOnlyList<RaftKvNode?> founders, int count)
    {
        var nodes = founders.Select((_, i) => new PlacementNode((ulong)i + 1, IsDraining: false, IsConnected: true)).ToList();
        return Wait.UntilAsync(() => founders.Select(n => n!.Runtime.Groups).All(map => map.ReplicationFactor != 0
            && map.Groups.All(g => g.Replicas.Count == count && g.Former.Count == 0) && ReferenceEquals(ReplicaPlanner.Next(map, nodes), map)));
    }
}
