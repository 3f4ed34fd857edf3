using System.IO.Pipes;
using System.Runtime.Versioning;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using RaftKv.Consensus.Transport.Security;
using RaftKv.Engine.Sockets;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Backup;
using Xunit;

namespace RaftKv.Tests.Unit.Sockets;

[Trait(Tier.Name, Tier.Gate)]
public sealed class CertificateFilesTests : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-test-").FullName;
    private readonly TestCertificates _authority = new();

    private string Certificate => Path.Combine(_directory, "tls.crt");

    private string Key => Path.Combine(_directory, "tls.key");

    public void Dispose()
    {
        _authority.Dispose();
        Directory.Delete(_directory, recursive: true);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void The_whole_chain_is_used_in_any_order(bool isRsa)
    {
        var (chain, key) = _authority.Issue(isRsa: isRsa);
        var certificates = chain.Split("\n-----BEGIN");
        foreach (var text in new[] { chain, $"-----BEGIN{certificates[1]}\n{certificates[0]}" })
        {
            Write(text, key);
            var context = new CertificateFiles(Certificate, Key).Context;
            Assert.Equal("CN=localhost", context.TargetCertificate.Subject);
            Assert.True(context.TargetCertificate.HasPrivateKey);
            Assert.Equal("CN=Issuer", Assert.Single(context.IntermediateCertificates).Subject);
        }
    }

    [Fact]
    public void Files_are_read_as_editors_save_them()
    {
        var (chain, key) = _authority.Issue();
        foreach (var encoding in new[] { Encoding.UTF8, Encoding.Unicode, Encoding.ASCII })
        {
            File.WriteAllText(Certificate, "# of the web server\r\n" + chain.ReplaceLineEndings("\r\n"), encoding);
            File.WriteAllText(Key, key.ReplaceLineEndings("\r\n"), encoding);
            Assert.True(new CertificateFiles(Certificate, Key).Context.TargetCertificate.HasPrivateKey);
        }

        // Certificate and key in one file.
        File.WriteAllText(Key, key + "\n" + chain);
        Assert.True(new CertificateFiles(Key, Key).Context.TargetCertificate.HasPrivateKey);
    }

    [Fact]
    public void A_certificate_whose_key_may_not_sign_is_refused_and_the_old_one_stays()
    {
        var files = _authority.Save(_directory);
        using var curve = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = new CertificateRequest("CN=agreement", curve, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509KeyUsageExtension(X509KeyUsageFlags.KeyAgreement, critical: true));
        var now = DateTimeOffset.UtcNow;
        using var certificate = request.Create(
            request.SubjectName, X509SignatureGenerator.CreateForECDsa(curve), now.AddDays(-1), now.AddDays(1), [1]);
        Write(certificate.ExportCertificatePem(), curve.ExportPkcs8PrivateKeyPem());
        Assert.Contains(Certificate, Assert.Throws<InvalidDataException>(() => files.Refresh()).Message, StringComparison.Ordinal);
        Assert.Equal("CN=localhost", files.Context.TargetCertificate.Subject);
    }

    [Fact]
    public void A_pair_that_cannot_be_used_is_refused_with_its_reason()
    {
        var (chain, key) = _authority.Issue();
        AssertRefused(chain, _authority.Issue().Key, $"the key in {Key} is damaged, or does not belong to the certificate in {Certificate}");
        AssertRefused(key, chain, $"{Certificate} has no certificate");
        AssertRefused(chain, chain, $"{Key} has no private key");
        AssertRefused("", key, $"{Certificate} is empty");
        using var curve = ECDsa.Create();
        var encrypted = curve.ExportEncryptedPkcs8PrivateKeyPem(
            "secret", new PbeParameters(PbeEncryptionAlgorithm.Aes256Cbc, HashAlgorithmName.SHA256, 1));
        AssertRefused(chain, encrypted, $"the key in {Key} is encrypted; write it without a password: openssl pkey -in {Key} -out FILE");
        File.WriteAllBytes(Certificate, X509Certificate2.CreateFromPem(chain, key).Export(X509ContentType.Pkcs12));
        Assert.StartsWith($"{Certificate} is not a PEM file; from PKCS#12,", Refusal(), StringComparison.Ordinal);
        File.Delete(Certificate);
        Assert.StartsWith($"{Certificate} cannot be read: ", Refusal(), StringComparison.Ordinal);

        void AssertRefused(string certificates, string ofKey, string reason)
        {
            Write(certificates, ofKey);
            Assert.Equal(reason, Refusal());
        }

        string Refusal() => Assert.Throws<InvalidDataException>(() => new CertificateFiles(Certificate, Key)).Message;
    }

    /// <summary>In a shell, <c>--tls-cert &lt;(COMMAND)</c> names a pipe. It can be read once, and the files are read again all the time.</summary>
    [SkippableFact]
    public void A_pipe_is_refused_with_its_reason()
    {
        Skip.IfNot(OperatingSystem.IsLinux(), "the system is not Linux");
        using var pipe = new AnonymousPipeServerStream(PipeDirection.In);
        var path = $"/proc/self/fd/{pipe.SafePipeHandle.DangerousGetHandle()}";
        Assert.Equal(
            $"{path} cannot be read: it is a pipe, and this node needs a file that it can read again",
            Assert.Throws<InvalidDataException>(() => new CertificateFiles(path, path)).Message);
    }

    [Fact]
    public void A_directory_is_refused_with_its_reason()
    {
        var path = AppContext.BaseDirectory;
        var reason = $"{path} cannot be read: it is a directory; Docker creates one if a mounted file does not exist";
        Assert.Equal(reason, Assert.Throws<InvalidDataException>(() => new CertificateFiles(path, path)).Message);
        Assert.Equal(reason, Assert.Throws<IOException>(() => new PeerSecurity(new PeerSecurityOptions { Node = "n1", SecretFile = path })).Message);
    }

    /// <summary>The links of a Kubernetes secret: the files link to a directory, which is itself a link that is replaced.</summary>
    [SkippableFact]
    [SupportedOSPlatform("linux"), SupportedOSPlatform("macos")]
    public void A_new_pair_behind_symbolic_links_is_noticed()
    {
        var (old, current) = (Path.Combine(_directory, "1"), Path.Combine(_directory, "data"));
        WriteTo(old, _authority.Issue());
        Directory.CreateSymbolicLink(current, old);
        File.CreateSymbolicLink(Certificate, "data/tls.crt");
        File.CreateSymbolicLink(Key, "data/tls.key");
        var files = new CertificateFiles(Certificate, Key);
        var first = files.Context;
        Assert.False(files.Refresh());
        WriteTo(Path.Combine(_directory, "2"), _authority.Issue());
        Directory.Delete(current);
        Directory.CreateSymbolicLink(current, Path.Combine(_directory, "2"));
        Assert.True(files.Refresh());
        Assert.NotEqual(first.TargetCertificate.SerialNumber, files.Context.TargetCertificate.SerialNumber);
        Assert.False(files.Refresh());
    }

    [Fact]
    public void A_broken_new_pair_is_reported_once_and_the_old_one_stays()
    {
        var (chain, key) = _authority.Issue();
        Write(chain, key);
        var files = new CertificateFiles(Certificate, Key);
        var (first, expiry) = (files.Context, files.ExpiresAt);
        var next = _authority.Issue(validity: TimeSpan.FromDays(5));
        // An operator copies one file after the other.
        File.WriteAllText(Certificate, next.Chain);
        Assert.Throws<InvalidDataException>(() => files.Refresh());
        Assert.False(files.Refresh());
        Assert.Same(first, files.Context);
        File.Delete(Key);
        Assert.Throws<InvalidDataException>(() => files.Refresh());
        Assert.False(files.Refresh());
        Assert.Equal((first, expiry), (files.Context, files.ExpiresAt));
        File.WriteAllText(Key, next.Key);
        Assert.True(files.Refresh());
        Assert.InRange(files.ExpiresAt, DateTimeOffset.UtcNow.AddDays(4), DateTimeOffset.UtcNow.AddDays(5));
    }

    /// <summary>Otherwise a wrong copy cuts off all new clients, although the node had a valid certificate.</summary>
    [Fact]
    public void A_certificate_outside_its_validity_does_not_replace_another_one()
    {
        var clock = new SteppedTime(DateTimeOffset.UtcNow);
        var (chain, key) = _authority.Issue();
        Write(chain, key);
        var files = new CertificateFiles(Certificate, Key, clock);
        var first = files.Context;
        var (expired, itsKey) = _authority.Issue(validity: TimeSpan.FromDays(-1));
        Write(expired, itsKey);
        Assert.StartsWith($"the certificate in {Certificate} has expired at", Assert.Throws<InvalidDataException>(() => files.Refresh()).Message,
            StringComparison.Ordinal);
        Assert.False(files.Refresh());
        Assert.Same(first, files.Context);

        // This one becomes valid while its files stay as they are.
        clock.Advance(TimeSpan.FromDays(-60));
        var (next, nextKey) = _authority.Issue();
        Write(next, nextKey);
        Assert.Contains("is valid only from", Assert.Throws<InvalidDataException>(() => files.Refresh()).Message, StringComparison.Ordinal);
        clock.Advance(TimeSpan.FromDays(60));
        Assert.True(files.Refresh());
    }

    private static void WriteTo(string directory, (string Chain, string Key) pair)
    {
        Directory.CreateDirectory(directory);
        File.WriteAllText(Path.Combine(directory, "tls.crt"), pair.Chain);
        File.WriteAllText(Path.Combine(directory, "tls.key"), pair.Key);
    }

    private void Write(string certificates, string key)
    {
        File.WriteAllText(Certificate, certificates);
        File.WriteAllText(Key, key);
    }
}
