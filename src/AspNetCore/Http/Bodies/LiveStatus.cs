using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Transactions;

namespace RaftKv.AspNetCore.Http;

/// <summary>An event of GET /v1/live: the cluster as one node sees it.</summary>
/// <param name="Node">Name of the node.</param>
/// <param name="Load">Requests of clients to all nodes.</param>
/// <param name="Details">What the cluster's catalogue contains, a few seconds old; null until it is known.</param>
internal sealed record LiveStatus(
    DateTimeOffset Time, string Node, ClusterSummary Summary, ClusterDescription Cluster, ClusterLoad Load, LiveDetails? Details);

/// <summary>Tenants, moves, failovers and transactions.</summary>
/// <param name="Tenants">The first tenants, the default one first.</param>
/// <param name="HasMoreTenants">True if there are more tenants.</param>
/// <param name="Moves">The first partitions that move.</param>
/// <param name="HasMoreMoves">True if more partitions move.</param>
/// <param name="Failovers">The newest changes of leaders, the latest one first.</param>
/// <param name="InDoubt">Transactions that wait unusually long for a group, the oldest first.</param>
/// <param name="InDoubtCount">Number of all such transactions.</param>
/// <param name="Problem">Reason why the data is old; null if it is not.</param>
internal sealed record LiveDetails(
    IReadOnlyList<TenantDescription> Tenants, bool HasMoreTenants, IReadOnlyList<PartitionMoveDescription> Moves, bool HasMoreMoves,
    IReadOnlyList<FailoverDescription> Failovers, IReadOnlyList<TransactionDescription> InDoubt, int InDoubtCount, string? Problem = null);
