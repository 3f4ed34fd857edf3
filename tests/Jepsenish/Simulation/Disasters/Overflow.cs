using RaftKv.Engine;
using RaftKv.Engine.Budgets;
using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Whole;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Simulation.Disasters;

/// <summary>A cluster with more nodes than replicas is lost. Its data exceeds each node, and equal nodes must take it at the first try.</summary>
internal sealed class Overflow(Simulator simulator, RunTrace trace, Random plan)
{
    private const int KeyBytes = 1000, KeysAtOnce = 100;

    private readonly int _nodes = plan.Next(4, 6), _replicas = plan.Pick([1, 1, 3]), _groups = plan.Next(4, 7);

    public async Task RunAsync()
    {
        var lost = await FoundAsync();
        await AwaitReplicasAsync(lost[0].Node);
        var keys = Enumerable.Range(1, _groups).ToDictionary(group => $"t{group}", _ => plan.Next(3, 10) * KeysAtOnce);
        foreach (var (i, (name, count)) in keys.Index())
            await FillAsync(lost[0].Node, name, (uint)i + 1, count);
        using var backup = new MemoryStream();
        await lost[0].Node.BackupAsync(backup);
        await Pacing.SleepAsync(1_500, 2_000);
        var room = lost.Max(node => node.Node.Runtime.Memory.DataBytes) * 11 / 10;
        await Task.WhenAll(lost.Select(node => node.KillAsync()));

        // The groups of the new cluster still leave the nodes that are too many.
        var nodes = await FoundAsync();
        foreach (var memory in nodes.Select(node => node.Node.Runtime.Memory))
            memory.Track("ballast", MemoryPart.Indexes, () => memory.FullAt - room);
        trace.Add($"operator: restores {keys.Values.Sum()} keys into {_nodes} nodes with {room} bytes each, and {_replicas} replicas");
        backup.Position = 0;
        var report = await nodes[^1].Node.RestoreAsync(backup).WithPatience();
        Assert.Equal(keys, report.Tenants.Where(tenant => tenant.Name != "default").ToDictionary(tenant => tenant.Name, tenant => (int)tenant.Keys));
        await Pacing.SleepAsync(1_500, 2_000);
        Assert.DoesNotContain(nodes, node => node.Node.Runtime.Memory.Shortage is { IsFull: true });
        Assert.False(await nodes[0].Node.Tenants.ListMovesAsync().AnyAsync(), "the ring takes a partition back");
        await Task.WhenAll(nodes.Select(node => node.KillAsync()));
    }

    private async Task FillAsync(RaftKvNode node, string name, uint group, int count)
    {
        var tenant = await node.Tenants.CreateAsync(name);
        await node.Tenants.MoveAsync(name, 0, group).WithPatience();
        for (var i = 0; i < count; i += KeysAtOnce)
        {
            using var batch = tenant.CreateBatch();
            for (var j = 0; j < KeysAtOnce; j++)
                batch.Put(plan.GetHexString(KeyBytes), "");
            await tenant.BatchAsync(batch);
        }
    }

    private async Task<List<SimulatedNode>> FoundAsync()
    {
        RaftKvMember[] members = [.. Enumerable.Range(1, _nodes).Select(i => new RaftKvMember($"n{i}", $"n{i}.invalid:7001"))];
        var nodes = members.Select(member => new SimulatedNode(simulator, new RaftKvOptions
        {
            NodeName = member.Name, DataDirectory = $"/{member.Name}", Members = members, Groups = _groups, ReplicationFactor = _replicas,
            Shards = 1, LogSegmentBytes = 1 << 20, MemoryBytes = 64 << 20,
        }, trace.LoggersOf(member.Name))).ToList();
        await Task.WhenAll(nodes.Select(node => node.StartAsync())).WithPatience();
        await Task.WhenAll(nodes.Select(node => node.Node.FirstReady)).WithPatience();
        return nodes;
    }

    private Task AwaitReplicasAsync(RaftKvNode node) => Wait.UntilAsync(
        async () =>
        {
            await Pacing.SleepAsync(200, 300);
            return (await node.Groups.ListAsync()).All(group => !group.IsMoving && group.Voters.Count == _replicas);
        },
        "each group has its replicas");
}
