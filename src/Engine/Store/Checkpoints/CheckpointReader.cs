using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using FASTER.core;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Store.Keys;

namespace RaftKv.Engine.Store.Checkpoints;

/// <summary>
/// Reads the log of a checkpoint through a small buffer, whatever the size of its values. Changes no file.
/// A record is <c>RecordInfo (8)</c>, <c>length (4) key</c> and <c>length (4) value</c>, each padded to a multiple of 8 bytes. Unused space
/// is zero.
/// </summary>
/// <remarks>Invariant: every block is verified, also one that contains only garbage or a part of a value (StoreOpeningTests).</remarks>
internal sealed class CheckpointReader(HybridLogDevice device, StoreManifest manifest)
{
    private const int Word = 8;
    private const int KeyOffset = Word + sizeof(int);

    // Few enough bytes for the processor's cache.
    private readonly int _readBytes = (int)Math.Clamp(manifest.PageBytes / 4, HybridLogDevice.BlockSize, 128 << 10);

    // Some boundaries between records in the part of the log that the pages can hold, in ascending order.
    private readonly List<long> _boundaries = [];
    private byte[] _buffer = [];
    private long _bufferStart = StoreRecovery.BlockStart(manifest.Begin);
    private long _bufferEnd = StoreRecovery.BlockStart(manifest.Begin);

    /// <summary>Passes on all records. No page below <paramref name="lowestHead"/> can be loaded later.</summary>
    /// <exception cref="StoreDamagedException">A block is missing or damaged, and cannot be restored.</exception>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public void ReadRecords(RecoveredRecords into, long lowestHead)
    {
        _boundaries.Add(Math.Max(manifest.Begin, lowestHead));
        var nextBoundary = _boundaries[0] + _readBytes;
        for (var address = manifest.Begin; address < manifest.Tail;)
        {
            if (address >= nextBoundary)
            {
                _boundaries.Add(address);
                nextBoundary = address + _readBytes;
            }

            var info = MemoryMarshal.Read<RecordInfo>(Buffer(address, Word));
            if (info.IsNull())
            {
                address += Word;
                continue;
            }

            var keyLength = MemoryMarshal.Read<int>(Buffer(address, KeyOffset)[Word..]);
            var valueOffset = Pad(KeyOffset + keyLength) + sizeof(int);
            var record = Buffer(address, valueOffset);
            var valueLength = MemoryMarshal.Read<int>(record[^sizeof(int)..]);
            var entry = new IndexEntry(address, KeySorter.Removed);
            if (!info.Invalid && !info.Tombstone)
            {
                record = Buffer(address, valueOffset + Math.Min(valueLength, RecordHeader.Size + RunHead.Size));
                var header = RecordHeader.Read(record[valueOffset..]);
                entry = IndexEntry.Of(address, header, record[(valueOffset + RecordHeader.Size)..], valueLength - RecordHeader.Size);
            }

            // A tombstone at the end of its chain hides nothing. The running store had no entry for it in its hash index either.
            if (!info.Invalid && !(info.Tombstone && info.PreviousAddress < manifest.Begin))
                into.Add(record.Slice(KeyOffset, keyLength), entry);
            address += (uint)Pad(valueOffset + valueLength);
        }

        Fill(manifest.Tail, 0);
    }

    /// <summary>Returns a boundary between records shortly below an address, or else the lowest head.</summary>
    public long FindHead(long wanted) => _boundaries[Math.Max(0, _boundaries.FindLastIndex(boundary => boundary <= wanted))];

    /// <summary>Reads the log from a boundary between records on into FASTER's pages.</summary>
    /// <exception cref="StoreDamagedException">A block is missing or damaged, and cannot be restored.</exception>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public void LoadPages(long head, LogMemory memory, LogWindow window)
    {
        for (long from = head, to; StoreRecovery.BlockStart(from) < manifest.Tail; from = to)
        {
            var start = StoreRecovery.BlockStart(from);
            to = (from & -manifest.PageBytes) + manifest.PageBytes;
            var page = memory.At(start, (int)(Math.Min(to, manifest.Tail) - start));
            Read(start, page);
            for (var offset = (int)(from - start); offset < page.Length;)
            {
                ref var info = ref MemoryMarshal.AsRef<RecordInfo>(page[offset..]);
                window.AddBoundary(start + offset);
                offset += Word;
                if (info.IsNull())
                    continue;
                // A reader may have held the record's lock while the page was written.
                info.ClearBitsForDiskImages();
                offset += Pad(sizeof(int) + MemoryMarshal.Read<int>(page[offset..]));
                offset += Pad(sizeof(int) + MemoryMarshal.Read<int>(page[offset..]));
            }
        }

        window.AddBoundary(manifest.Tail);
    }

    private static int Pad(int bytes) => (bytes + Word - 1) & -Word;

    /// <summary>Returns bytes of the log. Addresses must not decrease.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private ReadOnlySpan<byte> Buffer(long address, int length)
    {
        if (address + length > _bufferEnd)
            Fill(address, length);
        return _buffer.AsSpan((int)(address - _bufferStart), length);
    }

    private void Fill(long address, int length)
    {
        if (address + length > manifest.Tail)
            throw new StoreDamagedException($"the record at {address} of the store's log reaches past its end at {manifest.Tail}");
        if (_buffer.Length < _readBytes + length)
            Array.Resize(ref _buffer, (2 * _readBytes) + length);
        while (_bufferEnd < address + length)
        {
            var start = Math.Min(address, _bufferEnd);
            var kept = (int)(_bufferEnd - start);
            _buffer.AsSpan((int)(start - _bufferStart), kept).CopyTo(_buffer);
            var bytes = (int)Math.Min(_readBytes, manifest.Tail - _bufferEnd);
            Read(_bufferEnd, _buffer.AsSpan(kept, bytes));
            _bufferStart = start;
            _bufferEnd += bytes;
        }
    }

    /// <summary>Reads from the start of a block to the end of a block or of the log. Only the manifest has a valid copy of the last block.</summary>
    private void Read(long address, Span<byte> into)
    {
        var onDisk = into.Length & -HybridLogDevice.BlockSize;
        for (var done = 0; done < onDisk; done += _readBytes)
            device.ReadBlocks(address + done, into.Slice(done, Math.Min(_readBytes, onDisk - done)));
        if (onDisk < into.Length)
            manifest.LastBlock.CopyTo(into[onDisk..]);
    }
}
