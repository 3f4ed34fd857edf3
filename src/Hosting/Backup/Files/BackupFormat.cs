using System.Buffers.Binary;
using RaftKv.Engine.Io;
using RaftKv.Engine.State;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Format of a backup: a file, or the same bytes as a stream. It does not depend on the nodes, groups and disks of the cluster.
/// <code>
/// magic (8) version (4) length (4) header as JSON (length) CRC-32C of all bytes before (4)
/// pieces: one for each tenant, then the records, then one with the totals and the index
/// </code>
/// A piece is a <see cref="PieceHeader"/>, a body, and the CRC-32C of the body (4), which continues the checksum of the piece's header. In an
/// encrypted backup (<see cref="BackupEncryption"/>) a seal (28) takes the place of this checksum, with the piece's header as associated data.
/// Partitions follow each other in the order of their numbers. Each has its user keys, then its elements, both in the order of their keys.
/// Invariant: every program reads the backups of all earlier versions (<c>BackupFormatTests</c>).
/// Invariant: a missing, repeated, reordered, truncated or changed piece is found (<c>BackupFuzzTests</c>).
/// </summary>
internal static class BackupFormat
{
    /// <summary>Ending of the names of backup files.</summary>
    public const string Extension = BackupPlaces.Extension;

    /// <summary>Records of a full backup are written in pieces of about this length. A larger record has a piece of its own.</summary>
    public const int PieceBytes = 1 << 20;

    /// <summary>
    /// The same for an increment. Smaller, because versions up to 0.5 read all increments of a chain at the same time.
    /// </summary>
    public const int IncrementPieceBytes = 64 << 10;

    /// <summary>Maximum length of a piece's body. Every legal record fits, and so does the list of a tenant's partitions.</summary>
    public const int MaxPieceBytes = 64 << 20;

    /// <summary>Maximum length of the header.</summary>
    public const int MaxHeaderBytes = 64 << 10;

    /// <summary>Feature level of the first programs that read this format.</summary>
    public const int FirstLevel = 2;

    /// <summary>
    /// The last feature level that has changed the records or their meaning. A backup needs a higher one only for what its tenants' descriptions
    /// have, so the command of an earlier version can go on making backups after an upgrade.
    /// </summary>
    public const int RecordsLevel = 6;

    public static FileFormat File { get; } = new("*" + Extension, "RAFTKVBK", 1, 1);

    /// <summary>Highest feature level of records that this program understands.</summary>
    public const int HighestLevel = FeatureLevel.Current;

    /// <summary>True if a file begins like a backup.</summary>
    public static bool IsBackup(ReadOnlySpan<byte> start) => start.StartsWith("RAFTKVBK"u8);
}

/// <summary>Content of a piece. Numbers never change.</summary>
internal enum PieceKind : byte
{
    /// <summary>A tenant, as JSON (<see cref="BackupTenant"/>).</summary>
    Tenant = 1,

    /// <summary>Records of a partition (<see cref="Engine.State.Encoding.TransferredRecords"/>).</summary>
    Records = 2,

    /// <summary>The last piece, with the totals as JSON (<see cref="BackupSummary"/>).</summary>
    End = 3,

    /// <summary>The last piece of a backup that failed, with the reason as text. Never encrypted or compressed.</summary>
    Failure = 4,
}

[Flags]
internal enum PieceFlags : byte
{
    None = 0,

    /// <summary>
    /// Only in increments, and only in the first piece of a partition: earlier backups of the chain do not count for this partition.
    /// </summary>
    Replaces = 1,
}

/// <summary>
/// Header of a piece: kind (1), flags (1), 0 (2), partition (4), ordinal from 0 (4), length of the body (4), length of the content (4), and
/// the CRC-32C of these bytes (4), which continues the checksum of the backup's header. So a piece of another backup is not accepted.
/// A body that is shorter than its content is compressed with Brotli.
/// </summary>
internal readonly record struct PieceHeader(PieceKind Kind, PieceFlags Flags, uint Partition, uint Ordinal, int Length, int ContentLength)
{
    public const int Size = 24;

    private const int ChecksumAt = Size - sizeof(uint);

    public bool IsCompressed => Length < ContentLength;

    /// <summary>Writes the header and returns its checksum.</summary>
    public uint Write(Span<byte> into, uint backup)
    {
        into[0] = (byte)Kind;
        into[1] = (byte)Flags;
        BinaryPrimitives.WriteUInt16LittleEndian(into[2..], 0);
        BinaryPrimitives.WriteUInt32LittleEndian(into[4..], Partition);
        BinaryPrimitives.WriteUInt32LittleEndian(into[8..], Ordinal);
        BinaryPrimitives.WriteInt32LittleEndian(into[12..], Length);
        BinaryPrimitives.WriteInt32LittleEndian(into[16..], ContentLength);
        var checksum = Crc32C.Append(backup, into[..ChecksumAt]);
        BinaryPrimitives.WriteUInt32LittleEndian(into[ChecksumAt..], checksum);
        return checksum;
    }

    /// <summary>Returns false if the checksum is wrong, or a field has a value that no program writes.</summary>
    public static bool TryRead(ReadOnlySpan<byte> from, uint backup, out PieceHeader header, out uint checksum)
    {
        header = new((PieceKind)from[0], (PieceFlags)from[1], BinaryPrimitives.ReadUInt32LittleEndian(from[4..]),
            BinaryPrimitives.ReadUInt32LittleEndian(from[8..]), BinaryPrimitives.ReadInt32LittleEndian(from[12..]),
            BinaryPrimitives.ReadInt32LittleEndian(from[16..]));
        checksum = Crc32C.Append(backup, from[..ChecksumAt]);
        return checksum == BinaryPrimitives.ReadUInt32LittleEndian(from[ChecksumAt..])
            && header.Kind is >= PieceKind.Tenant and <= PieceKind.Failure && (header.Flags & ~PieceFlags.Replaces) == 0
            && from[2] == 0 && from[3] == 0 && header.Length >= 0 && header.Length <= header.ContentLength
            && header.ContentLength <= BackupFormat.MaxPieceBytes;
    }
}
