using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography;
using RaftKv.Engine.Sockets;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Sockets;

/// <summary>An <see cref="AsyncSocket"/> with TLS behaves like one without, on a reactor and on the runtime's event loop.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class TlsSocketTests : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-test-").FullName;
    private readonly TestCertificates _authority = new();
    private readonly byte[] _bytes = new byte[16 << 20];

    public TlsSocketTests() => new Random(7).NextBytes(_bytes);

    public void Dispose()
    {
        _authority.Dispose();
        Directory.Delete(_directory, recursive: true);
    }

    [Theory(Timeout = 60_000)]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Bytes_arrive_once_and_in_order_after_a_send_that_would_have_blocked(bool onReactor)
    {
        var (one, other) = await ConnectAsync(onReactor);
        using (one)
        using (other)
        {
            var sent = SendUntilBlocked(one);
            var receiving = Task.Run(() => ReceiveAllAsync(other));
            while (sent < _bytes.Length)
                sent += await one.SendAsync(_bytes.AsMemory(sent));
            one.EndSending();
            Assert.Equal(SHA256.HashData(_bytes), SHA256.HashData(await receiving));
        }
    }

    /// <summary>Otherwise bytes could stay in the sender's memory after its last send.</summary>
    [Theory(Timeout = 60_000)]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Bytes_count_as_sent_when_the_kernel_has_taken_all_of_their_ciphertext(bool onReactor)
    {
        var (one, other) = await ConnectAsync(onReactor);
        using (one)
        using (other)
        {
            var sent = SendUntilBlocked(one);
            one.EndSending();
            Assert.InRange((await ReceiveAllAsync(other)).Length, sent, _bytes.Length);
        }
    }

    /// <summary>The other end receives nothing yet, so the kernel takes only a part, and cuts a record.</summary>
    private int SendUntilBlocked(AsyncSocket socket)
    {
        var sent = 0;
        while (socket.TrySend(_bytes.AsMemory(sent), out var count) == SocketError.Success)
            sent += count;
        Assert.InRange(sent, 1, _bytes.Length - 1);
        return sent;
    }

    private static async Task<byte[]> ReceiveAllAsync(AsyncSocket socket)
    {
        using var received = new MemoryStream();
        var buffer = new byte[100_000];
        try
        {
            while (await socket.ReceiveAsync(buffer, default) is var count and > 0)
                received.Write(buffer, 0, count);
        }
        catch (SocketException)
        {
            // The connection ended within a record.
        }

        return received.ToArray();
    }

    private async Task<(AsyncSocket One, AsyncSocket Other)> ConnectAsync(bool onReactor)
    {
        var (one, other) = await AsyncSocketTests.ConnectAsync(onReactor);
        var server = new SslServerAuthenticationOptions { ServerCertificateContext = _authority.Save(_directory).Context };
        var client = new SslClientAuthenticationOptions { TargetHost = "localhost", CertificateChainPolicy = _authority.Trust };
        var accepting = other.StartTlsAsync(stream => stream.AuthenticateAsServerAsync(server));
        Assert.True(await one.StartTlsAsync(stream => stream.AuthenticateAsClientAsync(client)));
        Assert.True(await accepting);
        return (one, other);
    }
}
