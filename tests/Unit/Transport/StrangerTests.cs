using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using RaftKv.Consensus.Transport;
using RaftKv.Consensus.Transport.Introductions;
using RaftKv.Consensus.Transport.Security;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Fuzz;
using Xunit;

namespace RaftKv.Tests.Unit.Transport;

/// <summary>Any bytes at the port for peers, from a program that is no member, before and after a TLS handshake.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class StrangerTests : IDisposable
{
    private const int MaxPending = 8;
    private const string Secret = "0123456789abcdef0123456789abcdef";

    private readonly PeerCertificates _ca = new();

    public void Dispose() => _ca.Dispose();

    /// <summary>
    /// The node goes on, tells its owner nothing, keeps few connections, and then accepts a member. Some connections stay open, and some are
    /// reset.
    /// </summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_stranger_has_no_effect_whatever_it_sends(bool hasSecret)
    {
        var options = TestNode.Options with { MaxPendingHandshakes = MaxPending };
        await using var node = new TestNode(2, options: options with { Security = hasSecret ? Security("n2") : null });
        node.SetPeer(1, 1);
        node.Transport.Start();
        // Without a secret, a client that says what a member says is one. So these frames name another cluster.
        var hello = hasSecret ? RawPeer.Hello(node, usesTls: true) : HelloOfOtherCluster(node);
        List<byte[]> corpus =
        [
            FrameHeader.Frame(FrameType.Hello, hello),
            [.. FrameHeader.Frame(FrameType.Hello, hello), .. FrameHeader.Frame(FrameType.Ready, [])],
            FrameHeader.Frame(FrameType.DialRequest, hello),
            FrameHeader.Frame(FrameType.LivenessConnection, new byte[16]),
            FrameHeader.Frame(FrameType.Proof, new byte[64]),
            FrameHeader.Frame(FrameType.Proven, []),
            FrameHeader.Frame(FrameType.Refused, "\u0006not known"u8),
            FrameHeader.Frame(FrameType.Data, new byte[3000]),
            FrameHeader.Frame(FrameType.Long, [0xff, 0xff, 0xff, 0x7f]),
            [0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3],
        ];
        var open = new List<TcpClient>();
        using var certificate = CreateCertificate();
        foreach (var seed in CaseCount.Seeds(60))
        {
            var random = new SeededRandom(seed);
            var input = new Mutator(random, corpus).Next();
            var client = new TcpClient();
            await client.ConnectAsync(IPAddress.Loopback, node.Port);
            await SendAsync(client, input, hasSecret && random.Below(3) != 0 ? certificate : null);
            if (random.Below(4) == 0)
            {
                open.Add(client);
            }
            else
            {
                client.LingerState = new LingerOption(random.Below(2) == 0, 0);
                client.Dispose();
            }

            Assert.True(node.Transport.PendingHandshakes <= MaxPending, $"RAFTKV_SEED={seed}: too many connections are open");
        }

        node.Handler.ExpectNothingMore();
        await using var member = new TestNode(1, options: options with { Security = hasSecret ? Security("n1") : null });
        node.SetPeer(1, member.Port);
        member.SetPeer(2, node.Port);
        member.Transport.Start();
        await node.Handler.ExpectAsync("connected 1");
        open.ForEach(client => client.Dispose());
        await Wait.UntilAsync(() => node.Transport.PendingHandshakes == 0, "connections are left over");
    }

    /// <summary>Otherwise each connection could make the node allocate as much as the largest frame of a peer.</summary>
    [Fact]
    public async Task A_large_frame_after_TLS_is_refused_by_its_header()
    {
        await using var node = new TestNode(2, options: TestNode.Options with { Security = Security("n2") });
        node.Transport.Start();
        using var client = new TcpClient();
        await client.ConnectAsync(IPAddress.Loopback, node.Port);
        using var certificate = CreateCertificate();
        await SendAsync(client, [0xff, 0xff, 0xff, 0x7f, 0, 0, 0, 0, (byte)FrameType.Proof, 0, 0, 0, 0], certificate);
        await node.Logger.ExpectAsync("announced a length of 2147483647 bytes; 1 to 3073 are allowed");
    }

    /// <summary>Sends bytes, with TLS if there is a certificate. The node may close the connection meanwhile.</summary>
    private static async Task SendAsync(TcpClient client, byte[] bytes, X509Certificate2? certificate)
    {
        try
        {
            if (certificate is null)
            {
                await client.GetStream().WriteAsync(bytes);
                return;
            }

            // Not disposed: that would close the connection.
            var stream = new SslStream(client.GetStream(), leaveInnerStreamOpen: true);
            await stream.AuthenticateAsClientAsync(new SslClientAuthenticationOptions
            {
                TargetHost = "", ClientCertificates = [certificate],
                RemoteCertificateValidationCallback = static (_, shown, _, _) => shown is not null,
            });
            await stream.WriteAsync(bytes);
        }
        catch (Exception e) when (e is IOException or AuthenticationException)
        {
            // As expected for most bytes.
        }
    }

    private static byte[] HelloOfOtherCluster(TestNode node)
    {
        using var buffer = new PooledBuffer();
        new Introduction(1, 1, new NodeIdentity(ulong.MaxValue / 3, 1, "n1", 1000), node.Identity.Number).Write(buffer);
        return buffer.Span.ToArray();
    }

    private static X509Certificate2 CreateCertificate()
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        return new CertificateRequest("CN=n1", key, HashAlgorithmName.SHA256).CreateSelfSigned(
            DateTimeOffset.UnixEpoch, new DateTimeOffset(9999, 1, 1, 0, 0, 0, TimeSpan.Zero));
    }

    private PeerSecurity Security(string node)
    {
        var file = Path.Combine(_ca.Folder, $"{node}.secret");
        File.WriteAllText(file, Secret);
        return new PeerSecurity(new PeerSecurityOptions { Node = node, Clock = PeerCertificates.Clock(), SecretFile = file });
    }
}
