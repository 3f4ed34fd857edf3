using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using RaftKv.Consensus.Transport;
using RaftKv.Consensus.Transport.Security;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Backup;
using Xunit;

namespace RaftKv.Tests.Unit.Transport;

/// <summary>Nodes prove to each other that they are members, over real sockets: <see cref="PeerSecurity"/>.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class PeerIdentityTests : IDisposable
{
    private const string Secret = "0123456789abcdef0123456789abcdef", OtherSecret = "fedcba9876543210fedcba9876543210";

    private readonly PeerCertificates _ca = new();

    public void Dispose() => _ca.Dispose();

    [Theory]
    [InlineData("secret", "secret")]
    [InlineData("certificate", "certificate")]
    [InlineData("both", "secret")]
    [InlineData("certificate", "both")]
    [InlineData("both", "both")]
    public async Task Members_exchange_frames_of_all_sizes(string first, string second)
    {
        await using var one = Node(1, Proofs("n1", first));
        await using var two = Node(2, Proofs("n2", second));
        TestNode.Start(one, two);
        await one.Handler.ExpectAsync("connected 2");
        await two.Handler.ExpectAsync("connected 1");
        var large = new string('x', 3 << 20);
        foreach (var text in new[] { "short", large, "after" })
        {
            Assert.True(one.Send(2, text));
            Assert.True(two.Send(1, text));
            await one.Handler.ExpectAsync($"frame 2: {text}");
            await two.Handler.ExpectAsync($"frame 1: {text}");
        }
    }

    [Fact]
    public async Task A_node_with_another_secret_is_refused_and_both_nodes_log_the_reason()
    {
        await using var one = Node(1, WithSecret("n1", Secret));
        await using var two = Node(2, WithSecret("n2", OtherSecret));
        TestNode.Start(one, two);
        await AssertRefusedAsync(one, two, "the refused node has another cluster secret");
    }

    [Fact]
    public async Task A_shared_comment_does_not_make_nodes_members()
    {
        const string Comment = "# This file is managed centrally; do not edit it.";
        await using var one = Node(1, WithSecret("n1", Comment, Secret));
        await using var two = Node(2, WithSecret("n2", Comment, OtherSecret));
        TestNode.Start(one, two);
        await AssertRefusedAsync(one, two, "the refused node has another cluster secret");
    }

    [Fact]
    public void Two_secrets_are_logged_at_the_start_and_after_a_change()
    {
        var (options, log) = (WithSecret("n1", Secret, OtherSecret), new LineLogger());
        using var security = new PeerSecurity(options);
        security.Start(log);
        Assert.Single(log.Lines, line => line.Contains("lines 1 and 2 are two secrets", StringComparison.Ordinal));
        File.WriteAllLines(options.SecretFile!, ["# new", OtherSecret, Secret]);
        security.Reload(log);
        Assert.Single(log.Lines, line => line.Contains("lines 2 and 3 are two secrets", StringComparison.Ordinal));
    }

    [Fact]
    public async Task A_node_without_a_secret_is_refused_by_one_with_a_secret()
    {
        await using var one = Node(1, Proofs("n1", "certificate"));
        await using var two = Node(2, WithSecret("n2", Secret));
        TestNode.Start(one, two);
        await AssertRefusedAsync(one, two, "the refused node has no cluster secret");
    }

    [Theory]
    [InlineData(-10, -5, "expired on")]
    [InlineData(5, 10, "is valid only from")]
    public async Task A_certificate_is_refused_outside_its_validity(double from, double until, string reason)
    {
        // The clock of the node with this certificate is as wrong as the certificate.
        var proofs = Proofs("n1", "certificate") with { Clock = PeerCertificates.Clock((from + until) / 2) };
        _ca.Issue("n1", from: from, until: until);
        await using var one = Node(1, proofs);
        await using var two = Node(2, Proofs("n2", "certificate"));
        TestNode.Start(one, two);
        await AssertRefusedAsync(one, two, $"the certificate of the refused node (CN=n1) {reason}");
    }

    [Fact]
    public async Task A_certificate_of_another_cluster_is_refused()
    {
        using var other = new PeerCertificates();
        other.Issue("n1");
        await using var one = Node(1, Options("n1") with
        {
            CertificateFile = PeerCertificates.CertificateOf(other.Folder, "n1"),
            KeyFile = PeerCertificates.KeyOf(other.Folder, "n1"),
            AuthorityFile = other.AuthorityFile,
        });
        await using var two = Node(2, Proofs("n2", "certificate"));
        TestNode.Start(one, two);
        await AssertRefusedAsync(one, two, "was not issued by the cluster's CA; its issuer is 'CN=test CA'");
    }

    [Theory]
    [InlineData(1, 2)]
    [InlineData(2, 1)]
    public async Task A_node_cannot_use_the_name_of_another_node(ulong impostor, ulong member)
    {
        await using var one = new TestNode(impostor, options: With(Proofs("n9", "certificate")));
        await using var two = Node(member, Proofs($"n{member}", "certificate"));
        TestNode.Start(one, two);
        await AssertRefusedAsync(one, two, $"the certificate of the refused node needs its name, n{impostor}, as a DNS name; it has n9");
    }

    /// <summary>The relay has a TLS connection to each node, and passes on every byte that they send.</summary>
    [Fact]
    public async Task A_relay_that_speaks_TLS_to_both_nodes_is_refused()
    {
        await using var one = Node(1, WithSecret("n1", Secret));
        await using var two = Node(2, WithSecret("n2", Secret));
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        two.Transport.Start();
        two.SetPeer(1, 1);
        one.Transport.Start();
        one.SetPeer(2, ((IPEndPoint)listener.LocalEndpoint).Port);
        using var certificate = CreateCertificate();
        using var dialled = await listener.AcceptTcpClientAsync();
        using var dialler = new SslStream(dialled.GetStream());
        await dialler.AuthenticateAsServerAsync(new SslServerAuthenticationOptions
        {
            ServerCertificate = certificate, ClientCertificateRequired = true, RemoteCertificateValidationCallback = AcceptAny,
        });
        using var client = new TcpClient();
        await client.ConnectAsync(IPAddress.Loopback, two.Port);
        using var acceptor = new SslStream(client.GetStream());
        await acceptor.AuthenticateAsClientAsync(new SslClientAuthenticationOptions
        {
            TargetHost = "", ClientCertificates = [certificate], RemoteCertificateValidationCallback = AcceptAny,
        });
        _ = dialler.CopyToAsync(acceptor);
        _ = acceptor.CopyToAsync(dialler);
        await two.Logger.ExpectAsync("Warning: refused 127.0.0.1", "a program between the two nodes reads their connection");
        await one.Logger.ExpectAsync("Error: ", "refuses this node", "a program between the two nodes reads their connection");
        one.Handler.ExpectNothingMore();
        two.Handler.ExpectNothingMore();
    }

    /// <summary>TLS accepts the certificate before any secret is checked. A stranger must not end the node with it.</summary>
    [Fact]
    public async Task A_client_with_a_malformed_certificate_is_refused()
    {
        await using var node = Node(2, Proofs("n2", "certificate"));
        node.Transport.Start();
        using var certificate = PeerCertificates.CreateMalformed();
        using var client = new TcpClient();
        await client.ConnectAsync(IPAddress.Loopback, node.Port);
        using var stream = new SslStream(client.GetStream());
        await stream.AuthenticateAsClientAsync(new SslClientAuthenticationOptions
        {
            TargetHost = "", ClientCertificates = [certificate], RemoteCertificateValidationCallback = AcceptAny,
        });
        await stream.WriteAsync(FrameHeader.Frame(FrameType.Proof, new byte[ClusterSecret.NonceBytes]));
        await node.Logger.ExpectAsync("Warning: refused 127.0.0.1:", "the certificate of the refused node is malformed");
    }

    /// <summary>The same at the address of a peer.</summary>
    [Fact]
    public async Task A_server_with_a_malformed_certificate_is_refused()
    {
        await using var node = Node(1, Proofs("n1", "certificate"));
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        node.Transport.Start();
        node.SetPeer(2, ((IPEndPoint)listener.LocalEndpoint).Port);
        using var certificate = PeerCertificates.CreateMalformed();
        using var client = await listener.AcceptTcpClientAsync();
        using var stream = new SslStream(client.GetStream());
        await stream.AuthenticateAsServerAsync(new SslServerAuthenticationOptions
        {
            ServerCertificate = certificate, ClientCertificateRequired = true, RemoteCertificateValidationCallback = AcceptAny,
        });
        await stream.WriteAsync(FrameHeader.Frame(FrameType.Challenge, new byte[ClusterSecret.NonceBytes]));
        await stream.WriteAsync(FrameHeader.Frame(FrameType.Proven, []));
        client.Client.Shutdown(SocketShutdown.Send);
        await node.Logger.ExpectAsync("Warning: refused 127.0.0.1:", "the certificate of the refused node is malformed");
    }

    /// <summary>A proxy accepts connections to a node that is down, and closes them.</summary>
    [Fact]
    public async Task A_peer_that_closes_the_connection_at_once_is_not_said_to_lack_TLS()
    {
        await using var node = Node(1, WithSecret("n1", Secret));
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        node.Transport.Start();
        node.SetPeer(2, ((IPEndPoint)listener.LocalEndpoint).Port);
        (await listener.AcceptTcpClientAsync()).Dispose();
        await node.Logger.ExpectAsync("could not connect to node 2", "it closed the connection without an answer");
        Assert.DoesNotContain(node.Logger.Lines, line => line.Contains("does not use TLS", StringComparison.Ordinal));
    }

    /// <summary>Version 0.1.0 does not know TLS between nodes, and closes the connection.</summary>
    [Fact]
    public async Task A_peer_of_the_first_version_is_dialled_again_without_TLS_if_that_is_allowed()
    {
        await using var node = Node(1, WithSecret("n1", Secret) with { IsRequired = false });
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        node.Transport.Start();
        node.SetPeer(2, ((IPEndPoint)listener.LocalEndpoint).Port);
        using (var first = await listener.AcceptTcpClientAsync())
            await first.GetStream().ReadExactlyAsync(new byte[64]);
        using var second = await listener.AcceptSocketAsync();
        await RawPeer.ReceiveAsync(second, FrameType.Hello);
    }

    [Theory]
    [InlineData(1, 2)]
    [InlineData(2, 1)]
    public async Task A_node_without_TLS_is_refused_unless_that_is_allowed(ulong plain, ulong secure)
    {
        await using var without = Node(plain, null);
        await using (var strict = Node(secure, WithSecret($"n{secure}", Secret)))
        {
            TestNode.Start(without, strict);
            await strict.Logger.ExpectAsync("refused 127.0.0.1", "the refused node does not use TLS");
            without.Handler.ExpectNothingMore();
            strict.Handler.ExpectNothingMore();
        }

        await using var lenient = Node(secure, WithSecret($"n{secure}", Secret) with { IsRequired = false });
        without.SetPeer(secure, lenient.Port);
        lenient.SetPeer(plain, without.Port);
        lenient.Transport.Start();
        await without.Handler.ExpectAsync($"connected {secure}");
        await lenient.Logger.ExpectAsync("Warning: ", "is connected without TLS");
    }

    [Fact]
    public async Task Nodes_that_allow_connections_without_TLS_use_it_with_each_other()
    {
        await using var one = Node(1, WithSecret("n1", Secret) with { IsRequired = false });
        await using var two = Node(2, WithSecret("n2", Secret) with { IsRequired = false });
        TestNode.Start(one, two);
        await one.Handler.ExpectAsync("connected 2");
        await two.Handler.ExpectAsync("connected 1");
        Assert.DoesNotContain(one.Logger.Lines.Concat(two.Logger.Lines), line => line.Contains("is connected without TLS", StringComparison.Ordinal));

        // A connection that lost its TLS on the way is not accepted.
        using var socket = await RawPeer.ConnectAsync(two);
        await RawPeer.SendAsync(socket, FrameHeader.Frame(FrameType.Hello, RawPeer.Hello(two, usesTls: true)));
        var refused = RefusalException.Read(await RawPeer.ReceiveAsync(socket, FrameType.Refused));
        Assert.Equal((RefusalCode.Unknown, "both nodes use TLS, and this connection does not"), (refused.Code, refused.Message));
    }

    /// <summary>Each kind of first frame, from a client with a valid TLS connection that has not proven its membership.</summary>
    [Theory]
    [InlineData((byte)FrameType.Hello)]
    [InlineData((byte)FrameType.Join)]
    [InlineData((byte)FrameType.DialRequest)]
    [InlineData((byte)FrameType.LivenessConnection)]
    [InlineData((byte)FrameType.Proof)]
    public async Task Nothing_is_acted_on_before_the_proof(byte type)
    {
        await using var node = Node(2, WithSecret("n2", Secret));
        node.Transport.Start();
        node.SetPeer(1, 1);
        using var certificate = CreateCertificate();
        using var client = new TcpClient();
        await client.ConnectAsync(IPAddress.Loopback, node.Port);
        using var stream = new SslStream(client.GetStream());
        await stream.AuthenticateAsClientAsync(new SslClientAuthenticationOptions
        {
            TargetHost = "", ClientCertificates = [certificate], RemoteCertificateValidationCallback = AcceptAny,
        });
        await stream.WriteAsync(FrameHeader.Frame((FrameType)type, RawPeer.Hello(node)));
        await node.Logger.ExpectAsync((FrameType)type == FrameType.Proof
            ? "another cluster secret" : $"a frame of type {type} came where Proof was expected");
        node.Handler.ExpectNothingMore();
    }

    [Fact]
    public async Task New_files_apply_to_later_connections_and_broken_ones_change_nothing()
    {
        var (first, second) = (WithSecret("n1", Secret), WithSecret("n2", Secret));
        using var security = new PeerSecurity(first);
        await using var one = new TestNode(1, options: TestNode.Options with { Security = security });
        await using var two = Node(2, second);
        TestNode.Start(one, two);
        await one.Handler.ExpectAsync("connected 2");

        await File.WriteAllTextAsync(first.SecretFile!, "short");
        security.Reload(one.Logger);
        security.Reload(one.Logger);
        Assert.Single(one.Logger.Lines, line => line.StartsWith("Error: keeps the old secrets", StringComparison.Ordinal));
        await using var again = Node(2, second);
        one.SetPeer(2, again.Port);
        again.SetPeer(1, one.Port);
        again.Transport.Start();
        await two.DisposeAsync();
        await one.Handler.ExpectAsync("disconnected 2", "connected 2");

        // The next secret, while the other node still has the old one only.
        await File.WriteAllTextAsync(first.SecretFile!, $"{Secret}\n{OtherSecret}\n");
        security.Reload(one.Logger);
        Assert.Contains(one.Logger.Lines, line => line.StartsWith("Information: uses the new content of", StringComparison.Ordinal));
        await using var last = Node(2, WithSecret("n2", OtherSecret, Secret));
        one.SetPeer(2, last.Port);
        last.SetPeer(1, one.Port);
        last.Transport.Start();
        await again.DisposeAsync();
        await one.Handler.ExpectAsync("disconnected 2", "connected 2");
    }

    [Fact]
    public void A_renewed_certificate_is_used_and_one_without_its_key_is_not()
    {
        var options = Proofs("n1", "certificate");
        _ca.Issue("n1", until: 10);
        using var security = new PeerSecurity(options);
        var logger = new LineLogger();
        var before = security.CertificateExpires;
        security.Reload(logger);
        Assert.Contains(logger.Lines, line => line.StartsWith("Warning: the certificate in ", StringComparison.Ordinal));

        var oldKey = File.ReadAllText(options.KeyFile!);
        _ca.Issue("n1", until: 200);
        var newKey = File.ReadAllText(options.KeyFile!);
        File.WriteAllText(options.KeyFile!, oldKey);
        security.Reload(logger);
        Assert.Equal(before, security.CertificateExpires);
        Assert.Contains(logger.Lines, line => line.Contains("does not belong to the certificate in", StringComparison.Ordinal));

        File.WriteAllText(options.KeyFile!, newKey);
        security.Reload(logger);
        Assert.True(security.CertificateExpires > before);
    }

    /// <summary>The machine that has issued it has a clock that is ahead. No file changes when the certificate becomes valid.</summary>
    [Fact]
    public void A_certificate_that_is_not_valid_yet_is_used_when_it_is()
    {
        var clock = new SteppedTime(PeerCertificates.Clock().GetUtcNow());
        var options = Proofs("n1", "certificate") with { Clock = clock };
        using var security = new PeerSecurity(options);
        var logger = new LineLogger();
        var before = security.CertificateExpires;
        _ca.Issue("n1", from: 0.001, until: 200);
        security.Reload(logger);
        Assert.Equal(before, security.CertificateExpires);
        Assert.Contains(logger.Lines, line => line.Contains("is valid only from", StringComparison.Ordinal));
        clock.Advance(TimeSpan.FromDays(1));
        security.Reload(logger);
        Assert.True(security.CertificateExpires > before);
    }

    private static async Task AssertRefusedAsync(TestNode refused, TestNode by, string reason)
    {
        await by.Logger.ExpectAsync("Warning: refused 127.0.0.1:", reason);
        await refused.Logger.ExpectAsync("refuses this node", reason);
        refused.Handler.ExpectNothingMore();
        by.Handler.ExpectNothingMore();
    }

    private static TestNode Node(ulong number, PeerSecurityOptions? proofs) => new(number, options: With(proofs));

    private static TransportOptions With(PeerSecurityOptions? proofs) =>
        TestNode.Options with { Security = proofs is null ? null : new PeerSecurity(proofs) };

    private static PeerSecurityOptions Options(string node) => new() { Node = node, Clock = PeerCertificates.Clock() };

    private PeerSecurityOptions WithSecret(string node, params string[] secrets)
    {
        var file = Path.Combine(_ca.Folder, $"{node}-{Guid.NewGuid():N}.secret");
        File.WriteAllLines(file, secrets);
        return Options(node) with { SecretFile = file };
    }

    private PeerSecurityOptions Proofs(string node, string kind)
    {
        var options = kind == "certificate" ? Options(node) : WithSecret(node, Secret);
        if (kind == "secret")
            return options;
        _ca.Issue(node);
        return options with
        {
            CertificateFile = PeerCertificates.CertificateOf(_ca.Folder, node),
            KeyFile = PeerCertificates.KeyOf(_ca.Folder, node),
            AuthorityFile = _ca.AuthorityFile,
        };
    }

    private static bool AcceptAny(object sender, X509Certificate? certificate, X509Chain? chain, SslPolicyErrors errors) => certificate is not null;

    private static X509Certificate2 CreateCertificate()
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        return new CertificateRequest("CN=n1", key, HashAlgorithmName.SHA256).CreateSelfSigned(
            DateTimeOffset.UnixEpoch, new DateTimeOffset(9999, 1, 1, 0, 0, 0, TimeSpan.Zero));
    }
}
