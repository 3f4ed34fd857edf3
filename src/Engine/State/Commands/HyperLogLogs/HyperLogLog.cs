using System.Buffers.Binary;
using RaftKv.Engine.Buffers;

namespace RaftKv.Engine.State.Commands.HyperLogLogs;

/// <summary>Reason why a string cannot be used as a HyperLogLog. Part of results: numbers never change.</summary>
public enum HyperLogLogProblem : byte
{
    None = 0,

    /// <summary>The header or the length is not that of a HyperLogLog.</summary>
    OtherValue = 1,

    /// <summary>The runs of the sparse form do not cover exactly all registers.</summary>
    Corrupt = 2,
}

/// <summary>
/// A HyperLogLog in the format of Redis: a string with 16,384 registers, each the highest rank of the elements that fell into it.
/// Header: "HYLL", form (1; 0: dense, 1: sparse), unused (3), cached estimate (8; out of date if its highest bit is set).
/// The dense form has 6 bits for each register, least significant first. The sparse form is in <see cref="SparseRegisters"/>.
/// </summary>
/// <remarks>Invariant: the same commands give the same bytes as in Redis, except for the cached estimate (<c>RedisComparisonTests</c>).</remarks>
public static class HyperLogLog
{
    public const int IndexBits = 14, RegisterCount = 1 << IndexBits;

    /// <summary>Highest rank of an element: all 50 bits of its hash beside the index are 0.</summary>
    public const int MaxRank = 64 - IndexBits + 1;

    internal const int HeaderSize = 16, DenseSize = HeaderSize + (RegisterCount / 4 * 3);

    private const int FormOffset = 4, EstimateOffset = 8, RegisterBits = 6, RegisterMask = (1 << RegisterBits) - 1;
    private const byte Dense = 0, Sparse = 1;

    public static bool HasHeader(ReadOnlySpan<byte> value) => value.Length >= HeaderSize && value.StartsWith("HYLL"u8)
        && (value[FormOffset] == Sparse || (value[FormOffset] == Dense && value.Length == DenseSize));

    /// <summary>Returns the estimate that Redis has left in a value with a header; null if it is out of date.</summary>
    public static long? ReadCachedEstimate(ReadOnlySpan<byte> value) =>
        BinaryPrimitives.ReadInt64LittleEndian(value[EstimateOffset..]) is var estimate and >= 0 ? estimate : null;

    /// <summary>Raises <paramref name="registers"/>, which have a byte each, to those of a value.</summary>
    public static HyperLogLogProblem MergeInto(Span<byte> registers, ReadOnlySpan<byte> value)
    {
        if (!HasHeader(value))
            return HyperLogLogProblem.OtherValue;
        if (!IsDense(value))
            return SparseRegisters.TryMergeInto(registers, value[HeaderSize..]) ? HyperLogLogProblem.None : HyperLogLogProblem.Corrupt;
        for (var index = 0; index < RegisterCount; index += 4)
        {
            var four = ReadFour(value, index);
            for (var i = index; four != 0; i++, four >>= RegisterBits)
                registers[i] = Math.Max(registers[i], (byte)(four & RegisterMask));
        }

        return HyperLogLogProblem.None;
    }

    internal static bool IsDense(ReadOnlySpan<byte> value) => value[FormOffset] == Dense;

    /// <summary>Appends a value whose registers are 0.</summary>
    internal static void WriteEmpty(PooledBuffer into)
    {
        into.Write("HYLL"u8);
        into.Write([Sparse, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
        SparseRegisters.WriteEmpty(into);
    }

    internal static void InvalidateEstimate(Span<byte> value) => value[HeaderSize - 1] |= 0x80;

    /// <summary>Raises a register of a value with a header. The value becomes dense if the sparse form has no room.</summary>
    internal static RegisterChange Raise(PooledBuffer value, int index, int rank)
    {
        if (!IsDense(value.Span))
        {
            if (SparseRegisters.Raise(value, HeaderSize, index, rank) is var change and not RegisterChange.NeedsDense)
                return change;
            if (!TryMakeDense(value))
                return RegisterChange.Corrupt;
        }

        return RaiseDense(value.WritableSpan, index, rank) ? RegisterChange.Raised : RegisterChange.None;
    }

    /// <summary>Converts a value with a header. Returns false, and leaves it as it is, if it is corrupt.</summary>
    internal static bool TryMakeDense(PooledBuffer value)
    {
        Span<byte> registers = stackalloc byte[RegisterCount];
        registers.Clear();
        if (MergeInto(registers, value.Span) != HyperLogLogProblem.None)
            return false;
        value.SetLength(HeaderSize);
        value.GetSpan(DenseSize - HeaderSize)[..(DenseSize - HeaderSize)].Clear();
        value.Advance(DenseSize - HeaderSize);
        var dense = value.WritableSpan;
        dense[FormOffset] = Dense;
        for (var index = 0; index < RegisterCount; index++)
            RaiseDense(dense, index, registers[index]);
        return true;
    }

    private static bool RaiseDense(Span<byte> value, int index, int rank)
    {
        var (four, shift, offset) = (ReadFour(value, index), index % 4 * RegisterBits, OffsetOfFour(index));
        if (((four >> shift) & RegisterMask) >= rank)
            return false;
        four = (four & ~(RegisterMask << shift)) | (rank << shift);
        (value[offset], value[offset + 1], value[offset + 2]) = ((byte)four, (byte)(four >> 8), (byte)(four >> 16));
        return true;
    }

    /// <summary>Returns the three bytes that a register shares with three others.</summary>
    private static int ReadFour(ReadOnlySpan<byte> value, int index)
    {
        var offset = OffsetOfFour(index);
        return value[offset] | (value[offset + 1] << 8) | (value[offset + 2] << 16);
    }

    private static int OffsetOfFour(int index) => HeaderSize + (index / 4 * 3);
}
