using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Lists;

/// <summary>
/// Removes elements that equal a value, like Redis LREM.
/// Result: Ok and their number.
/// Body: key (length, bytes), end (1), maximum number (8), value (the rest).
/// </summary>
public readonly ref struct ListRemoveCommand : IRecordCommand<ListRemoveCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.ForRecord<ListRemoveCommand>(
        CommandKind.ListRemove, CommandTraits.InBatch | CommandTraits.ChangesSeveral | CommandTraits.NeedsNoSpace) with
    {
        EstimateCost = static (records, body) => TryRead(body, out var command) ? records.GetListCost(command.Key, long.MaxValue) : 0,
        EstimateRuns = static (records, body) => TryRead(body, out var command)
            ? records.GetRunBytes(command.Key, Math.Min(command.MaxCount, CommandLimits.AccessCeiling / ElementRun.MinCapacity)) : 0,
    };

    public ReadOnlySpan<byte> Key { get; private init; }

    /// <summary>The end at which the search begins.</summary>
    public ListEnd End { get; private init; }

    /// <summary>1 or more.</summary>
    public long MaxCount { get; private init; }

    public ReadOnlySpan<byte> Value { get; private init; }

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key, ListEnd end, long maxCount, ReadOnlySpan<byte> value)
    {
        into.WriteEnvelope(CommandKind.ListRemove);
        into.WriteBytes(key);
        into.WriteByte((byte)end);
        into.WriteInt64(maxCount);
        into.Write(value);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out ListRemoveCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadBytes(out var key) || !ListOperands.TryReadEnd(ref reader, out var end) || !reader.TryReadInt64(out var maxCount))
            return false;
        command = new ListRemoveCommand { Key = key, End = end, MaxCount = maxCount, Value = reader.Rest };
        return maxCount > 0;
    }

    void ICommand<ListRemoveCommand>.Apply(CommandContext context)
    {
        context.Cause.Set(KeyEvent.LRem);
        if (!ListEditor.TryOpen(context, Key, out var list))
            return;
        if (Math.Min(MaxCount, list.Count) >= CommandLimits.AccessCeiling)
            context.Meter.Exceed(CeilingKind.Accesses);
        var (elements, removed) = (context.Collection, 0L);
        for (var i = 0L; removed < MaxCount && elements.TryCompareAt(End.IndexFrom(i, list.Count), Value, out var name, out var isEqual); i++)
        {
            if (isEqual && context.CollectionWriter.Remove(name))
                removed++;
        }

        if (list.Save(Key))
            context.Reply.WriteNumber(removed);
    }
}
