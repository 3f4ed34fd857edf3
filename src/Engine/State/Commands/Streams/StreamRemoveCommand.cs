using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Streams;

namespace RaftKv.Engine.State.Commands.Streams;

/// <summary>
/// Removes entries of a stream, like Redis XDEL, or pending entries of one of its groups, like XACK.
/// Result: Ok and the number of those that existed.
/// Body: whether the entries are pending ones (1), key and group (length, bytes each), ids (16 each) to the end.
/// </summary>
public readonly ref struct StreamRemoveCommand : IRecordCommand<StreamRemoveCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.ForRecord<StreamRemoveCommand>(
        CommandKind.StreamRemove, CommandTraits.InBatch | CommandTraits.ChangesSeveral | CommandTraits.NeedsNoSpace) with
    {
        EstimateCost = static (records, body) => TryRead(body, out var command) && command.Ids.Length / StreamId.Size is var count
            ? records.OfPending(command.Key, count, command.Group.Length) + command.EstimateRuns(records) : 0,
        EstimateRuns = static (records, body) => TryRead(body, out var command) ? command.EstimateRuns(records) : 0,
    };

    public ReadOnlySpan<byte> Key { get; private init; }

    private bool ArePending { get; init; }

    private ReadOnlySpan<byte> Group { get; init; }

    private ReadOnlySpan<byte> Ids { get; init; }

    public static void EncodeDelete(PooledBuffer into, ReadOnlySpan<byte> key, params ReadOnlySpan<StreamId> ids) =>
        Encode(into, arePending: false, key, [], ids);

    public static void EncodeAcknowledge(PooledBuffer into, ReadOnlySpan<byte> key, ReadOnlySpan<byte> group, params ReadOnlySpan<StreamId> ids) =>
        Encode(into, arePending: true, key, group, ids);

    public static bool TryRead(ReadOnlySpan<byte> body, out StreamRemoveCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadFlag(out var arePending) || !reader.TryReadBytes(out var key) || !reader.TryReadName(out var group))
            return false;
        command = new StreamRemoveCommand { ArePending = arePending, Key = key, Group = group, Ids = reader.Rest };
        return reader.Rest.Length % StreamId.Size == 0;
    }

    void ICommand<StreamRemoveCommand>.Apply(CommandContext context)
    {
        context.Cause.Set(ArePending ? KeyEvent.Silent : KeyEvent.XDel);
        if (!OpenStream.TryOpen(context, Key, out var stream))
            return;
        var changes = new StreamChanges(context, stream);
        StreamId? greatest = null;
        stream.Expect(Ids.Length / StreamId.Size);
        for (var ids = new ByteReader(Ids); !context.Meter.IsExceeded && ids.TryReadId(out var id);)
        {
            if (ArePending)
                changes.RemovePending(Group, id);
            else if (StreamNames.Of(StreamNames.Entries, id) is var name && stream.Contains(name) && context.CollectionWriter.Remove(name))
                greatest = greatest > id ? greatest : id;
        }

        if (greatest is { } deleted && stream.ReadHead() is var head && deleted > head.MaxDeletedId)
            changes.PutHead(head with { MaxDeletedId = deleted });
        // A pending entry has two elements.
        if (changes.Save())
            context.Reply.WriteNumber(context.CollectionWriter.Removed / (ArePending ? 2 : 1));
    }

    private long EstimateRuns(StoredRecords records) => ArePending ? 0 : records.GetRunBytes(Key, Ids.Length / StreamId.Size);

    private static void Encode(PooledBuffer into, bool arePending, ReadOnlySpan<byte> key, ReadOnlySpan<byte> group, ReadOnlySpan<StreamId> ids)
    {
        into.WriteEnvelope(CommandKind.StreamRemove);
        into.WriteFlag(arePending);
        into.WriteBytes(key);
        into.WriteBytes(group);
        foreach (var id in ids)
            into.WriteId(id);
    }
}
