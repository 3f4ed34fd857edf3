using System.Text;
using Microsoft.AspNetCore.SignalR;

namespace RaftKv.AspNetCore.Hubs;

/// <summary>A message from a hub to the same hub in another instance.</summary>
/// <remarks>The format is the fields in their order, as <see cref="BinaryWriter"/> writes them. A reader ignores bytes after the last one.</remarks>
/// <param name="Hub">Full name of the hub's type.</param>
internal sealed record Envelope(string Hub, EnvelopeKind Kind)
{
    public const int MaxBytes = 4 << 20;

    // A replacement character would turn an invalid name into that of another group.
    private static readonly UTF8Encoding Strict = new(encoderShouldEmitUTF8Identifier: false, throwOnInvalidBytes: true);

    /// <summary>The groups, users or connections that it addresses.</summary>
    public IReadOnlyList<string> Targets { get; init; } = [];

    /// <summary>Connections that do not get the message.</summary>
    public IReadOnlyList<string> Excluded { get; init; } = [];

    /// <summary>The group that a connection joins or leaves, or the id of a call.</summary>
    public string Subject { get; init; } = "";

    /// <summary>The message in each protocol of the hub.</summary>
    public IReadOnlyList<SerializedMessage> Payloads { get; init; } = [];

    public static Envelope Decode(ArraySegment<byte> bytes)
    {
        using var reader = new BinaryReader(new MemoryStream(bytes.Array!, bytes.Offset, bytes.Count), Strict);
        return new(reader.ReadString(), (EnvelopeKind)reader.ReadByte())
        {
            Targets = ReadList(reader.ReadString),
            Excluded = ReadList(reader.ReadString),
            Subject = reader.ReadString(),
            // Each payload is a copy, so that a slow connection does not keep the whole batch in memory.
            Payloads = ReadList(() => new SerializedMessage(reader.ReadString(), reader.ReadBytes(reader.Read7BitEncodedInt()))),
        };

        List<T> ReadList<T>(Func<T> read)
        {
            var list = new List<T>();
            for (var count = reader.Read7BitEncodedInt(); count > 0; count--)
                list.Add(read());
            return list;
        }
    }

    /// <exception cref="ArgumentException">It has more than <see cref="MaxBytes"/>, or a name is null or not valid Unicode.</exception>
    public byte[] Encode()
    {
        using var bytes = new MemoryStream();
        using var writer = new BinaryWriter(bytes, Strict);
        writer.Write(Hub);
        writer.Write((byte)Kind);
        WriteList(Targets, writer.Write);
        WriteList(Excluded, writer.Write);
        writer.Write(Subject);
        WriteList(Payloads, payload =>
        {
            writer.Write(payload.ProtocolName);
            writer.Write7BitEncodedInt(payload.Serialized.Length);
            writer.Write(payload.Serialized.Span);
        });
        return bytes.Length <= MaxBytes
            ? bytes.ToArray()
            : throw new ArgumentException($"The hub message has {bytes.Length} bytes, but RaftKv's backplane carries at most {MaxBytes}.");

        void WriteList<T>(IReadOnlyList<T> list, Action<T> write)
        {
            writer.Write7BitEncodedInt(list.Count);
            foreach (var item in list)
                write(item);
        }
    }
}
