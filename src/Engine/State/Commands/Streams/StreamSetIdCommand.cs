using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Streams;

namespace RaftKv.Engine.State.Commands.Streams;

/// <summary>
/// Changes the <see cref="StreamHead"/>, like Redis XSETID.
/// Result: Ok, or a <see cref="StreamRefusal"/>.
/// Body: last id (16), greatest deleted id (16; 0-0 keeps it), number of added entries (8; negative keeps it), key (the rest).
/// </summary>
public readonly ref struct StreamSetIdCommand : IRecordCommand<StreamSetIdCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.ForRecord<StreamSetIdCommand>(CommandKind.StreamSetId, CommandTraits.InBatch | CommandTraits.ChangesSeveral);

    public ReadOnlySpan<byte> Key { get; private init; }

    private StreamId LastId { get; init; }

    private StreamId MaxDeletedId { get; init; }

    private long EntriesAdded { get; init; }

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key, StreamId lastId, StreamId maxDeletedId = default, long entriesAdded = -1)
    {
        into.WriteEnvelope(CommandKind.StreamSetId);
        into.WriteId(lastId);
        into.WriteId(maxDeletedId);
        into.WriteInt64(entriesAdded);
        into.Write(key);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out StreamSetIdCommand command)
    {
        var reader = new ByteReader(body);
        var isRead = reader.TryReadId(out var lastId) & reader.TryReadId(out var maxDeletedId) & reader.TryReadInt64(out var entriesAdded);
        command = new StreamSetIdCommand { LastId = lastId, MaxDeletedId = maxDeletedId, EntriesAdded = entriesAdded, Key = reader.Rest };
        return isRead;
    }

    void ICommand<StreamSetIdCommand>.Apply(CommandContext context)
    {
        context.Cause.Set(KeyEvent.XSetId);
        if (!OpenStream.TryOpen(context, Key, out var stream))
            return;
        var (head, entries) = (stream.ReadHead(), stream.Entries);
        StreamProblem? problem = !stream.Exists ? StreamProblem.NoStream
            : LastId < stream.LastIdOf(entries) ? StreamProblem.IdTooSmall
            : EntriesAdded >= 0 && EntriesAdded < entries.Count ? StreamProblem.TooFewAdded : null;
        if (problem is not null)
        {
            stream.Refuse(problem.Value);
            return;
        }

        var changes = new StreamChanges(context, stream);
        // Ids behind the new last one will be used again, so a reader cannot have missed them.
        changes.PutHead(new(LastId, MaxDeletedId == default ? head.MaxDeletedId : MaxDeletedId,
            head.MaxTrimmedId < LastId ? head.MaxTrimmedId : LastId, EntriesAdded < 0 ? head.EntriesAdded : EntriesAdded, head.Identity));
        if (changes.Save())
            context.Reply.Write(ResultStatus.Ok);
    }
}
