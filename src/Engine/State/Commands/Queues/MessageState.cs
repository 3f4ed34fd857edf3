using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>
/// What a queue stores of a message beside its value. A renewal does not change it.
/// Format: attempts (4), token (8), time (8), origin (8), id (length, bytes), error (length, bytes), [earlier attempts (4), unless 0].
/// </summary>
/// <param name="Attempts">Number of deliveries that count.</param>
/// <param name="Token">Fencing token of the present delivery; 0 if no worker has the message.</param>
/// <param name="AddedAt">Log time at which the message was added. It is stored in the scale of <see cref="QueueClock"/>.</param>
/// <param name="Origin">The same time as its first group had it. It never changes, so it identifies the message together with its number.</param>
/// <param name="Id">The caller's id, or empty.</param>
/// <param name="Error">Reason why the last attempt failed, or empty.</param>
public readonly record struct MessageState(
    uint Attempts, ulong Token, long AddedAt, long Origin, ReadOnlyMemory<byte> Id, ReadOnlyMemory<byte> Error)
{
    /// <summary>Maximum lengths, in bytes.</summary>
    public const int IdCeiling = 1024, ErrorCeiling = 2048;

    /// <summary>Maximum length of the whole, in bytes.</summary>
    internal const int Ceiling = 36 + IdCeiling + ErrorCeiling;

    /// <summary>Attempts before the last move to or from the dead letters. Stored from level 4.</summary>
    public uint EarlierAttempts { get; init; }

    /// <summary>Returns the state of a new message for bytes that are no state, so that the value is still delivered.</summary>
    public static MessageState Read(ReadOnlySpan<byte> bytes)
    {
        var reader = new ByteReader(bytes);
        var earlier = 0u;
        return reader.TryReadUInt32(out var attempts) && reader.TryReadUInt64(out var token) && reader.TryReadInt64(out var addedAt)
            && reader.TryReadInt64(out var origin) && reader.TryReadBytes(out var id) && reader.TryReadBytes(out var error)
            && (reader.AtEnd || (reader.TryReadUInt32(out earlier) && earlier is > 0 and <= int.MaxValue && reader.AtEnd))
            && attempts <= int.MaxValue && id.Length <= IdCeiling && error.Length <= ErrorCeiling
                ? new MessageState(attempts, token, addedAt, origin, id.ToArray(), error.ToArray()) { EarlierAttempts = earlier } : default;
    }

    internal byte[] Encode(PooledBuffer scratch)
    {
        Write(scratch);
        return scratch.Span.ToArray();
    }

    /// <summary>Replaces the content of the buffer.</summary>
    internal void Write(PooledBuffer scratch)
    {
        scratch.Clear();
        scratch.WriteUInt32(Attempts);
        scratch.WriteUInt64(Token);
        scratch.WriteInt64(AddedAt);
        scratch.WriteInt64(Origin);
        scratch.WriteBytes(Id.Span);
        scratch.WriteBytes(Error.Span);
        if (EarlierAttempts != 0)
            scratch.WriteUInt32(EarlierAttempts);
    }
}
