using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Channels;

/// <summary>A message for subscribers of a channel or a matching pattern. Immutable, and shared by all receivers.</summary>
/// <param name="Pattern">The matching pattern; null for a subscription to the channel itself.</param>
internal sealed record ChannelMessage(byte[]? Pattern, byte[] Channel, ReadOnlyMemory<byte> Payload)
{
    /// <summary>Bytes of a message object beside its content.</summary>
    private const int Overhead = 64;

    /// <summary>True for a message of SPUBLISH.</summary>
    public bool IsSharded { get; init; }

    /// <summary>Bytes that the message counts for each subscriber that has not received it.</summary>
    public int Cost => Overhead + Channel.Length + Payload.Length;

    public void Write(RespWriter writer)
    {
        writer.Push(Pattern is null ? 3 : 4);
        writer.Bulk(IsSharded ? "smessage"u8 : Pattern is null ? "message"u8 : "pmessage"u8);
        if (Pattern is not null)
            writer.Bulk(Pattern);
        writer.Bulk(Channel);
        writer.Bulk(Payload.Span);
    }
}
