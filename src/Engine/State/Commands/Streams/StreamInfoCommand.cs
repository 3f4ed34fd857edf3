using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Streams;

namespace RaftKv.Engine.State.Commands.Streams;

/// <summary>Lists that a <see cref="StreamInfoCommand"/> returns. Persisted in logs: numbers never change.</summary>
public enum StreamDetail : byte
{
    /// <summary>The first and the last entry.</summary>
    Ends = 0,

    /// <summary>All groups.</summary>
    Groups = 1,

    /// <summary>One group with its consumers.</summary>
    Consumers = 2,

    /// <summary>All groups and consumers, the first entries, and the first pending entries of each group and consumer.</summary>
    Full = 3,
}

/// <summary>
/// Describes a stream, like Redis XINFO.
/// Result: <see cref="StreamInfo"/>, or a <see cref="StreamRefusal"/>.
/// Body: <see cref="StreamDetail"/> (1), maximum length of the lists of entries (8), key and group (length, bytes each).
/// </summary>
public readonly ref struct StreamInfoCommand : IRecordCommand<StreamInfoCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.ForRecord<StreamInfoCommand>(
        CommandKind.StreamInfo, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.InBatch) with
    {
        EstimateCost = static (records, body) => TryRead(body, out var command) ? command.EstimateCost(records) : 0,
    };

    public ReadOnlySpan<byte> Key { get; private init; }

    private StreamDetail Detail { get; init; }

    private long MaxCount { get; init; }

    private ReadOnlySpan<byte> Group { get; init; }

    /// <summary>Appends the command to <paramref name="into"/>. <paramref name="maxCount"/> is for <see cref="StreamDetail.Full"/>.</summary>
    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key, StreamDetail detail, ReadOnlySpan<byte> group = default, long maxCount = 0)
    {
        into.WriteEnvelope(CommandKind.StreamInfo);
        into.WriteByte((byte)detail);
        into.WriteInt64(maxCount);
        into.WriteBytes(key);
        into.WriteBytes(group);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out StreamInfoCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadByte(out var detail) || detail > (byte)StreamDetail.Full || !reader.TryReadInt64(out var maxCount) || maxCount < 0
            || !reader.TryReadBytes(out var key) || !reader.TryReadName(out var group))
            return false;
        command = new StreamInfoCommand { Detail = (StreamDetail)detail, MaxCount = maxCount, Key = key, Group = group };
        return reader.AtEnd;
    }

    void ICommand<StreamInfoCommand>.Apply(CommandContext context)
    {
        if (!TryOpen(context, out var stream, out var place))
            return;
        var (result, entries, groups) = (context.Reply.Buffer, stream.Entries, stream.Find(StreamNames.Groups));
        context.Collection.WriteResult(entries.Count);
        stream.WriteHead();
        result.WriteId(stream.FirstIdOf(entries));
        result.WriteInt64(groups.Count);
        var block = result.BeginBlock();
        var listed = entries.Take(Detail == StreamDetail.Ends ? 1 : MaxCount);
        stream.Expect(listed.Count);
        for (var at = listed.Start; at < listed.End && stream.TryWriteEntryAt(at, out _);)
            at++;
        if (Detail == StreamDetail.Ends && entries.Count > 1)
            stream.TryWriteEntryAt(entries.End - 1, out _);
        result.EndBlock(block);

        if (Detail == StreamDetail.Consumers)
            WriteGroup(context, stream, Group, place);
        if (Detail is not (StreamDetail.Groups or StreamDetail.Full))
            return;
        for (var at = groups.Start; at < groups.End && context.Collection.TryGetAt(at, out var name, out var value) && !name.IsEmpty; at++)
            WriteGroup(context, stream, name[StreamNames.Groups.Length..].ToArray(), StreamGroup.Read(value));
    }

    private bool TryOpen(CommandContext context, out OpenStream stream, out StreamGroup place)
    {
        if (Detail == StreamDetail.Consumers)
            return OpenStream.TryOpenGroup(context, Key, Group, out stream, out place);
        place = default;
        if (!OpenStream.TryOpen(context, Key, out stream))
            return false;
        if (!stream.Exists)
            stream.Refuse(StreamProblem.NoStream);
        return stream.Exists;
    }

    private void WriteGroup(CommandContext context, OpenStream stream, ReadOnlySpan<byte> group, StreamGroup place)
    {
        var (result, prefix) = (context.Reply.Buffer, StreamNames.Consumers(group));
        var (consumers, pending) = (stream.Find(prefix), stream.Find(StreamNames.Pending(group)));
        result.WriteBytes(group);
        place.Write(result);
        result.WriteInt64(consumers.Count);
        result.WriteInt64(pending.Count);
        result.WriteId(stream.FirstIdOf(pending));
        result.WriteId(stream.LastIdOf(pending));
        WritePending(result, stream, group, pending);
        var block = result.BeginBlock();
        for (var at = consumers.Start; Detail != StreamDetail.Groups && at < consumers.End
            && context.Collection.TryGetAt(at, out var name, out var value) && name.StartsWith(prefix); at++)
        {
            var seenAt = new ByteReader(value);
            result.WriteBytes(name[prefix.Length..]);
            result.WriteInt64(seenAt.ReadInt64());
            var owned = stream.Find(StreamNames.Owned(group, name[prefix.Length..]));
            result.WriteInt64(owned.Count);
            WritePending(result, stream, group, owned);
        }

        result.EndBlock(block);
    }

    private void WritePending(PooledBuffer result, OpenStream stream, ReadOnlySpan<byte> group, Positions list)
    {
        var block = result.BeginBlock();
        stream.WritePending(group, list, MaxCount);
        result.EndBlock(block);
    }

    private long EstimateCost(StoredRecords records)
    {
        var lists = Detail switch
        {
            StreamDetail.Ends => 0,
            StreamDetail.Groups => records.Count(Key, StreamNames.Groups),
            StreamDetail.Consumers => records.Count(Key, StreamNames.Consumers(Group)),
            _ => records.CountElements(Key, StreamNames.Groups, [byte.MaxValue]),
        };
        var entries = records.Count(Key, StreamNames.Entries, StreamRange.All with { MaxCount = Detail == StreamDetail.Ends ? 2 : MaxCount });
        return records.OfRead(Key, entries) + records.OfChanges(Key, lists);
    }
}
