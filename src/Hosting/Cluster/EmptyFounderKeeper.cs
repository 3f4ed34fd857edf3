using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Cluster;

/// <summary>
/// Ends the start of a single founder that has created a second cluster by mistake, as after a missing mount. The members that had joined its first
/// cluster ask it to dial them. But so do the old machines of a cluster that was created again on purpose.
/// </summary>
/// <remarks>Invariant: a cluster that has a key, or has ever had a tenant, a restore or another member, goes on: <c>OtherLifeTests</c>.</remarks>
internal sealed class EmptyFounderKeeper(NodeRuntime runtime, Catalogue catalogue, RaftKvOptions options) : IKeeper
{
    /// <summary>Nanoseconds after the start in which running members reach this node.</summary>
    private const long StartTime = 10_000_000_000;

    private long _until = runtime.Now + StartTime;

    public bool IsDue(KeeperRound round) => round.Now < _until && runtime.Refusals.StrangersClaim is not null
        && runtime.Members is { Version: 1, Members.Count: 1 } && options.RestoreFrom is null;

    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        var usage = await new GroupRequests(runtime, catalogue.Timeout).ReadUsageAsync(runtime.DefaultRoute, OperationKind.Read, cancellationToken)
            .ConfigureAwait(false);
        if (await catalogue.RevisionOfAsync(CatalogueKeys.LastPartition, cancellationToken).ConfigureAwait(false) == 0 && usage.Keys == 0)
            runtime.Fail($"this node has no data, and its earlier cluster still has a member: {runtime.Refusals.StrangersClaim}");
        _until = long.MinValue;
    }
}
