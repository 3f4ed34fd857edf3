using FASTER.core;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store.Checkpoints;
using RaftKv.Engine.Store.HybridLog;

namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// Decides what FASTER's hash index contains. No read uses it, but versions below <see cref="EndLevel"/> follow its chains through the log.
/// So it has all keys while such a version may open the store. Afterwards it has one entry, for the record that the next write replaces.
/// </summary>
/// <remarks>Invariant: a checkpoint names a size of the hash index only if the chains lead to all its keys (StoreEquivalenceProperties).</remarks>
internal sealed unsafe class RecordChains(FasterStoreOptions options, StoreManifest manifest) : IFasterEqualityComparer<SpanByte>
{
    public const int EndLevel = 6, BucketBytes = 64;

    private const int BytesPerKey = 16;

    private VirtualMemory? _table;
    private long* _onlyEntry;

    /// <summary>Size of the table; 0 without chains.</summary>
    public long TableBytes { get; private set; } = manifest.HasChains ? ChooseTableBytes(options, manifest) : 0;

    public bool AreKept => TableBytes != 0;

    /// <summary>Gives an unused FasterKV its table. Outside the heap, a large table with few keys does not prevent a start.</summary>
    public void Begin(FasterKV<SpanByte, SpanByte> kv)
    {
        _table = new VirtualMemory(TableBytes, LogMemory.IsOnHeap(options), usesHugePages: false);
        var tables = (Array)FasterInternals.Get(kv, "state")!;
        var (table, buckets) = (tables.GetValue(0)!, TableBytes / BucketBytes);
        FasterInternals.Set(table, "size", buckets);
        FasterInternals.Set(table, "size_mask", buckets - 1);
        FasterInternals.Set(table, "size_bits", (int)long.Log2(buckets));
        FasterInternals.Set(table, "tableAligned", _table.AddressOf(0));
        tables.SetValue(table, 0);
    }

    /// <summary>Returns the memory of the table, which must not be used afterwards.</summary>
    public void Close() => _table?.TryDiscard(0, TableBytes);

    /// <summary>Frees the table and its overflow buckets.</summary>
    public void End(FasterKV<SpanByte, SpanByte> kv)
    {
        kv.Initialize(1, BucketBytes);
        Array.Clear((Array)FasterInternals.Get(FasterInternals.Get(kv, "overflowBucketsAllocator"), "values")!);
        _onlyEntry = HashIndex.TableOf(kv);
        Close();
        (_table, TableBytes) = (null, 0);
    }

    /// <summary>Shows FASTER the present record of the key that it writes next; 0 to append in any case.</summary>
    public void LeadTo(long address)
    {
        if (!AreKept)
            *_onlyEntry = address;
    }

    public long GetHashCode64(ref SpanByte k) => AreKept ? SpanByteComparer.StaticGetHashCode64(ref k) : 0;

    public bool Equals(ref SpanByte k1, ref SpanByte k2) => default(SpanByteComparer).Equals(ref k1, ref k2);

    /// <summary>The chains on disk fit a larger table, but not a smaller one.</summary>
    private static long ChooseTableBytes(FasterStoreOptions options, StoreManifest manifest)
    {
        var bytes = Math.Max(options.IndexBytes, manifest.Tail == 0 ? 0 : manifest.IndexBytes);
        while (bytes < manifest.Keys * BytesPerKey && 2 * bytes <= options.MaxIndexBytes)
            bytes *= 2;
        return bytes;
    }
}
