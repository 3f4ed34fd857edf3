using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Streams;

namespace RaftKv.Engine.State.Commands.Streams;

/// <summary>
/// Delivers entries to a consumer of a group, like Redis XREADGROUP: new ones, or again those that are pending for it. It delivers fewer than
/// requested rather than exceed a ceiling, except in a script. It may exceed the quota (<see cref="QuotaCheck.AllowOverdraft"/>).
/// Result: Ok and <see cref="StreamEntries"/>, a <see cref="StreamRefusal"/>, or NotFound if it was skipped (<see cref="OpenStream.TrySkip"/>).
/// Body: <see cref="StreamClock"/>, whether pending entries are read (1), the id before them (16), maximum number (8) and bytes (4), whether new
/// entries become pending (1), whether it may be skipped (1), key, group and consumer (length, bytes each).
/// </summary>
/// <remarks>
/// Invariant: a command that delivers nothing and creates no consumer does not change the key. So waiting consumers do not wake each other
/// (<c>StreamCommandTests</c>).
/// </remarks>
public readonly ref struct StreamDeliverCommand : IRecordCommand<StreamDeliverCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.ForRecord<StreamDeliverCommand>(
            CommandKind.StreamDeliver, CommandTraits.LeadsToRemoval | CommandTraits.InBatch | CommandTraits.ChangesSeveral) with
        {
            CopiesElements = true,
            EstimateCost = static (records, body) => TryRead(body, out var command) ? command.EstimateCost(records) : 0,
            FindExpiry = static _ => 0,
        };

    public ReadOnlySpan<byte> Key { get; private init; }

    private StreamId? PendingAfter { get; init; }

    private long MaxCount { get; init; }

    private uint MaxBytes { get; init; }

    private bool NeedsAcknowledgement { get; init; }

    private bool CanSkip { get; init; }

    private StreamClock Clock { get; init; }

    private ReadOnlySpan<byte> Group { get; init; }

    private ReadOnlySpan<byte> Consumer { get; init; }

    /// <summary>Appends the command to <paramref name="into"/>. Without <paramref name="pendingAfter"/> it delivers new entries.</summary>
    public static void Encode(
        PooledBuffer into, ReadOnlySpan<byte> key, ReadOnlySpan<byte> group, ReadOnlySpan<byte> consumer, long maxCount, uint maxBytes,
        StreamId? pendingAfter = null, bool needsAcknowledgement = true, bool canSkip = false)
    {
        into.WriteEnvelope(CommandKind.StreamDeliver);
        StreamClock.Write(into);
        into.WriteFlag(pendingAfter is not null);
        into.WriteId(pendingAfter.GetValueOrDefault());
        into.WriteInt64(maxCount);
        into.WriteUInt32(maxBytes);
        into.WriteFlag(needsAcknowledgement);
        into.WriteFlag(canSkip);
        into.WriteBytes(key);
        into.WriteBytes(group);
        into.WriteBytes(consumer);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out StreamDeliverCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!StreamClock.TryRead(ref reader, out var clock)
            || !reader.TryReadFlag(out var isPending) || !reader.TryReadId(out var after) || !reader.TryReadInt64(out var maxCount) || maxCount < 0
            || !reader.TryReadUInt32(out var maxBytes) || !reader.TryReadFlag(out var needsAcknowledgement) || !reader.TryReadFlag(out var canSkip)
            || !reader.TryReadBytes(out var key) || !reader.TryReadName(out var group) || !reader.TryReadName(out var consumer))
            return false;
        command = new StreamDeliverCommand
        {
            PendingAfter = isPending ? after : null, MaxCount = maxCount, MaxBytes = maxBytes, NeedsAcknowledgement = needsAcknowledgement,
            CanSkip = canSkip, Clock = clock, Key = key, Group = group, Consumer = consumer,
        };
        return reader.AtEnd;
    }

    void ICommand<StreamDeliverCommand>.Apply(CommandContext context)
    {
        context.Cause.Set(KeyEvent.Silent);
        if (!OpenStream.TryOpenGroup(context, Key, Group, out var stream, out var group) || (CanSkip && stream.TrySkip()))
            return;
        var changes = new StreamChanges(context, stream);
        context.Reply.Write(ResultStatus.Ok);
        var (start, room) = (context.Reply.Buffer.Length, context.Quota.AllowOverdraft(context.Partition));
        var now = Clock.DateAt(context.StreamTime);
        if (PendingAfter is { } after)
            DeliverAgain(context, stream, changes, after, now);
        else
            DeliverNew(context, stream, changes, group, now, context.IsInScript ? long.MaxValue : room);
        if (context.Reply.Buffer.Length > start || (PendingAfter is not null && !stream.Contains(StreamNames.Consumer(Group, Consumer))))
            changes.PutConsumer(Group, Consumer, now);
        changes.Save();
    }

    /// <summary>Returns how many of the entries may become pending under the quota of elements; at least one.</summary>
    private static long CountFitting(CommandContext context, long entries)
    {
        // Each has two elements, and a third leaves room for consumers. The elements of a small stream begin to count when it becomes large.
        var uncounted = context.Collection.Head is null ? context.Collection.Count : 0;
        return Math.Max(1, (context.Quota.RoomForElements(context.Partition, (3 * entries) + uncounted) - uncounted) / 3);
    }

    private void DeliverNew(CommandContext context, OpenStream stream, StreamChanges changes, StreamGroup group, long now, long room)
    {
        var (entries, start) = (stream.Find(StreamNames.Entries, StreamRange.After(group.LastId)).Take(MaxCount), context.Reply.Buffer.Length);
        if (entries.Count == 0)
            return;
        if (NeedsAcknowledgement && !context.IsInScript)
            entries = entries.Take(CountFitting(context, entries.Count));
        // A third of the quota's room leaves enough for the last entry and the consumer.
        var (progress, maxWritten) = (stream.ReadProgress(stream.Entries), context.Meter.WrittenBytes + Math.Max(room / 3, 0));
        for (var at = entries.Start; at < entries.End && context.Meter.WrittenBytes <= maxWritten && stream.HasRoom(start, MaxBytes)
            && stream.TryWriteEntryAt(at, out var id); at++)
        {
            group = progress.Advance(group, id);
            if (!NeedsAcknowledgement)
                continue;
            // The entry can be pending if the group was moved back.
            changes.RemovePending(Group, id);
            changes.PutPending(Group, id, new() { DeliveredAt = now, Deliveries = 1, Consumer = Consumer });
        }

        changes.PutGroup(Group, group);
    }

    private void DeliverAgain(CommandContext context, OpenStream stream, StreamChanges changes, StreamId after, long now)
    {
        var (elements, pending, start) = (context.Collection, StreamNames.Pending(Group), context.Reply.Buffer.Length);
        var owned = stream.Find(StreamNames.Owned(Group, Consumer), StreamRange.After(after)).Take(MaxCount);
        for (var at = owned.Start; at < owned.End && stream.HasRoom(start, MaxBytes) && elements.TryGetNameAt(at, out var name); at++)
        {
            var id = StreamId.Read(name);
            var exists = elements.TryGet(StreamNames.Of(StreamNames.Entries, id), out var fields);
            StreamEntries.Write(context.Reply.Buffer, id, exists ? fields : []);
            if (exists && elements.TryGet(StreamNames.Of(pending, id), out var value))
                changes.PutPending(Group, id, new() { DeliveredAt = now, Deliveries = PendingEntry.Read(value).Deliveries + 1, Consumer = Consumer });
        }
    }

    private long EstimateCost(StoredRecords records)
    {
        var count = PendingAfter is { } after ? records.Count(Key, StreamNames.Owned(Group, Consumer), StreamRange.After(after, MaxCount))
            : records.Count(Key, StreamNames.Entries,
                StreamRange.After(StreamGroup.Read(records.FindElement(Key, StreamNames.Group(Group))).LastId, MaxCount));
        return records.OfRead(Key, count, MaxBytes) + records.OfPending(Key, count, Group.Length + Consumer.Length);
    }
}
