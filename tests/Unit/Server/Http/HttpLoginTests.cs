using System.Net;
using System.Net.Sockets;
using System.Text;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Hosting.Ports;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>Limits for HTTP clients without a valid token, and the token of the console over HTTPS.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class HttpLoginTests : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-test-").FullName;

    private string Token => File.ReadAllText(Path.Combine(_directory, AdministratorToken.FileName)).Trim();

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Fact]
    public async Task Guesses_are_limited_and_known_tokens_are_not()
    {
        await using var node = await StartAsync();
        Assert.Equal(HttpStatusCode.OK, await node.StatusAsync("GET", "/v1/cluster", ("Authorization", $"Bearer {Token}")));
        for (var i = 0; i < LoginLimiter.Burst; i++)
            Assert.Equal(HttpStatusCode.Unauthorized, await GuessAsync(node));
        // A slow machine gives a few more attempts back.
        var statuses = new List<HttpStatusCode>();
        while (statuses.Count < 1000 && !statuses.Contains(HttpStatusCode.TooManyRequests))
            statuses.Add(await GuessAsync(node));
        Assert.Contains(HttpStatusCode.TooManyRequests, statuses);
        Assert.Equal(HttpStatusCode.OK, await node.StatusAsync("GET", "/v1/cluster", ("Authorization", $"Bearer {Token}")));
        Assert.Equal(HttpStatusCode.OK, await node.StatusAsync("GET", "/healthz"));
    }

    [Fact]
    public async Task A_connection_without_an_admitted_request_is_closed()
    {
        var clock = new ManualClock();
        await using var node = await StartAsync(clock);
        using var silent = await node.ConnectAsync("");
        using var wrong = await node.ConnectAsync(Request("/v1/cluster", "wrong"));
        using var probe = await node.ConnectAsync(Request("/healthz", ""));
        using var known = await node.ConnectAsync(Request("/v1/cluster", Token));
        foreach (var answered in new[] { wrong, probe, known })
            Assert.StartsWith("HTTP/1.1 ", await ReceiveAsync(answered), StringComparison.Ordinal);
        var closed = Task.WhenAll(ReceiveAsync(silent), ReceiveAsync(wrong));
        // The decision about each connection has a timer.
        while (!closed.IsCompleted || clock.HasTimers)
        {
            clock.Tick();
            await Wait.PauseAsync();
        }

        Assert.Equal(["", ""], await closed);
        foreach (var open in new[] { probe, known, probe, known })
        {
            await open.SendAsync(Encoding.ASCII.GetBytes(Request("/healthz", "")));
            Assert.StartsWith("HTTP/1.1 200", await ReceiveAsync(open), StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task A_cookie_that_was_set_over_HTTPS_is_not_sent_in_clear_text()
    {
        using var authority = new TestCertificates();
        await using var node = await StartAsync(certificate: authority.Save(_directory));
        var token = await node.Tenants.CreateTokenAsync("orders");
        using var client = new HttpClient(new SocketsHttpHandler { SslOptions = { CertificateChainPolicy = authority.Trust } });
        foreach (var address in new[] { node.Address, node.TlsAddress })
        {
            using var request = new HttpRequestMessage(HttpMethod.Post, new Uri(address, "/v1/tenants/orders/cookie"));
            request.Headers.Add("Authorization", $"Bearer {token}");
            using var answer = await client.SendAsync(request);
            var cookie = Assert.Single(answer.Headers.GetValues("Set-Cookie"));
            Assert.Equal(address.Scheme == "https", cookie.Contains("; secure", StringComparison.Ordinal));
        }
    }

    private static string Request(string path, string token) => $"GET {path} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {token}\r\n\r\n";

    private static Task<HttpStatusCode> GuessAsync(HttpNode node) =>
        node.StatusAsync("GET", "/v1/cluster", ("Authorization", $"Bearer {Guid.NewGuid()}"));

    /// <summary>Returns received text; nothing if the connection was closed.</summary>
    private static async Task<string> ReceiveAsync(Socket socket)
    {
        var buffer = new byte[8 << 10];
        try
        {
            return Encoding.ASCII.GetString(buffer, 0, await socket.ReceiveAsync(buffer).WaitAsync(TimeSpan.FromSeconds(60)));
        }
        catch (SocketException)
        {
            return "";
        }
    }

    private Task<HttpNode> StartAsync(TimeProvider? clock = null, RaftKv.Engine.Sockets.CertificateFiles? certificate = null) => HttpNode.StartAsync(
        view => view with { Administrators = new AdministratorToken(_directory, NullLogger.Instance) }, clock: clock, certificate: certificate);
}
