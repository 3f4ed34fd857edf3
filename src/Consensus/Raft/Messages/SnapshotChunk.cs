namespace RaftKv.Consensus.Raft.Messages;

/// <summary>Sends a part of a snapshot to a follower.</summary>
public sealed record SnapshotChunk : Message
{
    /// <summary>Identifies the snapshot. Two snapshots of the same index have different ids.</summary>
    public required ulong SnapshotId { get; init; }

    /// <summary>Index of the last entry that the snapshot contains.</summary>
    public required ulong SnapshotIndex { get; init; }

    public required ulong SnapshotTerm { get; init; }

    public required long SnapshotTime { get; init; }

    public required Configuration Configuration { get; init; }

    public required long Offset { get; init; }

    /// <summary>CRC32C of <see cref="Data"/>.</summary>
    public required uint Checksum { get; init; }

    public required bool IsLast { get; init; }

    /// <summary>
    /// Approximate bytes of the whole state in a store. 0 below feature level <see cref="HeartbeatAcknowledged.SpaceLevel"/>.
    /// </summary>
    public long DiskBytes { get; init; }

    /// <summary>Approximate memory of the whole state's keys. Sent with <see cref="DiskBytes"/> only.</summary>
    public long IndexBytes { get; init; }

    /// <summary>Content. Valid until the next input to the core.</summary>
    public ReadOnlyMemory<byte> Data { get; init; }
}
