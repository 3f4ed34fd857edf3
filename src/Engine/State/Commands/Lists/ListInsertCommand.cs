using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Lists;

/// <summary>
/// Adds an element beside the first one that equals a pivot, like Redis LINSERT.
/// Result: Ok and the length of the list; 0 if it is absent, -1 if the pivot is.
/// Body: key (length, bytes), side (1), pivot (length, bytes), value (the rest).
/// </summary>
public readonly ref struct ListInsertCommand : IRecordCommand<ListInsertCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.ForRecord<ListInsertCommand>(
        CommandKind.ListInsert, CommandTraits.InBatch | CommandTraits.ChangesSeveral) with
    {
        EstimateCost = static (records, body) => TryRead(body, out var command) ? records.GetListCost(command.Key, long.MaxValue) : 0,
    };

    public ReadOnlySpan<byte> Key { get; private init; }

    /// <summary>First to insert before the pivot, Last to insert after it.</summary>
    public ListEnd Side { get; private init; }

    public ReadOnlySpan<byte> Pivot { get; private init; }

    public ReadOnlySpan<byte> Value { get; private init; }

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key, ListEnd side, ReadOnlySpan<byte> pivot, ReadOnlySpan<byte> value)
    {
        into.WriteEnvelope(CommandKind.ListInsert);
        into.WriteBytes(key);
        into.WriteByte((byte)side);
        into.WriteBytes(pivot);
        into.Write(value);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out ListInsertCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadBytes(out var key) || !ListOperands.TryReadEnd(ref reader, out var side) || !reader.TryReadBytes(out var pivot))
            return false;
        command = new ListInsertCommand { Key = key, Side = side, Pivot = pivot, Value = reader.Rest };
        return true;
    }

    void ICommand<ListInsertCommand>.Apply(CommandContext context)
    {
        context.Cause.Set(KeyEvent.LInsert);
        if (!ListEditor.TryOpen(context, Key, out var list))
            return;
        for (var i = 0L; context.Collection.TryCompareAt(i, Pivot, out _, out var isEqual); i++)
        {
            if (!isEqual)
                continue;
            list.MakeRoom(Side == ListEnd.First ? i : i + 1, 1);
            list.Put(0, Value);
            if (list.Save(Key))
                context.Reply.WriteNumber(list.Count + 1);
            return;
        }

        context.Reply.WriteNumber(list.Count == 0 ? 0 : -1);
    }
}
