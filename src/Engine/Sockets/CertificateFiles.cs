using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;

namespace RaftKv.Engine.Sockets;

/// <summary>
/// A certificate and its key in two PEM files, which an operator can replace while the process runs. One thread at a time calls
/// <see cref="Refresh"/>; the properties are for any thread.
/// </summary>
/// <remarks>
/// Invariant: <see cref="Context"/> always has a certificate that belongs to its key (<c>CertificateFilesTests</c>).
/// Invariant: a pair outside its validity replaces no other one (<c>CertificateFilesTests</c>).
/// </remarks>
public sealed class CertificateFiles
{
    /// <summary>Maximum length of a file. Bundles of all public authorities have 200 KB.</summary>
    private const int MaxFileBytes = 1 << 20;

    private const string Rsa = "1.2.840.113549.1.1.1", EllipticCurve = "1.2.840.10045.2.1";

    private readonly string _certificateFile;
    private readonly string _keyFile;
    private readonly TimeProvider _clock;
    private Pair _current;

    // Content of the files with which Refresh has failed last, and the reason.
    private string? _lastFailure;

    /// <summary>Reads the pair. A relative path stays relative to the working directory of this moment.</summary>
    /// <param name="clock">Clock that decides whether a new certificate is valid; null for that of the machine.</param>
    /// <exception cref="InvalidDataException">The pair cannot be used. The message names the file and the reason.</exception>
    public CertificateFiles(string certificateFile, string keyFile, TimeProvider? clock = null)
    {
        (_certificateFile, _keyFile, _clock) = (Path.GetFullPath(certificateFile), Path.GetFullPath(keyFile), clock ?? TimeProvider.System);
        var (certificate, key) = Read();
        _current = Load(certificate, key);
    }

    /// <summary>The certificate, its key and the authorities between it and its root.</summary>
    public SslStreamCertificateContext Context => Volatile.Read(ref _current).Context;

    /// <summary>End of the certificate's validity.</summary>
    public DateTimeOffset ExpiresAt => Volatile.Read(ref _current).ExpiresAt;

    /// <summary>
    /// Reads the files again. Their times are no help: behind the symbolic links of Kubernetes, only the target of a directory changes.
    /// </summary>
    /// <returns>True if <see cref="Context"/> has a new pair.</returns>
    /// <exception cref="InvalidDataException">
    /// The files have changed, and the new pair cannot be used. The old one stays. Thrown once for each change and
    /// reason: a certificate can become valid later.
    /// </exception>
    public bool Refresh()
    {
        var (certificate, key) = ("", "");
        try
        {
            (certificate, key) = Read();
            if (DigestOf(certificate, key) == _current.Digest)
            {
                _lastFailure = null;
                return false;
            }

            var pair = Load(certificate, key);
            var isAnother = !pair.Context.TargetCertificate.RawDataMemory.Span.SequenceEqual(Context.TargetCertificate.RawDataMemory.Span);
            if (isAnother)
                CheckValidity(pair.Context.TargetCertificate);
            _lastFailure = null;
            Volatile.Write(ref _current, pair);
            return isAnother;
        }
        catch (InvalidDataException e)
        {
            var failure = DigestOf(certificate, key) + e.Message;
            if (failure == _lastFailure)
                return false;
            _lastFailure = failure;
            throw;
        }
    }

    /// <summary>Reads the certificates of authorities from a PEM file. There is at least one.</summary>
    /// <exception cref="InvalidDataException">The file has no valid certificate. The message names it.</exception>
    /// <exception cref="IOException">The file cannot be read.</exception>
    /// <exception cref="UnauthorizedAccessException">The file cannot be read.</exception>
    public static X509Certificate2Collection ReadAuthorities(string file)
    {
        var text = ReadText(file);
        RequirePem(file, text);
        return ImportAll(file, text);
    }

    /// <summary>Reads a small text file in UTF-8, or in the encoding of its byte order mark.</summary>
    /// <exception cref="IOException">The file cannot be read.</exception>
    /// <exception cref="UnauthorizedAccessException">The file cannot be read.</exception>
    public static string ReadText(string file)
    {
        // .NET would report a denied access.
        if (Directory.Exists(file))
            throw new IOException("it is a directory; Docker creates one if a mounted file does not exist");
        using var stream = File.OpenRead(file);
        if (!stream.CanSeek)
            throw new IOException("it is a pipe, and this node needs a file that it can read again");
        if (stream.Length > MaxFileBytes)
            throw new IOException($"it has {stream.Length} bytes, which is too long for a certificate or a key");
        // Also reads UTF-16, in which some editors save.
        using var reader = new StreamReader(stream);
        return reader.ReadToEnd();
    }

    private static string DigestOf(string certificate, string key) =>
        Convert.ToHexString(SHA256.HashData(Encoding.UTF8.GetBytes($"{certificate}\0{key}")));

    private (string Certificate, string Key) Read()
    {
        var file = _certificateFile;
        try
        {
            var certificate = ReadText(file);
            file = _keyFile;
            return (certificate, ReadText(file));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new InvalidDataException($"{file} cannot be read: {e.Message}", e);
        }
    }

    private void CheckValidity(X509Certificate2 certificate)
    {
        var (now, begin, end) = (_clock.GetUtcNow(), certificate.NotBefore.ToUniversalTime(), certificate.NotAfter.ToUniversalTime());
        if (end < now)
            throw new InvalidDataException($"the certificate in {_certificateFile} has expired at {end:u}");
        if (begin > now)
            throw new InvalidDataException($"the certificate in {_certificateFile} is valid only from {begin:u} on");
    }

    private static X509Certificate2Collection ImportAll(string file, string text)
    {
        var certificates = new X509Certificate2Collection();
        try
        {
            certificates.ImportFromPem(text);
        }
        catch (CryptographicException e)
        {
            throw new InvalidDataException($"{file} has a damaged certificate: {e.Message}", e);
        }

        return certificates.Count > 0 ? certificates : throw new InvalidDataException($"{file} has no certificate");
    }

    private Pair Load(string certificates, string key)
    {
        RequirePem(_certificateFile, certificates);
        RequirePem(_keyFile, key);
        var chain = ImportAll(_certificateFile, certificates);
        if (!key.Contains("PRIVATE KEY-----", StringComparison.Ordinal))
            throw new InvalidDataException($"{_keyFile} has no private key");
        if (key.Contains("ENCRYPTED", StringComparison.Ordinal))
            throw new InvalidDataException($"the key in {_keyFile} is encrypted; write it without a password: openssl pkey -in {_keyFile} -out FILE");
        if (chain.All(c => c.GetKeyAlgorithm() is not (Rsa or EllipticCurve)))
            throw new InvalidDataException($"{_certificateFile} has a key that is neither RSA nor ECDSA, which TLS does not support here");
        // Usually the first one. Some tools write the authorities first.
        using var own = chain.Select(c => TryJoin(c, key)).FirstOrDefault(c => c is not null)
            ?? throw new InvalidDataException($"the key in {_keyFile} is damaged, or does not belong to the certificate in {_certificateFile}");
        try
        {
            return new Pair(TlsCertificate.CreateContext(own, chain), own.NotAfter.ToUniversalTime(), DigestOf(certificates, key));
        }
        catch (Exception e) when (e is CryptographicException or NotSupportedException)
        {
            throw new InvalidDataException(
                $"the certificate in {_certificateFile} cannot be used for TLS, which needs the key usage digitalSignature: {e.Message}", e);
        }
    }

    private static void RequirePem(string file, string text)
    {
        if (string.IsNullOrWhiteSpace(text))
            throw new InvalidDataException($"{file} is empty");
        if (!text.Contains("-----BEGIN ", StringComparison.Ordinal))
            throw new InvalidDataException(
                $"{file} is not a PEM file; from PKCS#12, make one with certificate and key: openssl pkcs12 -in {file} -nodes -out FILE"
                + $"; from DER: openssl x509 -inform der -in {file} -out FILE");
    }

    private static X509Certificate2? TryJoin(X509Certificate2 certificate, string key)
    {
        try
        {
            return X509Certificate2.CreateFromPem(certificate.ExportCertificatePem(), key);
        }
        catch (Exception e) when (e is CryptographicException or ArgumentException)
        {
            return null;
        }
    }

    private sealed record Pair(SslStreamCertificateContext Context, DateTimeOffset ExpiresAt, string Digest);
}
