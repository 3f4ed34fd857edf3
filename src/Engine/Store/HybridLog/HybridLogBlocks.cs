using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;

namespace RaftKv.Engine.Store.HybridLog;

/// <summary>
/// Blocks of the store's log with their checksums. Block n has 4,096 bytes. It is stored with the CRC32C of <c>n (8,
/// little-endian)</c> and the block (4), which makes 4,100 bytes, at <c>(n mod blocks per segment) * 4,100</c> in its
/// segment's file. So the checksum also finds misdirected and missing writes.
/// In an encrypted log, the seal of the block (28) takes the place of the checksum, with <c>n (8)</c> as associated data, and a header of
/// 4,096 bytes stands before the blocks (<see cref="HybridLogSegment"/>).
/// One thread writes; any thread reads.
/// </summary>
/// <remarks>
/// A checksum beside its block needs no second write, and no table to keep in step.
/// Invariant: only blocks with a correct checksum are returned (FasterStateStoreTests).
/// </remarks>
internal sealed unsafe class HybridLogBlocks
{
    /// <summary>Bytes of a block. This is FASTER's unit of reads and writes.</summary>
    public const int BlockSize = 4096;

    /// <summary>Maximum number of blocks in one read or write.</summary>
    public const int BlocksPerTransfer = 256;

    /// <summary>Size of the buffer for a read or write.</summary>
    public const int TransferBytes = BlocksPerTransfer * (BlockSize + FileCipher.SealBytes);

    private readonly HybridLogSegments _segments;
    private readonly HybridLogParity _parity;
    private readonly long _segmentBytes;

    /// <summary>Bytes of a block and its checksum or seal.</summary>
    private readonly int _storedBlock;

    private readonly byte[] _transfer = PooledArrays.Allocate(TransferBytes);

    public HybridLogBlocks(HybridLogSegments segments, long segmentBytes) =>
        (_segments, _parity, _segmentBytes, _storedBlock) = (segments, segments.Parity, segmentBytes, StoredBlock(segments.IsEncrypted));

    /// <summary>Returns the offset of an address in the file of its segment, and so the length of a file that ends there.</summary>
    public static long OffsetOf(long bytes, bool isEncrypted) =>
        (isEncrypted ? HybridLogSegment.HeaderBytes : 0) + bytes / BlockSize * StoredBlock(isEncrypted);

    /// <summary>Reads all blocks of [<paramref name="from"/>, <paramref name="to"/>). Both must be multiples of the block size.</summary>
    /// <param name="protects">True to update the redundancy, too. The blocks must never change again.</param>
    /// <exception cref="StoreDamagedException">A block is missing or damaged, and cannot be restored.</exception>
    public void Verify(long from, long to, bool protects = false) =>
        Verify(from, to, BlockReading.Restores | (protects ? BlockReading.Protects : BlockReading.None));

    /// <summary>Reads the blocks past the page cache, and updates the redundancy of whole rows.</summary>
    /// <exception cref="StoreDamagedException">A block is missing or damaged on the disk.</exception>
    public void VerifyOnDisk(long from, long to) => Verify(from, to, BlockReading.FromDisk | BlockReading.Protects);

    /// <summary>True if damaged blocks can be restored without the page cache.</summary>
    public bool CanRestore(long from, long to)
    {
        try
        {
            // The cache may have the last good copy of a block.
            Protect(from, to);
            Verify(from, to, BlockReading.FromDisk | BlockReading.Restores);
            return true;
        }
        catch (StoreDamagedException)
        {
            return false;
        }
    }

    /// <summary>Updates the redundancy of all rows that contain these blocks, which must never change again.</summary>
    /// <exception cref="StoreDamagedException">A block is missing or damaged. The rows behind it may have no redundancy.</exception>
    public void Protect(long from, long to) => Verify(from - (from % RowBytes), to, BlockReading.Restores | BlockReading.Protects);

    /// <summary>Bytes of log in a row of <see cref="HybridLogParity"/>.</summary>
    private long RowBytes => (long)_parity.RowBlocks * BlockSize;

    private void Verify(long from, long to, BlockReading how)
    {
        var stored = PooledArrays.Rent(TransferBytes);
        var protects = how.HasFlag(BlockReading.Protects);
        var parities = protects ? new byte[_parity.RowBytes] : null;
        try
        {
            while (from < to)
            {
                var end = Math.Min(to, from - (from % RowBytes) + RowBytes);
                var blocks = (int)((end - from) / BlockSize);
                // Only a whole row is known not to grow, unless the caller says so.
                var isRow = protects && from % RowBytes == 0 && (blocks == _parity.RowBlocks || !how.HasFlag(BlockReading.FromDisk));
                parities?.AsSpan().Clear();
                ReadBlocks(from, blocks, stored, null, how, isRow ? parities : null);
                if (isRow)
                    Save(from, blocks, parities!);
                from = end;
            }
        }
        finally
        {
            PooledArrays.Return(stored);
        }
    }

    private void Save(long from, int blocks, byte[] parities)
    {
        if (_segments.Acquire((int)(from / _segmentBytes), create: false) is not { } segment)
            return;
        try
        {
            _parity.Save(from / BlockSize, blocks, parities, segment.Header);
        }
        catch (IOException)
        {
            // The disk is full or failed. Nothing depends on the redundancy, and the next check of the disk tries again.
        }
        finally
        {
            _segments.Release(segment);
        }
    }

    /// <summary>Returns the first bytes of the block that contains an address. Length 0 returns no bytes and does not read.</summary>
    /// <exception cref="StoreDamagedException">The block is missing or its checksum is wrong.</exception>
    public byte[] ReadBlock(long address, int length)
    {
        var bytes = new byte[length];
        Read(address - address % BlockSize, bytes);
        return bytes;
    }

    /// <summary>Reads from the start of a block on.</summary>
    /// <exception cref="StoreDamagedException">A block is missing or damaged, and cannot be restored.</exception>
    public void Read(long address, Span<byte> into)
    {
        var blocks = (into.Length + BlockSize - 1) / BlockSize;
        var stored = PooledArrays.Rent(blocks * _storedBlock);
        try
        {
            fixed (byte* target = into)
            {
                var sink = new BlockSink { Target = target, Length = into.Length };
                ReadBlocks(address, blocks, stored, &sink);
            }
        }
        finally
        {
            PooledArrays.Return(stored);
        }
    }

    /// <summary>Like <see cref="Read"/>, within one segment. False unless the system's page cache has all the blocks, intact.</summary>
    public bool TryReadCached(long address, Span<byte> into)
    {
        var blocks = (into.Length + BlockSize - 1) / BlockSize;
        if (_segments.Find((int)(address / _segmentBytes)) is not { } segment)
            return false;
        var stored = PooledArrays.Rent(blocks * _storedBlock);
        try
        {
            if (!segment.File.TryReadCached(OffsetOf(address % _segmentBytes, _segments.IsEncrypted), stored.AsSpan(0, blocks * _storedBlock)))
                return false;
            for (var i = 0; i < blocks; i++)
            {
                var block = stored.AsSpan(i * _storedBlock, _storedBlock);
                if (!IsIntact(segment.Cipher, (address / BlockSize) + i, block))
                    return false;
                block[..Math.Min(BlockSize, into.Length - (i * BlockSize))].CopyTo(into[(i * BlockSize)..]);
            }

            return true;
        }
        catch (ObjectDisposedException)
        {
            // A checkpoint has deleted the segment meanwhile.
            return false;
        }
        finally
        {
            PooledArrays.Return(stored);
        }
    }

    /// <summary>Lets the disk read the blocks of a range within one segment, without waiting for it.</summary>
    public void Request(long address, int length)
    {
        var blocks = (int)(((address + length - 1) / BlockSize) - (address / BlockSize) + 1);
        _segments.Find((int)(address / _segmentBytes))?.File.Request(OffsetOf(address % _segmentBytes, _segments.IsEncrypted), blocks * _storedBlock);
    }

    /// <summary>
    /// Writes whole blocks. Copies each block before computing its checksum, because the shard's thread
    /// goes on writing in the last one.
    /// </summary>
    public void Write(IntPtr source, long address, long bytes)
    {
        Invariant.That(address % BlockSize == 0 && bytes % BlockSize == 0, $"write of the log at {address}, {bytes} bytes, is not aligned");
        for (long done = 0; done < bytes;)
        {
            var at = address + done;
            var blocks = (int)Math.Min(BlocksPerTransfer, (bytes - done) / BlockSize);
            Invariant.That(at / _segmentBytes == (at + (long)blocks * BlockSize - 1) / _segmentBytes, $"write of the log at {at} crosses a segment");
            var segment = _segments.Acquire((int)(at / _segmentBytes), create: true)!;
            try
            {
                for (var i = 0; i < blocks; i++)
                {
                    var stored = _transfer.AsSpan(i * _storedBlock, _storedBlock);
                    new ReadOnlySpan<byte>((byte*)source + done + (long)i * BlockSize, BlockSize).CopyTo(stored);
                    Seal(segment.Cipher, at / BlockSize + i, stored);
                }
                segment.File.Write(OffsetOf(at % _segmentBytes, _segments.IsEncrypted), _transfer.AsSpan(0, blocks * _storedBlock));
            }
            finally
            {
                _segments.Release(segment);
            }
            done += (long)blocks * BlockSize;
            _segments.OnWritten(segment);
        }
    }

    /// <summary>
    /// Writes the last block of the log. It shares a sector of the disk with the block before. If the disk cannot read that sector, only a write
    /// of the whole sector replaces it.
    /// </summary>
    public void WriteLast(long address, ReadOnlySpan<byte> block)
    {
        const int Sector = 4096;
        var number = address / BlockSize;
        var before = _transfer.AsSpan(0, _storedBlock);
        var last = _transfer.AsSpan(_storedBlock, _storedBlock);
        var isKnown = TryReadStored(number - 1, before) || _parity.TryRestore(number - 1, before, TryReadStored);
        var segment = _segments.Acquire((int)(address / _segmentBytes), create: true)!;
        try
        {
            block.CopyTo(last);
            Seal(segment.Cipher, number, last);
            var offset = OffsetOf(address % _segmentBytes, _segments.IsEncrypted);
            var shared = isKnown ? (int)(offset % Sector) : 0;
            segment.File.Write(offset - shared, _transfer.AsSpan(_storedBlock - shared, shared + _storedBlock));
        }
        finally
        {
            _segments.Release(segment);
        }

        _segments.OnWritten(segment);
    }

    /// <param name="parities">Receives the parities of the row; null for none.</param>
    private void ReadBlocks(
        long address, int blocks, byte[] stored, BlockSink* sink, BlockReading how = BlockReading.Restores, byte[]? parities = null)
    {
        var original = parities is null ? null : new byte[_storedBlock];
        for (var done = 0; done < blocks;)
        {
            var at = address + (long)done * BlockSize;
            var inSegment = (int)Math.Min(blocks - done, (_segmentBytes - at % _segmentBytes) / BlockSize);
            var segment = _segments.Acquire((int)(at / _segmentBytes), create: false)
                ?? throw new StoreDamagedException($"segment {at / _segmentBytes} of the store's log is missing");
            try
            {
                var buffer = stored.AsSpan(0, inSegment * _storedBlock);
                var read = ReadStored(segment.File, OffsetOf(at % _segmentBytes, _segments.IsEncrypted), buffer, how.HasFlag(BlockReading.FromDisk));
                for (var i = 0; i < inSegment; i++)
                {
                    var number = (at / BlockSize) + i;
                    var block = buffer.Slice(i * _storedBlock, _storedBlock);
                    // The check decrypts the block in place.
                    if (original is not null)
                        block.CopyTo(original);
                    if (read < (i + 1) * _storedBlock || !IsIntact(segment.Cipher, number, block))
                    {
                        if (!how.HasFlag(BlockReading.Restores) || !_parity.TryRestore(number, block, TryReadStored))
                            throw new StoreDamagedException($"block {number} of the store's log is damaged");
                        if (original is not null)
                            block.CopyTo(original);
                        if (!IsIntact(segment.Cipher, number, block))
                            throw new StoreDamagedException($"block {number} of the store's log is damaged");
                    }

                    if (parities is not null)
                        _parity.Add(parities, done + i, original);
                    if (sink is not null)
                        sink->CopyBlock((done + i) * BlockSize, block[..BlockSize]);
                }
            }
            finally
            {
                _segments.Release(segment);
            }
            done += inSegment;
        }
    }

    /// <summary>Reads a stored block to restore another one of its row. Its checksum is not verified, because that of the result is.</summary>
    private bool TryReadStored(long number, Span<byte> stored)
    {
        var address = number * BlockSize;
        if (address < 0)
            return false;
        if (_segments.Acquire((int)(address / _segmentBytes), create: false) is not { } segment)
            return false;
        try
        {
            return segment.File.Read(OffsetOf(address % _segmentBytes, _segments.IsEncrypted), stored) == stored.Length;
        }
        catch (IOException)
        {
            return false;
        }
        finally
        {
            _segments.Release(segment);
        }
    }

    /// <summary>
    /// Reads stored blocks, and each one again if the disk fails. One that lies on an unreadable sector has no valid checksum afterwards.
    /// </summary>
    private int ReadStored(IFile file, long offset, Span<byte> buffer, bool fromDisk, bool isRepeated = false)
    {
        try
        {
            return fromDisk ? file.ReadFromDisk(offset, buffer) : file.Read(offset, buffer);
        }
        catch (IOException) when (!isRepeated)
        {
            var read = 0;
            for (var block = 0; block < buffer.Length && read == block; block += _storedBlock)
                read += ReadStored(file, offset + block, buffer.Slice(block, _storedBlock), fromDisk, isRepeated: true);
            return read;
        }
        catch (IOException)
        {
            buffer.Clear();
            return buffer.Length;
        }
    }

    /// <summary>Returns the bytes of a block and its checksum or seal.</summary>
    public static int StoredBlock(bool isEncrypted) => BlockSize + (isEncrypted ? FileCipher.SealBytes : sizeof(uint));

    /// <summary>Adds the checksum to a block, or encrypts it and adds its seal.</summary>
    private void Seal(FileCipher? cipher, long number, Span<byte> stored)
    {
        var block = stored[..BlockSize];
        if (!_segments.IsEncrypted)
        {
            BinaryPrimitives.WriteUInt32LittleEndian(stored[BlockSize..], Checksum(number, block));
            return;
        }

        Invariant.That(cipher is not null, $"block {number} would be written without encryption");
        Span<byte> associated = stackalloc byte[sizeof(long)];
        BinaryPrimitives.WriteInt64LittleEndian(associated, number);
        cipher.Seal(block, associated, block, stored[BlockSize..]);
    }

    /// <summary>True if a stored block is intact. Decrypts it in place.</summary>
    private bool IsIntact(FileCipher? cipher, long number, Span<byte> stored)
    {
        var block = stored[..BlockSize];
        if (!_segments.IsEncrypted)
            return BinaryPrimitives.ReadUInt32LittleEndian(stored[BlockSize..]) == Checksum(number, block);
        Span<byte> associated = stackalloc byte[sizeof(long)];
        BinaryPrimitives.WriteInt64LittleEndian(associated, number);
        return cipher is not null && cipher.TryOpen(block, stored[BlockSize..], associated, block);
    }

    private static uint Checksum(long block, ReadOnlySpan<byte> data)
    {
        Span<byte> seed = stackalloc byte[8];
        BinaryPrimitives.WriteInt64LittleEndian(seed, block);
        return Crc32C.Append(Crc32C.Compute(seed), data);
    }

    [Flags]
    private enum BlockReading
    {
        None = 0,

        /// <summary>Reads past the page cache, which can hide damage on the disk.</summary>
        FromDisk = 1,

        /// <summary>Restores damaged blocks from the redundancy. The disk keeps the damaged ones.</summary>
        Restores = 2,

        /// <summary>Updates the redundancy.</summary>
        Protects = 4,
    }

    private struct BlockSink
    {
        public byte* Target;
        public int Length;

        public readonly void CopyBlock(int offset, ReadOnlySpan<byte> block)
        {
            var wanted = Math.Min(block.Length, Length - offset);
            if (wanted > 0)
                block[..wanted].CopyTo(new Span<byte>(Target + offset, wanted));
        }
    }
}
