using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace RaftKv.Tests.Unit.Transport;

/// <summary>A certificate authority in a temporary directory, which issues certificates for nodes.</summary>
internal sealed class PeerCertificates : IDisposable
{
    private const string Server = "1.3.6.1.5.5.7.3.1", Client = "1.3.6.1.5.5.7.3.2";

    // Whole nodes check certificates by the clock of the machine, so those of a fixed date would expire.
    private static readonly DateTimeOffset Today = new(DateTime.UtcNow.Date);

    private readonly X509Certificate2 _authority;

    public PeerCertificates()
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = new CertificateRequest("CN=test CA", key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(true, false, 0, true));
        _authority = request.CreateSelfSigned(Today.AddDays(-100), Today.AddDays(1000));
        File.WriteAllText(AuthorityFile, _authority.ExportCertificatePem());
    }

    public string Folder { get; } = Directory.CreateTempSubdirectory("raftkv-certificates-").FullName;

    public string AuthorityFile => Path.Combine(Folder, "ca.pem");

    public static string CertificateOf(string folder, string file) => Path.Combine(folder, $"{file}.pem");

    public static string KeyOf(string folder, string file) => Path.Combine(folder, $"{file}.key");

    /// <summary>Returns a clock that stands, a number of days from the day of the tests.</summary>
    public static TimeProvider Clock(double days = 0) => new StandingTime(Today.AddDays(days));

    /// <summary>Creates a certificate that TLS accepts and whose alternative name, an IP address of five bytes, cannot be decoded.</summary>
    public static X509Certificate2 CreateMalformed()
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = new CertificateRequest("CN=n1", key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509Extension("2.5.29.17", [0x30, 0x07, 0x87, 0x05, 1, 2, 3, 4, 5], critical: false));
        return request.CreateSelfSigned(DateTimeOffset.UnixEpoch, new DateTimeOffset(9999, 1, 1, 0, 0, 0, TimeSpan.Zero));
    }

    /// <summary>Writes a certificate and its key. Times are days from the day of the tests.</summary>
    public void Issue(string file, string[]? names = null, double from = -50, double until = 100, string[]? usages = null)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = new CertificateRequest($"CN={file}", key, HashAlgorithmName.SHA256);
        var alternatives = new SubjectAlternativeNameBuilder();
        foreach (var name in names ?? [file])
            alternatives.AddDnsName(name);
        request.CertificateExtensions.Add(alternatives.Build());
        request.CertificateExtensions.Add(new X509EnhancedKeyUsageExtension([.. (usages ?? [Server, Client]).Select(u => new Oid(u))], false));
        using var certificate = request.Create(
            _authority, Today.AddDays(from), Today.AddDays(until), RandomNumberGenerator.GetBytes(8));
        File.WriteAllText(CertificateOf(Folder, file), certificate.ExportCertificatePem());
        File.WriteAllText(KeyOf(Folder, file), key.ExportPkcs8PrivateKeyPem());
    }

    public void Dispose()
    {
        _authority.Dispose();
        Directory.Delete(Folder, recursive: true);
    }

    private sealed class StandingTime(DateTimeOffset now) : TimeProvider
    {
        public override DateTimeOffset GetUtcNow() => now;
    }
}
