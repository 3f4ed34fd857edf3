using System.Collections.Concurrent;
using System.Text.RegularExpressions;
using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Node;
using RaftKv.Redis.Audit;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Architecture;
using Xunit;

namespace RaftKv.Tests.Unit.Rules;

/// <summary>Logs get no token, no value, and no text that a terminal would interpret.</summary>
public sealed partial class PrintableLogTests
{
    [Fact]
    public void An_applications_logger_gets_printable_text_and_values()
    {
        using var application = new Recorder();
        using var queued = new QueuedLoggerFactory(application);
        using var log = new AdministrationLog(queued.CreateLogger("any"), TimeProvider.System);
        log.Add("client", "a:1", "x\r\nforged\e[2J", "\u202EOK");
        queued.Flush();
        Assert.Equal(["client at a:1: x forged\uFFFD[2J: \uFFFDOK"], application.Lines);
        Assert.Contains("action=x forged\uFFFD[2J", application.Values);
        Assert.Contains("address=a:1", application.Values);
    }

    [Fact]
    public void No_library_takes_a_logger_from_the_applications_services_without_its_wrapper() =>
        Assert.Equal(["src/Consensus/Transport/TcpTransport.cs", "src/Hosting/Node/ForgivingLoggerFactory.cs"],
            SourceTree.Files("src").Where(file => TypedLogger().IsMatch(file.Code)).Select(file => file.Path));

    [Theory]
    [Trait(Tier.Name, Tier.Gate)]
    [InlineData("Redis", "an unknown tenant")]
    [InlineData("HTTP", "GET /v1/tenants/{name}/keys")]
    [InlineData("removal", "404 unknown-token")]
    [InlineData("own removal", "not sufficient for DELETE /v1/tokens/(token)")]
    [InlineData("revocation", "DELETE /v1/tenants/(token)/tokens: 404")]
    [InlineData("drop", "DELETE /v1/tenants/%20(token)?id=0123456789abcdef0123456789abcdef: 400")]
    [InlineData("parameter", "DELETE /v1/tenants/shop?access_token=(token): 204")]
    [InlineData("creation", "\"(token)\"}: 400")]
    [InlineData("import", "/import: 40")]
    public async Task A_token_in_the_place_of_a_name_and_a_refused_value_reach_no_log(string request, string logged)
    {
        await using var cluster = new RuleCluster();
        using var application = new Recorder();
        var node = await cluster.StartAsync(loggers: application);
        var secret = await cluster.CreateTenantAsync("shop");
        if (request == "own removal")
            secret = await cluster.Tenants.Parts.Tokens.CreateTokenAsync("app", TokenRole.ReadWrite, "shop", null, default);
        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false })
        {
            DefaultRequestHeaders = { { "Authorization", $"Bearer {(request == "own removal" ? secret : RuleCluster.AdministratorToken)}" } },
        };
        using var lines = new StringContent($$$"""
            {"kind":"index","key":"m/","name":"email","unique":true,"fields":[{"path":["email"],"kind":0,"anyCase":false,"omitted":null}]}
            {"key":"m/1","value":{"email":"{{{secret}}}"}}
            {"key":"m/2","value":{"email":"{{{secret}}}"}}
            """);
        using var creation = new StringContent($$"""{"name":"a","role":"metrics","token":"{{secret}}"}""", null, "application/json");
        await (request switch
        {
            "revocation" => http.DeleteAsync(new Uri($"http://{node.Endpoints.Http}/v1/tenants/{secret}/tokens")),
            "drop" => http.DeleteAsync(new Uri($"http://{node.Endpoints.Http}/v1/tenants/%20{secret}?id=0123456789abcdef0123456789abcdef")),
            "parameter" => http.DeleteAsync(new Uri($"http://{node.Endpoints.Http}/v1/tenants/shop?access_token={secret}")),
            "creation" => http.PostAsync(new Uri($"http://{node.Endpoints.Http}/v1/tokens"), creation),
            "removal" or "own removal" => http.DeleteAsync(new Uri($"http://{node.Endpoints.Http}/v1/tokens/{secret}")),
            "import" => http.PostAsync(new Uri($"http://{node.Endpoints.Http}/v1/tenants/shop/import"), lines),
            _ => (Task)node.Connect(request == "Redis" ? Way.Redis : Way.Http, secret, "shop").GetAsync("k"),
        });
        await Wait.UntilAsync(() => application.Lines.Any(line => line.Contains(logged, StringComparison.Ordinal)));
        var audit = await node.Node.Audit.ListAsync(null, null, 100, default);
        while (audit.Entries.Count < 3 || audit.Entries.Any(entry => entry.Outcome is null))
            audit = await node.Node.Audit.ListAsync(null, null, 100, default);
        Assert.DoesNotContain(secret, string.Join('\n', application.Lines) + string.Join('\n', audit.Entries), StringComparison.Ordinal);
    }

    [GeneratedRegex(@"\bILogger<")]
    private static partial Regex TypedLogger();

    private sealed class Recorder : ILoggerFactory, ILogger
    {
        public ConcurrentQueue<string> Lines { get; } = [];

        public ConcurrentQueue<string> Values { get; } = [];

        public ILogger CreateLogger(string categoryName) => this;

        public void AddProvider(ILoggerProvider provider) => throw new NotSupportedException();

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter)
        {
            foreach (var (name, value) in state as IEnumerable<KeyValuePair<string, object?>> ?? [])
                Values.Enqueue($"{name}={value}");
            Lines.Enqueue(formatter(state, exception));
        }

        public void Dispose()
        {
        }
    }
}
