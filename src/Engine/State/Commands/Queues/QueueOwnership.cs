using RaftKv.Engine.State.Encoding;
using static RaftKv.Engine.State.Commands.Queues.QueueKeys;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>Tells the sorted set and the hashes of a queue from an application's collections with their names. An absent key passes.</summary>
/// <remarks>Members, states and values are runs in the order of their numbers, so other names are at their ends. Ids have no such order.</remarks>
internal static class QueueOwnership
{
    /// <summary>Number of the ids that are checked. A constant of the format.</summary>
    private const int MaxInspected = 256;

    /// <summary>A sorted set that a queue has written stays the queue's if a client adds members. A take drops those, as at level 3.</summary>
    public static bool OwnsSortedSet(QueueElements due, QueueElements messages) => QueueClock.IsSet(due.Reader.Header)
        || (messages.Exists && OwnsMessages(messages))
        || OwnsEnds(due, [SortedSetFormat.ByScore],
            name => QueueNames.IsNumber(SortedSetFormat.MemberOf(name)) || messages.GetLength(ValueName(SortedSetFormat.MemberOf(name))) >= 0);

    public static bool OwnsMessages(QueueElements messages) => OwnsEnds(messages, ValueName([]),
        static name => (name.StartsWith(ValueName([])) || name.StartsWith(StateName([])))
            && QueueNames.IsNumber(name[(name.IndexOf((byte)':') + 1)..]));

    public static bool OwnsIds(QueueElements ids) => !ids.Exists
        || (ids.Reader.TryGetNameAt(0, out var first) && QueueNames.IsNumber(ids.Get(first.ToArray(), QueueNames.NumberDigits))
            && Enumerable.Range(1, MaxInspected).Select(i => i * (ids.Reader.Count - 1) / MaxInspected).Distinct()
                .All(position => ids.Reader.TryGetNameAt(position, out var id) && ids.GetLength(id.ToArray()) == QueueNames.NumberDigits));

    private static bool OwnsEnds(QueueElements key, ReadOnlySpan<byte> secondRun, Func<ReadOnlySpan<byte>, bool> isOwn)
    {
        var (second, last) = (key.Reader.CountBelow(secondRun), Math.Max(key.Reader.Count - 1, 0));
        return !key.Exists
            || new[] { 0, second - 1, second, last }.All(at => key.Reader.TryGetNameAt(Math.Clamp(at, 0, last), out var name) && isOwn(name));
    }
}
