using System.Net;
using System.Text.Json;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.AspNetCore.Http;
using RaftKv.Consensus.Groups;
using RaftKv.Hosting.Ports;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Architecture;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>Refusals and errors as application/problem+json.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class ProblemTests
{
    private const string Tenant = "/v1/tenants/orders";
    private const string Other = "{\"owner\":\"you\"}";

    private static readonly HttpClient Client = new();

    [Theory]
    [InlineData("application/problem+json")]
    [InlineData("Application/Problem+JSON; charset=utf-8")]
    [InlineData("application/json, application/problem+json")]
    [InlineData("application/json, application/problem+json, */*")]
    [InlineData("application/json", "application/problem+json;q=0.5")]
    [InlineData("application/problem+json;q=0.5, text/plain;q=0.4")]
    [InlineData("text/plain;q=0, */*, application/problem+json;q=0.1")]
    [InlineData("application/problem+json;q=much")]
    [InlineData(",;application/problem+json")]
    public async Task A_client_that_names_the_type_gets_a_problem(params string[] accepted) =>
        Assert.Equal("application/problem+json", await TypeOfErrorAsync(accepted));

    [Theory]
    [InlineData]
    [InlineData("")]
    [InlineData("*/*")]
    [InlineData("application/*")]
    [InlineData("application/json")]
    [InlineData("application/problem+xml")]
    [InlineData("text/html, application/json;q=0.9, */*;q=0.8")]
    [InlineData("application/problem+json;q=0")]
    [InlineData("application/problem+json;q=0.5, text/plain")]
    [InlineData("text/*", "application/problem+json;q=0.5")]
    [InlineData("text/plain, */*;q=0.1, application/problem+json;q=0.5")]
    public async Task Other_clients_get_text(params string[] accepted) => Assert.Equal("text/plain", await TypeOfErrorAsync(accepted));

    [Theory]
    [InlineData("GET", "/v1/nothing", 404, "unknown-path", "refused", false)]
    [InlineData("DELETE", "/v1/cluster", 405, "method-not-allowed", "refused", false)]
    [InlineData("GET", "/v1/tenants/nobody", 404, "unknown-tenant", "refused", false)]
    [InlineData("GET", $"{Tenant}/keys/a", 404, "unknown-key", "refused", false)]
    [InlineData("GET", $"{Tenant}/keys?limit=0", 400, "invalid-request", "refused", false)]
    [InlineData("POST", $"{Tenant}/txn", 400, "invalid-request", "refused", false, "{\"sucess\":[]}")]
    [InlineData("POST", $"{Tenant}/txn", 409, "wrong-value", "refused", false,
        "{\"success\":[{\"put\":\"a\",\"value\":\"\"},{\"increment\":\"a\"}]}")]
    [InlineData("DELETE", $"{Tenant}/locks/a?owner=me", 403, "not-holder", "refused", false)]
    [InlineData("GET", $"{Tenant}/locks/a", 404, "lock-free", "refused", false)]
    [InlineData("DELETE", $"{Tenant}/guards?prefix=a", 404, "unknown-guard", "refused", false)]
    [InlineData("DELETE", $"{Tenant}/leases/a?token=1", 410, "lock-lost", "refused", false)]
    [InlineData("PUT", Tenant, 409, "already-exists", "refused", false)]
    [InlineData("POST", "/v1/groups/1/skip?index=1", 409, "change-not-possible", "refused", false)]
    [InlineData("GET", "/readyz", 500, "internal-error", "unknown", false)]
    public async Task A_problem_tells_programs_what_happened(string method, string path, int status, string code, string outcome, bool canRetry,
        string? body = null)
    {
        await using var node = await HttpNode.StartAsync(view => view with { Readiness = () => throw new InvalidOperationException("A defect.") });
        using var request = new HttpRequestMessage(new HttpMethod(method), new Uri(node.Address, path));
        request.Content = body is null ? null : new StringContent(body);
        using var text = await Client.SendAsync(request);
        var problem = await ReadAsync(node, method, path, body);
        Assert.Equal("about:blank", problem.GetProperty("type").GetString());
        Assert.Equal((status, code, outcome, canRetry), Read(problem));
        Assert.Equal(status, (int)text.StatusCode);
        // Kestrel's answer to a defect has no body.
        if (status != 500)
            Assert.Equal(await text.Content.ReadAsStringAsync(), problem.GetProperty("detail").GetString() + "\n");
    }

    [Theory]
    [InlineData(OperationStatus.Unavailable, 503, "unavailable", "refused", true)]
    [InlineData(OperationStatus.OutcomeUnknown, 504, "outcome-unknown", "unknown", false)]
    public async Task A_problem_distinguishes_unknown_from_refused_writes(OperationStatus fault, int status, string code, string outcome,
        bool canRetry)
    {
        await using var node = await HttpNode.StartAsync();
        node.Executor.Fault = operation => operation.Kind == OperationKind.Write ? (fault, "a test stops it") : null;
        var problem = await ReadAsync(node, "PUT", "/v1/tenants/default/keys/a", "1");
        Assert.Equal((status, code, outcome, canRetry), Read(problem));
        Assert.Equal(outcome == "unknown", problem.TryGetProperty("request", out _));
    }

    /// <summary>A write informs the tenant's group, and a read describes the tenant for the response.</summary>
    [Theory]
    [InlineData("PUT", "/v1/tenants/new", OperationKind.Write)]
    [InlineData("PUT", "/v1/tenants/new", OperationKind.Read)]
    [InlineData("PATCH", Tenant, OperationKind.Read)]
    public async Task A_failure_after_the_change_of_a_tenant_is_no_refusal(string method, string path, OperationKind failing)
    {
        await using var node = await HttpNode.StartAsync();
        node.Executor.Fault = operation =>
            operation.Kind == failing && operation.Route != PartitionRoute.Catalogue ? (OperationStatus.Unavailable, "a test stops it") : null;
        Assert.Equal((503, "unavailable", "unknown", true), Read(await ReadAsync(node, method, path, "{\"weight\":7}")));
    }

    /// <summary>The command line prints only the text, and clients that ask for no problem get nothing else.</summary>
    [Fact]
    public async Task The_text_of_a_failure_after_the_drop_of_a_tenant_names_the_earlier_steps()
    {
        await using var node = await HttpNode.StartAsync();
        node.Executor.Fault = FailWritesOfGroups;
        using var answer = await Client.DeleteAsync(new Uri(node.Address, Tenant));
        Assert.StartsWith("Earlier steps may stay in effect. The last one failed: Group ", await answer.Content.ReadAsStringAsync());
    }

    [Fact]
    public async Task A_failure_after_a_token_is_stored_does_not_invite_a_repetition()
    {
        await using var node = await HttpNode.StartAsync();
        node.Executor.Fault = FailWritesOfGroups;
        Assert.Equal((504, "outcome-unknown", "unknown", false), Read(await ReadAsync(node, "POST", $"{Tenant}/tokens")));
        Assert.Equal("orders", Assert.Single(await node.Tenants.Parts.Tokens.ListTokensAsync(default)).Tenant);
    }

    [Fact]
    public async Task A_held_lock_is_in_the_problem()
    {
        await using var node = await HttpNode.StartAsync();
        Assert.True((await node.Tenants.Open("orders").AcquireLockAsync("a", "me")).IsHeld);
        foreach (var (method, code) in new[] { ("POST", "lock-held"), ("PUT", "lock-lost") })
        {
            using var request = new HttpRequestMessage(new(method), new Uri(node.Address, $"{Tenant}/locks/a"));
            request.Content = new StringContent(Other);
            using var text = await Client.SendAsync(request);
            var problem = await ReadAsync(node, method, $"{Tenant}/locks/a", Other);
            Assert.Equal(code, problem.GetProperty("code").GetString());
            Assert.Equal("me", problem.GetProperty("lock").GetProperty("holder").GetString());
            Assert.Equal("application/json; charset=utf-8", text.Content.Headers.ContentType?.ToString());
            Assert.Equal(await text.Content.ReadAsStringAsync(), problem.GetProperty("lock").GetRawText());
        }
    }

    [Fact]
    public async Task Guards_refuse_with_problems()
    {
        var directory = Directory.CreateTempSubdirectory("raftkv-test-");
        await using (var open = await HttpNode.StartAsync())
        await using (var guarded = await HttpNode.StartAsync(
            view => view with { Administrators = new AdministratorToken(directory.FullName, NullLogger.Instance) }))
        {
            Assert.Equal("token-required", (await ReadAsync(guarded, "GET", "/v1/cluster")).GetProperty("code").GetString());
            Assert.Equal("token-required", (await ReadAsync(guarded, "GET", $"{Tenant}/keys/a")).GetProperty("code").GetString());
            Assert.Equal("page-refused", (await ReadAsync(open, "PUT", $"{Tenant}/keys/a", "1", ("Origin", "https://page.example.com")))
                .GetProperty("code").GetString());
        }

        directory.Delete(recursive: true);
    }

    [Fact]
    public async Task A_long_body_is_refused_with_a_problem()
    {
        await using var node = await HttpNode.StartAsync();
        var problem = await ReadAsync(node, "PUT", $"{Tenant}/guards", new string(' ', ApiResponse.MaxBody + 1));
        Assert.Equal((413, "too-long"), (problem.GetProperty("status").GetInt32(), problem.GetProperty("code").GetString()));
    }

    [Fact]
    public void The_page_on_HTTP_has_every_code_with_its_status()
    {
        var rows = SourceTree.Read("docs/guide/http.md").Split('\n').Where(l => l.StartsWith("| ", StringComparison.Ordinal)).ToList();
        Assert.All(Enum.GetValues<ProblemCode>().Select(c => new Problem(c, "")), problem => Assert.Contains(rows, row =>
            row.Split('|')[1].Contains($"{problem.Status}", StringComparison.Ordinal)
            && row.Contains($"`{JsonNamingPolicy.KebabCaseLower.ConvertName($"{problem.Code}")}`", StringComparison.Ordinal)));
    }

    private static (OperationStatus, string)? FailWritesOfGroups(Operation operation) =>
        operation.Kind == OperationKind.Write && operation.Route != PartitionRoute.Catalogue
            ? (OperationStatus.Unavailable, "a test stops it") : null;

    private static (int Status, string? Code, string? Outcome, bool CanRetry) Read(JsonElement problem) =>
        (problem.GetProperty("status").GetInt32(), problem.GetProperty("code").GetString(), problem.GetProperty("outcome").GetString(),
            problem.GetProperty("canRetry").GetBoolean());

    private static async Task<string?> TypeOfErrorAsync(string[] accepted)
    {
        await using var node = await HttpNode.StartAsync();
        using var answer = await node.SendAsync("GET", "/v1/nothing", [.. accepted.Select(a => ("Accept", a))]);
        Assert.Equal(HttpStatusCode.NotFound, answer.StatusCode);
        return answer.Content.Headers.ContentType?.MediaType;
    }

    private static async Task<JsonElement> ReadAsync(HttpNode node, string method, string path, string? body = null,
        params (string Name, string Value)[] headers)
    {
        using var request = new HttpRequestMessage(new HttpMethod(method), new Uri(node.Address, path));
        request.Content = body is null ? null : new StringContent(body);
        foreach (var (name, value) in headers.Append(("Accept", Problem.ContentType)))
            Assert.True(request.Headers.TryAddWithoutValidation(name, value));
        using var answer = await Client.SendAsync(request);
        Assert.Equal(Problem.ContentType, answer.Content.Headers.ContentType?.ToString());
        var problem = JsonElement.Parse(await answer.Content.ReadAsByteArrayAsync());
        Assert.Equal((int)answer.StatusCode, problem.GetProperty("status").GetInt32());
        return problem;
    }
}
