using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Streams;

namespace RaftKv.Engine.State.Commands.Streams;

/// <summary>Source of the id of a new entry. Persisted in logs: numbers never change.</summary>
public enum IdSource : byte
{
    /// <summary>The id of the command. It must be greater than the last one.</summary>
    Given = 0,

    /// <summary>The time of the command, and the next free sequence number. The time must not be before the last one.</summary>
    GivenTime = 1,

    /// <summary>The date at which the command is applied, or the id after the last one if that is greater. The command's id is unused.</summary>
    Clock = 2,

    /// <summary>Like <see cref="Clock"/>, with the time of the command's id as the date. Previews and their commit then give the same ids.</summary>
    GivenDate = 3,
}

/// <summary>
/// Appends an entry to a stream and trims the stream, like Redis XADD. The key keeps its expiry time.
/// Result: Ok and the id (<see cref="StreamId.Read"/>), or a <see cref="StreamRefusal"/>.
/// Body: <see cref="StreamClock"/>, <see cref="IdSource"/> (1), id (16), whether the stream must exist (1), <see cref="StreamTrim"/>,
/// key (length, bytes), at least one field with its value (<see cref="ElementList"/>).
/// </summary>
public readonly ref struct StreamAddCommand : IRecordCommand<StreamAddCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.ForRecord<StreamAddCommand>(CommandKind.StreamAdd, CommandTraits.InBatch | CommandTraits.ChangesSeveral) with
        {
            ForClients = static (ref check, body) => TryRead(body, out var command) && check.CheckElements(command.Fields, areMembers: false),
            EstimateCost = static (records, body) => TryRead(body, out var command) ? records.OfTrim(command.Key, command.Trim) : 0,
            FindExpiry = static _ => 0,
        };

    public ReadOnlySpan<byte> Key { get; private init; }

    private StreamClock Clock { get; init; }

    private IdSource Source { get; init; }

    private StreamId Id { get; init; }

    private bool MustExist { get; init; }

    private StreamTrim Trim { get; init; }

    public ReadOnlySpan<byte> Fields { get; private init; }

    /// <summary>Appends a command without fields to <paramref name="into"/>. <see cref="AddField"/> must add at least one.</summary>
    public static void Encode(
        PooledBuffer into, ReadOnlySpan<byte> key, IdSource source, StreamId id, StreamTrim trim = default, bool mustExist = false)
    {
        into.WriteEnvelope(CommandKind.StreamAdd);
        StreamClock.Write(into);
        into.WriteByte((byte)source);
        into.WriteId(id);
        into.WriteFlag(mustExist);
        trim.Write(into);
        into.WriteBytes(key);
    }

    /// <summary>Adds a field to the command at the end of <paramref name="into"/>. Fields keep their order, and names may repeat.</summary>
    public static void AddField(PooledBuffer into, ReadOnlySpan<byte> name, ReadOnlySpan<byte> value) => ElementList.Write(into, name, value);

    public static bool TryRead(ReadOnlySpan<byte> body, out StreamAddCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!StreamClock.TryRead(ref reader, out var clock)
            || !reader.TryReadByte(out var source) || source > (byte)IdSource.GivenDate || !reader.TryReadId(out var id)
            || !reader.TryReadFlag(out var mustExist) || !StreamTrim.TryRead(ref reader, out var trim) || !reader.TryReadBytes(out var key))
            return false;
        command = new StreamAddCommand
        {
            Clock = clock, Source = (IdSource)source, Id = id, MustExist = mustExist, Trim = trim, Key = key, Fields = reader.Rest,
        };
        return ElementList.TryCount(reader.Rest, out var count) && count > 0;
    }

    void ICommand<StreamAddCommand>.Apply(CommandContext context)
    {
        if (context.Reply.RefusesSize(0, Fields.Length) || !OpenStream.TryOpen(context, Key, out var stream))
            return;
        var (head, date) = (stream.ReadHead(), Source == IdSource.Clock ? (ulong)Clock.DateAt(context.StreamTime) : Id.Time);
        var id = Source switch
        {
            IdSource.Clock or IdSource.GivenDate => date > head.LastId.Time ? new StreamId(date, 0) : head.LastId.Next,
            IdSource.GivenTime => new(Id.Time, Id.Time == head.LastId.Time ? head.LastId.Sequence + 1 : 0),
            _ => Id,
        };
        if (MustExist && !stream.Exists)
            stream.Refuse(StreamProblem.NoStream);
        else if (id <= head.LastId)
            stream.Refuse(head.LastId == StreamId.Max ? StreamProblem.IdsExhausted : StreamProblem.IdTooSmall);
        else
            Add(context, stream, head with { LastId = id, EntriesAdded = head.EntriesAdded + 1 });
    }

    private void Add(CommandContext context, OpenStream stream, StreamHead head)
    {
        var changes = new StreamChanges(context, stream);
        var trimmed = changes.Trim(Trim, ref head, head.LastId);
        context.Cause.Set(KeyEvent.XAdd, trimmed > 0 ? KeyEvent.XTrim : null);
        if (trimmed == 0 || trimmed <= stream.Entries.Count)
            changes.Put(StreamNames.Entry(head.LastId, stackalloc byte[StreamNames.EntryLength]), Fields);
        changes.PutHead(head);
        if (changes.Save(CeilingKind.TrimmedEntries) && context.Reply.Write(ResultStatus.Ok))
            context.Reply.Buffer.WriteId(head.LastId);
    }
}
