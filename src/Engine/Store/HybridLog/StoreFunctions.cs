using FASTER.core;
using RaftKv.Engine.Store.Keys;

namespace RaftKv.Engine.Store.HybridLog;

/// <summary>
/// FASTER's callbacks for writes. A stored value is a <see cref="RecordHeader"/> and the value of the user. In the mutable part of the log, a
/// record is overwritten in place by one of the same length. Long values are always appended: readers would have to wait for the copy.
/// </summary>
/// <remarks>Invariant: a reader never sees a part of a record (FasterStateStoreTests).</remarks>
internal sealed class StoreFunctions : FunctionsBase<SpanByte, SpanByte, Empty, Empty, Empty>
{
    public const int MaxInPlace = 4096;

    private ChangeCount _overwrites;

    /// <summary>Counts the writes in place, for readers on other threads.</summary>
    public ref ChangeCount Overwrites => ref _overwrites;

    /// <summary>Reads that writes have disturbed. Records are appended meanwhile, so that no read fails for ever.</summary>
    public RunningReads RepeatedReads { get; } = new();

    /// <summary>The only record that the next write may overwrite, or 0. An undo can still need a record that was removed with its range.</summary>
    public long Replaced { get; set; }

    public override bool SingleWriter(
        ref SpanByte key, ref Empty input, ref SpanByte src, ref SpanByte dst, ref Empty output, ref UpsertInfo upsertInfo, WriteReason reason)
    {
        src.CopyTo(ref dst);
        return true;
    }

    public override bool ConcurrentWriter(
        ref SpanByte key, ref Empty input, ref SpanByte src, ref SpanByte dst, ref Empty output, ref UpsertInfo upsertInfo)
    {
        if (upsertInfo.Address != Replaced || RepeatedReads.Count > 0)
            return false;
        // A write in place does not update the index of keys, which has length and kind.
        if (src.Length != dst.Length || src.Length > MaxInPlace
            || RecordHeader.Read(src.AsReadOnlySpan()).Kind != RecordHeader.Read(dst.AsReadOnlySpan()).Kind)
            return false;
        using var change = ChangeCount.Begin(ref _overwrites);
        src.AsReadOnlySpan().CopyTo(dst.AsSpan());
        return true;
    }

    /// <summary>Keeps the bytes of the value, so that the record keeps its length for scans of the log.</summary>
    public override bool SingleDeleter(ref SpanByte key, ref SpanByte value, ref DeleteInfo deleteInfo) => true;

    public override bool ConcurrentDeleter(ref SpanByte key, ref SpanByte value, ref DeleteInfo deleteInfo) => true;
}
