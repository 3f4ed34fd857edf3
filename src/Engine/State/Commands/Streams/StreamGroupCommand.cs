using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Streams;

namespace RaftKv.Engine.State.Commands.Streams;

/// <summary>Changes that a <see cref="StreamGroupCommand"/> makes. Persisted in logs: numbers never change.</summary>
public enum GroupChange : byte
{
    /// <summary>Creates a group at a place.</summary>
    Create = 0,

    /// <summary>Like <see cref="Create"/>, and creates the stream if it is absent.</summary>
    CreateWithStream = 1,

    /// <summary>Sets the place of a group.</summary>
    Move = 2,

    /// <summary>Removes a group with its consumers and pending entries.</summary>
    Destroy = 3,

    /// <summary>Creates a consumer. The number in the result is 0 if it exists.</summary>
    AddConsumer = 4,

    /// <summary>Removes a consumer with its pending entries. The result has their number.</summary>
    RemoveConsumer = 5,
}

/// <summary>
/// Changes a consumer group of a stream, like Redis XGROUP.
/// Result: Ok and a number, which is 1 unless the change describes it; or a <see cref="StreamRefusal"/>.
/// Body: <see cref="StreamClock"/>, <see cref="GroupChange"/> (1), whether the place is the stream's last id (1), id (16), entries read (8),
/// key, group and consumer (length, bytes each).
/// </summary>
public readonly ref struct StreamGroupCommand : IRecordCommand<StreamGroupCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.ForRecord<StreamGroupCommand>(CommandKind.StreamGroup, CommandTraits.InBatch | CommandTraits.ChangesSeveral) with
        {
            EstimateCost = static (records, body) => TryRead(body, out var command) ? command.EstimateCost(records) : 0,
            FindExpiry = static _ => 0,
        };

    /// <summary>Removals have a kind of their own, which a nearly full disk accepts.</summary>
    internal static CommandDefinition RemovalDefinition { get; } =
        Definition with { Kind = CommandKind.StreamGroupRemove, Traits = Definition.Traits | CommandTraits.NeedsNoSpace };

    public ReadOnlySpan<byte> Key { get; private init; }

    private GroupChange Change { get; init; }

    private bool IsAtEnd { get; init; }

    private StreamGroup Place { get; init; }

    private StreamClock Clock { get; init; }

    private ReadOnlySpan<byte> Group { get; init; }

    private ReadOnlySpan<byte> Consumer { get; init; }

    /// <summary>Appends the command to <paramref name="into"/>. A <paramref name="lastId"/> of null stands for the stream's last id.</summary>
    public static void Encode(
        PooledBuffer into, ReadOnlySpan<byte> key, ReadOnlySpan<byte> group, GroupChange change, StreamId? lastId = null,
        long entriesRead = StreamGroup.Unknown, ReadOnlySpan<byte> consumer = default)
    {
        into.WriteEnvelope(change is GroupChange.Destroy or GroupChange.RemoveConsumer ? CommandKind.StreamGroupRemove : CommandKind.StreamGroup);
        StreamClock.Write(into);
        into.WriteByte((byte)change);
        into.WriteFlag(lastId is null);
        new StreamGroup(lastId.GetValueOrDefault(), entriesRead).Write(into);
        into.WriteBytes(key);
        into.WriteBytes(group);
        into.WriteBytes(consumer);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out StreamGroupCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!StreamClock.TryRead(ref reader, out var clock)
            || !reader.TryReadByte(out var change) || change > (byte)GroupChange.RemoveConsumer || !reader.TryReadFlag(out var isAtEnd)
            || !reader.TryReadId(out var lastId) || !reader.TryReadInt64(out var entriesRead)
            || !reader.TryReadBytes(out var key) || !reader.TryReadName(out var group) || !reader.TryReadName(out var consumer))
            return false;
        command = new StreamGroupCommand
        {
            Change = (GroupChange)change, IsAtEnd = isAtEnd, Place = new(lastId, entriesRead), Clock = clock, Key = key, Group = group,
            Consumer = consumer,
        };
        return reader.AtEnd;
    }

    void ICommand<StreamGroupCommand>.Apply(CommandContext context)
    {
        context.Cause.Set(Change switch
        {
            GroupChange.Move => KeyEvent.XGroupSetId,
            GroupChange.Destroy => KeyEvent.XGroupDestroy,
            GroupChange.AddConsumer => KeyEvent.XGroupCreateConsumer,
            GroupChange.RemoveConsumer => KeyEvent.XGroupDelConsumer,
            _ => KeyEvent.XGroupCreate,
        });
        if (!TryOpen(context, out var stream))
            return;
        var changes = new StreamChanges(context, stream);
        var number = 1L;
        switch (Change)
        {
            case GroupChange.Destroy:
                changes.RemoveAll(mayStop: false, stream.Find(StreamNames.Group(Group)).Take(1), stream.Find(StreamNames.Consumers(Group)),
                    stream.Find(StreamNames.Pending(Group)), stream.Find(StreamNames.Owned(Group)));
                break;
            case GroupChange.AddConsumer when stream.Contains(StreamNames.Consumer(Group, Consumer)):
                number = 0;
                break;
            case GroupChange.AddConsumer:
                changes.PutConsumer(Group, Consumer, Clock.DateAt(context.StreamTime));
                break;
            case GroupChange.RemoveConsumer:
                number = RemoveConsumer(context, stream, ref changes);
                break;
            default:
                if (!stream.Exists)
                    changes.PutHead(default);
                changes.PutGroup(Group, IsAtEnd ? Place with { LastId = stream.ReadHead().LastId } : Place);
                break;
        }

        if (changes.Save(CeilingKind.PendingEntries))
            context.Reply.WriteNumber(number);
    }

    private bool TryOpen(CommandContext context, out OpenStream stream)
    {
        if (Change is not (GroupChange.Create or GroupChange.CreateWithStream))
            return OpenStream.TryOpenGroup(context, Key, Group, out stream, out _);
        if (!OpenStream.TryOpen(context, Key, out stream))
            return false;
        if (stream.Exists ? !stream.Contains(StreamNames.Group(Group)) : Change == GroupChange.CreateWithStream)
            return true;
        stream.Refuse(stream.Exists ? StreamProblem.GroupExists : StreamProblem.NoStream, Group);
        return false;
    }

    private long RemoveConsumer(CommandContext context, OpenStream stream, scoped ref StreamChanges changes)
    {
        var (pending, owned) = (StreamNames.Pending(Group), stream.Find(StreamNames.Owned(Group, Consumer)));
        changes.ExpectRemovals(2 * owned.Count, accesses: 3 * owned.Count);
        for (var at = owned.Start; at < owned.End && context.Collection.TryGetNameAt(at, out var name); at++)
        {
            context.CollectionWriter.Remove(name);
            context.CollectionWriter.Remove(StreamNames.Of(pending, StreamId.Read(name)));
        }

        context.CollectionWriter.Remove(StreamNames.Consumer(Group, Consumer));
        return owned.Count;
    }

    private long EstimateCost(StoredRecords records) => records.OfPending(Key, Change switch
    {
        GroupChange.Destroy => records.Count(Key, StreamNames.Pending(Group)) + records.Count(Key, StreamNames.Consumers(Group)),
        GroupChange.RemoveConsumer => records.Count(Key, StreamNames.Owned(Group, Consumer)),
        _ => 0,
    }, Group.Length + Consumer.Length);
}
