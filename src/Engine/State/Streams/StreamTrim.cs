using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Streams;

/// <summary>Selects the oldest entries of a stream for removal. The default selects none. Encoded in the order of the properties.</summary>
public readonly record struct StreamTrim
{
    /// <summary>Number of entries that stay; null for all (-1 in a command).</summary>
    public long? MaxLength { get; init; }

    /// <summary>Entries with smaller ids are removed.</summary>
    public StreamId MinId { get; init; }

    /// <summary>
    /// Maximum number of entries to remove. With a limit, a command removes only as many as its ceilings allow. With 0 it removes all that
    /// are selected, or is refused. With a limit below <see cref="long.MaxValue"/>, an addition to a long stream may trim only whole runs.
    /// In a script, a command removes all that are selected, up to the limit.
    /// </summary>
    public long Limit { get; init; }

    internal static bool TryRead(scoped ref ByteReader reader, out StreamTrim trim)
    {
        var isRead = reader.TryReadInt64(out var maxLength) & reader.TryReadId(out var minId) & reader.TryReadInt64(out var limit);
        trim = new() { MaxLength = maxLength < 0 ? null : maxLength, MinId = minId, Limit = limit };
        return isRead && maxLength >= -1 && limit >= 0;
    }

    /// <summary>Returns the number of entries to remove, if <paramref name="belowMinId"/> of all are before <see cref="MinId"/>.</summary>
    internal long Count(long length, long belowMinId) => Math.Min(Math.Max(length - MaxLength ?? 0, belowMinId), Limit == 0 ? length : Limit);

    internal void Write(PooledBuffer into)
    {
        into.WriteInt64(MaxLength ?? -1);
        into.WriteId(MinId);
        into.WriteInt64(Limit);
    }
}
