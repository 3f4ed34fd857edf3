using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using RaftKv.Engine.Buffers;

namespace RaftKv.Engine.Store.Keys;

/// <summary>
/// Keys in strictly ascending order with their entries. A run is written once and then read once, which returns its memory to the pool.
/// A key is stored without the prefix that it shares with the key before: <c>address / 8 (46 bits) shared length (18)</c>,
/// <c>value length (32) kind (4) expires (1) length of the rest (27)</c>, the rest of the key, and the expiry time if there is one.
/// In a key file, a run is <c>keys (4) their whole lengths (4)</c>, and parts of <c>length (4)</c> and such keys.
/// </summary>
internal sealed class SortedRun(SlabPool pool)
{
    private const int HeadBytes = 16;
    private const int SharedShift = 46;
    private const int KindShift = 32;
    private const ulong ExpiryBit = 1UL << 36;
    private const int RestShift = 37;
    private const int PrefetchDistance = 128;

    private readonly Queue<(byte[] Slab, int End)> _slabs = [];
    private byte[] _slab = [];
    private int _position;
    private int _end;
    private byte[] _key = [];
    private int _keyLength;

    /// <summary>Memory that was taken for the run.</summary>
    public long Bytes { get; private set; }

    /// <summary>Number of the appended keys.</summary>
    public long Keys { get; private set; }

    /// <summary>Sum of their lengths.</summary>
    public long KeyBytes { get; private set; }

    public ReadOnlySpan<byte> Key => _key.AsSpan(0, _keyLength);

    public IndexEntry Entry { get; private set; }

    /// <summary>Length of the prefix that <see cref="Key"/> shares with the key before.</summary>
    public int Shared { get; private set; }

    /// <summary>Sorts a batch, and keeps the last entry of each key.</summary>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public static SortedRun Of(KeyBatch batch, SlabPool pool)
    {
        batch.Sort();
        var run = new SortedRun(pool);
        var shared = 0;
        for (var i = 0; i < batch.Count; i++)
        {
            var key = batch.KeyAt(i);
            var next = i + 1 < batch.Count ? batch.KeyAt(i + 1) : [];
            var sharedWithNext = KeyBatch.SharedLength(key, next);
            if (sharedWithNext == key.Length && key.Length == next.Length)
                continue;
            run.Append(key, shared, batch.EntryAt(i));
            shared = sharedWithNext;
        }

        return run;
    }

    /// <summary>Reads the bytes of <see cref="MoveTo"/>.</summary>
    public static SortedRun Read(ReadOnlySpan<byte> bytes, SlabPool pool)
    {
        var run = new SortedRun(pool) { Keys = ReadNumber(ref bytes), KeyBytes = ReadNumber(ref bytes) };
        for (int length; !bytes.IsEmpty; bytes = bytes[length..])
        {
            length = ReadNumber(ref bytes);
            run.Enqueue(pool.CopyOf(bytes[..length]), length);
        }

        return run;

        static int ReadNumber(ref ReadOnlySpan<byte> from)
        {
            var number = MemoryMarshal.Read<int>(from);
            from = from[sizeof(int)..];
            return number;
        }
    }

    /// <summary>Appends the run of one batch to a buffer, and returns its memory to the pool.</summary>
    public void MoveTo(PooledBuffer into)
    {
        Flush();
        into.Write(MemoryMarshal.AsBytes([(int)Keys, (int)KeyBytes]));
        while (TryReadNextSlab())
        {
            into.Write(MemoryMarshal.AsBytes([_end]));
            into.Write(_slab.AsSpan(0, _end));
        }
    }

    /// <summary>Appends a key whose first <paramref name="shared"/> bytes, and no more, are those of the key before.</summary>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public void Append(ReadOnlySpan<byte> key, int shared, in IndexEntry entry)
    {
        var rest = key[shared..];
        var size = HeadBytes + rest.Length + (entry.HasExpiry ? sizeof(long) : 0);
        if (size > _slab.Length - _position)
        {
            Flush(isAtEnd: false);
            _slab = pool.Rent(size);
        }

        var into = _slab.AsSpan(_position, size);
        var flags = ((ulong)entry.Kind << KindShift) | (entry.HasExpiry ? ExpiryBit : 0);
        MemoryMarshal.Write(into, ((ulong)entry.Address >> 3) | ((ulong)shared << SharedShift));
        MemoryMarshal.Write(into[8..], (uint)entry.Size | flags | ((ulong)rest.Length << RestShift));
        rest.CopyTo(into[HeadBytes..]);
        if (entry.HasExpiry)
            MemoryMarshal.Write(into[^sizeof(long)..], entry.ExpireAt);
        _position += size;
        Keys++;
        KeyBytes += key.Length;
    }

    /// <summary>Makes the appended keys readable.</summary>
    public void Flush(bool isAtEnd = true)
    {
        // Short keys leave only the last array of a run partly empty, and the pool passes that on.
        var isKept = SlabPool.Fills(_position) || isAtEnd;
        if (_position > 0)
            Enqueue(isKept ? _slab : pool.CopyOf(_slab.AsSpan(0, _position)), _position);
        if (!isKept)
            pool.Return(_slab);
        _slab = [];
        _position = 0;
    }

    /// <summary>Moves to the next key. False at the end of the run.</summary>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public bool MoveNext()
    {
        if (_position == _end && !TryReadNextSlab())
            return false;
        var from = _slab.AsSpan(_position);
        // A merge reads more runs in turns than the processor can follow.
        ProcessorCache.PrefetchLine(from, PrefetchDistance);
        var first = MemoryMarshal.Read<ulong>(from);
        var second = MemoryMarshal.Read<ulong>(from[8..]);
        var rest = (int)(second >> RestShift);
        Shared = (int)(first >> SharedShift);
        _keyLength = Shared + rest;
        if (_keyLength > _key.Length)
            Array.Resize(ref _key, _keyLength + (_keyLength / 4));
        from.Slice(HeadBytes, rest).CopyTo(_key.AsSpan(Shared));
        var expireAt = (second & ExpiryBit) == 0 ? 0 : MemoryMarshal.Read<long>(from[(HeadBytes + rest)..]);
        Entry = new IndexEntry((long)(first & ((1UL << SharedShift) - 1)) << 3, (int)second, expireAt, (ValueKind)((second >> KindShift) & 15));
        _position += HeadBytes + rest + (expireAt == 0 ? 0 : sizeof(long));
        return true;
    }

    private void Enqueue(byte[] slab, int end)
    {
        _slabs.Enqueue((slab, end));
        Bytes += slab.Length;
    }

    private bool TryReadNextSlab()
    {
        pool.Return(_slab);
        var exists = _slabs.TryDequeue(out var next);
        _slab = exists ? next.Slab : [];
        _end = next.End;
        _position = 0;
        return exists;
    }
}
