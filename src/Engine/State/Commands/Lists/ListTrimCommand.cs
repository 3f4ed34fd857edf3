using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Lists;

/// <summary>
/// Removes all elements outside a range of indexes, like Redis LTRIM. It is refused at once if very many go and very many stay.
/// Result: Ok.
/// Body: key (length, bytes), first index (8), last index (8).
/// </summary>
public readonly ref struct ListTrimCommand : IRecordCommand<ListTrimCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.ForRecord<ListTrimCommand>(
        CommandKind.ListTrim, CommandTraits.InBatch | CommandTraits.ChangesSeveral | CommandTraits.NeedsNoSpace) with
    {
        EstimateCost = static (records, body) => TryRead(body, out var command) ? command.EstimateCost(records) : 0,
    };

    public ReadOnlySpan<byte> Key { get; private init; }

    /// <summary>Negative to count from the last element, which is -1.</summary>
    public long Start { get; private init; }

    /// <summary>Like <see cref="Start"/>. This element stays, too.</summary>
    public long Stop { get; private init; }

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key, long start, long stop)
    {
        into.WriteEnvelope(CommandKind.ListTrim);
        into.WriteBytes(key);
        into.WriteInt64(start);
        into.WriteInt64(stop);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out ListTrimCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadBytes(out var key) || !reader.TryReadInt64(out var start) || !reader.TryReadInt64(out var stop))
            return false;
        command = new ListTrimCommand { Key = key, Start = start, Stop = stop };
        return reader.AtEnd;
    }

    void ICommand<ListTrimCommand>.Apply(CommandContext context)
    {
        context.Cause.Set(KeyEvent.LTrim);
        if (!ListEditor.TryOpen(context, Key, out var list))
            return;
        var (first, count) = ListOperands.Resolve(Start, Stop, list.Count);
        list.Keep(first, count);
        if (list.Save(Key))
            context.Reply.Write(ResultStatus.Ok);
    }

    private long EstimateCost(StoredRecords records)
    {
        var count = records.FindHead(Key)?.Count ?? 0;
        return records.GetTrimCost(Key, count, ListOperands.Resolve(Start, Stop, count).Count);
    }
}
