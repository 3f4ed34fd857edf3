using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Lists;

/// <summary>
/// Replaces the element at an index, like Redis LSET.
/// Result: Ok; NotFound if the list is absent; ConditionFailed if it has no such index.
/// Body: key (length, bytes), index (8), value (the rest).
/// </summary>
public readonly ref struct ListSetCommand : IRecordCommand<ListSetCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.ForRecord<ListSetCommand>(
        CommandKind.ListSet, CommandTraits.InBatch | CommandTraits.ChangesSeveral) with
    {
        EstimateCost = static (records, body) => TryRead(body, out var command) ? records.GetChangeCost(command.Key, 1) : 0,
        EstimateRuns = static (records, body) => TryRead(body, out var command) ? records.GetRunBytes(command.Key, 1) : 0,
    };

    public ReadOnlySpan<byte> Key { get; private init; }

    /// <summary>Negative to count from the last element, which is -1.</summary>
    public long Index { get; private init; }

    public ReadOnlySpan<byte> Value { get; private init; }

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key, long index, ReadOnlySpan<byte> value)
    {
        into.WriteEnvelope(CommandKind.ListSet);
        into.WriteBytes(key);
        into.WriteInt64(index);
        into.Write(value);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out ListSetCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadBytes(out var key) || !reader.TryReadInt64(out var index))
            return false;
        command = new ListSetCommand { Key = key, Index = index, Value = reader.Rest };
        return true;
    }

    void ICommand<ListSetCommand>.Apply(CommandContext context)
    {
        context.Cause.Set(KeyEvent.LSet);
        if (!ListEditor.TryOpen(context, Key, out var list))
            return;
        if (!context.Collection.TryGetNameAt(Index < 0 ? Index + list.Count : Index, out var name))
        {
            context.Reply.Write(list.Count == 0 ? ResultStatus.NotFound : ResultStatus.ConditionFailed);
            return;
        }

        context.CollectionWriter.Put(name, Value);
        if (list.Save(Key))
            context.Reply.Write(ResultStatus.Ok);
    }
}
