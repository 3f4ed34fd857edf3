namespace RaftKv.Hosting.Node;

/// <summary>Lets the node fail if its data directory was removed or replaced.</summary>
internal sealed class DirectoryKeeper(OpenNode node) : IKeeper
{
    public bool IsDue(KeeperRound round) => true;

    public Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        if (!node.Directory.IsInPlace)
            node.Runtime.Fail(node.Directory.RemovedReason);
        return Task.CompletedTask;
    }
}
