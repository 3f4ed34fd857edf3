using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Lists;

/// <summary>
/// Finds the indexes of elements that equal a value, like Redis LPOS.
/// Result: <see cref="CollectionResult"/>. Items: the indexes in the order of the search (8 each).
/// Body: key (length, bytes), end (1), Skipped (8), MaxCount (8), MaxCompared (8), value (the rest).
/// </summary>
public readonly ref struct ListFindCommand : IRecordCommand<ListFindCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.ForRecord<ListFindCommand>(
        CommandKind.ListFind, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.InBatch) with
    {
        EstimateCost = static (records, body) => TryRead(body, out var command) ? records.GetListCost(command.Key, command.MaxCompared) : 0,
    };

    public ReadOnlySpan<byte> Key { get; private init; }

    /// <summary>The end at which the search begins.</summary>
    public ListEnd End { get; private init; }

    /// <summary>Number of matches that are left out first.</summary>
    public long Skipped { get; private init; }

    /// <summary>Maximum number of indexes.</summary>
    public long MaxCount { get; private init; }

    /// <summary>Maximum number of elements that are compared.</summary>
    public long MaxCompared { get; private init; }

    public ReadOnlySpan<byte> Value { get; private init; }

    public static void Encode(
        PooledBuffer into, ReadOnlySpan<byte> key, ListEnd end, long skipped, long maxCount, long maxCompared, ReadOnlySpan<byte> value)
    {
        into.WriteEnvelope(CommandKind.ListFind);
        into.WriteBytes(key);
        into.WriteByte((byte)end);
        into.WriteInt64(skipped);
        into.WriteInt64(maxCount);
        into.WriteInt64(maxCompared);
        into.Write(value);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out ListFindCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadBytes(out var key) || !ListOperands.TryReadEnd(ref reader, out var end) || !reader.TryReadInt64(out var skipped)
            || !reader.TryReadInt64(out var maxCount) || !reader.TryReadInt64(out var maxCompared))
            return false;
        command = new ListFindCommand
        {
            Key = key, End = end, Skipped = skipped, MaxCount = maxCount, MaxCompared = maxCompared, Value = reader.Rest,
        };
        return skipped >= 0 && maxCount > 0 && maxCompared > 0;
    }

    void ICommand<ListFindCommand>.Apply(CommandContext context)
    {
        var list = context.Collection;
        if (!list.TryOpen(Key, ValueKind.List))
            return;
        list.WriteResult();
        var (count, found) = (list.Count, -Skipped);
        for (var i = 0L; i < MaxCompared && found < MaxCount && list.TryCompareAt(End.IndexFrom(i, count), Value, out _, out var isEqual); i++)
        {
            if (isEqual && ++found > 0)
                context.Reply.Buffer.WriteInt64(End.IndexFrom(i, count));
        }
    }
}
