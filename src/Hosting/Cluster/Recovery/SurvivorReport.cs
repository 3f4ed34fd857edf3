namespace RaftKv.Hosting.Cluster;

/// <summary>What a node keeps and loses if it becomes the only member of a new cluster.</summary>
/// <param name="Others">Names of the other members.</param>
/// <param name="Held">Last log entries of the groups that the node holds, starting with group 0.</param>
/// <param name="Lost">Data groups that the node does not hold.</param>
internal sealed record SurvivorReport(IReadOnlyList<string> Others, IReadOnlyList<LogEnd> Held, IReadOnlyList<uint> Lost)
{
    public IReadOnlyList<MissingData> Missing { get; init; } = [];

    public IReadOnlyList<UnclaimedPartition> Unclaimed { get; init; } = [];

    /// <summary>Tenants that lack partitions.</summary>
    public IReadOnlyList<string> Incomplete => [.. Missing.Select(m => m.Tenant).Distinct().Order(StringComparer.Ordinal)];

    /// <summary>Tenants whose partitions may be of different moments, so that transactions and indexes may be incomplete.</summary>
    public IReadOnlyList<string> Inconsistent { get; init; } = [];

    /// <summary>True if an earlier recovery was interrupted. This report can lack losses that the earlier one has named.</summary>
    public bool WasInterrupted { get; init; }

    /// <summary>True if tenants lose whole partitions, and not only their latest writes.</summary>
    public bool HasLoss => Missing.Count > 0 || Unclaimed.Count > 0;
}

/// <summary>A part of a tenant that the survivor lacks. The description is a clause that names the part and the cause.</summary>
internal sealed record MissingData(string Tenant, string Description);

/// <summary>A partition with keys whose tenant the survivor's catalogue does not name. It becomes a tenant of its own.</summary>
internal sealed record UnclaimedPartition(string NewTenant, uint Group, long Keys);

/// <summary>
/// Last entry of a group's log. The more complete of two replicas has the greater term, or the greater index in the same
/// term.
/// </summary>
internal readonly record struct LogEnd(uint Group, ulong Term, ulong Index);
