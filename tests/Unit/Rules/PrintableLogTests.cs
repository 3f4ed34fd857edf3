using System.Collections.Concurrent;
using System.Text.RegularExpressions;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using Microsoft.AspNetCore.Routing.Patterns;
using Microsoft.Extensions.Logging;
using RaftKv.AspNetCore.Http;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Node;
using RaftKv.Redis.Audit;
using RaftKv.Server.Listeners;
using RaftKv.Server.Telemetry;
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

    /// <summary>In each request, SECRET is once a token that the operator has chosen, and once one that the cluster has generated.</summary>
    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public async Task An_action_is_logged_with_the_parts_that_its_route_declares_and_the_values_that_the_node_has_accepted_or_knows()
    {
        const string Import = """
            {"kind":"index","key":"m/","name":"email","unique":true,"fields":[{"path":["email"],"kind":0,"anyCase":false,"omitted":null}]}
            {"key":"m/1/SECRET","value":{"email":"SECRET"}}
            {"key":"m/2/SECRET","value":{"email":"SECRET"}}
            """;
        (string Sent, string Logged)[] requests =
        [
            ("PATCH /v1/tenants/shop?token=SECRET", "PATCH /v1/tenants/shop (unknown parameters: 1): 200"),
            ("POST /v1/groups?SECRET&DRYRUN=true&access_token=SECRET", "POST /v1/groups?DRYRUN=true (unknown parameters: 2): 200"),
            ("POST /v1/groups?dryRun=true?token=SECRET", "POST /v1/groups?dryRun=(hidden): 400"),
            ("POST /v1/backup?tenant=shop&tenant=SECRET&rate=5", "POST /v1/backup?tenant=shop&tenant=(hidden)&rate=5: 400"),
            ("DELETE /v1/tenants/shop/range?prefix=a?token=SECRET", "DELETE /v1/tenants/shop/range?prefix="),
            ("DELETE /v1/tokens/SECRET", "DELETE /v1/tokens/(hidden): 404 unknown-token"),
            ("DELETE /v1/tokens-by-name?name=SECRET", "DELETE /v1/tokens/(hidden): 404 unknown-token"),
            ("DELETE /v1/tokens/1234567890123456", "DELETE /v1/tokens/(hidden): 404 unknown-token"),
            ("DELETE /v1/tenants/SECRET/tokens", "DELETE /v1/tenants/(hidden)/tokens: 40"),
            ("DELETE /v1/tenants/%20SECRET", "DELETE /v1/tenants/(hidden): 400"),
            ("PUT /v1/nodes/SECRET/drain", "PUT /v1/nodes/(hidden)/drain: 40"),
            ("""POST /v1/tokens {"role":"metrics","token":"SECRET"}""", """POST /v1/tokens {"role":"metrics","(hidden)":"(hidden)"}: 400"""),
            ("""PATCH /v1/tenants/shop {"SECRET":1}""", """PATCH /v1/tenants/shop {"(hidden)":1}: 400"""),
            ("""PATCH /v1/tenants/shop {/*SECRET*/"weight":2,}//SECRET""", """PATCH /v1/tenants/shop {/*(hidden)*/"weight":2,}//(hidden): 200"""),
            ("PATCH /v1/tenants/shop token=SECRET", "PATCH /v1/tenants/shop (hidden): 400"),
            ($"POST /v1/tenants/shop/import {Import}", "POST /v1/tenants/shop/import: 40"),
        ];
        await using var cluster = new RuleCluster();
        using var application = new Recorder();
        var node = await cluster.StartAsync(loggers: application);
        string[] secrets = [RuleCluster.AdministratorToken, await cluster.CreateTenantAsync("shop")];
        foreach (var secret in secrets)
        {
            foreach (var (sent, logged) in requests)
            {
                var line = await LogAsync(node, application, sent.Replace("SECRET", secret, StringComparison.Ordinal));
                Assert.StartsWith(logged, line, StringComparison.Ordinal);
            }
        }

        await Assert.ThrowsAnyAsync<RaftKvException>(() => cluster.Tenants.RevokeTokensAsync(secrets[1]));
        var everything = await ReadLogsAsync(node, application, (secrets.Length * requests.Length) + 1);
        Assert.All(secrets, secret => Assert.DoesNotContain(secret, everything, StringComparison.Ordinal));
    }

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public async Task An_ordinary_action_is_logged_as_it_was_sent()
    {
        (string Sent, int Status)[] requests =
        [
            ("""PUT /v1/tenants/shop { "partitions": 2 }""", 201),
            ("""PUT /v1/tenants/shop {"maxKeys":5000000000,"weight":null}""", 409),
            ("""PATCH /v1/tenants/shop {"maxKeys":-1}""", 400),
            ("""POST /v1/tokens {"name":"the report","role":"read-only","tenant":"shop"}""", 201),
            ("DELETE /v1/tokens/the%20report", 204),
            ("DELETE /v1/tenants/shop/range?prefix=a%2Fb+c&end=", 200),
            ("POST /v1/tenants/shop/queues/mail/pause", 204),
            ("""PATCH /v1/groups/77?dryRun=false {"leader":"n1"}""", 404),
            ("POST /v1/tenants/shop/queues/OrderConfirmationEmailRetryQueue/pause", 204),
            ("DELETE /v1/nodes/n1", 409),
            ("DELETE /v1/tenants/nobody", 404),
            ("PUT /v1/tenants/customer-acme-production-eu-west", 201),
            ("PUT /v1/tenants/customer-acme-production-eu-west", 409),
            ("""POST /v1/tokens {"name":"the-monthly-report","role":"metrics"}""", 201),
            ("""POST /v1/tokens {"name":"the-monthly-report","role":"metrics"}""", 409),
            ("DELETE /v1/tenants/shop", 204),
        ];
        await using var cluster = new RuleCluster();
        using var application = new Recorder();
        var node = await cluster.StartAsync(loggers: application);
        foreach (var (sent, status) in requests)
            Assert.StartsWith($"{sent}: {status}", await LogAsync(node, application, sent), StringComparison.Ordinal);
        var everything = await ReadLogsAsync(node, application, requests.Length);
        Assert.All(requests, request => Assert.Contains($"Detail = {request.Sent}, ", everything, StringComparison.Ordinal));
    }

    [Theory]
    [Trait(Tier.Name, Tier.Gate)]
    [InlineData(false, "the client disconnected before the end")]
    [InlineData(true, "the node failed to answer")]
    public async Task An_action_that_breaks_off_is_logged_with_its_values(bool hasDefect, string outcome)
    {
        const string Path = "/v1/tenants/shop/range", Query = "?prefix=sessions-of-last-year";
        await using var cluster = new RuleCluster();
        using var application = new Recorder();
        var node = await cluster.StartAsync();
        using var log = new AdministrationLog(application, TimeProvider.System);
        var context = new DefaultHttpContext { RequestAborted = new CancellationToken(canceled: true) };
        (context.Request.Method, context.Request.Path) = ("DELETE", Path);
        context.Request.QueryString = new(Query);
        context.Request.RouteValues["name"] = "shop";
        var route = new RouteDescription(AuditTrail.DeleteRange, "") { Parameters = [new("prefix", typeof(string), "")] };
        var pattern = RoutePatternFactory.Parse("/v1/tenants/{name}/range");
        context.SetEndpoint(new RouteEndpoint(static _ => Task.CompletedTask, pattern, 0, new(route), null));
        var failure = await Record.ExceptionAsync(() => new ActionLog(log, cluster.Tenants, node.Node.Describe)
            .RunAsync(context, _ => hasDefect ? throw new InvalidOperationException() : Task.CompletedTask));
        Assert.Equal(hasDefect, failure is not null);
        Assert.EndsWith($": DELETE {Path}{Query}: {outcome}", Assert.Single(application.Lines), StringComparison.Ordinal);
    }

    [Theory]
    [Trait(Tier.Name, Tier.Gate)]
    [InlineData("Redis", "an unknown tenant")]
    [InlineData("GET /v1/tenants/SECRET/keys", "wrong password or token for GET /v1/tenants/(hidden)/keys")]
    [InlineData("GET /v1/tenants/default/keys/SECRET?token=SECRET", "wrong password or token for GET /v1/tenants/default/keys/(hidden)")]
    [InlineData("DELETE /v1/tokens/SECRET", "not sufficient for DELETE /v1/tokens/(hidden)")]
    [InlineData("DELETE /v1/tenants/shop", "not sufficient for DELETE /v1/tenants/shop")]
    [InlineData("SECRET /SECRET", "not sufficient for an unknown path or method")]
    public async Task A_refused_client_is_logged_only_with_names_that_exist(string request, string logged)
    {
        const string Secret = RuleCluster.AdministratorToken;
        await using var cluster = new RuleCluster();
        using var application = new Recorder();
        var node = await cluster.StartAsync(loggers: application);
        await cluster.Tenants.CreateAsync("shop");
        var token = await cluster.Tenants.Parts.Tokens.CreateTokenAsync("app", TokenRole.ReadWrite, "shop", null, default);
        await (request == "Redis" ? node.Connect(Way.Redis, Secret, "shop").GetAsync("k")
            : SendAsync(node, request.Replace("SECRET", Secret, StringComparison.Ordinal), token));
        await Wait.UntilAsync(() => application.Lines.Any(line => line.StartsWith("refused a client", StringComparison.Ordinal)));
        Assert.Contains(application.Lines, line => line.EndsWith(logged, StringComparison.Ordinal));
        Assert.DoesNotContain(Secret, await ReadLogsAsync(node, application, 2), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("Microsoft.AspNetCore.Routing.Matching.DfaMatcher", false)]
    [InlineData("Microsoft.AspNetCore.Server.Kestrel.BadRequests", false)]
    [InlineData("Microsoft.AspNetCore.Hosting.Diagnostics", false)]
    [InlineData("Microsoft.AspNetCore.Server.Kestrel.Connections", true)]
    public void The_lowest_level_of_a_server_shows_connections_and_no_requests(string source, bool isShown)
    {
        using var loggers = LoggerFactory.Create(logging => ConsoleLogging.Add(logging, LogLevel.Trace, isJson: false));
        Assert.Equal(isShown, loggers.CreateLogger(source).IsEnabled(LogLevel.Information));
    }

    [Fact]
    public void A_collector_is_logged_without_its_query()
    {
        const string Address = "http://127.0.0.1:4318/v1?key=SECRET";
        using var application = new Recorder();
        using var log = new CollectorLog(Address, application);
        log.OnAnswer(Address, 1, "full");
        log.OnAnswer(Address, 0, "");
        Assert.Contains(application.Lines, line => line.EndsWith("at http://127.0.0.1:4318/v1: full", StringComparison.Ordinal));
        Assert.DoesNotContain("SECRET", string.Concat(application.Lines), StringComparison.Ordinal);
    }

    /// <summary>Sends "METHOD PATH" or "METHOD PATH BODY".</summary>
    private static async Task SendAsync(RuleNode node, string line, string token)
    {
        var parts = line.Split(' ', 3);
        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        using var request = new HttpRequestMessage(new(parts[0]), $"http://{node.Endpoints.Http}{parts[1]}")
        {
            Headers = { { "Authorization", $"Bearer {token}" } },
            Content = parts is [_, _, var body] ? new StringContent(body) : null,
        };
        using var answer = await http.SendAsync(request);
    }

    /// <summary>Sends a request as the administrator, and returns its line in the log from the method on.</summary>
    private static async Task<string> LogAsync(RuleNode node, Recorder application, string request)
    {
        var earlier = Actions().Count();
        await SendAsync(node, request, RuleCluster.AdministratorToken);
        await Wait.UntilAsync(() => Actions().Count() > earlier);
        return Actions().Last().Split(": ", 2)[1];

        IEnumerable<string> Actions() => application.Lines.Where(line => ActionLine().IsMatch(line));
    }

    /// <summary>Returns the log, and the audit log once it has a number of records, all with their outcomes.</summary>
    private static async Task<string> ReadLogsAsync(RuleNode node, Recorder application, int records)
    {
        IReadOnlyList<AuditEntry> entries = [];
        await Wait.UntilAsync(async () => (entries = (await node.Node.Audit.ListAsync(null, null, 100, default)).Entries).Count >= records
            && entries.All(entry => entry.Outcome is not null), "the audit log has all outcomes");
        return string.Join('\n', application.Lines.Concat(application.Values).Concat(entries.Select(entry => $"{entry}")));
    }

    [GeneratedRegex(@"^(administrator|client '\S+') at ")]
    private static partial Regex ActionLine();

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
