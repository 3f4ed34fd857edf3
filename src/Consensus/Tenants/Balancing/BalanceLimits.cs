namespace RaftKv.Consensus.Tenants.Balancing;

/// <summary>The scale of automatic moves and splits. Only tests change it.</summary>
internal sealed record BalanceLimits
{
    /// <summary>Feature level from which the cluster places partitions. An earlier version would move them back to the ring's groups.</summary>
    public const int Level = 6;

    /// <summary>Time between two measurements.</summary>
    public TimeSpan Interval { get; init; } = TimeSpan.FromMinutes(1);

    /// <summary>Work per second that no group needs to give away: that of 500 small requests.</summary>
    public double QuietWork { get; init; } = 500 * 4096;

    /// <summary>Bytes of keys and values that no group needs to give away.</summary>
    public long SmallBytes { get; init; } = 256 << 20;

    /// <summary>Part of the time for which a shard must work to count as fully used. It needs the rest for bursts.</summary>
    public double FullyBusy { get; init; } = 0.7;

    /// <summary>Minimum time between the beginnings of two moves.</summary>
    public TimeSpan Pace => Interval / 6;

    /// <summary>Time for which a partition is left alone after an automatic move, or after a move or split that was taken back.</summary>
    public TimeSpan Rest => 15 * Interval;

    /// <summary>Time without progress after which the cluster takes back a move or split of its own.</summary>
    public TimeSpan Stall => 15 * Interval;
}
