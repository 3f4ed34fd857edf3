namespace RaftKv.Engine.Store.Snapshots;

/// <summary>
/// Format of a snapshot: a sequence of frames <c>length (4) crc32c (4) ordinal (4) flags (1) records...</c>,
/// little-endian. Length and checksum cover the bytes behind the checksum.
/// A record is <c>partition (4) keyspace (1) key length (4) value length (4) header (16) key value</c>.
/// The last frame has flag 1 and ends with <c>record count (8) index (8) term (8) time (8)</c>. The upper four bits
/// of the flags are the format version minus one (<see cref="SnapshotVersions"/>). The bytes up to the flags are the same in every
/// version, so that a program can name a version that it does not read.
/// </summary>
/// <remarks>
/// Invariant: records are in strictly ascending order of partition, keyspace and key, and ordinals count from 0. So
/// equal states give equal bytes, and lost, repeated or reordered frames are found (StoreFuzzTests).
/// </remarks>
internal static class SnapshotFormat
{
    public const int FrameHeader = 8;
    public const int BodyHeader = 5;
    public const int RecordHeaderSize = 29;
    public const int TrailerSize = 32;
    public const byte LastFlag = 1;

    /// <summary>Position of the version in the flags.</summary>
    public const int VersionShift = 4;

    /// <summary>Maximum length of a key or value. A wrong length cannot make a receiver allocate more.</summary>
    public const int MaxPartLength = 1 << 28;
}
