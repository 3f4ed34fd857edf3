using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Hashes;

/// <summary>Condition under which a <see cref="HashPutCommand"/> writes. Persisted in logs: numbers never change.</summary>
public enum FieldCondition : byte
{
    /// <summary>Always.</summary>
    None = 0,

    /// <summary>Only if none of the fields exists.</summary>
    IfAbsent = 1,

    /// <summary>Only if all of the fields exist.</summary>
    IfPresent = 2,
}

/// <summary>
/// Sets fields of a hash, like Redis HSET. Of a field that is named twice, the last value counts. The key keeps its expiry time.
/// Result: Ok and the number of new fields, or ConditionFailed.
/// Body: condition (1), key (length, bytes), at least one field with its value (<see cref="ElementList"/>).
/// </summary>
public readonly ref struct HashPutCommand : IRecordCommand<HashPutCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.ForRecord<HashPutCommand>(CommandKind.HashPut, CommandTraits.InBatch | CommandTraits.ChangesSeveral) with
        {
            EstimateCost = static (records, body) => TryRead(body, out var command) && ElementList.TryCount(command.Fields, out var count)
                ? records.GetChangeCost(command.Key, count) : 0,
        };

    public ReadOnlySpan<byte> Key { get; private init; }

    public FieldCondition Condition { get; private init; }

    public ReadOnlySpan<byte> Fields { get; private init; }

    /// <summary>Appends a command with one field to <paramref name="into"/>. <see cref="AddField"/> adds more.</summary>
    public static void Encode(
        PooledBuffer into, ReadOnlySpan<byte> key, ReadOnlySpan<byte> field, ReadOnlySpan<byte> value, FieldCondition condition = FieldCondition.None)
    {
        into.WriteEnvelope(CommandKind.HashPut);
        into.WriteByte((byte)condition);
        into.WriteBytes(key);
        AddField(into, field, value);
    }

    /// <summary>Adds a field to the command at the end of <paramref name="into"/>.</summary>
    public static void AddField(PooledBuffer into, ReadOnlySpan<byte> field, ReadOnlySpan<byte> value) => ElementList.Write(into, field, value);

    public static bool TryRead(ReadOnlySpan<byte> body, out HashPutCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadByte(out var condition) || condition > (byte)FieldCondition.IfPresent || !reader.TryReadBytes(out var key))
            return false;
        command = new HashPutCommand { Condition = (FieldCondition)condition, Key = key, Fields = reader.Rest };
        return ElementList.TryCount(reader.Rest, out var count) && count > 0;
    }

    void ICommand<HashPutCommand>.Apply(CommandContext context)
    {
        var hash = context.CollectionWriter;
        if (!hash.TryOpen(Key, ValueKind.Hash))
            return;
        for (var fields = new ElementList(Fields); fields.MoveNext() && hash.Put(fields.Name, fields.Value);)
        {
            if (Condition != FieldCondition.None && context.Collection.GetLength(fields.Name) >= 0 != (Condition == FieldCondition.IfPresent))
            {
                context.Reply.Write(ResultStatus.ConditionFailed);
                return;
            }
        }

        if (hash.Save(Key))
            context.Reply.WriteNumber(hash.Added);
    }
}
