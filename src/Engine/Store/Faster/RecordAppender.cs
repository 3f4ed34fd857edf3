using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using FASTER.core;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store.HybridLog;

namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// Appends <see cref="NewRecords"/> to FASTER's log with one allocation, and without a session. The records belong to no
/// <see cref="RecordChains"/>. For the shard's thread only.
/// </summary>
/// <remarks>Invariant: readers, compaction and a start treat these records like those of an upsert (NewRecordsProperties).</remarks>
internal sealed class RecordAppender(FasterKV<SpanByte, SpanByte> kv, LogMemory memory, long pageBytes)
{
    private const int Word = 8, KeyOffset = Word + sizeof(int);

    private Func<int, long>? _allocate;

    /// <summary>Number of appended records.</summary>
    public long Appended { get; private set; }

    /// <summary>
    /// Writes the records, and returns their bytes in the log. Returns 0, and writes nothing, at either end of a page: only a session waits
    /// for the next one.
    /// </summary>
    /// <param name="addresses">Receives the address of each record.</param>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public int TryAppend(Incarnation space, in NewRecords records, Span<long> addresses)
    {
        var (tail, bytes) = (kv.Log.TailAddress, 0);
        for (var i = 0; i < records.Count; i++)
        {
            addresses[i] = tail + bytes;
            bytes += (int)StoreSpace.RecordSize(records.KeyAt(i).Length, records.ValueAt(i).Length);
        }

        // LogUsage would take more than a quarter of a page for a long record.
        if (bytes > pageBytes / 4 || bytes > (-tail & (pageBytes - 1)))
            return 0;
        _allocate ??= FasterInternals.GetAllocation(kv);
        // The epoch delays a flush until the records are complete.
        using var epoch = memory.Protect();
        var allocated = _allocate(bytes);
        Invariant.That(allocated == tail, $"FASTER allocated at {allocated}, and its log ended at {tail}");
        for (var i = 0; i < records.Count; i++)
            Write(memory.At(addresses[i], (int)(tail + bytes - addresses[i])), space, records.KeyAt(i), records.HeaderAt(i), records.ValueAt(i));
        Appended += records.Count;
        return bytes;
    }

    /// <summary>The memory behind the tail is zero, as the padding must be.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static void Write(Span<byte> into, Incarnation space, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value)
    {
        ProcessorCache.PrefetchAfter(into[..(key.Length + value.Length)]);
        var info = default(RecordInfo);
        info.UnsealAndValidate();
        MemoryMarshal.Write(into, info);
        MemoryMarshal.Write(into[Word..], Incarnation.Size + key.Length);
        space.Write(into[KeyOffset..]);
        key.CopyTo(into[(KeyOffset + Incarnation.Size)..]);
        var stored = into[((KeyOffset + Incarnation.Size + key.Length + Word - 1) & -Word)..];
        MemoryMarshal.Write(stored, RecordHeader.Size + value.Length);
        header.Write(stored[sizeof(int)..]);
        value.CopyTo(stored[(sizeof(int) + RecordHeader.Size)..]);
    }
}
