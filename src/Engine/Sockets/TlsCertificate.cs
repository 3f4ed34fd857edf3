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
        var usable = OperatingSystem.IsWindows() ? Import(certificate) : new X509Certificate2(certificate);
        // Offline: the node asks no authority for missing certificates or revocations.
        return SslStreamCertificateContext.Create(usable, chain, offline: true);
    }

    /// <summary>Puts the key into a key store. Windows runs handshakes in another process, which cannot use a key in this one's memory.</summary>
    private static X509Certificate2 Import(X509Certificate2 certificate)
    {
        var exported = certificate.Export(X509ContentType.Pkcs12);
        try
        {
            return X509CertificateLoader.LoadPkcs12(exported, password: null);
        }
        catch (CryptographicException)
        {
            // An account without a loaded profile, as under IIS, has no store of its own.
            return X509CertificateLoader.LoadPkcs12(exported, password: null, X509KeyStorageFlags.MachineKeySet);
        }
    }
}
