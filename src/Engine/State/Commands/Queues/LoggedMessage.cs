using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>
/// A message in the log of a queue. It is written once and removed once.
/// Format: time (8; see <see cref="QueueClock"/>), origin (8), id (length, bytes), whether the value is apart (1), value (the rest).
/// </summary>
internal readonly ref struct LoggedMessage
{
    /// <summary>A longer value has an element of its own, so that a retry or a renewal copies little. A constant of the format.</summary>
    public const int MaxInlineValue = 1024;

    public long AddedAt { get; init; }

    public long Origin { get; init; }

    public ReadOnlySpan<byte> Id { get; init; }

    public bool IsApart { get; init; }

    public ReadOnlySpan<byte> Value { get; init; }

    /// <summary>Returns an empty message for bytes that are none.</summary>
    public static LoggedMessage Read(ReadOnlySpan<byte> bytes)
    {
        var reader = new ByteReader(bytes);
        return reader.TryReadInt64(out var addedAt) && reader.TryReadInt64(out var origin) && reader.TryReadBytes(out var id)
            && id.Length <= MessageState.IdCeiling && reader.TryReadByte(out var isApart)
                ? new LoggedMessage { AddedAt = addedAt, Origin = origin, Id = id, IsApart = isApart != 0, Value = reader.Rest } : default;
    }

    /// <summary>Returns the state under the lease with a token, or with 0 that of a waiting message.</summary>
    public MessageState StateOf(ulong token, long shift) => new(token == 0 ? 0u : 1, token, AddedAt + shift, Origin, Id.ToArray(), default);

    public ReadOnlySpan<byte> Encode(PooledBuffer scratch)
    {
        scratch.Clear();
        scratch.WriteInt64(AddedAt);
        scratch.WriteInt64(Origin);
        scratch.WriteBytes(Id);
        scratch.WriteByte(IsApart ? (byte)1 : (byte)0);
        scratch.Write(IsApart ? [] : Value);
        return scratch.Span;
    }
}
