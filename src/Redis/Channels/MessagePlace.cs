using System.Buffers.Binary;

namespace RaftKv.Redis.Channels;

/// <summary>The place of a message for <see cref="MessageOrder"/>. Encoded: 255 (1), sender (8), source (8), number (8).</summary>
/// <param name="Sender">Stands for the connection that has published it.</param>
/// <param name="Source">The group and the partition that have given it its number.</param>
/// <param name="Number">0 if it has none, and only follows the earlier messages of its sender.</param>
internal readonly record struct MessagePlace(ulong Sender, ulong Source = 0, long Number = 0)
{
    public const int Size = 25;

    /// <summary>No name of a tenant has this length, and no other question between nodes begins with it.</summary>
    private const byte Mark = 255;

    /// <summary>Returns the place at the beginning of a message; null if it has none, and so begins with the length of its tenant's name.</summary>
    public static MessagePlace? Read(ReadOnlySpan<byte> message) => message is not [Mark, ..] || message.Length < Size ? null : new(
        BinaryPrimitives.ReadUInt64LittleEndian(message[1..]), BinaryPrimitives.ReadUInt64LittleEndian(message[9..]),
        BinaryPrimitives.ReadInt64LittleEndian(message[17..]));

    public void Write(Span<byte> into)
    {
        into[0] = Mark;
        BinaryPrimitives.WriteUInt64LittleEndian(into[1..], Sender);
        BinaryPrimitives.WriteUInt64LittleEndian(into[9..], Source);
        BinaryPrimitives.WriteInt64LittleEndian(into[17..], Number);
    }
}
