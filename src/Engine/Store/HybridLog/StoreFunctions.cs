using FASTER.core;
using RaftKv.Engine.Buffers;

namespace RaftKv.Engine.Store.HybridLog;

/// <summary>Result of a read from FASTER. Each reader reuses its own.</summary>
internal sealed class ReadResult
{
    /// <summary>Receives the value. Null to read only the header.</summary>
    public PooledBuffer? Value { get; set; }

    /// <summary>Length of <see cref="Value"/> before the read. FASTER may repeat a read after a race.</summary>
    public int ValueStart { get; set; }

    /// <summary>True if there is a live record.</summary>
    public bool IsFound { get; set; }

    /// <summary>True if FASTER has finished a read from disk, with or without a record.</summary>
    public bool IsCompleted { get; set; }

    public RecordHeader Header { get; set; }

    /// <summary>Address of the record in the log.</summary>
    public long Address { get; set; }
}

/// <summary>
/// FASTER's callbacks. A stored value is a <see cref="RecordHeader"/> and the value of the user.
/// In the mutable part of the log, a record is overwritten in place by one of the same length. FASTER's record lock
/// (RecordIsolation) prevents partial reads. Long values are always appended: readers would have to wait for the copy.
/// </summary>
/// <remarks>Invariant: a reader never sees a part of a record (FasterStateStoreTests).</remarks>
internal sealed class StoreFunctions : FunctionsBase<SpanByte, SpanByte, Empty, ReadResult, Empty>
{
    public const int MaxInPlace = 4096;

    public override bool SingleReader(ref SpanByte key, ref Empty input, ref SpanByte value, ref ReadResult dst, ref ReadInfo readInfo)
    {
        // No lock is held. Arm must not load the bytes before the address that shows them to be immutable.
        Volatile.ReadBarrier();
        // The device returns zeros for a damaged block. A read by address compares no key, so FASTER takes them for the record.
        if (value.Length < RecordHeader.Size)
            return false;
        dst.Address = readInfo.Address;
        Copy(value.AsReadOnlySpan(), dst);
        return true;
    }

    public override bool ConcurrentReader(ref SpanByte key, ref Empty input, ref SpanByte value, ref ReadResult dst, ref ReadInfo readInfo)
    {
        dst.Address = readInfo.Address;
        Copy(value.AsReadOnlySpan(), dst);
        return true;
    }

    public override void ReadCompletionCallback(
        ref SpanByte key, ref Empty input, ref ReadResult output, Empty ctx, Status status, RecordMetadata recordMetadata) =>
        output.IsCompleted = true;

    public override bool SingleWriter(
        ref SpanByte key, ref Empty input, ref SpanByte src, ref SpanByte dst, ref ReadResult output, ref UpsertInfo upsertInfo, WriteReason reason)
    {
        src.CopyTo(ref dst);
        return true;
    }

    public override bool ConcurrentWriter(
        ref SpanByte key, ref Empty input, ref SpanByte src, ref SpanByte dst, ref ReadResult output, ref UpsertInfo upsertInfo)
    {
        // A write in place does not update the index of keys, which has length and kind.
        if (src.Length != dst.Length || src.Length > MaxInPlace
            || RecordHeader.Read(src.AsReadOnlySpan()).Kind != RecordHeader.Read(dst.AsReadOnlySpan()).Kind)
            return false;
        src.AsReadOnlySpan().CopyTo(dst.AsSpan());
        // FASTER releases the record lock with an ordinary store, which Arm may show to a reader before the bytes.
        Volatile.WriteBarrier();
        return true;
    }

    /// <summary>Keeps the bytes of the value, so that the record keeps its length for scans of the log.</summary>
    public override bool SingleDeleter(ref SpanByte key, ref SpanByte value, ref DeleteInfo deleteInfo) => true;

    public override bool ConcurrentDeleter(ref SpanByte key, ref SpanByte value, ref DeleteInfo deleteInfo) => true;

    private static void Copy(ReadOnlySpan<byte> stored, ReadResult into)
    {
        into.IsFound = true;
        into.Header = RecordHeader.Read(stored);
        if (into.Value is null)
            return;
        into.Value.SetLength(into.ValueStart);
        into.Value.Write(stored[RecordHeader.Size..]);
    }
}
