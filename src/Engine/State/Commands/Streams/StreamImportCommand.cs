using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Streams;

namespace RaftKv.Engine.State.Commands.Streams;

/// <summary>
/// Gives a group a consumer or a pending entry with its date. Unlike a claim, it accepts an entry that is no longer in the stream.
/// Result: Ok, or a <see cref="StreamRefusal"/>.
/// Body: id (16; 0-0 for the consumer itself), date (8), deliveries (8), key, group and consumer (length, bytes each).
/// </summary>
public readonly ref struct StreamImportCommand : IRecordCommand<StreamImportCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.ForRecord<StreamImportCommand>(CommandKind.StreamImport, CommandTraits.InBatch | CommandTraits.ChangesSeveral);

    public ReadOnlySpan<byte> Key { get; private init; }

    private ReadOnlySpan<byte> Group { get; init; }

    private StreamId Id { get; init; }

    private PendingEntry Entry { get; init; }

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key, ReadOnlySpan<byte> group, StreamId id, PendingEntry entry)
    {
        into.WriteEnvelope(CommandKind.StreamImport);
        into.WriteId(id);
        into.WriteInt64(entry.DeliveredAt);
        into.WriteInt64(entry.Deliveries);
        into.WriteBytes(key);
        into.WriteBytes(group);
        into.WriteBytes(entry.Consumer);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out StreamImportCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadId(out var id) || !reader.TryReadInt64(out var date) || !reader.TryReadInt64(out var deliveries)
            || !reader.TryReadBytes(out var key) || !reader.TryReadName(out var group) || !reader.TryReadName(out var consumer))
            return false;
        command = new() { Key = key, Group = group, Id = id, Entry = new() { DeliveredAt = date, Deliveries = deliveries, Consumer = consumer } };
        return reader.AtEnd && date >= 0 && deliveries >= 0;
    }

    void ICommand<StreamImportCommand>.Apply(CommandContext context)
    {
        context.Cause.Set(KeyEvent.Silent);
        if (!OpenStream.TryOpenGroup(context, Key, Group, out var stream, out _))
            return;
        var changes = new StreamChanges(context, stream);
        if (Id == default || !stream.Contains(StreamNames.Consumer(Group, Entry.Consumer)))
            changes.PutConsumer(Group, Entry.Consumer, Entry.DeliveredAt);
        if (Id != default)
        {
            changes.RemovePending(Group, Id);
            changes.PutPending(Group, Id, Entry);
        }

        if (changes.Save())
            context.Reply.Write(ResultStatus.Ok);
    }
}
