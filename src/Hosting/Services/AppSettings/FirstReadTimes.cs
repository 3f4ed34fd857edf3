namespace RaftKv.Hosting;

/// <summary>Times for which the start of an application waits for its settings. Tests register others as a service.</summary>
/// <param name="Cluster">For the read from the cluster.</param>
/// <param name="Replica">For the read from the node's own replica, after that has failed.</param>
internal sealed record FirstReadTimes(TimeSpan Cluster, TimeSpan Replica)
{
    public static FirstReadTimes Default { get; } = new(TimeSpan.FromSeconds(5), TimeSpan.FromSeconds(5));

    /// <summary>For a new node to find its cluster, before the reads. DNS can take some seconds to learn its name.</summary>
    public TimeSpan Search { get; init; } = TimeSpan.FromSeconds(20);

    /// <summary>Allows for both reads, and for callbacks of the application.</summary>
    public TimeSpan Total => Cluster + (2 * Replica);
}
