using RaftKv.Engine.Buffers;

namespace RaftKv.Engine.State.Commands.HyperLogLogs;

/// <summary>Outcome of an attempt to raise a register.</summary>
internal enum RegisterChange
{
    /// <summary>The register is at least as high.</summary>
    None,
    Raised,

    /// <summary>The sparse form cannot hold the rank, or would become too long. Nothing has changed.</summary>
    NeedsDense,
    Corrupt,
}

/// <summary>
/// The sparse form of a <see cref="HyperLogLog"/>: runs of equal registers. Lengths and ranks are stored less 1.
/// 00llllll: up to 64 zeros. 01llllll llllllll: up to 16,384 zeros. 1rrrrrll: up to 4 registers with a rank of up to 32.
/// </summary>
internal static class SparseRegisters
{
    /// <summary>Length, with the header, beyond which a value does not grow in this form. The default of Redis, and a constant of the log.</summary>
    public const int MaxBytes = 3000;

    private const int MaxRank = 32, MaxRankRun = 4, MaxShortZeros = 64;

    /// <summary>Number of steps that look for equal neighbours after a change. Another number would give other bytes than Redis has.</summary>
    private const int JoinSteps = 5;

    public static void WriteEmpty(PooledBuffer into) => into.Advance(Write(into.GetSpan(2), 0, HyperLogLog.RegisterCount));

    /// <summary>Raises registers to those of the runs. Returns false if the runs do not cover exactly all registers.</summary>
    public static bool TryMergeInto(Span<byte> registers, ReadOnlySpan<byte> runs)
    {
        var first = 0;
        for (var at = 0; at < runs.Length;)
        {
            if (!TryRead(runs, at, out var run) || first + run.Length > HyperLogLog.RegisterCount)
                return false;
            for (var i = first; run.Rank > 0 && i < first + run.Length; i++)
                registers[i] = Math.Max(registers[i], (byte)run.Rank);
            (at, first) = (at + run.Size, first + run.Length);
        }

        return first == HyperLogLog.RegisterCount;
    }

    /// <summary>Raises a register. The first run is at <paramref name="start"/>. Runs behind the register are ignored.</summary>
    public static RegisterChange Raise(PooledBuffer value, int start, int index, int rank)
    {
        if (rank > MaxRank)
            return RegisterChange.NeedsDense;
        var (previous, at, first) = (start, start, 0);
        var bytes = value.Span;
        Run run;
        while (true)
        {
            if (!TryRead(bytes, at, out run))
                return RegisterChange.Corrupt;
            if (index < first + run.Length)
                break;
            (previous, at, first) = (at, at + run.Size, first + run.Length);
        }

        if (run.Rank >= rank)
            return RegisterChange.None;
        Span<byte> parts = stackalloc byte[5];
        var size = Write(parts, run.Rank, index - first);
        size += Write(parts[size..], rank, 1);
        size += Write(parts[size..], run.Rank, first + run.Length - index - 1);
        if (size > run.Size && value.Length + size - run.Size > MaxBytes)
            return RegisterChange.NeedsDense;
        Replace(value, at, run.Size, parts[..size]);
        JoinNeighbours(value, previous);
        return RegisterChange.Raised;
    }

    private static void JoinNeighbours(PooledBuffer value, int at)
    {
        Span<byte> joined = stackalloc byte[1];
        for (var step = 0; step < JoinSteps && TryRead(value.Span, at, out var run); step++)
        {
            if (run.Rank > 0 && TryRead(value.Span, at + 1, out var next) && next.Rank == run.Rank && run.Length + next.Length <= MaxRankRun)
                Replace(value, at, 2, joined[..Write(joined, run.Rank, run.Length + next.Length)]);
            else
                at += run.Size;
        }
    }

    private static void Replace(PooledBuffer value, int at, int size, scoped ReadOnlySpan<byte> runs)
    {
        var length = value.Length;
        value.Write(runs);
        var bytes = value.WritableSpan;
        bytes[(at + size)..length].CopyTo(bytes[(at + runs.Length)..]);
        runs.CopyTo(bytes[at..]);
        value.SetLength(length - size + runs.Length);
    }

    private static bool TryRead(ReadOnlySpan<byte> bytes, int at, out Run run)
    {
        run = bytes[at..] switch
        {
            [>= 0x80 and var ranks, ..] => new Run(((ranks >> 2) & 0x1F) + 1, (ranks & 3) + 1, 1),
            [< 0x40 and var zeros, ..] => new Run(0, zeros + 1, 1),
            [var high, var low, ..] => new Run(0, (((high & 0x3F) << 8) | low) + 1, 2),
            _ => default,
        };
        return run.Size > 0;
    }

    /// <summary>Writes a run and returns its bytes; none for a length of 0.</summary>
    private static int Write(Span<byte> into, int rank, int length)
    {
        if (length == 0)
            return 0;
        if (rank == 0 && length > MaxShortZeros)
        {
            (into[0], into[1]) = ((byte)(0x40 | ((length - 1) >> 8)), (byte)(length - 1));
            return 2;
        }

        into[0] = (byte)((rank == 0 ? 0 : 0x80 | ((rank - 1) << 2)) | (length - 1));
        return 1;
    }

    /// <param name="Length">Number of registers.</param>
    /// <param name="Size">Number of bytes.</param>
    private readonly record struct Run(int Rank, int Length, int Size);
}
