using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>Shows a queue as the sorted set that it is at feature level 3: the number of each message, with the time at which it is due.</summary>
/// <remarks>Invariant: reads of the sorted set have the same results before and after the conversion (<c>QueueModelTests</c>).</remarks>
internal sealed class QueueMembers : IElementView
{
    /// <summary>Accesses that the search for a distant position counts, beside its reads. A constant of the format.</summary>
    private const int SeekAccesses = 64;

    private readonly CommandContext _context;
    private readonly QueueElements _queue;
    private readonly QueueHead _head;
    private readonly MessageLog _log;
    private readonly long _members;
    private long _position;

    private QueueMembers(CommandContext context, byte[] key)
    {
        (_context, _queue) = (context, new QueueElements(context, key));
        // Only an exceeded ceiling can fail this, which replaces the result.
        _queue.TryOpen(ValueKind.Queue);
        _head = QueueHead.Read(_queue.Reader);
        _log = new MessageLog(context, _queue, _head);
        _members = Math.Clamp(_head.Count, 0, Math.Max(_queue.Reader.Count, 0));
    }

    public long Count => 2 * _members;

    public long Bytes => _queue.Reader.Bytes;

    private MergedNames Names => field ??= new(ListTimed(), ListLeased(), ListWaiting());

    /// <summary>Like <see cref="CollectionReader.TryOpen"/>, for a read. A queue opens as a sorted set.</summary>
    public static bool TryOpen(CommandContext context, ReadOnlySpan<byte> key, ValueKind? kind = ValueKind.SortedSet)
    {
        var isOpen = context.Collection.TryOpen(key, kind);
        if (isOpen ? context.Collection.Header.Kind != ValueKind.Queue : kind != ValueKind.SortedSet || !TryAccept(context, key))
            return isOpen;
        var view = new QueueMembers(context, key.ToArray());
        context.Collection.OpenView(view._queue.Reader.Header with { Kind = ValueKind.SortedSet }, view);
        return true;
    }

    /// <summary>Takes back the refusal of a command for sorted sets if its key holds a queue. So other keys cost no further read.</summary>
    public static bool TryAccept(CommandContext context, ReadOnlySpan<byte> key) =>
        context.Reply.IsRefused && WorkQueue.IsAt(context, key) && !context.Reply.Refuse(ResultStatus.Ok);

    /// <summary>Removes messages by their numbers, and writes the result of ZREM. Later commands drop their fields in the queue's hashes.</summary>
    public static void Remove(CommandContext context, ReadOnlySpan<byte> key, ByteReader numbers)
    {
        using var queue = WorkQueue.Read(context, key);
        var removed = new HashSet<byte[]>(BytesComparer.Instance);
        while (context.Meter.CountAccess() && numbers.TryReadBytes(out var number))
        {
            if ((queue.Timed.Contains(number) || queue.Find(number, out _) is not null) && removed.Add(number.ToArray()))
            {
                queue.Detach(number);
                queue.Timed.Remove(number);
            }
        }

        if (context.Keys.GuardsAllow(key) && queue.Save())
            context.Reply.WriteNumber(removed.Count);
    }

    public byte[]? Find(ReadOnlySpan<byte> name) => name is [SortedSetFormat.ByMember or SortedSetFormat.ByScore, ..]
        && FindDue(SortedSetFormat.MemberOf(name)) is { } due
            ? name[0] == SortedSetFormat.ByMember ? QueueNames.PlaceOf(due, [])[1..] : due == SortedSetFormat.ScoreOf(name, []) ? [] : null
            : null;

    /// <summary>A name of one byte is the start of a half, which needs no search.</summary>
    public long CountBelow(ReadOnlySpan<byte> name) =>
        name is [var half] ? Math.Min(half * _members, Count) : Math.Min(Names.CountBelow(name.ToArray()), Count);

    public byte[]? GetNameAt(long position)
    {
        var accesses = Math.Abs(position - _position) > 1 ? SeekAccesses : 0;
        _position = position;
        return position < Count && _context.Meter.CountAccess(accesses) ? Names.GetAt(position) : null;
    }

    public void Dispose() => _queue.Dispose();

    private double? FindDue(ReadOnlySpan<byte> number)
    {
        if (_queue.Reader.TryGet([QueueNames.State, .. number], out var timed))
            return SortedSetFormat.ReadScore(timed);
        if (QueueNames.FindSequence(number, _head.FirstRevision) is not { } sequence)
            return null;
        // A log of its own, because a log keeps each lease that it has searched.
        return sequence < _head.Cursor ? new MessageLog(_context, _queue, _head).FindLease(sequence)?.End
            : _log.TryRead(sequence, out var message) ? message.AddedAt : null;
    }

    private byte[] NameOf(ulong sequence, long? due) =>
        due is { } score ? QueueNames.PlaceOf(score, _head.NumberOf(sequence)) : [SortedSetFormat.ByMember, .. _head.NumberOf(sequence)];

    private MergedNames.Source ListTimed() => new(
        Math.Max(_queue.Reader.CountBelow([QueueNames.Head]), 0),
        at => _queue.Reader.TryGetNameAt(at, out var name) ? name.ToArray() : [],
        name => _queue.Reader.CountBelow(name));

    /// <summary>Reads all leases. They have only the messages that are in work.</summary>
    private MergedNames.Source ListLeased()
    {
        var byScore = _log.ListLeases()
            .SelectMany(static lease => lease.SequencesOf(lease.Messages).Select(sequence => (lease.End, Sequence: sequence)))
            .TakeWhile(_ => _context.Meter.CountAccess()).Order().ToList();
        var both = byScore.OrderBy(static message => message.Sequence).Concat(byScore).ToList();
        return new(both.Count, at => NameOf(both[(int)at].Sequence, at < byScore.Count ? null : both[(int)at].End));
    }

    /// <summary>The log is in the order of the numbers and of the times, so it serves both halves.</summary>
    private MergedNames.Source ListWaiting()
    {
        var (first, count) = (FindPosition(_head.Cursor), Math.Clamp(_head.Waiting, 0, _members));
        return new(2 * count, ReadName, CountNames);

        long FindPosition(ulong sequence) => _queue.Reader.CountBelow(QueueNames.Of(stackalloc byte[QueueNames.MaxFixed], QueueNames.Log, sequence));

        byte[] ReadName(long at)
        {
            ReadOnlySpan<byte> name, value = default;
            _ = at < count ? _queue.Reader.TryGetNameAt(first + at, out name) : _queue.Reader.TryGetAt(first + at - count, out name, out value);
            return NameOf(QueueNames.PartOf(name, 0), at < count ? null : LoggedMessage.Read(value).AddedAt);
        }

        // A query runs again after a read from disk. A search by the bits of the sequence number then meets the same records, although the
        // workers have changed all positions.
        long CountNames(byte[] bound)
        {
            var (half, end, below) = (bound is [>= SortedSetFormat.ByScore, ..] ? count : 0, 0UL, 0L);
            for (var bit = 1UL << (int)ulong.Log2(_head.Next); bit != 0; bit >>= 1)
            {
                var last = end + bit - 1;
                var at = last < _head.Cursor ? -1 : last < _head.Next ? FindPosition(last) - first : count;
                if (at < 0 || (at < count && ReadName(half + at).AsSpan().SequenceCompareTo(bound) < 0))
                    (end, below) = (end + bit, at + 1);
            }

            return half + below;
        }
    }
}
