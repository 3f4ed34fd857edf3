using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using RaftKv.Engine;
using RaftKv.Engine.Sockets;

namespace RaftKv.Consensus.Transport.Security;

/// <summary>The content of the files in <see cref="PeerSecurityOptions"/>. Immutable.</summary>
internal sealed class PeerCredentials
{
    private PeerCredentials(SslStreamCertificateContext certificate, SecretText? secrets, X509Certificate2Collection? authorities)
    {
        (Certificate, Authorities, CertificateHash) = (certificate, authorities, SHA256.HashData(certificate.TargetCertificate.RawDataMemory.Span));
        Secrets = [.. (secrets?.Secrets ?? []).Select(line => new ClusterSecret(line))];
        FirstComment = secrets?.Comments is [var comment, ..] ? new ClusterSecret(comment) : null;
        Warnings = [.. secrets?.Warnings ?? []];
    }

    /// <summary>Certificate that this node shows, with its key.</summary>
    public SslStreamCertificateContext Certificate { get; }

    /// <summary>SHA-256 of the certificate.</summary>
    public byte[] CertificateHash { get; }

    /// <summary>Accepted secrets. The first one proves. Empty without a cluster secret.</summary>
    public ClusterSecret[] Secrets { get; }

    /// <summary>The comment that a node of version 0.3 or earlier would take for its secret. It only explains a refusal.</summary>
    public ClusterSecret? FirstComment { get; }

    /// <summary>Warnings about lines of the secret's file.</summary>
    public IReadOnlyList<string> Warnings { get; }

    /// <summary>Certificates of the cluster's CA; null if the certificates of peers prove nothing.</summary>
    public X509Certificate2Collection? Authorities { get; }

    /// <summary>End of the certificate's validity; null for a certificate that the node has created itself.</summary>
    public DateTime? Expires => Authorities is null ? null : Certificate.TargetCertificate.NotAfter;

    /// <exception cref="InvalidDataException">A file is not valid. The message is one sentence that names it.</exception>
    /// <exception cref="IOException">A file cannot be read.</exception>
    /// <exception cref="UnauthorizedAccessException">A file cannot be read.</exception>
    public static PeerCredentials Read(PeerSecurityOptions options)
    {
        var secrets = options.SecretFile is { } secret ? ClusterSecret.ReadFile(secret) : null;
        if (options.CertificateFile is not { } path)
            return new PeerCredentials(CreateCertificate(options.Node), secrets, null);
        var pair = new CertificateFiles(path, options.KeyFile!).Context;
        var authorities = CertificateFiles.ReadAuthorities(options.AuthorityFile!);
        try
        {
            Check(pair, authorities, options);
        }
        catch (CryptographicException e)
        {
            throw new InvalidDataException($"the certificate in {path} is malformed: {e.Message}", e);
        }

        return new PeerCredentials(pair, secrets, authorities);
    }

    private static void Check(SslStreamCertificateContext pair, X509Certificate2Collection authorities, PeerSecurityOptions options)
    {
        var path = options.CertificateFile;
        var names = CertificateCheck.NamesOf(pair.TargetCertificate);
        if (!names.Contains(options.Node, StringComparer.OrdinalIgnoreCase))
            throw new InvalidDataException($"the certificate in {path} needs the name of this node, {options.Node}, as a DNS name; "
                + (names.Count == 0 ? "it has none" : $"it has {string.Join(", ", names)}"));
        var problem = CertificateCheck.ProblemOfOwn(
            pair.TargetCertificate, [.. pair.IntermediateCertificates], authorities, options.Clock.GetUtcNow());
        if (problem is not null)
            throw new InvalidDataException($"the certificate in {path} {problem}");
    }

    /// <summary>
    /// Creates a certificate that only identifies the ends of a connection. Its dates and names mean nothing.
    /// </summary>
    private static SslStreamCertificateContext CreateCertificate(string node)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var name = new X500DistinguishedNameBuilder();
        name.AddCommonName(node);
        var request = new CertificateRequest(name.Build(), key, HashAlgorithmName.SHA256);
        using var certificate = request.CreateSelfSigned(DateTimeOffset.UnixEpoch, new DateTimeOffset(9999, 1, 1, 0, 0, 0, TimeSpan.Zero));
        return TlsCertificate.CreateContext(certificate);
    }
}
