using RaftKv.Consensus.Groups.Clock;
using RaftKv.Engine.State.Partitions;

namespace RaftKv.Hosting.Cluster;

/// <summary>What a node keeps and loses if it becomes the only member of a new cluster.</summary>
/// <param name="Others">Names of the other members.</param>
/// <param name="Held">Last log entries of the groups that the node holds, starting with group 0.</param>
/// <param name="Lost">Data groups that the node does not hold.</param>
internal sealed record SurvivorReport(IReadOnlyList<string> Others, IReadOnlyList<LogEnd> Held, IReadOnlyList<uint> Lost)
{
    public IReadOnlyList<MissingData> Missing { get; init; } = [];

    public IReadOnlyList<UnclaimedPartition> Unclaimed { get; init; } = [];

    /// <summary>Number of keys whose values lie in damaged blocks.</summary>
    public long UnreadableKeys { get; init; }

    /// <summary>Tenants that lack partitions.</summary>
    public IReadOnlyList<string> Incomplete => [.. Missing.Select(m => m.Tenant).Distinct().Order(StringComparer.Ordinal)];

    /// <summary>Tenants whose partitions may be of different moments, so that transactions and indexes may be incomplete.</summary>
    public IReadOnlyList<string> Inconsistent { get; init; } = [];

    /// <summary>True if an earlier recovery was interrupted. This report can lack losses that the earlier one has named.</summary>
    public bool WasInterrupted { get; init; }

    /// <summary>The lives that the recovered cluster continues. Null only until the rehearsal has found them.</summary>
    public LivesRecord? Lives { get; init; }

    /// <summary>The floor of revisions that an interrupted recovery was given; 0 for none.</summary>
    public ulong EarlierFloor { get; init; }

    /// <summary>The id in the cluster's backups.</summary>
    public string BackupCluster { get; init; } = "";

    /// <summary>Milliseconds by which the date is ahead of the log time.</summary>
    public long WallLead { get; init; }

    public ulong HighestRevision { get; init; }

    /// <summary>Time by which <see cref="HighestRevision"/> is ahead of the date. The lost nodes can then have given any higher one.</summary>
    public TimeSpan RevisionLead => RevisionClock.FindLead(HighestRevision, MonotonicClock.Current.UnixMilliseconds);

    /// <summary>True if tenants lose whole partitions, and not only their latest writes.</summary>
    public bool HasLoss => Missing.Count > 0 || Unclaimed.Count > 0;

    /// <summary>True if the operator must accept more than the loss of the latest writes.</summary>
    public bool NeedsAcceptance => HasLoss || UnreadableKeys > 0;
}

/// <summary>A part of a tenant that the survivor lacks. The description is a clause that names the part and the cause.</summary>
internal sealed record MissingData(string Tenant, string Description);

/// <summary>A partition with keys whose tenant the survivor's catalogue does not name. It becomes a tenant of its own.</summary>
internal sealed record UnclaimedPartition(string NewTenant, uint Group, long Keys);

/// <summary>
/// Last entry of a group's log. The more complete of two replicas has the greater term, or the greater index in the same
/// term. <paramref name="Time"/> is its log time.
/// </summary>
internal readonly record struct LogEnd(uint Group, ulong Term, ulong Index, long Time = 0)
{
    /// <summary>Milliseconds by which the log times of two groups can differ at one moment, unless a clock has jumped.</summary>
    public const long ClockTolerance = 60_000;
}
