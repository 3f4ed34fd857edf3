using RaftKv.Engine.State;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Node;

/// <summary>The feature level of the cluster, as a node knows it from its peers and its data directory. Thread-safe.</summary>
internal sealed class ClusterLevel(NodeLink link, ClientClock clock) : LevelGate(clock)
{
    public override int Current => link.FindNode()?.Runtime.FeatureLevel ?? FeatureLevel.First;

    public override bool IsReached(int level) => link.FindNode()?.Runtime.Versions.ClusterLevel >= level;

    public override bool IsBlocked(int level) =>
        link.FindNode()?.Runtime is { Versions: var versions } runtime && versions.ClusterLevel < level
        && (versions.IsUpgradeManual
            || runtime.Members.Members.Any(m => versions.VersionOf(m.Number) is { } peer && (peer.Level < level || peer.IsUpgradeManual)));

    public override string DescribeObstacle(int level) => link.FindNode() is { } open
        ? UpgradeObstacle.Describe(open.Runtime, open.Directory.Identity.Number, level)
        : "this node does not run yet";
}
