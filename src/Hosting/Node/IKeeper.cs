namespace RaftKv.Hosting.Node;

/// <summary>
/// A background job of a node that compares what is with what should be, and removes the difference, like a controller of Kubernetes.
/// <see cref="KeeperLoop"/> never calls two methods of a keeper at the same time, so a keeper needs no lock.
/// </summary>
internal interface IKeeper
{
    /// <summary>True if the keeper has work. Called in each round on the loop's thread, so it must wait for neither disk nor network.</summary>
    bool IsDue(KeeperRound round);

    /// <summary>Does the work. It can take any time. After an exception, the next round still has the same change of the catalogue.</summary>
    /// <param name="round">The round in which the keeper was due.</param>
    /// <param name="cancellationToken">Fires when the node stops. For a keeper of the leader, it also fires when the leadership ends.</param>
    Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken);
}

/// <summary>The state of the meta group on this node at the beginning of a round, for one keeper.</summary>
/// <param name="Now">Monotonic nanoseconds.</param>
/// <param name="IsLeader">True if this node leads the meta group.</param>
/// <param name="HasCatalogueChanged">True if the meta group has applied an entry since the keeper's last successful run began.</param>
internal readonly record struct KeeperRound(long Now, bool IsLeader, bool HasCatalogueChanged);
