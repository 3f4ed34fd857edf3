using System.Collections.Concurrent;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Cli;

/// <summary>Commands with an https:// endpoint.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Collection(nameof(Alone))]
public sealed class ServerTrustTests : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-test-").FullName;
    private readonly TestCertificates _authority = new();

    private string AuthorityFile => Path.Combine(_directory, "ca.crt");

    public void Dispose()
    {
        _authority.Dispose();
        Directory.Delete(_directory, recursive: true);
    }

    [SkippableTheory]
    [InlineData("status", "127.0.0.1", 90, false, "its authority is not trusted; name the authority's file with --ca or RAFTKV_CA")]
    [InlineData("kv watch", "kv.example.com", 90, true, "it is not for 127.0.0.1, but for kv.example.com")]
    [InlineData("tenant list", "localhost", -1, true, "it has expired at ")]
    public async Task A_token_is_sent_only_to_a_server_with_a_valid_certificate(string command, string name, int days, bool isTrusted, string problem)
    {
        await File.WriteAllTextAsync(AuthorityFile, _authority.RootPem);
        await using var node = new TlsServer(_authority.Issue(name, TimeSpan.FromDays(days)));
        // Loading the authorities of the system can take a busy machine longer than the command waits.
        var none = Path.Combine(_directory, "none");
        var (exitCode, text) = await BuiltProgram.RunAsync($"\"$0\" {command} --endpoint https://{node.Endpoint}",
            [("RAFTKV_TOKEN", "secret"), ("SSL_CERT_FILE", none), ("SSL_CERT_DIR", none),
                .. isTrusted ? new[] { ("RAFTKV_CA", AuthorityFile) } : []]);
        Assert.StartsWith($"raftkv: https://{node.Endpoint} has no valid certificate: {problem}", text, StringComparison.Ordinal);
        Assert.Equal(ExitCode.Unreachable, exitCode);
        Assert.Single(text.Split('\n', StringSplitOptions.RemoveEmptyEntries));
        Assert.Empty(node.Requests);
    }

    [SkippableTheory]
    [InlineData("status")]
    [InlineData("kv watch")]
    [InlineData("top --once")]
    [InlineData("tenant list")]
    [InlineData("lock run x --wait 0 -- true")]
    public async Task Every_kind_of_command_can_use_TLS(string command)
    {
        // A file from Windows.
        await File.WriteAllTextAsync(AuthorityFile, "\uFEFF" + _authority.RootPem.ReplaceLineEndings("\r\n"));
        await using var node = new TlsServer(_authority.Issue());
        var words = command.Split(" -- ");
        await BuiltProgram.RunAsync(
            $"\"$0\" {words[0]} --ca {AuthorityFile} --endpoint https://{node.Endpoint} {(words.Length > 1 ? $"-- {words[1]}" : "")}",
            ("RAFTKV_TOKEN", "secret"), ("RAFTKV_CA", "/nonexistent"));
        Assert.Contains("Authorization: Bearer secret\r\n", node.Requests.First(), StringComparison.Ordinal);
    }

    [SkippableFact]
    public async Task A_server_without_TLS_and_a_wrong_file_get_one_sentence()
    {
        await using var plain = new FakeNode(_ => FakeNode.Answer("400 Bad Request", "refused"));
        Assert.Equal((ExitCode.Unreachable, $"https://{plain.Endpoint} did not answer with TLS; check that it is the address of --http-tls"),
            await RunAsync("status", "--endpoint", $"https://{plain.Endpoint}"));
        await File.WriteAllTextAsync(AuthorityFile, "text");
        var (exitCode, error) = await RunAsync("status", "--ca", AuthorityFile, "--endpoint", $"https://{plain.Endpoint}");
        Assert.Equal(ExitCode.Usage, exitCode);
        Assert.StartsWith($"--ca: {AuthorityFile} is not a PEM file; ", error, StringComparison.Ordinal);
    }

    [SkippableFact]
    public async Task A_token_in_clear_text_is_reported_once_and_only_beyond_this_machine()
    {
        var error = new StringWriter();
        using var client = new HttpClient(new TokenSender(new SilentNode(), "secret", error));
        foreach (var node in new[] { "http://127.0.0.1:8080", "http://localhost:8080", "http://[::1]:8080", "https://kv.example.com:8443" })
            await client.GetAsync(new Uri(node));
        Assert.Equal("", error.ToString());
        foreach (var node in new[] { "http://kv1.example.com:8080", "http://kv2.example.com:8080" })
            await client.GetAsync(new Uri(node));
        Assert.Equal("raftkv: the token in RAFTKV_TOKEN goes to kv1.example.com:8080 in clear text; use https://, if the node has --http-tls",
            error.ToString().TrimEnd());
    }

    private static async Task<(int ExitCode, string Problem)> RunAsync(params string[] arguments)
    {
        var error = new StringWriter();
        var exitCode = await CommandLineRoot.RunAsync(arguments, error);
        return (exitCode, error.ToString().TrimEnd()["raftkv: ".Length..]);
    }

    /// <summary>Answers without a connection.</summary>
    private sealed class SilentNode : HttpMessageHandler
    {
        protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken) =>
            Task.FromResult(new HttpResponseMessage(HttpStatusCode.OK));
    }

    /// <summary>Refuses each request, after it has recorded it.</summary>
    private sealed class TlsServer : IAsyncDisposable
    {
        private readonly TcpListener _listener = new(IPAddress.Loopback, 0);
        private readonly X509Certificate2 _certificate;
        private readonly SslStreamCertificateContext _context;
        private readonly Task _serving;

        public TlsServer((string Chain, string Key) pair)
        {
            var chain = new X509Certificate2Collection();
            chain.ImportFromPem(pair.Chain);
            _certificate = X509Certificate2.CreateFromPem(pair.Chain, pair.Key);
            _context = SslStreamCertificateContext.Create(_certificate, chain, offline: true);
            _listener.Start();
            _serving = ServeAsync();
        }

        public string Endpoint => _listener.LocalEndpoint.ToString()!;

        public ConcurrentQueue<string> Requests { get; } = new();

        public async ValueTask DisposeAsync()
        {
            _listener.Dispose();
            await _serving;
            _certificate.Dispose();
        }

        private async Task ServeAsync()
        {
            var buffer = new byte[64 << 10];
            while (true)
            {
                try
                {
                    using var client = await _listener.AcceptTcpClientAsync();
                    await using var tls = new SslStream(client.GetStream());
                    await tls.AuthenticateAsServerAsync(new SslServerAuthenticationOptions { ServerCertificateContext = _context });
                    if (await tls.ReadAsync(buffer) is var count and > 0)
                        Requests.Enqueue(Encoding.ASCII.GetString(buffer, 0, count));
                    await tls.WriteAsync(Encoding.ASCII.GetBytes(FakeNode.Answer("400 Bad Request", "refused")));
                }
                catch (Exception e) when (e is AuthenticationException or IOException)
                {
                    // The client refused the certificate.
                }
                catch (Exception e) when (e is SocketException or InvalidOperationException)
                {
                    return;
                }
            }
        }
    }
}
