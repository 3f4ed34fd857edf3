using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Streams;

/// <summary>An entry that was delivered and is not acknowledged. Value: date (8), deliveries (8), consumer (length, bytes).</summary>
public readonly ref struct PendingEntry
{
    /// <summary>Date of the last delivery, in milliseconds since the Unix epoch.</summary>
    public long DeliveredAt { get; init; }

    public long Deliveries { get; init; }

    public ReadOnlySpan<byte> Consumer { get; init; }

    /// <summary>
    /// Reads a value. A malformed one is never idle. So a query for idle entries passes the placeholders of records on disk, and fetches all
    /// in one round.
    /// </summary>
    public static PendingEntry Read(ReadOnlySpan<byte> bytes)
    {
        var reader = new ByteReader(bytes);
        var (deliveredAt, deliveries) = (reader.ReadInt64(), reader.ReadInt64());
        return reader.TryReadBytes(out var consumer) && reader.AtEnd
            ? new() { DeliveredAt = deliveredAt, Deliveries = deliveries, Consumer = consumer } : new() { DeliveredAt = long.MaxValue };
    }

    /// <summary>Returns the milliseconds since the last delivery. Never negative, although the wall clocks may be set back.</summary>
    public long IdleAt(long now) => now > DeliveredAt ? now - DeliveredAt : 0;

    internal void Write(PooledBuffer into)
    {
        into.WriteInt64(DeliveredAt);
        into.WriteInt64(Deliveries);
        into.WriteBytes(Consumer);
    }
}
