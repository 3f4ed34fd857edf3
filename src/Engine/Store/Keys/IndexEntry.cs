namespace RaftKv.Engine.Store.Keys;

/// <summary>Properties of a key's record.</summary>
/// <param name="Address">Address of the record in FASTER's log.</param>
/// <param name="Size">Length of the value. For a run, from the lowest bit: length - 1 (10 bits), bytes (10), elements (7), and a set bit.</param>
/// <param name="ExpireAt">Expiry of the record: <see cref="RecordHeader.ExpireAt"/>.</param>
/// <param name="Kind">Kind of its value.</param>
internal readonly record struct IndexEntry(long Address, int Size, long ExpireAt = 0, ValueKind Kind = ValueKind.Bytes)
{
    private const int BytesShift = 10, CountShift = 20, RunBit = 1 << 27, LengthMask = RunHead.MaxLength - 1;

    public bool HasExpiry => ExpireAt != 0;

    public int ValueLength => IsRun ? (Size & LengthMask) + 1 : Size;

    /// <summary>Number of elements in the record: 1 unless it is a run.</summary>
    public int Elements => IsRun ? (Size >> CountShift) & RunHead.MaxCount : 1;

    private bool IsRun => Kind == ValueKind.Run && Size >= RunBit;

    /// <param name="start">The value, or at least its <see cref="RunHead"/> if it has one.</param>
    public static IndexEntry Of(long address, in RecordHeader header, ReadOnlySpan<byte> start, int length) =>
        new(address, RunHead.TryRead(header.Kind, start, length, out var run) ? SizeOf(run, length) : length, header.ExpireAt, header.Kind);

    /// <summary>Returns an entry that has only a number of elements.</summary>
    public static IndexEntry OfElements(int count) => new(0, SizeOf(new RunHead(count, 0), 1), 0, ValueKind.Run);

    /// <summary>Returns the record's part of <see cref="IGroupState.RangeBytes"/>.</summary>
    public int RangeBytes(int keyLength) => IsRun ? new RunHead(Elements, (Size >> BytesShift) & LengthMask).RangeBytes : keyLength + Size;

    private static int SizeOf(RunHead run, int length) => RunBit | (run.Count << CountShift) | (run.Bytes << BytesShift) | (length - 1);
}
