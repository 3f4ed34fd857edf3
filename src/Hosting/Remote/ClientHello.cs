using System.Text;
using RaftKv.Consensus.Transport;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Hosting.Remote;

/// <summary>
/// The text RKVC, the client's highest version of the protocol (4), three texts (length, UTF-8), and <see cref="Cluster"/> (8) if it is known.
/// Later versions may append.
/// </summary>
/// <param name="Name">Name of the client, for the node's log.</param>
/// <param name="Tenant">Tenant in whose record the node looks for a token without a name.</param>
/// <param name="Token">The access token.</param>
internal sealed record ClientHello(string Name, string Tenant, string Token)
{
    /// <summary>Version of the protocol. The node chooses the highest one that both know.</summary>
    public const uint Version = 1;

    public const int MaxBytes = 4_096;

    /// <summary>
    /// Id of the cluster that the client has reached before. A new cluster may lack the client's token, and then sends no welcome that would
    /// show the cause. Nodes of 0.4 ignore this field.
    /// </summary>
    public ulong? Cluster { get; init; }

    /// <exception cref="InvalidDataException">The bytes are not a greeting.</exception>
    public static ClientHello Read(ReadOnlySpan<byte> payload)
    {
        var reader = new ByteReader(payload);
        return reader.TryReadExactly(4, out var magic) && magic.SequenceEqual("RKVC"u8) && reader.TryReadUInt32(out var version) && version >= Version
            && reader.TryReadBytes(out var name) && reader.TryReadBytes(out var tenant) && reader.TryReadBytes(out var token)
            ? new(PrintableText.OfKey(name), Encoding.UTF8.GetString(tenant), Encoding.UTF8.GetString(token))
            {
                Cluster = reader.TryReadUInt64(out var cluster) && cluster != 0 ? cluster : null,
            }
            : throw new InvalidDataException("its first frame is not that of a RaftKv client");
    }

    public void SendTo(IFrameChannel channel)
    {
        using var payload = new PooledBuffer();
        payload.Write("RKVC"u8);
        payload.WriteUInt32(Version);
        foreach (var text in new[] { Name, Tenant, Token })
            payload.WriteBytes(Encoding.UTF8.GetBytes(text));
        if (Cluster is { } cluster && payload.Length + sizeof(ulong) <= MaxBytes)
            payload.WriteUInt64(cluster);
        channel.Send(ClientFrame.Hello, payload.Span);
    }

    /// <summary>Leaves the token out.</summary>
    public override string ToString() => Name;
}
