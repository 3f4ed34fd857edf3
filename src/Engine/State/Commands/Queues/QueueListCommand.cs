using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>
/// Looks through a page of a partition's keys for work queues, and counts their messages. Other keys are read from the index only.
/// Result: as of a scan with values. A queue is listed with <see cref="QueueCounts"/> as the value, under the key of its sorted set, or of
/// that of its dead letters if it has nothing else. If more follows, the last key of the page is listed too, without a value if it is no queue.
/// So the sender sees the progress of a search that finds nothing.
/// Body: log time as the sender knows it (8), whether the first key is exclusive (1), first key (length, bytes), exclusive end (the rest; empty
/// for none).
/// </summary>
public readonly ref struct QueueListCommand : ICommand<QueueListCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.For<QueueListCommand>(CommandKind.QueueList, CommandTraits.ReadOnly | CommandTraits.Query) with
        {
            ForClients = CommandDefinition.IsWellFormed<QueueListCommand>,
        };

    /// <summary>A page ends after so many keys, keys that are named like those of a queue, or bytes read.</summary>
    private const int MaxVisited = 10_000, MaxCandidates = 32, MaxBytes = 1 << 20;

    private long Now { get; init; }

    private bool IsExclusive { get; init; }

    internal ReadOnlySpan<byte> From { get; private init; }

    internal ReadOnlySpan<byte> End { get; private init; }

    /// <param name="now">The time of a query is that of the last entry, which can be long ago. The later of the two counts.</param>
    public static void Encode(PooledBuffer into, long now, ReadOnlySpan<byte> from, bool isExclusive, ReadOnlySpan<byte> end)
    {
        into.WriteEnvelope(CommandKind.QueueList);
        into.WriteInt64(now);
        into.WriteByte(isExclusive ? (byte)1 : (byte)0);
        into.WriteBytes(from);
        into.Write(end);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out QueueListCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadInt64(out var now) || !reader.TryReadByte(out var exclusive) || exclusive > 1 || !reader.TryReadBytes(out var from))
            return false;
        command = new QueueListCommand { Now = now, IsExclusive = exclusive == 1, From = from, End = reader.Rest };
        return true;
    }

    void ICommand<QueueListCommand>.Apply(CommandContext context)
    {
        if (context.Reply.RefusesSize(Math.Max(From.Length, End.Length), 0))
            return;
        using PooledBuffer items = new(), first = new(), second = new();
        var (key, next, now) = (first, second, Math.Max(Now, context.Time));
        var (count, visited, candidates, hasMore) = (0u, 0, 0, false);
        key.Write(From);
        while (!hasMore && context.Keys.TryListNextKey(key.Span, IsExclusive || visited > 0, next, out var listed)
            && (End.IsEmpty || next.Span.SequenceCompareTo(End) < 0) && context.Keys.CountListed(next.Span))
        {
            (key, next) = (next, key);
            var isCandidate = listed.Kind is ValueKind.SortedSet or ValueKind.Queue && key.Span.EndsWith(QueueKeys.DueSuffix);
            var counts = isCandidate ? Describe(context, key.Span, now) : null;
            hasMore = ++visited == MaxVisited || (isCandidate && ++candidates == MaxCandidates) || context.Meter.ReadBytes >= MaxBytes;
            if (counts is null && !hasMore)
                continue;
            items.WriteBytes(key.Span);
            default(RecordHeader).Write(items.GetSpan(RecordHeader.Size));
            items.Advance(RecordHeader.Size);
            items.WriteBytes(counts?.Encode() ?? []);
            count++;
        }

        if (!context.Reply.CheckLength())
            return;
        var result = context.Reply.Buffer;
        context.Reply.Write(ResultStatus.Ok);
        result.WriteByte(hasMore ? (byte)1 : (byte)0);
        result.WriteUInt32(count);
        result.WriteBytes(hasMore ? key.Span : []);
        result.Write(items.Span);
    }

    /// <summary>Returns null if no queue is listed under this key.</summary>
    internal static QueueCounts? Describe(CommandContext context, ReadOnlySpan<byte> key, long now)
    {
        var prefix = QueueKeys.PrefixOf(key, out var isDead);
        // The sorted set of a queue that is named like dead letters counts for their queue.
        var own = prefix.EndsWith(QueueKeys.DeadSuffix) ? default : Count(context, prefix, now);
        if (isDead == (own != default))
            return null;
        var dead = Count(context, QueueKeys.DeadOf(prefix), now);
        return isDead && dead == default ? null : own with { Dead = dead.Ready + dead.NotDue };
    }

    /// <summary>Returns no messages for keys that only have the names of a queue's.</summary>
    private static QueueCounts Count(CommandContext context, ReadOnlySpan<byte> prefix, long now)
    {
        if (WorkQueue.IsAt(context, QueueKeys.DueOf(prefix)))
        {
            using var queue = WorkQueue.Read(context, QueueKeys.DueOf(prefix));
            return QueuePages.Count(queue, now);
        }

        var collection = context.Collection;
        if (!TryOpen(context, QueueKeys.MessagesOf(prefix), ValueKind.Hash)
            || !collection.TryGetNameAt(collection.CountBelow(QueueKeys.ValueName([])), out var field) || !field.StartsWith(QueueKeys.ValueName([]))
            || !TryOpen(context, QueueKeys.DueOf(prefix), ValueKind.SortedSet))
            return default;
        var time = (double)now - QueueClock.ShiftOf(collection.Header);
        var later = new byte[1 + SortedSetFormat.ScoreSize];
        later[0] = SortedSetFormat.ByScore;
        SortedSetFormat.WriteScore(later.AsSpan(1), Math.BitIncrement(time));
        var first = collection.CountBelow([SortedSetFormat.ByScore]);
        var ready = collection.CountBelow(later) - first;
        var wait = ready > 0 && collection.TryGetNameAt(first, out var oldest) ? time - SortedSetFormat.ScoreOf(oldest, []) : 0;
        return new QueueCounts(ready, collection.Count - first - ready, 0, QueueClock.Limit(wait));
    }

    /// <summary>A key of another kind does not refuse the command.</summary>
    private static bool TryOpen(CommandContext context, byte[] key, ValueKind kind) => key.Length <= CommandLimits.KeyCeiling
        && context.Keys.TryGetHeader(key, out var header) && header.Kind == kind && context.Collection.TryOpen(key, kind);
}
