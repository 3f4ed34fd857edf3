namespace RaftKv.Hosting.Node;

/// <summary>Lets the node fail if its data directory was removed or replaced.</summary>
internal sealed class DirectoryKeeper(OpenNode node) : IKeeper
{
    public bool IsDue(KeeperRound round) => true;

    public Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        FailIfRemoved(node);
        return Task.CompletedTask;
    }

    public static void FailIfRemoved(OpenNode open)
    {
        if (!open.Directory.IsInPlace)
            open.Runtime.Fail(open.Directory.RemovedReason);
    }
}
