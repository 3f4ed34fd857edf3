using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.HyperLogLogs;

/// <summary>
/// Raises the registers of a <see cref="HyperLogLog"/> to those of others, or creates it, like Redis PFMERGE. The target keeps its expiry time,
/// and becomes dense if a source is. An absent source is empty.
/// Result: Ok, or see <see cref="HyperLogLogEditor"/>.
/// Body: the target, then the sources (length, bytes each) to the end.
/// </summary>
public readonly ref struct HyperLogLogMergeCommand : ICommand<HyperLogLogMergeCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.For<HyperLogLogMergeCommand>(CommandKind.HyperLogLogMerge, CommandTraits.InBatch) with
        {
            ReadKeys = static body => TryRead(body, out var command) ? new CommandKeys(command.Keys) : default,
            EstimateCost = static (records, body) => TryRead(body, out var command) ? command.EstimateCost(records) : 0,
        };

    private ReadOnlySpan<byte> Target { get; init; }

    /// <summary>The target and the sources.</summary>
    private ByteReader Keys { get; init; }

    /// <summary>Appends a command without sources to <paramref name="into"/>. <see cref="AddSource"/> adds them.</summary>
    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> target)
    {
        into.WriteEnvelope(CommandKind.HyperLogLogMerge);
        into.WriteBytes(target);
    }

    /// <summary>Adds a source to the command at the end of <paramref name="into"/>.</summary>
    public static void AddSource(PooledBuffer into, ReadOnlySpan<byte> key) => into.WriteBytes(key);

    public static bool TryRead(ReadOnlySpan<byte> body, out HyperLogLogMergeCommand command)
    {
        var reader = new ByteReader(body);
        var hasTarget = reader.TryReadBytes(out var target);
        command = new HyperLogLogMergeCommand { Target = target, Keys = new ByteReader(body) };
        return hasTarget && reader.TryCountBytes(out _);
    }

    void ICommand<HyperLogLogMergeCommand>.Apply(CommandContext context)
    {
        context.Cause.Set(KeyEvent.PfAdd);
        var (value, hasDense, isChanged) = (context.Scratch, false, false);
        Span<byte> merged = stackalloc byte[HyperLogLog.RegisterCount];
        Span<byte> own = stackalloc byte[HyperLogLog.RegisterCount];
        merged.Clear();
        own.Clear();
        // The work on all registers is the same however short the values are.
        context.Meter.CountRead(HyperLogLog.DenseSize);
        for (var keys = Keys; keys.TryReadBytes(out var key);)
        {
            if (!HyperLogLogEditor.TryOpen(context, key, out _) || !HyperLogLogEditor.CanContinue(context, HyperLogLog.MergeInto(merged, value.Span)))
                return;
            hasDense |= HyperLogLog.IsDense(value.Span);
        }

        if (!HyperLogLogEditor.TryOpen(context, Target, out var before))
            return;
        HyperLogLog.MergeInto(own, value.Span);
        if (hasDense && !HyperLogLog.IsDense(value.Span))
            HyperLogLog.TryMakeDense(value);
        for (var index = 0; index < HyperLogLog.RegisterCount; index++)
        {
            if (merged[index] > own[index] && !HyperLogLogEditor.TryRaise(context, index, merged[index], ref isChanged))
                return;
        }

        HyperLogLogEditor.Save(context, Target, before);
        context.Reply.Write(ResultStatus.Ok);
    }

    /// <summary>A source has about one register in each of its bytes.</summary>
    private long EstimateCost(StoredRecords records)
    {
        var bytes = 0L;
        var keys = new KeyWalk(Keys);
        while (bytes < CommandLimits.ReadCeiling && keys.MoveNext())
            bytes += records.GetLength(keys.Key) + HyperLogLog.HeaderSize;
        return keys.Cost + bytes + HyperLogLogEditor.EstimateCost(records.GetLength(Target), bytes);
    }
}
