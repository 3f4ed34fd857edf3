namespace RaftKv.Hosting.Node;

/// <summary>Lets an idle node fail if its data directory was removed or replaced.</summary>
internal sealed class DirectoryKeeper(OpenNode node) : IKeeper
{
    public bool IsDue(KeeperRound round) => true;

    public Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        node.FailIfDisplaced();
        return Task.CompletedTask;
    }
}
