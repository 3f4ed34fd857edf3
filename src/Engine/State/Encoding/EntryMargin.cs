using System.Buffers.Binary;
using System.Numerics;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Encoding;

/// <summary>
/// The time by which an index entry outlives its record, and the mark in the first four bytes of its value that tells readers so.
/// An exact entry has no margin, and gets one when it leaves the log time of its record. See docs/inside/index-reads.md.
/// </summary>
/// <remarks>Invariant: a move, a split or a restore lets no entry end before its record (<c>EntryMarginTests</c>).</remarks>
public static class EntryMargin
{
    /// <summary>Feature level from which entries have marks, and can be exact.</summary>
    public const int Level = 6;

    /// <summary>Persisted marks of exact entries. A mark between them is <see cref="Exact"/> + n, for an excess of up to 2^n seconds.</summary>
    public const uint Exact = 0xE7A15C40, ExactUnderTag = Exact + 0x3F;

    /// <summary>Milliseconds of the shortest margin: two groups stamp a transaction at different times.</summary>
    public const long Least = 30_000;

    // Each log time can run 1 % fast or slow.
    private const int DriftDivisor = 40;

    private static ReadOnlySpan<byte> KeyPrefix => "~index/"u8;

    /// <summary>Returns the margin for a time to live, both in milliseconds.</summary>
    public static long For(long life) => (Math.Max(life, 0) / DriftDivisor) + Least;

    /// <summary>Returns the mark for a margin. The clocks can use up the margin, or double it.</summary>
    public static uint MarkOf(long margin) => Exact + (uint)BitOperations.Log2((ulong)(2 * margin / 1000)) + 1;

    /// <summary>Returns the longest time by which an entry outlives its record; null if its value has no mark.</summary>
    public static double? ExcessSecondsOf(ReadOnlySpan<byte> value) => ReadMark(value) switch
    {
        Exact or ExactUnderTag => 0,
        > Exact and < ExactUnderTag and var mark => Math.ScaleB(1, (int)(mark - Exact)),
        _ => null,
    };

    /// <summary>Copies <see cref="TransferredRecords"/> of a log time, with a margin for each exact entry. False if there is none.</summary>
    public static bool TryAdd(ReadOnlySpan<byte> records, long time, PooledBuffer into)
    {
        if (records.IndexOf(KeyPrefix) < 0)
            return false;
        var (copied, at) = (0, 0);
        for (var read = new TransferredRecords(records); read.MoveNext(); at += read.Encoded.Length)
        {
            if (read.Header is not { IsExpiring: true, Kind: ValueKind.Bytes } || !read.Key.StartsWith(KeyPrefix) || ExcessSecondsOf(read.Value) != 0)
                continue;
            var margin = For(read.Header.ExpireAt - time);
            into.Write(records[copied..at]);
            read.WriteWithExpiry(into, Extend(read.Header.ExpireAt, margin));
            BinaryPrimitives.WriteUInt32BigEndian(into.WritableSpan[(into.Length - read.Value.Length)..], MarkOf(margin));
            copied = at + read.Encoded.Length;
        }

        if (copied > 0)
            into.Write(records[copied..]);
        return copied > 0;
    }

    /// <summary>Gives the put of an exact entry a margin, unless a tag keeps the entry with its record.</summary>
    internal static void AddToPut(scoped ReadOnlySpan<byte> key, ref ReadOnlySpan<byte> value, ref Expiry expiry)
    {
        if (expiry.IsImmediate || ReadMark(value) != Exact || !key.StartsWith(KeyPrefix))
            return;
        var (margin, marked) = (For(expiry.Time), value.ToArray());
        BinaryPrimitives.WriteUInt32BigEndian(marked, MarkOf(margin));
        value = marked;
        expiry = Expiry.After(Extend(expiry.Time, margin));
    }

    private static long Extend(long time, long margin) => Math.Min(time, RecordHeader.FirstLeaseMark - 1 - margin) + margin;

    private static uint ReadMark(ReadOnlySpan<byte> value) => BinaryPrimitives.TryReadUInt32BigEndian(value, out var mark) ? mark : 0;
}
