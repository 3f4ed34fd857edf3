using System.Text;
using RaftKv.Consensus.Transport.Security;
using Xunit;

namespace RaftKv.Tests.Unit.Transport;

/// <summary>Secret files as people make them.</summary>
public sealed class ClusterSecretTests : IDisposable
{
    private const string Secret = "0123456789abcdef0123456789abcdef", Next = "abcdef0123456789abcdef0123456789";

    private readonly string _file = Path.GetTempFileName();

    public void Dispose() => File.Delete(_file);

    [Theory]
    [InlineData(Secret)]
    [InlineData($"{Secret}\n")]
    [InlineData($"{Secret}\r\n")]
    [InlineData($"\n  {Secret}\t\n\n")]
    [InlineData($"{Secret}\r\n{Next}\r\n")]
    public void The_form_of_a_file_does_not_matter(string content)
    {
        foreach (var encoding in new Encoding[] { new UTF8Encoding(false), Encoding.UTF8, Encoding.Unicode, Encoding.BigEndianUnicode })
        {
            File.WriteAllText(_file, content, encoding);
            var context = Context(7);
            var secrets = ClusterSecret.ReadFile(_file).Secrets;
            Assert.Equal(Read(Secret).Prove(context, true), new ClusterSecret(secrets[0]).Prove(context, true));
            Assert.Equal(content.Contains(Next, StringComparison.Ordinal) ? 2 : 1, secrets.Count);
        }
    }

    [Theory]
    [InlineData("", "is empty; it needs the cluster's secret: create one with: openssl rand -hex 32")]
    [InlineData("\r\n\r\n", "is empty")]
    [InlineData("password", "FILE has 8 characters in line 1, at least 32 are needed")]
    [InlineData($"{Secret}\nshort", "has 5 characters")]
    [InlineData("-----BEGIN PRIVATE KEY-----\n0123456789abcdef0123456789abcdef\n-----END PRIVATE KEY-----", "PEM file in line 1")]
    [InlineData($"{Secret}\n{Next}\n{Secret}", "has 3 lines")]
    [InlineData("# This file is managed centrally; do not edit it.", "has only comments, the last one in line 1")]
    [InlineData("password # replace this by the output of openssl", "has 8 characters in line 1")]
    [InlineData("0123456789abcdef\u00010123456789abcdef", "is not text")]
    public void A_useless_file_is_refused_without_showing_its_content(string content, string reason)
    {
        File.WriteAllText(_file, content);
        var message = Assert.Throws<InvalidDataException>(() => ClusterSecret.ReadFile(_file)).Message
            .Replace(_file, "FILE", StringComparison.Ordinal);
        Assert.Contains(reason, message, StringComparison.Ordinal);
        Assert.DoesNotContain("password", message, StringComparison.Ordinal);
    }

    [Fact]
    public void Random_bytes_are_refused()
    {
        File.WriteAllBytes(_file, [.. Enumerable.Range(0, 32).Select(i => (byte)(0x90 + i))]);
        Assert.Contains("is not text", Assert.Throws<InvalidDataException>(() => ClusterSecret.ReadFile(_file)).Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_proof_holds_for_one_direction_and_one_connection()
    {
        var secret = Read(Secret);
        var proof = secret.Prove(Context(7), isDialler: true);
        Assert.True(secret.IsProven(Context(7), isDialler: true, proof));
        Assert.False(secret.IsProven(Context(7), isDialler: false, proof));
        Assert.False(secret.IsProven(Context(8), isDialler: true, proof));
        Assert.False(secret.IsProven(Context(7), isDialler: true, proof.AsSpan(1)));
        Assert.False(Read(Next).IsProven(Context(7), isDialler: true, proof));
    }

    private ClusterSecret Read(string text)
    {
        File.WriteAllText(_file, text);
        return new ClusterSecret(ClusterSecret.ReadFile(_file).Secrets[0]);
    }

    private static ProofContext Context(byte number) => new()
    {
        AcceptorNonce = new byte[32], DiallerNonce = new byte[32], AcceptorCertificate = new byte[32], DiallerCertificate = new[] { number },
    };
}
