using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Hashes;

/// <summary>
/// Removes fields of a hash, like Redis HDEL, and the key with its last field.
/// Result: Ok and the number of fields that existed.
/// Body: key (length, bytes), fields (length, bytes each) to the end.
/// </summary>
public readonly ref struct HashRemoveCommand : IRecordCommand<HashRemoveCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.ForRecord<HashRemoveCommand>(
        CommandKind.HashRemove, CommandTraits.InBatch | CommandTraits.ChangesSeveral | CommandTraits.NeedsNoSpace) with
    {
        EstimateCost = static (records, body) =>
            TryRead(body, out var command) && command.Fields.TryCountBytes(out var count) ? records.GetChangeCost(command.Key, count) : 0,
    };

    public ReadOnlySpan<byte> Key { get; private init; }

    public ByteReader Fields { get; private init; }

    /// <summary>Appends a command with one field to <paramref name="into"/>. <see cref="AddField"/> adds more.</summary>
    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key, ReadOnlySpan<byte> field)
    {
        into.WriteEnvelope(CommandKind.HashRemove);
        into.WriteBytes(key);
        AddField(into, field);
    }

    /// <summary>Adds a field to the command at the end of <paramref name="into"/>.</summary>
    public static void AddField(PooledBuffer into, ReadOnlySpan<byte> field) => into.WriteBytes(field);

    public static bool TryRead(ReadOnlySpan<byte> body, out HashRemoveCommand command)
    {
        var reader = new ByteReader(body);
        var hasKey = reader.TryReadBytes(out var key);
        command = new HashRemoveCommand { Key = key, Fields = reader };
        return hasKey && reader.TryCountBytes(out _);
    }

    void ICommand<HashRemoveCommand>.Apply(CommandContext context)
    {
        var hash = context.CollectionWriter;
        if (!hash.TryOpen(Key, ValueKind.Hash))
            return;
        for (var fields = Fields; fields.TryReadBytes(out var field) && hash.Remove(field);)
        {
        }

        if (hash.Save(Key))
            context.Reply.WriteNumber(hash.Removed);
    }
}
