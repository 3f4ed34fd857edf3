using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>Lists and counts the messages of a <see cref="WorkQueue"/> for operators.</summary>
/// <remarks>
/// A page merges timed, leased and waiting messages by <see cref="QueueNames.PlaceOf"/>. The log has no index of times. So the place behind a
/// page is the name in the log at which the next page begins, followed by the place of the last message.
/// </remarks>
internal sealed class QueuePages(CommandContext context, WorkQueue queue, uint valueBytes)
{
    private const int LogNameSize = 1 + sizeof(ulong);

    /// <summary>Ended leases that a count reads. The messages of further ones count as not due.</summary>
    private const int MaxEndedLeases = 1_000;

    public static bool IsPlace(ReadOnlySpan<byte> place) =>
        place.Length > LogNameSize && place[0] == QueueNames.Log && place[LogNameSize] == QueueNames.Due;

    /// <param name="now">A log time.</param>
    public static QueueCounts Count(WorkQueue queue, long now)
    {
        var (time, reader, cursor) = ((double)now - queue.Elements.Shift, queue.Elements.Reader, queue.Head.Cursor);
        var ended = queue.Log.ListLeases().Take(MaxEndedLeases).TakeWhile(lease => lease.End <= time);
        var ready = queue.Head.Waiting + ended.Sum(static lease => (long)ulong.PopCount(lease.Messages))
            + reader.CountBelow(QueueNames.PlaceOf(Math.BitIncrement(time), [])) - reader.CountBelow([QueueNames.Due])
            + queue.Dated.CountBelow(time + 1, []);
        var oldest = Math.Min(queue.Log.FindFirstEnd(), queue.Dated.FindFirstTime());
        if (queue.Elements.TryFind([QueueNames.Due], out var timed))
            oldest = Math.Min(oldest, SortedSetFormat.ScoreOf(timed, []));
        if (queue.Head.Waiting > 0 && queue.Log.TryReadFrom(ref cursor, out var waiting))
            oldest = Math.Min(oldest, waiting.AddedAt);
        return new QueueCounts(ready, queue.Head.Count - ready, 0, QueueClock.Limit(time - oldest));
    }

    /// <summary>Appends the messages of a page to the result. Returns the place behind it; empty if no page follows.</summary>
    public byte[] WritePage(ReadOnlySpan<byte> behind, int count)
    {
        var next = Math.Max(queue.Head.Cursor, IsPlace(behind) ? QueueNames.PartOf(behind, 0) : 0);
        byte[] last = behind.IsEmpty ? [QueueNames.Due] : [.. behind[(IsPlace(behind) ? LogNameSize : 0)..]];
        var order = Comparer<byte[]>.Create(static (a, b) => a.AsSpan().SequenceCompareTo(b));
        var others = new Queue<byte[]>(
            ListTimed(last, count + 1).Concat(ListDated(last).Take(count + 1)).Concat(ListLeased(last).Take(count + 1)).Order(order));
        for (var (listed, bytes) = (0, 0L); ; listed++)
        {
            var waiting = queue.Log.TryReadFrom(ref next, out var message) ? QueueNames.PlaceOf(message.AddedAt, queue.Head.NumberOf(next)) : null;
            if (waiting is null && others.Count == 0)
                return [];
            if (listed == count || bytes >= QueueTakeCommand.PageBytes)
                return [.. QueueNames.Of(new byte[LogNameSize], QueueNames.Log, next), .. last];
            var isWaiting = waiting is not null && (others.Count == 0 || order.Compare(waiting, others.Peek()) < 0);
            last = isWaiting ? waiting! : others.Dequeue();
            next += isWaiting ? 1u : 0;
            bytes += WriteMessage(SortedSetFormat.MemberOf(last));
        }
    }

    /// <summary>Appends a message if it exists. Returns the bytes that it counts for the page.</summary>
    public int WriteMessage(ReadOnlySpan<byte> number)
    {
        if (queue.Find(number, out var due) is not { } state)
            return 0;
        var logged = default(LoggedMessage);
        var isInline = QueueNames.FindSequence(number, queue.Head.FirstRevision) is { } sequence && queue.Log.TryRead(sequence, out logged)
            && !logged.IsApart;
        var length = isInline ? logged.Value.Length : Math.Max(queue.Timed.GetLength(number), 0);
        var value = isInline ? logged.Value : valueBytes > 0 ? queue.Timed.GetValue(number) : [];
        var encoded = (state with { AddedAt = QueueClock.Limit(state.AddedAt) }).Encode(context.Scratch);
        var result = context.Reply.Buffer;
        result.WriteBytes(number);
        result.WriteBytes(encoded);
        result.WriteBytes(value[..(int)Math.Min(valueBytes, value.Length)]);
        result.WriteInt64(QueueClock.Limit(queue.Dated.TimeOf(due) + queue.Elements.Shift));
        result.WriteUInt32((uint)length);
        return length + encoded.Length;
    }

    private IEnumerable<byte[]> ListTimed(byte[] behind, int count)
    {
        byte[] from = [.. behind, 0];
        for (var i = 0; i < count && queue.Elements.TryFind(from, out var name, i) && !queue.Dated.IsDate(SortedSetFormat.ScoreOf(name, [])); i++)
            yield return name.ToArray();
    }

    private IEnumerable<byte[]> ListDated(byte[] behind)
    {
        var position = behind.Length > SortedSetFormat.ScoreSize
            ? queue.Dated.CountBelow(SortedSetFormat.ScoreOf(behind, []), [.. SortedSetFormat.MemberOf(behind), 0]) : 0;
        while (queue.Dated.FindPlace(position++) is { } place)
            yield return place;
    }

    private IEnumerable<byte[]> ListLeased(byte[] behind) =>
        queue.Log.ListLeases(behind.Length > 1 ? SortedSetFormat.ScoreOf(behind, []) : double.NegativeInfinity)
            .SelectMany(lease => lease.SequencesOf(lease.Messages).Select(sequence => QueueNames.PlaceOf(lease.End, queue.Head.NumberOf(sequence))))
            .Where(place => place.AsSpan().SequenceCompareTo(behind) > 0);
}
