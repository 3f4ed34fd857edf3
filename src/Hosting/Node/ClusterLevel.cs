namespace RaftKv.Hosting.Node;

/// <summary>Tells callers whether they may send commands of a feature level. Sends no request. Thread-safe.</summary>
internal sealed class ClusterLevel(NodeLink link)
{
    /// <summary>
    /// True if this node has recorded the level, so the programs of all members know its commands. That is enough for a query. A write needs
    /// the level of the executor.
    /// </summary>
    public bool IsReached(int level) => link.FindNode()?.Runtime.Versions.ClusterLevel >= level;

    /// <summary>True if the cluster cannot reach the level without an operator. False while a cluster or this node is only starting.</summary>
    public bool IsBlocked(int level) =>
        link.FindNode()?.Runtime is { Versions: var versions } runtime && versions.ClusterLevel < level
        && (versions.IsUpgradeManual
            || runtime.Members.Members.Any(m => versions.VersionOf(m.Number) is { } peer && (peer.Level < level || peer.IsUpgradeManual)));

    /// <summary>Returns the reason why the cluster does not have the level.</summary>
    public string DescribeObstacle(int level) => link.FindNode() is { } open
        ? UpgradeObstacle.Describe(open.Runtime, open.Directory.Identity.Number, level)
        : "this node does not run yet";
}
