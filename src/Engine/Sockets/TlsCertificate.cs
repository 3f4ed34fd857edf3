using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace RaftKv.Engine.Sockets;

/// <summary>
/// Prepares certificates for the TLS library of the operating system.
/// Invariant: every certificate that a node presents comes from here (<c>PlatformCallTests</c>).
/// </summary>
public static class TlsCertificate
{
    /// <summary>Returns a context with its own copy of a certificate and the private key.</summary>
    /// <exception cref="CryptographicException">The system cannot use the certificate.</exception>
    public static SslStreamCertificateContext CreateContext(X509Certificate2 certificate, X509Certificate2Collection? chain = null)
    {
        ArgumentNullException.ThrowIfNull(certificate);
        // Windows runs handshakes in another process, which cannot use a key in this one's memory. The import puts it into the user's key store.
        var usable = OperatingSystem.IsWindows()
            ? X509CertificateLoader.LoadPkcs12(certificate.Export(X509ContentType.Pkcs12), password: null)
            : new X509Certificate2(certificate);
        // Offline: the node asks no authority for missing certificates or revocations.
        return SslStreamCertificateContext.Create(usable, chain, offline: true);
    }
}
