using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Microsoft.Extensions.Logging;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Engine.Sockets;

namespace RaftKv.Consensus.Transport.Security;

/// <summary>
/// Encrypts connections between nodes with TLS and lets both ends prove their membership, before any other frame. Both ends show a
/// certificate in the TLS handshake. Then:
/// 1. The accepting node sends Challenge: a random number.
/// 2. The dialling node sends Proof: a random number and, with a cluster secret, its proof (<see cref="ClusterSecret"/>).
/// 3. The accepting node sends Proven: with a cluster secret, its proof with the same secret. Strangers get no proof that they could use to
/// guess a weak secret.
/// Instead of 2 or 3, a node can send Refused with the reason. TLS itself accepts every certificate, so that the other node learns the reason.
/// Thread-safe.
/// Invariant: no frame of a peer is acted on before its proof is complete (PeerIdentityTests).
/// </summary>
/// <remarks>
/// Kernel TLS is not used: .NET does not support it, and containers cannot load the module.
/// </remarks>
internal sealed class PeerSecurity : IDisposable
{
    private const string SpeaksNoTls =
        "the refused node does not use TLS: start it with the cluster's secret (--cluster-secret) or a certificate (--peer-cert); "
            + "while a running cluster changes to TLS, its nodes need --peer-tls allow";

    private const string ProvesWithComment =
        "the refused node runs an earlier version, which takes the comment in its secret file for the secret: "
            + "on all such nodes, move the comment below the secret";

    private static readonly TimeSpan ReloadInterval = TimeSpan.FromSeconds(10), WarnBefore = TimeSpan.FromDays(14), WarnAgain = TimeSpan.FromDays(1);

    private readonly PeerSecurityOptions _options;
    private readonly HandshakeBudget _budget;
    private readonly Lock _gate = new();
    private volatile PeerCredentials _current;
    private byte[] _content;
    private string? _lastProblem;
    private DateTime _warnedAt;
    private ITimer? _reloading;

    /// <summary>Reads the files.</summary>
    /// <exception cref="InvalidDataException">A file is not valid. The message is one sentence that names it.</exception>
    /// <exception cref="IOException">A file cannot be read.</exception>
    /// <exception cref="UnauthorizedAccessException">A file cannot be read.</exception>
    public PeerSecurity(PeerSecurityOptions options)
    {
        (_options, _budget) = (options, new HandshakeBudget(static () => Environment.TickCount64));
        _content = ReadContent();
        _current = PeerCredentials.Read(options);
    }

    /// <summary>False if peers without TLS are accepted.</summary>
    public bool IsRequired => _options.IsRequired;

    /// <summary>Describes the ways of proof, for the log.</summary>
    public string Description =>
        (_current.Secrets.Length == 0 ? "certificates" : _current.Authorities is null ? "the cluster secret" : "the cluster secret or certificates")
            + (IsRequired ? "" : "; nodes without TLS are accepted, too");

    /// <summary>End of the validity of this node's certificate; null if the node has created it itself.</summary>
    public DateTime? CertificateExpires => _current.Expires;

    /// <summary>Warns of problems with the files, and reads them again every ten seconds.</summary>
    public void Start(ILogger logger)
    {
        if (_options.SecretFile is { } secret && PrivateAccess.IsReadableByOthers(secret))
            TransportLog.SecretReadable(logger, secret, AccessAdvice.ForThisProcess.CommandToRestrict(secret, "o="));
        WarnOfLines(logger);
        WarnOfExpiry(logger);
        // Watching the files would miss changes: Kubernetes swaps a symbolic link of a directory above them.
        _reloading = GuardedTime.Instance.CreateTimer(_ => Reload(logger), null, ReloadInterval, ReloadInterval);
    }

    /// <summary>Uses the files' new content for later connections. If it is not valid, logs the reason and keeps the old content.</summary>
    public void Reload(ILogger logger)
    {
        lock (_gate)
        {
            try
            {
                var content = ReadContent();
                if (!content.AsSpan().SequenceEqual(_content))
                {
                    _current = PeerCredentials.Read(_options);
                    // Only now: a certificate that is not valid yet is read again until it is.
                    _content = content;
                    TransportLog.CredentialsReloaded(logger, string.Join(", ", _options.Files));
                    WarnOfLines(logger);
                }

                _lastProblem = null;
            }
#pragma warning disable CA1031 // an exception in the timer would end the process, on every node that gets these files
            catch (Exception e)
#pragma warning restore CA1031
            {
                if (e.Message != _lastProblem)
                    TransportLog.CredentialsNotReloaded(logger, e.Message);
                _lastProblem = e.Message;
            }

            WarnOfExpiry(logger);
        }
    }

    /// <summary>
    /// Opens a connection to a peer. If the options have credentials, both ends have proven their membership when the method returns, or the
    /// peer does not use TLS and need not.
    /// </summary>
    /// <param name="open">Opens a connection. Called again without TLS if the peer does not use it.</param>
    /// <exception cref="RefusalException">One side refuses the other, which has been told.</exception>
    /// <exception cref="FrameException">The peer violates the protocol.</exception>
    /// <exception cref="EndOfStreamException">The peer closed the connection.</exception>
    public static async Task<Connection> ConnectAsync(Func<Task<Connection>> open, TransportOptions options, CancellationToken cancellation)
    {
        var connection = await open();
        if (options.Security is not { } security)
            return connection;
        try
        {
            if (await security.TryProveAsync(connection, cancellation))
                return connection;
        }
        catch (EndOfStreamException) when (!security.IsRequired && !connection.IsSecure)
        {
            // Nodes of version 0.1.0 answer TLS in this way.
        }
        catch
        {
            connection.Dispose();
            throw;
        }

        connection.Dispose();
        return security.IsRequired ? throw new RefusalException(RefusalCode.Identity, SpeaksNoTls) : await open();
    }

    /// <summary>Lets an accepted connection prove its membership. Without TLS, returns if that is allowed.</summary>
    /// <exception cref="RefusalException">One side refuses the other. If it is this side, the caller must send the refusal.</exception>
    /// <exception cref="FrameException">The client is no node, or violates the protocol.</exception>
    public async Task AcceptAsync(Connection connection, CancellationToken cancellation)
    {
        if (!await connection.BeginsWithTlsAsync(cancellation))
        {
            if (!IsRequired)
                return;
            // Only a node gets an answer. The code makes nodes of earlier versions try again, and log the reason.
            (await connection.ReceiveAsync(cancellation)).Payload?.Dispose();
            throw new RefusalException(RefusalCode.Unknown, SpeaksNoTls);
        }

        await _budget.WaitAsync(connection.RemoteAddress, cancellation);
        var (own, shown) = (_current, ShownCertificate.None);
        var tls = new SslServerAuthenticationOptions
        {
            ServerCertificateContext = own.Certificate,
            ClientCertificateRequired = true,
            AllowRenegotiation = false,
            AllowTlsResume = false,
            CertificateChainPolicy = CertificateCheck.CreatePolicy(own.Authorities, _options.Clock.GetUtcNow()),
            RemoteCertificateValidationCallback = (_, certificate, chain, _) => Remember(certificate, chain, out shown),
        };
        if (!await connection.TryStartTlsAsync(stream => stream.AuthenticateAsServerAsync(tls, cancellation)))
            throw new FrameException("it ended the TLS handshake");
        var challenge = RandomNumberGenerator.GetBytes(ClusterSecret.NonceBytes);
        connection.Send(FrameType.Challenge, PayloadOf(challenge));
        using var answer = await ReadAsync(connection, FrameType.Proof, cancellation);
        if (answer is null || answer.Length < ClusterSecret.NonceBytes)
            throw new FrameException($"its proof has {answer?.Length ?? 0} bytes, at least {ClusterSecret.NonceBytes} are needed");
        var context = new ProofContext
        {
            AcceptorNonce = challenge,
            DiallerNonce = answer.Span[..ClusterSecret.NonceBytes],
            AcceptorCertificate = own.CertificateHash,
            DiallerCertificate = shown.Hash,
        };
        var secret = Check(connection, own, shown, context, isDialler: true, answer.Span[ClusterSecret.NonceBytes..]);
        connection.Send(FrameType.Proven, PayloadOf(secret is null ? [] : secret.Prove(context, isDialler: false)));
    }

    /// <summary>True if a node at the client's address has proven its membership before.</summary>
    public bool IsKnown(Connection connection) => _budget.IsKnown(connection.RemoteAddress);

    public void Dispose() => _reloading?.Dispose();

    /// <summary>Proves the membership of both ends as the dialling node. Returns false if the peer does not speak TLS.</summary>
    private async Task<bool> TryProveAsync(Connection connection, CancellationToken cancellation)
    {
        var (own, shown) = (_current, ShownCertificate.None);
        var tls = new SslClientAuthenticationOptions
        {
            TargetHost = "",
            ClientCertificateContext = own.Certificate,
            AllowRenegotiation = false,
            AllowTlsResume = false,
            CertificateChainPolicy = CertificateCheck.CreatePolicy(own.Authorities, _options.Clock.GetUtcNow()),
            RemoteCertificateValidationCallback = (_, certificate, chain, _) => Remember(certificate, chain, out shown),
        };
        if (!await connection.TryStartTlsAsync(stream => stream.AuthenticateAsClientAsync(tls, cancellation)))
            return false;
        using var challenge = await ReadAsync(connection, FrameType.Challenge, cancellation);
        if (challenge?.Length != ClusterSecret.NonceBytes)
            throw new FrameException($"its challenge has {challenge?.Length ?? 0} bytes instead of {ClusterSecret.NonceBytes}");
        var nonce = RandomNumberGenerator.GetBytes(ClusterSecret.NonceBytes);
        connection.Send(FrameType.Proof, PayloadOf([.. nonce, .. own.Secrets is [var first, ..] ? first.Prove(Context(), isDialler: true) : []]));
        using var answer = await ReadAsync(connection, FrameType.Proven, cancellation);
        try
        {
            Check(connection, own, shown, Context(), isDialler: false, answer is null ? default : answer.Span);
            return true;
        }
        catch (RefusalException e)
        {
            await connection.RefuseAsync(e, cancellation);
            throw;
        }

        ProofContext Context() => new()
        {
            AcceptorNonce = challenge.Span,
            DiallerNonce = nonce,
            AcceptorCertificate = shown.Hash,
            DiallerCertificate = own.CertificateHash,
        };
    }

    /// <summary>Checks the proof of the other end. Returns the secret that it used; null if its certificate counts.</summary>
    /// <exception cref="RefusalException">The other end has not proven its membership.</exception>
    private ClusterSecret? Check(
        Connection connection, PeerCredentials own, ShownCertificate shown, in ProofContext context, bool isDialler, ReadOnlySpan<byte> proof)
    {
        ClusterSecret? used = null;
        foreach (var secret in own.Secrets)
        {
            if (shown.Hash.Length > 0 && secret.IsProven(context, isDialler, proof))
                used = secret;
        }

        if (used is null && own.Authorities is null)
            throw new RefusalException(RefusalCode.Identity, proof.IsEmpty
                ? "the refused node has no cluster secret (--cluster-secret)"
                : own.FirstComment?.IsProven(context, isDialler, proof) == true ? ProvesWithComment
                : "the refused node has another cluster secret, or a program between the two nodes reads their connection");
        if (used is null && shown.Problem is { } problem)
            throw new RefusalException(RefusalCode.Identity, problem);
        connection.CertifiedNames = used is null ? shown.Names : null;
        _budget.Remember(connection.RemoteAddress);
        return used;
    }

    private static bool Remember(X509Certificate? certificate, X509Chain? chain, out ShownCertificate shown)
    {
        shown = certificate is X509Certificate2 whole && chain is not null ? ShownCertificate.Of(whole, chain) : ShownCertificate.None;
        return true;
    }

    private static async Task<PooledBuffer?> ReadAsync(Connection connection, FrameType expected, CancellationToken cancellation)
    {
        try
        {
            return await Handshake.ReadAsync(connection, expected, cancellation);
        }
        catch (RefusalException e)
        {
            // A peer without a proof can claim any reason. Only this code has no effect beyond a log line.
            throw new RefusalException(RefusalCode.Identity, e.Message, byOther: true);
        }
    }

    private static PooledBuffer? PayloadOf(ReadOnlySpan<byte> bytes)
    {
        if (bytes.IsEmpty)
            return null;
        var payload = new PooledBuffer(bytes.Length);
        payload.Write(bytes);
        return payload;
    }

    /// <summary>Returns a hash of the files.</summary>
    private byte[] ReadContent()
    {
        using var hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        foreach (var file in _options.Files)
        {
            try
            {
                hash.AppendData(SHA256.HashData(Encoding.UTF8.GetBytes(CertificateFiles.ReadText(file))));
            }
            catch (IOException e) when (e is not (FileNotFoundException or DirectoryNotFoundException))
            {
                throw new IOException($"{file} cannot be read: {e.Message}", e);
            }
        }

        return hash.GetHashAndReset();
    }

    private void WarnOfLines(ILogger logger)
    {
        foreach (var warning in _current.Warnings)
            TransportLog.SecretDoubtful(logger, _options.SecretFile!, warning);
    }

    private void WarnOfExpiry(ILogger logger)
    {
        var now = _options.Clock.GetLocalNow().DateTime;
        if (CertificateExpires is not { } expires || expires - now > WarnBefore || now - _warnedAt < WarnAgain)
            return;
        _warnedAt = now;
        TransportLog.CertificateExpires(logger, _options.CertificateFile!, CertificateCheck.Format(expires));
    }
}
