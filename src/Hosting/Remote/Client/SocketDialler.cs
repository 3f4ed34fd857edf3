using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using RaftKv.Engine;
using RaftKv.Engine.Sockets;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Remote;

/// <summary>Connects to nodes over TCP, and checks their certificates.</summary>
internal sealed class SocketDialler(RaftKvClientOptions options) : INodeDialler
{
    private static readonly TimeSpan ConnectTime = TimeSpan.FromSeconds(10);

    private readonly JoinAddresses _addresses = JoinAddresses.Parse(options.Addresses, nameof(options.Addresses));

    public HostResolver Resolver { get; init; } = HostResolver.Shared;

    public Task<IReadOnlyList<string>> ResolveAsync(CancellationToken cancellationToken) => _addresses.ResolveAsync(cancellationToken);

    public async Task<IFrameChannel> ConnectAsync(string address, CancellationToken cancellationToken)
    {
        if (!HostPort.TryParse(address, AddressUse.Advertise, out var node, out var problem))
            throw new IOException(problem);
        using var timeout = new TimeLimit(ConnectTime, cancellationToken);
        Stream? stream = null;
        try
        {
            stream = await HostDialler.OpenStreamAsync(Resolver, node.Host, node.Port, timeout.Token).ConfigureAwait(false);
            var host = _addresses.Name ?? node;
            var isPlain = host.IsLoopback && options is { CaFile: null, ServerName: null };
            return new StreamChannel(isPlain ? stream : await EncryptAsync(stream, host.Host, timeout.Token).ConfigureAwait(false));
        }
        catch (Exception e)
        {
            if (stream is not null)
                await stream.DisposeAsync().ConfigureAwait(false);
            if (e is OperationCanceledException)
                throw new IOException(Resolver.Explain(node.Host, $"no connection within {ConnectTime.TotalSeconds} s"), e);
            throw;
        }
    }

    private async Task<Stream> EncryptAsync(Stream stream, string host, CancellationToken cancellationToken)
    {
        var policy = new X509ChainPolicy { RevocationMode = X509RevocationMode.NoCheck, DisableCertificateDownloads = true };
        if (options.CaFile is { } file)
        {
            policy.TrustMode = X509ChainTrustMode.CustomRootTrust;
            policy.CustomTrustStore.AddRange(CertificateFiles.ReadAuthorities(file));
        }

        var tls = new SslStream(stream);
        var settings = new SslClientAuthenticationOptions { TargetHost = options.ServerName ?? host, CertificateChainPolicy = policy };
        try
        {
            await tls.AuthenticateAsClientAsync(settings, cancellationToken).ConfigureAwait(false);
            return tls;
        }
        catch (Exception e) when (e is AuthenticationException or IOException)
        {
            await tls.DisposeAsync().ConfigureAwait(false);
            throw new IOException(
                e is IOException ? "it has closed the connection during the TLS handshake; check the port and the node's certificate"
                : $"TLS with the name {settings.TargetHost} has failed; check the port, CaFile and ServerName: {e.GetBaseException().Message}",
                e);
        }
    }
}
