using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>A queue in the result of a <see cref="QueueListCommand"/>. Format: the four numbers (8 each).</summary>
/// <param name="Wait">Milliseconds for which the first ready message has been due.</param>
public readonly record struct QueueCounts(long Ready, long NotDue, long Dead, long Wait)
{
    /// <summary>Returns null for the value of a key that is no queue.</summary>
    public static QueueCounts? Read(ReadOnlySpan<byte> bytes)
    {
        var reader = new ByteReader(bytes);
        return reader.TryReadInt64(out var ready) && reader.TryReadInt64(out var notDue) && reader.TryReadInt64(out var dead)
            && reader.TryReadInt64(out var wait) ? new QueueCounts(ready, notDue, dead, wait) : null;
    }

    internal byte[] Encode()
    {
        using var bytes = new PooledBuffer();
        foreach (var number in (ReadOnlySpan<long>)[Ready, NotDue, Dead, Wait])
            bytes.WriteInt64(number);
        return bytes.Span.ToArray();
    }
}
