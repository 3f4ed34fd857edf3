using System.Net;
using System.Net.Sockets;
using RaftKv.Consensus.Transport;
using RaftKv.Consensus.Transport.Security;
using RaftKv.Engine.Buffers;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Transport;

/// <summary>
/// The liveness connection over TLS: <see cref="Consensus.Transport.Liveness.LivenessConnection"/>. The kernel ends it without a message of TLS.
/// </summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class SecureLivenessTests : IDisposable
{
    private static readonly CancellationToken None = CancellationToken.None;

    private readonly PeerCertificates _ca = new();

    public void Dispose() => _ca.Dispose();

    [Fact]
    public async Task A_peer_is_lost_when_its_encrypted_liveness_connection_ends()
    {
        await using var node = new TestNode(2, options: TestNode.Options with { Security = Security("n2") });
        node.SetPeer(1, 1);
        node.Transport.Start();
        var own = TestNode.Options with { Security = Security("n1") };
        using var peer = await ConnectAsync(node, own);
        peer.Send(FrameType.Hello, Payload(RawPeer.Hello(node, usesTls: true)));
        Assert.Equal(FrameType.Welcome, (await peer.ReceiveAsync(None)).Type);
        peer.Send(FrameType.Ready, null);
        await node.Handler.ExpectAsync("connected 1");
        var number = await ReceiveNumberAsync(peer);
        // The number of a process. Without it, the node would not know whose end it sees.
        peer.Send(FrameType.LivenessConnection, Payload([.. new byte[8], .. BitConverter.GetBytes(70UL)]));
        peer.Send(FrameType.Data, Payload("here"u8));
        await node.Handler.ExpectAsync("frame 1: here");

        using (var liveness = await ConnectAsync(node, own))
        {
            liveness.Send(FrameType.LivenessConnection, Payload([.. number, .. BitConverter.GetBytes(1UL)]));
            await liveness.FlushAsync(None);
            await Wait.UntilAsync(() => node.Transport.PendingHandshakes == 0);
            node.Handler.ExpectNothingMore();
        }

        await node.Handler.ExpectAsync("disconnected 1");
        await node.Logger.ExpectAsync("Warning: lost the connection to ", "its process seems to have ended");
    }

    private static Task<Connection> ConnectAsync(TestNode node, TransportOptions options) => PeerSecurity.ConnectAsync(async () =>
    {
        var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
        await socket.ConnectAsync(IPAddress.Loopback, node.Port);
        return new Connection(socket, options);
    }, options, None);

    private static async Task<byte[]> ReceiveNumberAsync(Connection connection)
    {
        while (true)
        {
            var (type, payload) = await connection.ReceiveAsync(None);
            using (payload)
            {
                if (type == FrameType.LivenessConnection)
                    return payload!.Span[..8].ToArray();
            }
        }
    }

    private static PooledBuffer Payload(ReadOnlySpan<byte> bytes)
    {
        var payload = new PooledBuffer(bytes.Length);
        payload.Write(bytes);
        return payload;
    }

    private PeerSecurity Security(string node)
    {
        var file = Path.Combine(_ca.Folder, $"{node}.secret");
        File.WriteAllText(file, "0123456789abcdef0123456789abcdef");
        return new PeerSecurity(new PeerSecurityOptions { Node = node, Clock = PeerCertificates.Clock(), SecretFile = file });
    }
}
