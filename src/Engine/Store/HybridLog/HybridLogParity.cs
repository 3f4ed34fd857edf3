using System.Buffers.Binary;
using System.Globalization;
using System.IO.Hashing;
using System.Numerics;
using System.Runtime.InteropServices;
using RaftKv.Engine.Io;

namespace RaftKv.Engine.Store.HybridLog;

/// <summary>
/// Redundancy for the store's log, so that a few unreadable sectors cost no data: the file <c>parity.N</c> beside <c>log.N</c>.
/// The blocks of a segment form rows of 256, that is 1 MiB of log. A row has 8 parities. Parity p is the XOR of the stored blocks p, p + 8,
/// p + 16 and so on. So each of 8 neighbours can be restored. A small segment has one row, with a parity for each 32 blocks.
/// The file begins with a copy of the segment's header (4,096 bytes, zeros in a plain log). Then for each row <c>number of its blocks (8,
/// little-endian)</c>, <c>XXH3 (8)</c> of each stored block, and the parities. Thread-safe.
/// </summary>
/// <remarks>
/// Nothing depends on these files, so they are not synced, and a power cut can leave parts of two times. The hashes show whether a block was
/// restored. Its own checksum does not: the XOR of blocks with a correct CRC often has a correct one, too.
/// Versions without parities ignore the files. After such a version has used the directory, the first start writes all parities again.
/// </remarks>
/// <param name="keptFreeBytes">Disk space that parities never take.</param>
internal sealed class HybridLogParity(IFileSystem files, string directory, long segmentBytes, int storedBlock, long keptFreeBytes)
{
    private const string Prefix = "parity.";

    /// <summary>Rows whose parities must fit on the disk. Otherwise the log and the checkpoints need the space.</summary>
    private const int MinFreeRows = 64;

    private readonly Lock _gate = new();

    /// <summary>Number of blocks in a row.</summary>
    public int RowBlocks { get; } = (int)Math.Min(HybridLogBlocks.BlocksPerTransfer, segmentBytes / HybridLogBlocks.BlockSize);

    /// <summary>Number of parities in a row. Blocks with this distance have the same one.</summary>
    public int Distance => Math.Max(1, RowBlocks / 32);

    /// <summary>Bytes before the parities of a row.</summary>
    private int HeadBytes => HashOffset(RowBlocks);

    /// <summary>Size of the buffer for a row.</summary>
    public int RowBytes => HeadBytes + (Distance * storedBlock);

    public static string NameOf(int segment) => Prefix + segment.ToString(CultureInfo.InvariantCulture);

    /// <summary>Adds a stored block to the parities of its row.</summary>
    public void Add(Span<byte> row, int index, ReadOnlySpan<byte> stored)
    {
        BinaryPrimitives.WriteUInt64LittleEndian(row[HashOffset(index)..], XxHash3.HashToUInt64(stored));
        Xor(row.Slice(HeadBytes + (index % Distance * storedBlock), storedBlock), stored);
    }

    /// <summary>
    /// Saves the parities of a row, unless the file has them. A nearly full disk gets no new rows. An existing row is always renewed,
    /// because it could otherwise restore the former content of a block.
    /// </summary>
    /// <param name="first">Number of the row's first block in the log.</param>
    /// <param name="blocks">Number of blocks that were added.</param>
    /// <exception cref="IOException">The disk is full or failed.</exception>
    public void Save(long first, int blocks, Span<byte> row, ReadOnlySpan<byte> header)
    {
        if (files.FreeBytes(directory) - keptFreeBytes < MinFreeRows * (long)RowBytes && CountBlocks(first) == 0)
            return;
        BinaryPrimitives.WriteInt64LittleEndian(row, blocks);
        lock (_gate)
        {
            using var file = files.Open(PathOf(first), OpenMode.OpenOrCreate);
            // With each row, because compaction may have freed the first ones.
            WriteIfDifferent(file, 0, header);
            WriteIfDifferent(file, OffsetOf(first), row);
        }
    }

    /// <summary>Frees the disk space of the rows before this block's row, in the file that has it.</summary>
    public void FreeBelow(long number)
    {
        var bytes = (OffsetOf(number) - HybridLogSegment.HeaderBytes) & -HybridLogBlocks.BlockSize;
        lock (_gate)
        {
            try
            {
                if (bytes == 0 || !files.FileExists(PathOf(number)))
                    return;
                using var file = files.Open(PathOf(number), OpenMode.Existing);
                file.Deallocate(HybridLogSegment.HeaderBytes, bytes);
            }
            catch (IOException)
            {
                // The next checkpoint tries again.
            }
        }
    }

    /// <summary>Removes all rows with this block or later ones, which will have another content.</summary>
    public void CutAt(long number)
    {
        var path = PathOf(number);
        if (!files.FileExists(path))
            return;
        var index = number % RowBlocks;
        var isBefore = TryReadParity(number - index, 0, new byte[storedBlock], new byte[HeadBytes], out var blocks) && blocks <= index;
        using var file = files.Open(path, OpenMode.Existing);
        file.SetLength(Math.Min(file.Length, OffsetOf(number) + (isBefore ? RowBytes : 0)));
    }

    /// <summary>
    /// Restores a stored block. Returns false if the row has no parity for it, or another block is missing or damaged.
    /// </summary>
    /// <param name="number">Number of the block in the log.</param>
    /// <param name="tryRead">Reads another stored block.</param>
    public bool TryRestore(long number, Span<byte> stored, TryReadBlock tryRead)
    {
        if (number < 0)
            return false;
        var index = (int)(number % RowBlocks);
        var head = new byte[HeadBytes];
        if (!TryReadParity(number - index, index % Distance, stored, head, out var blocks) || index >= blocks)
            return false;
        var other = new byte[storedBlock];
        for (var i = index % Distance; i < blocks; i += Distance)
        {
            if (i == index)
                continue;
            if (!tryRead(number - index + i, other))
                return false;
            Xor(stored, other);
        }

        return BinaryPrimitives.ReadUInt64LittleEndian(head.AsSpan(HashOffset(index))) == XxHash3.HashToUInt64(stored);
    }

    /// <summary>Reads the copy of a segment's header.</summary>
    public bool TryReadHeader(int segment, Span<byte> header) => TryRead(segment, 0, header);

    /// <summary>Returns the number of blocks that the saved parities of a row contain; 0 if there are none.</summary>
    private long CountBlocks(long first) => TryReadParity(first, 0, new byte[storedBlock], new byte[HeadBytes], out var blocks) ? blocks : 0;

    private bool TryReadParity(long first, int parity, Span<byte> stored, Span<byte> head, out long blocks)
    {
        var (segment, offset) = ((int)(first * HybridLogBlocks.BlockSize / segmentBytes), OffsetOf(first));
        // Both of the same time: another thread may save the row.
        lock (_gate)
        {
            var exists = TryRead(segment, offset, head) && TryRead(segment, offset + HeadBytes + (parity * storedBlock), stored);
            blocks = exists ? BinaryPrimitives.ReadInt64LittleEndian(head) : 0;
            return exists && blocks <= RowBlocks;
        }
    }

    /// <summary>Returns the offset of a block's hash in its row.</summary>
    private static int HashOffset(int index) => sizeof(long) + (index * sizeof(ulong));

    private bool TryRead(int segment, long offset, Span<byte> into)
    {
        var path = Path.Combine(directory, NameOf(segment));
        lock (_gate)
        {
            try
            {
                if (!files.FileExists(path))
                    return false;
                using var file = files.OpenForReading(path);
                return file.Read(offset, into) == into.Length;
            }
            catch (IOException)
            {
                return false;
            }
        }
    }

    private static void WriteIfDifferent(IFile file, long offset, ReadOnlySpan<byte> content)
    {
        var known = new byte[content.Length];
        try
        {
            if (file.Read(offset, known) == known.Length && content.SequenceEqual(known))
                return;
        }
        catch (IOException)
        {
            // A sector cannot be read.
        }

        file.Write(offset, content);
    }

    private static void Xor(Span<byte> into, ReadOnlySpan<byte> other)
    {
        var vectors = MemoryMarshal.Cast<byte, Vector<byte>>(into);
        var others = MemoryMarshal.Cast<byte, Vector<byte>>(other);
        for (var i = 0; i < vectors.Length; i++)
            vectors[i] ^= others[i];
        for (var i = vectors.Length * Vector<byte>.Count; i < into.Length; i++)
            into[i] ^= other[i];
    }

    private string PathOf(long block) => Path.Combine(directory, NameOf((int)(block * HybridLogBlocks.BlockSize / segmentBytes)));

    /// <summary>Returns the offset of a row in its file.</summary>
    private long OffsetOf(long first) =>
        HybridLogSegment.HeaderBytes + (first % (segmentBytes / HybridLogBlocks.BlockSize) / RowBlocks * RowBytes);

    /// <summary>Reads a stored block. Returns false if it is missing or damaged.</summary>
    public delegate bool TryReadBlock(long number, Span<byte> stored);
}
