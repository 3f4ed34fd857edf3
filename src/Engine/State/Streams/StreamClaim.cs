using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Streams;

/// <summary>Options of a claim of pending entries. Encoded in the order of the properties. Dates are milliseconds since the Unix epoch.</summary>
public readonly record struct StreamClaim()
{
    /// <summary>Milliseconds for which an entry must not have been delivered.</summary>
    public long MinIdle { get; init; }

    /// <summary>Milliseconds for which the claimed entries count as idle, unless <see cref="DeliveredAt"/> is set.</summary>
    public long Idle { get; init; }

    /// <summary>New date of delivery of the claimed entries; negative for none.</summary>
    public long DeliveredAt { get; init; } = -1;

    /// <summary>New number of deliveries. If negative, the claim counts as a delivery unless <see cref="IdsOnly"/> is set.</summary>
    public long Deliveries { get; init; } = -1;

    /// <summary>True to return no fields.</summary>
    public bool IdsOnly { get; init; }

    /// <summary>True to claim also entries that are not pending.</summary>
    public bool IsForced { get; init; }

    /// <summary>The group moves to this id if it is before it.</summary>
    public StreamId LastId { get; init; }

    /// <summary>Pending entries to claim beside the named ones. The search ends after ten times as many as it may claim.</summary>
    public StreamRange Search { get; init; }

    internal static bool TryRead(scoped ref ByteReader reader, out StreamClaim claim)
    {
        var isRead = reader.TryReadInt64(out var minIdle) & reader.TryReadInt64(out var idle) & reader.TryReadInt64(out var deliveredAt)
            & reader.TryReadInt64(out var deliveries) & reader.TryReadFlag(out var idsOnly) & reader.TryReadFlag(out var isForced)
            & reader.TryReadId(out var lastId) & reader.TryReadRange(out var search);
        claim = new()
        {
            MinIdle = minIdle, Idle = idle, DeliveredAt = deliveredAt, Deliveries = deliveries, IdsOnly = idsOnly, IsForced = isForced,
            LastId = lastId, Search = search,
        };
        return isRead;
    }

    /// <summary>Returns the new date of delivery. As in Redis, one in the future or before the epoch becomes the present.</summary>
    internal long DateOfDelivery(long now) => (DeliveredAt < 0 ? now - Idle : DeliveredAt) is var date && date >= 0 && date <= now ? date : now;

    internal void Write(PooledBuffer into)
    {
        into.WriteInt64(MinIdle);
        into.WriteInt64(Idle);
        into.WriteInt64(DeliveredAt);
        into.WriteInt64(Deliveries);
        into.WriteFlag(IdsOnly);
        into.WriteFlag(IsForced);
        into.WriteId(LastId);
        into.WriteRange(Search);
    }
}
