using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Store.Keys;

namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// Reads records below the log's head from its files, by address. Any number of threads can wait for the disk.
/// <see cref="LogScan"/> describes the layout of a record. Thread-safe.
/// </summary>
/// <remarks>Invariant: no thread reads after <see cref="Close"/> has returned (EvictedRecordsTests).</remarks>
internal sealed class EvictedRecords(HybridLogDevice device)
{
    private const int Word = 8, BlockSize = HybridLogDevice.BlockSize, MaxShortBytes = 4 * BlockSize;

    private readonly RunningReads _reads = new();

    /// <summary>Reads a record, and appends its value unless <paramref name="value"/> is null.</summary>
    /// <param name="canWait">False to return false, and append nothing, unless the system's page cache has the intact record.</param>
    public bool TryRead(long address, bool canWait, PooledBuffer? value, out RecordHeader header) =>
        TryRead(address, canWait, key: null, value, out _, out header);

    /// <summary>Appends the key and the value of a record.</summary>
    public RecordHeader ReadWithKey(long address, PooledBuffer into, out int keyLength)
    {
        TryRead(address, canWait: true, into, into, out keyLength, out var header);
        return header;
    }

    /// <summary>Reads a record of a few blocks from the page cache, with one call. Otherwise it returns false, and appends nothing.</summary>
    [SkipLocalsInit]
    public bool TryReadShort(in IndexEntry entry, int keyLength, PooledBuffer value, out RecordHeader header)
    {
        header = default;
        var start = entry.Address + Word + ((sizeof(int) + Incarnation.Size + keyLength + Word - 1) & -Word) + sizeof(int);
        var offset = (int)(start % BlockSize);
        var end = offset + RecordHeader.Size + entry.ValueLength;
        Span<byte> blocks = stackalloc byte[MaxShortBytes];
        using var read = _reads.Enter();
        if (end > blocks.Length || !read.IsAdmitted || !device.TryReadCached(start - offset, blocks[..end]))
            return false;
        header = RecordHeader.Read(blocks[offset..]);
        value.Write(blocks[(offset + RecordHeader.Size)..end]);
        return true;
    }

    /// <summary>Waits for the current reads.</summary>
    public void Close() => _reads.Close();

    private bool TryRead(long address, bool canWait, PooledBuffer? key, PooledBuffer? value, out int keyLength, out RecordHeader header)
    {
        using var read = _reads.Enter();
        try
        {
            ObjectDisposedException.ThrowIf(!read.IsAdmitted, typeof(IStateStore));
            device.ThrowIfFailed();
            return new Cursor(device, canWait, stackalloc byte[BlockSize]).TryReadRecord(address, key, value, out keyLength, out header);
        }
        catch (StoreDamagedException damage) when (device.Failure is null)
        {
            device.ReportDamage(address, address + 1);
            throw new UnreadableRecordException(damage.Message, damage);
        }
    }

    /// <summary>Keeps the last block, which usually has the whole record.</summary>
    private ref struct Cursor(HybridLogDevice device, bool canWait, Span<byte> block)
    {
        private readonly Span<byte> _block = block;
        private long _blockAddress = -1;

        public bool TryReadRecord(long address, PooledBuffer? key, PooledBuffer? value, out int keyLength, out RecordHeader header)
        {
            (keyLength, header) = (0, default);
            Span<byte> head = stackalloc byte[sizeof(int) + RecordHeader.Size];
            if (!TryCopy(address + Word, head[..sizeof(int)]))
                return false;
            keyLength = MemoryMarshal.Read<int>(head) - Incarnation.Size;
            Invariant.That(keyLength >= 0, $"no key at {address} of the store's log");
            var keyAddress = address + Word + sizeof(int) + Incarnation.Size;
            var valueAddress = (keyAddress + keyLength + Word - 1) & -Word;
            if (!TryAppend(keyAddress, keyLength, key) || !TryCopy(valueAddress, head))
                return false;
            var length = MemoryMarshal.Read<int>(head) - RecordHeader.Size;
            Invariant.That(length >= 0, $"no record at {address} of the store's log");
            header = RecordHeader.Read(head[sizeof(int)..]);
            return TryAppend(valueAddress + head.Length, length, value);
        }

        private bool TryAppend(long address, int length, PooledBuffer? into)
        {
            if (into is null || length == 0)
                return true;
            if (!TryCopy(address, into.GetSpan(length)[..length]))
                return false;
            into.Advance(length);
            return true;
        }

        private bool TryCopy(long address, scoped Span<byte> into)
        {
            while (!into.IsEmpty)
            {
                var offset = (int)(address % BlockSize);
                var isLong = offset == 0 && into.Length > BlockSize;
                var part = into[..Math.Min(into.Length, isLong ? HybridLogBlocks.BlocksPerTransfer / 2 * BlockSize : BlockSize - offset)];
                if (!(isLong ? TryReadBlocks(address, part) : TryLoad(address - offset)))
                    return false;
                if (!isLong)
                    _block.Slice(offset, part.Length).CopyTo(part);
                address += part.Length;
                into = into[part.Length..];
            }

            return true;
        }

        private bool TryLoad(long address)
        {
            if (address != _blockAddress && !TryReadBlocks(address, _block))
                return false;
            _blockAddress = address;
            return true;
        }

        private readonly bool TryReadBlocks(long address, scoped Span<byte> into)
        {
            if (!canWait)
                return device.TryReadCached(address, into);
            device.ReadBlocks(address, into);
            return true;
        }
    }
}
