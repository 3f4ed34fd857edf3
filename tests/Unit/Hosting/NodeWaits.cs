using System.Runtime.CompilerServices;
using RaftKv.Consensus.Placement;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Waits for states that a node reaches in the background. Neither an answered request nor readiness proves them.</summary>
internal static class NodeWaits
{
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(1);

    /// <summary>Repeats a request until a condition holds, and fails the test with the condition's text if it never does.</summary>
    public static async Task UntilAsync(Func<Task<bool>> condition, [CallerArgumentExpression(nameof(condition))] string text = "")
    {
        using var patience = new CancellationTokenSource(Patience);
        while (!await condition())
        {
            Assert.False(patience.IsCancellationRequested, $"never true: {text}");
            await Task.Yield();
        }
    }

    /// <summary>Waits for a condition on a thread of its own, because the nodes need those of the pool.</summary>
    public static Task UntilAsync(Func<bool> condition, [CallerArgumentExpression(nameof(condition))] string text = "") => condition()
        ? Task.CompletedTask
        : Task.Factory.StartNew(() => Assert.True(SpinWait.SpinUntil(condition, Patience), $"never true: {text}"),
            CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);

    /// <summary>Waits until the members, as the node lists them, meet a condition.</summary>
    public static Task AwaitMembersAsync(this RaftKvNode node, Func<IReadOnlyList<MemberDescription>, bool> condition,
        [CallerArgumentExpression(nameof(condition))] string text = "") =>
        UntilAsync(async () => condition(await node.Members.ListAsync()), text);

    /// <summary>Waits until the node is connected to all members. A node is ready as soon as it reaches the leaders.</summary>
    public static Task AwaitPeersAsync(this RaftKvNode node) => node.AwaitMembersAsync(members => members.All(m => m.Alive));

    /// <summary>Waits until the node's own replica has applied a write of the default tenant. A null value stands for any.</summary>
    public static Task AwaitAppliedAsync(this RaftKvNode node, string key, string? value = null) => UntilAsync(async () =>
        await node.DefaultTenant.GetAsync(key, new ReadOptions { Consistency = ReadConsistency.Stale, Timeout = Patience }) is { } entry
        && (value is null || entry.Text == value));

    /// <summary>Waits until the node knows a leader of the default tenant's group, and returns its name.</summary>
    public static async Task<string> AwaitLeaderAsync(this RaftKvNode node)
    {
        string? leader = null;
        await UntilAsync(() => (leader = node.Describe().Groups.Single(g => g.Id == node.DefaultGroup).Leader) is { Length: > 0 });
        return leader!;
    }

    /// <summary>Waits until each data group has one replica, in its final place. A first plan leaves out nodes that connect late.</summary>
    public static Task AwaitSingleReplicasAsync(this TestCluster cluster) => AwaitReplicasAsync(cluster.Nodes, 1);

    /// <summary>Waits until all founders of a cluster know that each data group has a number of replicas, in their final places.</summary>
    public static Task AwaitReplicasAsync(IReadOnlyList<RaftKvNode?> founders, int count)
    {
        var nodes = founders.Select((_, i) => new PlacementNode((ulong)i + 1, IsDraining: false, IsConnected: true)).ToList();
        return UntilAsync(() => founders.Select(n => n!.Runtime.Groups).All(map => map.ReplicationFactor != 0
            && map.Groups.All(g => g.Replicas.Count == count && g.Former.Count == 0) && ReferenceEquals(ReplicaPlanner.Next(map, nodes), map)));
    }
}
