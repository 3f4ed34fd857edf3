using System.Buffers.Binary;
using System.Globalization;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Store.Keys;

namespace RaftKv.Engine.Store.Checkpoints;

/// <summary>State of a group in a manifest.</summary>
internal sealed record ManifestGroup(uint Group, AppliedPosition Applied, IReadOnlyList<ManifestSpace> Spaces);

/// <summary>A space of a group and its incarnation.</summary>
internal readonly record struct ManifestSpace(Space Name, uint Incarnation)
{
    /// <summary>Records of the log that recovery must skip.</summary>
    public IReadOnlyList<RemovedRange> Removed { get; init; } = [];
}

/// <summary>
/// Describes a checkpoint. The file is <c>manifest-N</c>, with N in 20 decimal digits. N grows by one with each checkpoint. The file
/// <c>manifest-N.copy</c> has the same content. All numbers are little-endian:
/// <c>magic (8) version (4) page bytes (8) segment bytes (8) sequence (8) begin (8) tail (8) serial (8) keys (8) index bytes (8)
/// next incarnation (4) token (16) groups (4)</c>;
/// for each group <c>number (4) index (8) term (8) time (8) spaces (4)</c>; for each space <c>partition (4) keyspace (1)
/// incarnation (4)</c>;
/// then <c>length (4)</c> and FASTER's metadata, <c>length (4)</c> and the last block, and the CRC32C of all that (4).
/// The checkpoint's log is [begin, tail). Its blocks have checksums of their own (<see cref="HybridLogBlocks"/>). The last block
/// is written again as the log grows, so the manifest has a copy of the part below tail.
/// Version 2 is encrypted: <c>magic (8) version (4)</c>, <see cref="KeyRing.FileHeaderBytes"/> of the key ring, the seal (28), the encrypted
/// bytes from the page bytes to the last block, and the CRC32C of all that (4). The associated data are the bytes before the seal.
/// Versions 3 and 4 are like 1 and 2, but each space ends with <c>ranges (4)</c>, and for each <see cref="RemovedRange"/> <c>length (4) from
/// length (4) to below (8)</c>. They are written only while a space has such a range, so never below feature level 4.
/// </summary>
/// <remarks>
/// Invariant: a manifest gets its final name after it and all of its log are durable (StoreEquivalenceProperties).
/// Invariant: blocks below the last one are never written again while a manifest needs them (FullStoreTests).
/// </remarks>
internal sealed record StoreManifest
{
    public static readonly FileFormat Format = new(Prefix + "*", "RTKVMNI1", oldest: 1, newest: 4) { KeyOffset = FileFormat.HeadBytes };

    private const uint Plain = 1, Encrypted = 2, PlainWithRanges = 3, EncryptedWithRanges = 4;
    private const int SealOffset = FileFormat.HeadBytes + KeyRing.FileHeaderBytes;
    private const int EncryptedOffset = SealOffset + FileCipher.SealBytes;

    private const string Prefix = "manifest-";
    private const string Copy = ".copy";
    private const string Temporary = "manifest.tmp";

    public required long PageBytes { get; init; }

    public required long SegmentBytes { get; init; }

    public ulong Sequence { get; init; }

    /// <summary>First valid address of the log.</summary>
    public long Begin { get; init; }

    /// <summary>End of the log; 0 for an empty one.</summary>
    public long Tail { get; init; }

    /// <summary>Number of all writes so far. FASTER's own count must be equal after recovery.</summary>
    public long Serial { get; init; }

    /// <summary>Number of keys. The size of the hash index depends on it.</summary>
    public long Keys { get; init; }

    /// <summary>
    /// Size of the hash index. Records are chained on disk by their bucket. A larger index splits these chains and
    /// finds all records; a smaller one would not. From feature level 6 on it is 0, and records are not chained.
    /// </summary>
    public long IndexBytes { get; init; }

    /// <summary>The next unused incarnation.</summary>
    public uint NextIncarnation { get; init; } = 1;

    /// <summary>FASTER's id of the checkpoint.</summary>
    public Guid Token { get; init; }

    public IReadOnlyList<ManifestGroup> Groups { get; init; } = [];

    public byte[] Metadata { get; init; } = [];

    public byte[] LastBlock { get; init; } = [];

    /// <summary>True if versions below feature level 6 can find all records.</summary>
    public bool HasChains => IndexBytes != 0 || Metadata.Length == 0;

    private bool HasRanges => Groups.Any(group => group.Spaces.Any(space => space.Removed.Count > 0));

    /// <summary>Returns the sequence numbers of all manifests in a directory, newest first.</summary>
    /// <param name="withCopies">True to include manifests of which only the copy is left, as after an earlier version has deleted them.</param>
    public static List<ulong> List(IFileSystem files, string directory, bool withCopies = false) => files.List(directory)
        .Where(name => name.StartsWith(Prefix, StringComparison.Ordinal))
        .Select(name => withCopies && name.EndsWith(Copy, StringComparison.Ordinal) ? name[..^Copy.Length] : name)
        .Select(name =>
            ulong.TryParse(name.AsSpan(Prefix.Length), NumberStyles.None, CultureInfo.InvariantCulture, out var sequence) && name == NameOf(sequence)
                ? sequence
                : (ulong?)null)
        .OfType<ulong>().Distinct().OrderDescending().ToList();

    /// <summary>Writes the manifest durably, under a temporary name first, and a copy if there is space.</summary>
    public void Save(IFileSystem files, string directory, KeyRing? keys = null)
    {
        var content = keys is null ? Serialize() : Encrypt(Serialize(), keys);
        Write(files, directory, PathOf(directory, Sequence), content);
        try
        {
            Write(files, directory, PathOf(directory, Sequence) + Copy, content);
        }
        catch (DiskFullException)
        {
            files.DeleteFile(Path.Combine(directory, Temporary));
            // It may be that of an earlier manifest with this number.
            files.DeleteFile(PathOf(directory, Sequence) + Copy);
        }

        files.SyncDirectory(directory);
    }

    /// <summary>Reads a manifest, or its copy if it is damaged. Null if both are damaged.</summary>
    /// <exception cref="UnsupportedFormatException">The manifest has a later format.</exception>
    /// <exception cref="MasterKeyException">The manifest is encrypted and there are no keys, or the other way round.</exception>
    public static StoreManifest? TryLoad(IFileSystem files, string directory, ulong sequence, KeyRing? keys = null) =>
        TryLoadFile(files, PathOf(directory, sequence), sequence, keys) ?? TryLoadFile(files, PathOf(directory, sequence) + Copy, sequence, keys);

    /// <summary>True if the manifest and its copy are equal.</summary>
    public bool HasCopy(IFileSystem files, string directory) =>
        PathOf(directory, Sequence) is var path && files.FileExists(path) && files.FileExists(path + Copy)
        && TryRead(files, path) is { } content && content.AsSpan().SequenceEqual(TryRead(files, path + Copy));

    private static StoreManifest? TryLoadFile(IFileSystem files, string path, ulong sequence, KeyRing? keys)
    {
        if (!files.FileExists(path) || TryRead(files, path) is not { } content || !Format.IsWhole(content))
            return null;
        var version = Format.ReadVersion(path, content);
        KeyRing.RequireKeys(path, version is Encrypted or EncryptedWithRanges, keys);
        if (keys is not null && !TryDecrypt(ref content, keys))
            return null;
        try
        {
            var manifest = Parse(content, hasRanges: version >= PlainWithRanges);
            return manifest.Sequence == sequence ? manifest : null;
        }
        catch (EndOfStreamException)
        {
            // A damaged manifest can have a correct 32-bit checksum by chance or by intent.
            return null;
        }
    }

    /// <summary>Returns the content of a file; null if a sector cannot be read.</summary>
    private static byte[]? TryRead(IFileSystem files, string path)
    {
        using var file = files.OpenForReading(path);
        var content = new byte[file.Length];
        try
        {
            return file.Read(0, content) == content.Length ? content : null;
        }
        catch (IOException)
        {
            return null;
        }
    }

    private static void Write(IFileSystem files, string directory, string path, byte[] content)
    {
        var temporary = Path.Combine(directory, Temporary);
        files.DeleteFile(temporary);
        using (var file = files.Open(temporary, OpenMode.CreateNew))
        {
            file.Write(0, content);
            file.SyncData();
        }

        files.Rename(temporary, path);
    }

    public static void Delete(IFileSystem files, string directory, ulong sequence)
    {
        files.DeleteFile(PathOf(directory, sequence));
        files.DeleteFile(PathOf(directory, sequence) + Copy);
    }

    private static string PathOf(string directory, ulong sequence) => Path.Combine(directory, NameOf(sequence));

    private static string NameOf(ulong sequence) => Prefix + sequence.ToString("D20", CultureInfo.InvariantCulture);

    private byte[] Encrypt(byte[] plain, KeyRing keys)
    {
        var content = new byte[plain.Length - FileFormat.HeadBytes + EncryptedOffset];
        Format.Head(HasRanges ? EncryptedWithRanges : Encrypted).CopyTo(content, 0);
        var cipher = keys.CreateCipher(content.AsSpan(FileFormat.HeadBytes));
        cipher.Seal(plain.AsSpan(FileFormat.HeadBytes..^sizeof(uint)), content.AsSpan(0, SealOffset), content.AsSpan(EncryptedOffset..^sizeof(uint)),
            content.AsSpan(SealOffset));
        BinaryPrimitives.WriteUInt32LittleEndian(content.AsSpan(^sizeof(uint)..), Crc32C.Compute(content.AsSpan(..^sizeof(uint))));
        return content;
    }

    /// <summary>Replaces an encrypted manifest by the plain one, without its checksum. False if it is not intact.</summary>
    private static bool TryDecrypt(ref byte[] content, KeyRing keys)
    {
        if (content.Length < EncryptedOffset + sizeof(uint) || keys.OpenCipher(content.AsSpan(FileFormat.HeadBytes)) is not { } cipher)
            return false;
        var encrypted = content.AsSpan(EncryptedOffset..^sizeof(uint));
        var plain = new byte[FileFormat.HeadBytes + encrypted.Length];
        var seal = content.AsSpan(SealOffset, FileCipher.SealBytes);
        if (!cipher.TryOpen(encrypted, seal, content.AsSpan(0, SealOffset), plain.AsSpan(FileFormat.HeadBytes)))
            return false;
        content = plain;
        return true;
    }

    private byte[] Serialize()
    {
        using var stream = new MemoryStream();
        using var writer = new BinaryWriter(stream);
        var hasRanges = HasRanges;
        writer.Write(Format.Head(hasRanges ? PlainWithRanges : Plain));
        writer.Write(PageBytes);
        writer.Write(SegmentBytes);
        writer.Write(Sequence);
        writer.Write(Begin);
        writer.Write(Tail);
        writer.Write(Serial);
        writer.Write(Keys);
        writer.Write(IndexBytes);
        writer.Write(NextIncarnation);
        writer.Write(Token.ToByteArray());
        writer.Write(Groups.Count);
        foreach (var group in Groups)
        {
            writer.Write(group.Group);
            writer.Write(group.Applied.Index);
            writer.Write(group.Applied.Term);
            writer.Write(group.Applied.Time);
            writer.Write(group.Spaces.Count);
            foreach (var space in group.Spaces)
            {
                writer.Write(space.Name.Partition);
                writer.Write((byte)space.Name.Keyspace);
                writer.Write(space.Incarnation);
                if (hasRanges)
                    WriteRanges(writer, space.Removed);
            }
        }
        writer.Write(Metadata.Length);
        writer.Write(Metadata);
        writer.Write(LastBlock.Length);
        writer.Write(LastBlock);
        writer.Write(Crc32C.Compute(stream.GetBuffer().AsSpan(0, (int)stream.Length)));
        return stream.ToArray();
    }

    /// <summary>Parses a manifest with a correct checksum.</summary>
    /// <exception cref="EndOfStreamException">A length reaches past the end.</exception>
    private static StoreManifest Parse(byte[] content, bool hasRanges)
    {
        using var reader = new BinaryReader(new MemoryStream(content, FileFormat.HeadBytes, content.Length - FileFormat.HeadBytes));
        return new StoreManifest
        {
            PageBytes = reader.ReadInt64(),
            SegmentBytes = reader.ReadInt64(),
            Sequence = reader.ReadUInt64(),
            Begin = reader.ReadInt64(),
            Tail = reader.ReadInt64(),
            Serial = reader.ReadInt64(),
            Keys = reader.ReadInt64(),
            IndexBytes = reader.ReadInt64(),
            NextIncarnation = reader.ReadUInt32(),
            Token = new Guid(ReadBytes(reader, 16)),
            Groups = ReadGroups(reader, hasRanges),
            Metadata = ReadBytes(reader, reader.ReadInt32()),
            LastBlock = ReadBytes(reader, reader.ReadInt32()),
        };
    }

    private static byte[] ReadBytes(BinaryReader reader, int count) =>
        count >= 0 && count <= reader.BaseStream.Length - reader.BaseStream.Position ? reader.ReadBytes(count) : throw new EndOfStreamException();

    private static void WriteRanges(BinaryWriter writer, IReadOnlyList<RemovedRange> ranges)
    {
        writer.Write(ranges.Count);
        foreach (var range in ranges)
        {
            writer.Write(range.From.Length);
            writer.Write(range.From);
            writer.Write(range.To.Length);
            writer.Write(range.To);
            writer.Write(range.Below);
        }
    }

    private static List<RemovedRange> ReadRanges(BinaryReader reader)
    {
        var ranges = new List<RemovedRange>();
        for (var left = reader.ReadInt32(); left > 0; left--)
            ranges.Add(new RemovedRange(ReadBytes(reader, reader.ReadInt32()), ReadBytes(reader, reader.ReadInt32()), reader.ReadInt64()));
        return ranges;
    }

    private static List<ManifestGroup> ReadGroups(BinaryReader reader, bool hasRanges)
    {
        var groups = new List<ManifestGroup>();
        for (var left = reader.ReadInt32(); left > 0; left--)
        {
            var group = reader.ReadUInt32();
            var applied = new AppliedPosition(reader.ReadUInt64(), reader.ReadUInt64(), reader.ReadInt64());
            var spaces = new List<ManifestSpace>();
            for (var more = reader.ReadInt32(); more > 0; more--)
            {
                var space = new ManifestSpace(new Space(reader.ReadUInt32(), (Keyspace)reader.ReadByte()), reader.ReadUInt32());
                spaces.Add(hasRanges ? space with { Removed = ReadRanges(reader) } : space);
            }
            groups.Add(new ManifestGroup(group, applied, spaces));
        }
        return groups;
    }
}
