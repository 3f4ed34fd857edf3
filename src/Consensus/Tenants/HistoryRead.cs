namespace RaftKv.Consensus.Tenants;

/// <summary>
/// Limits how long and how much a <see cref="PartitionMover"/> reads of a partition's latest changes. With them,
/// watchers continue after the move without a gap. Requests to the partition wait meanwhile.
/// Invariant: the changes are left out only if the group has no leader for longer than an election takes, or does not
/// answer for longer than a request may take (PartitionMoverTests).
/// Invariant: all changes that the group still has are read, up to <see cref="MaxBytes"/> (PartitionMoverTests).
/// </summary>
/// <param name="longestCommand">Maximum length in bytes of a command between nodes.</param>
internal sealed class HistoryRead(int longestCommand)
{
    private const int MaxBytes = 4 << 20;

    /// <summary>Time limits in nanoseconds: for a group without a leader, and for any group.</summary>
    private const long LimitWithoutLeader = 1_000_000_000, Limit = 5_000_000_000;

    private long _startedAt;

    /// <summary>Maximum bytes to read.</summary>
    public uint Bytes { get; } = (uint)Math.Clamp(longestCommand / 4, 1, MaxBytes);

    /// <summary>The partition was released: requests wait from now on.</summary>
    public void Begin(long now) => _startedAt = now;

    /// <summary>Returns the deadline of an attempt. A later one may take as long as all previous ones together.</summary>
    public long DeadlineAt(long now) => now + Math.Max(LimitWithoutLeader, now - _startedAt);

    /// <summary>True if the changes should be left out.</summary>
    public bool ShouldGiveUp(long now, bool hasLeader) => now - _startedAt >= (hasLeader ? Limit : LimitWithoutLeader);
}
