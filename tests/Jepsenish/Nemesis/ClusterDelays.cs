using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation;

namespace RaftKv.Tests.Jepsenish.Nemesis;

/// <summary>Delays that a real cluster has even without a fault, in milliseconds. They are minima: timers and the real disk add to them.</summary>
/// <param name="RoundTrip">Round trip between two nodes.</param>
/// <param name="Sync">Duration of a sync.</param>
/// <param name="SlowNode">Number of a node whose links and disk are slower, as in the simulation; 0 for none.</param>
internal readonly record struct ClusterDelays(int RoundTrip, int Sync, int SlowNode)
{
    private const int SlowLink = (int)(SimulationOptions.SlowNodeDelay / SimulatedTime.Millisecond);
    private const int SlowSync = (int)(SimulationOptions.SlowNodeSyncTime / SimulatedTime.Millisecond);

    /// <summary>One round trip and one sync of the slowest node.</summary>
    public TimeSpan SlowestAnswer => TimeSpan.FromMilliseconds(RoundTrip + Sync + (SlowNode == 0 ? 0 : (2 * SlowLink) + SlowSync));

    /// <summary>Sets the delays of those links and disks that the cluster controls.</summary>
    public void ApplyTo(RealCluster cluster)
    {
        foreach (var link in cluster.Network?.Links ?? [])
            link.UsualDelay = TimeSpan.FromMilliseconds((RoundTrip / 2.0) + (link.From == SlowNode || link.To == SlowNode ? SlowLink : 0));
        foreach (var node in cluster.Nodes)
            node.Machine?.SetUsualSync(TimeSpan.FromMilliseconds(Sync + (cluster.NumberOf(node) == SlowNode ? SlowSync : 0)));
    }

    /// <inheritdoc/>
    public override string ToString() => $"round trip {RoundTrip} ms, sync {Sync} ms{(SlowNode == 0 ? "" : $", node {SlowNode} is slow")}";
}
