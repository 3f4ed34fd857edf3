using System.Buffers.Binary;
using System.Globalization;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;

namespace RaftKv.Engine.Wal.Format;

/// <summary>
/// The first 4,096 bytes of a segment, little-endian: magic "RAFTKVWL" (8), format version (4), zero (4), cluster
/// (16), node (8), segment number (8), CRC-32C of the bytes before it (4), zeros.
/// The layout is the same in every format version, so any version can name a later one that it does not support.
/// Version 2 is an encrypted segment. Behind the checksum it has <see cref="KeyRing.FileHeaderBytes"/> of the key ring, and their CRC-32C (4).
/// </summary>
internal static class WalSegmentHeader
{
    /// <summary>Bytes of the header. A whole page, so the first frame never writes to the header's page.</summary>
    public const int Size = 4096;

    public static readonly FileFormat Format = new("wal-*.seg", "RAFTKVWL", oldest: 1, newest: 2)
    {
        HeaderBytes = KeyOffset, KeyOffset = KeyOffset,
    };

    /// <summary>Bytes at the start of the header that have a meaning.</summary>
    public const int UsedBytes = KeyChecksumOffset + sizeof(uint);

    /// <summary>Bytes of a spare segment whose damage can refuse a start: the header and the page of the first frame.</summary>
    public const int SpareBytes = 2 * Size;

    private const uint Plain = 1, Encrypted = 2;
    private const int ChecksumOffset = 48;
    private const int KeyOffset = ChecksumOffset + sizeof(uint);
    private const int KeyChecksumOffset = KeyOffset + KeyRing.FileHeaderBytes;

    public static string FileName(ulong number) => string.Create(CultureInfo.InvariantCulture, $"wal-{number:x16}.seg");

    /// <summary>Returns the file name of a segment that is still being prepared. Such a file never contains log data.</summary>
    public static string UnfinishedName(ulong number) => string.Create(CultureInfo.InvariantCulture, $"wal-{number:x16}.new");

    /// <summary>Name of a dropped segment whose file is kept for a later one.</summary>
    public static string KeptName(ulong number) => string.Create(CultureInfo.InvariantCulture, $"wal-{number:x16}.old");

    /// <summary>True for a name from <see cref="KeptName"/>.</summary>
    public static bool IsKeptName(string name) => TryParseNumber(name, out var number) && KeptName(number) == name;

    /// <summary>Name of a newly created file, before it gets its unfinished name.</summary>
    public const string FreshName = "wal-new";

    /// <summary>Name of an empty file that exists while recovery zeroes a torn frame.</summary>
    public const string CutName = "wal-cut";

    public static bool TryParseName(string name, out ulong number) => TryParseNumber(name, out number) && FileName(number) == name;

    /// <summary>Parses the file name of a segment that is being prepared.</summary>
    public static bool TryParseUnfinishedName(string name, out ulong number) => TryParseNumber(name, out number) && UnfinishedName(number) == name;

    private static bool TryParseNumber(string name, out ulong number)
    {
        number = 0;
        return name.Length == 24 && ulong.TryParse(name.AsSpan(4, 16), NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out number);
    }

    /// <summary>True if a file has the intact header of an encrypted segment.</summary>
    public static bool IsEncrypted(IFileSystem files, string path)
    {
        using var file = files.OpenForReading(path);
        Span<byte> head = stackalloc byte[KeyOffset];
        return FileFormat.TryRead(file, 0, head) && Format.IsWhole(head) && head.StartsWith(Format.Head(Encrypted));
    }

    /// <summary>
    /// Returns the start value of all frame checksums in a segment. It depends on the cluster, the node and the segment number.
    /// So old bytes of the file, bytes of another log, or a client's value that imitates a frame never pass for a frame.
    /// </summary>
    public static uint Seed(WalIdentity identity, ulong number)
    {
        Span<byte> bytes = stackalloc byte[32];
        identity.Cluster.TryWriteBytes(bytes);
        BinaryPrimitives.WriteUInt64LittleEndian(bytes[16..], identity.Node);
        BinaryPrimitives.WriteUInt64LittleEndian(bytes[24..], number);
        return Crc32C.Compute(bytes);
    }

    /// <summary>
    /// Writes a header to <paramref name="target"/>, which has <see cref="Size"/> bytes. Returns the segment's cipher; null without keys.
    /// </summary>
    public static FileCipher? Encode(Span<byte> target, WalIdentity identity, ulong number, KeyRing? keys)
    {
        target[..Size].Clear();
        Format.Head(keys is null ? Plain : Encrypted).CopyTo(target);
        identity.Cluster.TryWriteBytes(target[16..]);
        BinaryPrimitives.WriteUInt64LittleEndian(target[32..], identity.Node);
        BinaryPrimitives.WriteUInt64LittleEndian(target[40..], number);
        BinaryPrimitives.WriteUInt32LittleEndian(target[ChecksumOffset..], Crc32C.Compute(target[..ChecksumOffset]));
        if (keys is null)
            return null;
        var cipher = keys.CreateCipher(target[KeyOffset..]);
        BinaryPrimitives.WriteUInt32LittleEndian(target[KeyChecksumOffset..], Crc32C.Compute(target[KeyOffset..KeyChecksumOffset]));
        return cipher;
    }

    /// <summary>True if the header is intact and belongs to this segment.</summary>
    /// <param name="cipher">The segment's cipher; null if it is not encrypted.</param>
    /// <exception cref="WalForeignDataException">The segment belongs to another cluster or node.</exception>
    /// <exception cref="MasterKeyException">The segment is encrypted and there are no keys, or the other way round.</exception>
    /// <exception cref="UnsupportedFormatException">The segment has a later format.</exception>
    public static bool Check(ReadOnlySpan<byte> source, WalIdentity identity, ulong number, string path, KeyRing? keys, out FileCipher? cipher)
    {
        cipher = null;
        if (source.Length < Size || !Format.IsWhole(source[..Format.HeaderBytes]))
            return false;
        var version = Format.ReadVersion(path, source);
        var cluster = new Guid(source.Slice(16, 16));
        if (cluster != identity.Cluster)
            throw new WalForeignDataException($"{path} belongs to cluster {cluster}, not to this cluster {identity.Cluster}.");
        var node = BinaryPrimitives.ReadUInt64LittleEndian(source[32..]);
        if (node != identity.Node)
            throw new WalForeignDataException($"{path} belongs to node {node}, not to this node {identity.Node}.");
        KeyRing.RequireKeys(path, version == Encrypted, keys);
        if (BinaryPrimitives.ReadUInt64LittleEndian(source[40..]) != number)
            return false;
        if (keys is null)
            return true;
        if (HasKey(source))
            cipher = keys.OpenCipher(source[KeyOffset..]);
        return cipher is not null;
    }

    /// <summary>True if the checksums of a header are right, whichever segment it belongs to.</summary>
    public static bool IsWhole(ReadOnlySpan<byte> source, KeyRing? keys) => Format.IsWhole(source[..KeyOffset]) && (keys is null || HasKey(source));

    /// <summary>Copies the key of a damaged header to a new one, and returns its cipher. Null if the key is damaged too.</summary>
    public static FileCipher? CopyKey(ReadOnlySpan<byte> damaged, Span<byte> target, KeyRing keys)
    {
        if (!HasKey(damaged) || keys.OpenCipher(damaged[KeyOffset..]) is not { } cipher)
            return null;
        damaged[KeyOffset..UsedBytes].CopyTo(target[KeyOffset..]);
        return cipher;
    }

    private static bool HasKey(ReadOnlySpan<byte> source) =>
        BinaryPrimitives.ReadUInt32LittleEndian(source[KeyChecksumOffset..]) == Crc32C.Compute(source[KeyOffset..KeyChecksumOffset]);
}
