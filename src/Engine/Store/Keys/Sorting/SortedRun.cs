using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using RaftKv.Engine.Buffers;

namespace RaftKv.Engine.Store.Keys;

/// <summary>
/// Keys in strictly ascending order with their entries. A run is written once and then read once, which returns its memory to the pool.
/// A key is stored without the prefix that it shares with the key before: <c>address / 8 (46 bits) shared length (18)</c>,
/// <c>value length (32) kind (4) expires (1) length of the rest (27)</c>, the rest of the key, and the expiry time if there is one.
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

    public ReadOnlySpan<byte> Key => _key.AsSpan(0, _keyLength);

    public IndexEntry Entry { get; private set; }

    /// <summary>Length of the prefix that <see cref="Key"/> shares with the key before.</summary>
    public int Shared { get; private set; }

    /// <summary>Appends a key whose first <paramref name="shared"/> bytes, and no more, are those of the key before.</summary>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public void Append(ReadOnlySpan<byte> key, int shared, in IndexEntry entry)
    {
        var rest = key[shared..];
        var size = HeadBytes + rest.Length + (entry.HasExpiry ? sizeof(long) : 0);
        if (size > _slab.Length - _position)
        {
            Flush();
            _slab = pool.Rent(size);
            Bytes += _slab.Length;
        }

        var into = _slab.AsSpan(_position, size);
        var flags = ((ulong)entry.Kind << KindShift) | (entry.HasExpiry ? ExpiryBit : 0);
        MemoryMarshal.Write(into, ((ulong)entry.Address >> 3) | ((ulong)shared << SharedShift));
        MemoryMarshal.Write(into[8..], (uint)entry.Size | flags | ((ulong)rest.Length << RestShift));
        rest.CopyTo(into[HeadBytes..]);
        if (entry.HasExpiry)
            MemoryMarshal.Write(into[^sizeof(long)..], entry.ExpireAt);
        _position += size;
    }

    /// <summary>Makes the appended keys readable.</summary>
    public void Flush()
    {
        if (_position > 0)
            _slabs.Enqueue((_slab, _position));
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
