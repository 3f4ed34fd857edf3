using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.HyperLogLogs;

/// <summary>
/// The steps of the commands that change a HyperLogLog, in <see cref="CommandContext.Scratch"/>. A step that returns false has written the
/// result: for a string that cannot be used, WrongKind and a <see cref="HyperLogLogProblem"/> (1).
/// </summary>
internal static class HyperLogLogEditor
{
    /// <summary>Number of different elements after which a value is usually dense.</summary>
    private const int MaxSparseElements = 2048;

    /// <summary>Returns the bytes that it costs to raise registers of a value. Each one in the sparse form needs a search.</summary>
    public static long EstimateCost(long length, long registers) => length == HyperLogLog.DenseSize ? length
        : length + HyperLogLog.DenseSize + (Math.Min(registers, MaxSparseElements) * Math.Max(length, SparseRegisters.MaxBytes));

    /// <summary>Reads the value of a key. An absent key has an empty HyperLogLog, and a header with revision 0.</summary>
    public static bool TryOpen(CommandContext context, ReadOnlySpan<byte> key, out RecordHeader header)
    {
        header = default;
        var value = context.Scratch;
        value.Clear();
        if (context.Reply.RefusesSize(key.Length, 0))
            return false;
        if (!context.Keys.TryRead(key, ValueKind.Bytes, value, out header))
            HyperLogLog.WriteEmpty(value);
        return CanContinue(context, HyperLogLog.HasHeader(value.Span) ? HyperLogLogProblem.None : HyperLogLogProblem.OtherValue);
    }

    public static bool TryRaise(CommandContext context, int index, int rank, ref bool isChanged)
    {
        var value = context.Scratch;
        if (!HyperLogLog.IsDense(value.Span))
            context.Meter.CountRead(value.Length);
        var change = HyperLogLog.Raise(value, index, rank);
        isChanged |= change == RegisterChange.Raised;
        return CanContinue(context, change == RegisterChange.Corrupt ? HyperLogLogProblem.Corrupt : HyperLogLogProblem.None);
    }

    /// <summary>Writes the value. The key keeps its expiry time.</summary>
    public static void Save(CommandContext context, ReadOnlySpan<byte> key, in RecordHeader before)
    {
        HyperLogLog.InvalidateEstimate(context.Scratch.WritableSpan);
        context.Keys.Write(key, ValueKind.Bytes, Expiry.Keep, before, context.Scratch.Span);
    }

    public static bool CanContinue(CommandContext context, HyperLogLogProblem problem)
    {
        if (context.Meter.IsExceeded)
            return !context.Reply.Write(ResultStatus.LimitExceeded);
        if (problem == HyperLogLogProblem.None)
            return !context.Reply.IsRefused;
        context.Reply.Write(ResultStatus.WrongKind);
        context.Reply.Buffer.WriteByte((byte)problem);
        return false;
    }
}
