using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>The counters of a queue. Format: the properties in their order (8 each; 1 for the last).</summary>
internal sealed record QueueHead
{
    /// <summary>Revision at which the queue got its head. The numbers of its messages count from it.</summary>
    public ulong FirstRevision { get; init; }

    /// <summary>Sequence number of the next new message.</summary>
    public ulong Next { get; set; }

    /// <summary>Messages of the log below this sequence number have a lease. The others wait.</summary>
    public ulong Cursor { get; set; }

    public long Waiting { get; set; }

    public long Leased { get; set; }

    public long Timed { get; set; }

    /// <summary>True if the log has had a message whose value is apart.</summary>
    public bool HasLongValues { get; set; }

    public long Count => Waiting + Leased + Timed;

    /// <summary>Reads the head of an opened queue. All members of a sorted set are timed messages.</summary>
    public static QueueHead Read(CollectionReader queue, ulong revision = 0) =>
        TryRead(queue.TryGet([QueueNames.Head], out var bytes) ? bytes : [])
        ?? new() { FirstRevision = revision, Timed = queue.CountBelow([QueueNames.Due]) };

    /// <summary>Returns null for bytes that are no head.</summary>
    public static QueueHead? TryRead(ReadOnlySpan<byte> bytes)
    {
        var reader = new ByteReader(bytes);
        return reader.TryReadUInt64(out var first) && reader.TryReadUInt64(out var next) && reader.TryReadUInt64(out var cursor)
            && reader.TryReadInt64(out var waiting) && reader.TryReadInt64(out var leased) && reader.TryReadInt64(out var timed)
                ? new()
                {
                    FirstRevision = first, Next = next, Cursor = cursor, Waiting = waiting, Leased = leased, Timed = timed,
                    HasLongValues = reader.Rest is [1],
                }
                : null;
    }

    public ReadOnlySpan<byte> Encode(PooledBuffer scratch)
    {
        scratch.Clear();
        foreach (var number in (ReadOnlySpan<ulong>)[FirstRevision, Next, Cursor, (ulong)Waiting, (ulong)Leased, (ulong)Timed])
            scratch.WriteUInt64(number);
        scratch.WriteByte(HasLongValues ? (byte)1 : (byte)0);
        return scratch.Span;
    }

    public byte[] NumberOf(ulong sequence)
    {
        var number = new byte[QueueNames.NumberDigits];
        QueueNames.WriteNumber(number, FirstRevision, sequence);
        return number;
    }
}
