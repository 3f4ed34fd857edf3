namespace RaftKv.Consensus.Raft.Messages;

/// <summary>
/// Response to <see cref="SnapshotChunk"/>: the follower cannot use the snapshot, because it is damaged or no longer
/// needed. The leader starts again, or continues with entries.
/// </summary>
public sealed record SnapshotRefused : Message
{
    public required ulong SnapshotId { get; init; }

    /// <summary>True if the follower has no room for the announced size. The leader pauses before its next snapshot.</summary>
    public bool IsTooLarge { get; init; }
}
