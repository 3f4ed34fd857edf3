using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Streams;

namespace RaftKv.Engine.State.Commands.Streams;

/// <summary>
/// Lists pending entries of a group or of one of its consumers, like Redis XPENDING with a range.
/// Result: Ok and <see cref="StreamEntries"/> with a <see cref="PendingEntry"/> each, or a <see cref="StreamRefusal"/>.
/// Body: <see cref="StreamRange"/> (16, 16, 8), minimum idle time (8), the sender's date (8), whether the consumer counts (1), key, group and
/// consumer (length, bytes each).
/// </summary>
public readonly ref struct StreamPendingCommand : IRecordCommand<StreamPendingCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.ForRecord<StreamPendingCommand>(
        CommandKind.StreamPending, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.InBatch) with
    {
        EstimateCost = static (records, body) => TryRead(body, out var command) ? command.EstimateCost(records) : 0,
    };

    public ReadOnlySpan<byte> Key { get; private init; }

    private StreamRange Range { get; init; }

    private long MinIdle { get; init; }

    private long Now { get; init; }

    private bool HasConsumer { get; init; }

    private ReadOnlySpan<byte> Group { get; init; }

    private ReadOnlySpan<byte> Consumer { get; init; }

    private byte[] List => HasConsumer ? StreamNames.Owned(Group, Consumer) : StreamNames.Pending(Group);

    public static void Encode(
        PooledBuffer into, ReadOnlySpan<byte> key, ReadOnlySpan<byte> group, StreamRange range, long minIdle = 0, long now = 0,
        bool hasConsumer = false, ReadOnlySpan<byte> consumer = default)
    {
        into.WriteEnvelope(CommandKind.StreamPending);
        into.WriteRange(range);
        into.WriteInt64(minIdle);
        into.WriteInt64(now);
        into.WriteFlag(hasConsumer);
        into.WriteBytes(key);
        into.WriteBytes(group);
        into.WriteBytes(consumer);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out StreamPendingCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadRange(out var range) || !reader.TryReadInt64(out var minIdle) || !reader.TryReadInt64(out var now)
            || !reader.TryReadFlag(out var hasConsumer) || !reader.TryReadBytes(out var key) || !reader.TryReadName(out var group)
            || !reader.TryReadName(out var consumer))
            return false;
        command = new StreamPendingCommand
        {
            Range = range, MinIdle = minIdle, Now = now, HasConsumer = hasConsumer, Key = key, Group = group, Consumer = consumer,
        };
        return reader.AtEnd;
    }

    void ICommand<StreamPendingCommand>.Apply(CommandContext context)
    {
        if (OpenStream.TryOpenGroup(context, Key, Group, out var stream, out _) && context.Reply.Write(ResultStatus.Ok))
            stream.WritePending(Group, stream.Find(List, Range), Range.MaxCount, MinIdle, Now);
    }

    private long EstimateCost(StoredRecords records) =>
        records.OfPending(Key, records.Count(Key, List, MinIdle > 0 ? Range with { MaxCount = long.MaxValue } : Range), Group.Length);
}
