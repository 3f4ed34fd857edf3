using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Metrics;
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

/// <summary>A page of the tenants whose names contain a text.</summary>
/// <param name="Tenants">The tenants of the page, in the order of their names. The default one is the first.</param>
/// <param name="Count">Number of tenants in all pages.</param>
/// <param name="Page">Number of the page, from 1.</param>
/// <param name="Pages">Number of pages.</param>
internal sealed record TenantPage(IReadOnlyList<TenantDescription> Tenants, int Count, int Page, int Pages);

/// <summary>The result of a search for the queues of all tenants.</summary>
/// <param name="StartedAt">Beginning of the search.</param>
/// <param name="Tenants">Number of all tenants; 0 until it is known.</param>
internal sealed record SurveyResult(DateTimeOffset StartedAt, int Tenants)
{
    /// <summary>The queues with the most dead letters, and then those with the longest waits.</summary>
    public IReadOnlyList<SurveyedQueue> Queues { get; init; } = [];

    /// <summary>Number of all queues that have messages or dead letters.</summary>
    public long QueueCount { get; init; }

    /// <summary>Dead letters of all these queues.</summary>
    public long Dead { get; init; }

    /// <summary>Number of tenants that were searched to their end.</summary>
    public int SearchedTenants { get; init; }

    /// <summary>True while this search or the next one is under way. It goes on with each request.</summary>
    public bool IsSearching { get; init; }

    /// <summary>Reason why a tenant could not be searched; null if there is none.</summary>
    public string? Problem { get; init; }
}

/// <summary>A queue with the name of its tenant.</summary>
internal sealed record SurveyedQueue(string Tenant, ListedQueue Queue);
