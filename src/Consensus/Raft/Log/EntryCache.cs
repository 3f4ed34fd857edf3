using System.Numerics;
using System.Runtime.InteropServices;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;

namespace RaftKv.Consensus.Raft;

/// <summary>
/// The newest entries of a log in memory: a ring of entries with payloads in pooled chunks. Both are filled and freed
/// in order. There is no object per entry, and in steady state no allocation.
/// Invariant: the cache has exactly the entries [First, Next) (RaftSafetyTests).
/// Invariant: a chunk returns to the pool only when it has no payload of a cached entry (RaftSafetyTests).
/// </summary>
internal sealed class EntryCache
{
    /// <summary>
    /// Bytes counted in <see cref="Bytes"/> for an entry in addition to its payload, so that many empty entries are
    /// limited too.
    /// </summary>
    public const int EntryOverhead = 48;

    private const int SmallestChunk = 4 << 10;
    private const int LargestChunk = 1 << 20;
    private const int KeptSlots = 4096;

    private readonly List<Chunk> _chunks = [];
    private LogEntry[] _ring = new LogEntry[16];

    public EntryCache(ulong next) => First = Next = next;

    public ulong First { get; private set; }

    public ulong Next { get; private set; }

    /// <summary>Payload bytes in the cache, plus <see cref="EntryOverhead"/> for each entry.</summary>
    public long Bytes { get; private set; }

    /// <summary>Returns a cached entry. Its payload is valid until the entry is removed.</summary>
    public ref readonly LogEntry this[ulong index] => ref _ring[index & (ulong)(_ring.Length - 1)];

    public void Add(ulong term, EntryKind kind, long timestamp, ReadOnlySpan<byte> payload)
    {
        if (Next - First == (ulong)_ring.Length)
            ResizeRing(2 * _ring.Length);
        _ring[Next & (ulong)(_ring.Length - 1)] = new LogEntry(Next, term, kind, timestamp, Copy(payload));
        Bytes += payload.Length + EntryOverhead;
        Next++;
    }

    /// <summary>Removes the entries from <paramref name="index"/> on. Their bytes stay unused in their chunk.</summary>
    public void RemoveFrom(ulong index)
    {
        while (Next > index && Next > First)
            Release(--Next);
        if (index < First)
            First = Next = index;
        foreach (ref var chunk in CollectionsMarshal.AsSpan(_chunks))
            chunk.LastIndex = Math.Min(chunk.LastIndex, index - 1);
    }

    /// <summary>Removes the entries up to and including <paramref name="index"/>.</summary>
    public void RemoveUpTo(ulong index)
    {
        while (First <= index && First < Next)
            Release(First++);
        var free = 0;
        while (free < _chunks.Count && _chunks[free].LastIndex < First)
            PooledArrays.Return(_chunks[free++].Array);
        _chunks.RemoveRange(0, free);
    }

    /// <summary>Removes the oldest entries, at most up to <paramref name="index"/>, while the cache has more than this many bytes.</summary>
    public void Trim(ulong index, long maxBytes)
    {
        if (Bytes <= maxBytes)
            return;
        while (Bytes > maxBytes && First <= index && First < Next)
            Release(First++);
        RemoveUpTo(First - 1);
    }

    /// <summary>Frees the part of the ring that only a past backlog has needed.</summary>
    public void ShrinkRing()
    {
        var enough = Math.Max(KeptSlots, 4 * (long)(Next - First));
        if (_ring.Length >= 4 * enough)
            ResizeRing((int)enough);
    }

    /// <summary>Clears the cache. The next entry gets index <paramref name="next"/>.</summary>
    public void Reset(ulong next)
    {
        RemoveUpTo(Next);
        foreach (var chunk in _chunks)
            PooledArrays.Return(chunk.Array);
        _chunks.Clear();
        First = Next = next;
    }

    private void Release(ulong index)
    {
        ref var slot = ref _ring[index & (ulong)(_ring.Length - 1)];
        Bytes -= slot.Payload.Length + EntryOverhead;
        slot = default;
    }

    private ReadOnlyMemory<byte> Copy(ReadOnlySpan<byte> payload)
    {
        if (payload.IsEmpty)
            return default;
        if (_chunks.Count == 0 || _chunks[^1].Array.Length - _chunks[^1].Used < payload.Length)
            AddChunk(payload.Length);
        ref var chunk = ref CollectionsMarshal.AsSpan(_chunks)[^1];
        var copy = chunk.Array.AsMemory(chunk.Used, payload.Length);
        ProcessorCache.PrefetchAfter(copy.Span);
        payload.CopyTo(copy.Span);
        chunk.Used += payload.Length;
        chunk.LastIndex = Next;
        return copy;
    }

    // Chunks grow with the cache: an idle group needs little memory, and a busy one rarely uses the
    // pool.
    private void AddChunk(int needed)
    {
        var size = (int)Math.Clamp(Bytes / 4, SmallestChunk, LargestChunk);
        _chunks.Add(new Chunk { Array = PooledArrays.Rent(Math.Max(size, needed)), LastIndex = Next });
    }

    private void ResizeRing(int entries)
    {
        var ring = new LogEntry[BitOperations.RoundUpToPowerOf2((uint)entries)];
        for (var index = First; index < Next; index++)
            ring[index & (ulong)(ring.Length - 1)] = this[index];
        _ring = ring;
        Invariant.That(Next - First <= (ulong)_ring.Length, "the ring is too small for its entries");
    }

    private struct Chunk
    {
        public byte[] Array;
        public int Used;
        public ulong LastIndex;
    }
}
