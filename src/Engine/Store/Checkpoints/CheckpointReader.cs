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
/// <remarks>Invariant: each block of a read page is verified, also one with only garbage or a part of a value (StoreOpeningTests).</remarks>
/// <param name="lowestHead">No page below this address can be loaded.</param>
internal sealed class CheckpointReader(HybridLogDevice device, StoreManifest manifest, long lowestHead = long.MaxValue)
{
    private const int Word = 8;
    private const int KeyOffset = Word + sizeof(int);

    // Few enough bytes for the processor's cache.
    private readonly int _readBytes = (int)Math.Clamp(manifest.PageBytes / 4, HybridLogDevice.BlockSize, 128 << 10);

    // In ascending order: an address, and the boundary between records that is the head for it and the following addresses.
    private readonly List<(long From, long Head)> _heads = [(0, Math.Max(manifest.Begin, lowestHead))];
    private byte[] _buffer = [];
    private long _bufferStart, _bufferEnd, _end;

    /// <summary>Calls <see cref="ReadPage"/> for each page whose records the caller does not know.</summary>
    public void ReadLog(Action<ReadOnlySpan<byte>, IndexEntry> add, Func<long, bool> isKnown)
    {
        for (var from = manifest.Begin; from < manifest.Tail; from = EndOfPage(from))
        {
            if (!isKnown(from))
                ReadPage(from, add);
            else if (from >= lowestHead)
                _heads.Add((from + 1, EndOfPage(from)));
        }
    }

    /// <summary>Passes on the records from a boundary to the end of its page. Returns the address of the last one, or else that boundary.</summary>
    /// <exception cref="StoreDamagedException">A block is missing or damaged, and cannot be restored.</exception>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public long ReadPage(long from, Action<ReadOnlySpan<byte>, IndexEntry> add)
    {
        _bufferStart = _bufferEnd = StoreRecovery.BlockStart(from);
        _end = Math.Min(manifest.Tail, EndOfPage(from));
        var (last, nextHead, hasChains) = (from, lowestHead, manifest.HasChains);
        for (var address = from; address < _end;)
        {
            if (address >= nextHead)
            {
                _heads.Add((address, address));
                nextHead = address + _readBytes;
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
            if (!info.Invalid && !(hasChains && info.Tombstone && info.PreviousAddress < manifest.Begin))
                add(record.Slice(KeyOffset, keyLength), entry);
            last = address;
            address += (uint)Pad(valueOffset + valueLength);
        }

        Fill(_end, 0);
        return last;
    }

    /// <summary>Returns a boundary between records shortly below an address, the end of its unread page, or the lowest head.</summary>
    public long FindHead(long wanted) => _heads.FindLast(head => head.From <= Math.Max(0, wanted)).Head;

    /// <summary>Reads the log from a boundary between records on into FASTER's pages and their cache of addresses.</summary>
    /// <exception cref="StoreDamagedException">A block is missing or damaged, and cannot be restored.</exception>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public void LoadPages(long head, LogMemory memory, LogWindow window)
    {
        for (long from = head, to; StoreRecovery.BlockStart(from) < manifest.Tail; from = to)
        {
            var start = StoreRecovery.BlockStart(from);
            to = EndOfPage(from);
            var page = memory.At(start, (int)(Math.Min(to, manifest.Tail) - start));
            Read(start, page);
            for (var offset = (int)(from - start); offset < page.Length;)
            {
                ref var info = ref MemoryMarshal.AsRef<RecordInfo>(page[offset..]);
                window.AddBoundary(start + offset);
                offset += Word;
                if (info.IsNull())
                    continue;
                // A reader of an earlier version may have held the record's lock while the page was written.
                info.ClearBitsForDiskImages();
                var key = page.Slice(offset + sizeof(int), MemoryMarshal.Read<int>(page[offset..]));
                var hash = AddressCache.HashOf(Incarnation.Read(key), key[Incarnation.Size..]);
                window.Addresses.Set(hash, info.Invalid || info.Tombstone ? 0 : start + offset - Word);
                offset += Pad(sizeof(int) + key.Length);
                offset += Pad(sizeof(int) + MemoryMarshal.Read<int>(page[offset..]));
            }
        }

        window.AddBoundary(manifest.Tail);
    }

    private long EndOfPage(long address) => (address & -manifest.PageBytes) + manifest.PageBytes;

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
        if (address + length > _end)
            throw new StoreDamagedException($"the record at {address} of the store's log reaches past {_end}");
        if (_buffer.Length < _readBytes + length)
            Array.Resize(ref _buffer, (2 * _readBytes) + length);
        while (_bufferEnd < address + length)
        {
            var start = Math.Min(address, _bufferEnd);
            var kept = (int)(_bufferEnd - start);
            _buffer.AsSpan((int)(start - _bufferStart), kept).CopyTo(_buffer);
            var bytes = (int)Math.Min(_readBytes, _end - _bufferEnd);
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
