using System.Net;
using System.Text;
using System.Text.Json;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.OpenApi;
using RaftKv.AspNetCore.Http;
using RaftKv.Redis.Audit;
using RaftKv.Redis.Connections;
using RaftKv.Redis.Execution;
using RaftKv.Server.Listeners;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Architecture;
using RaftKv.Tests.Unit.Hosting;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>Compares the OpenAPI document of a whole node with its routes and answers.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class OpenApiDocumentTests : IAsyncLifetime
{
    private static readonly HttpClient Client = new();

    private TestCluster _cluster = null!;
    private WebApplication _app = null!;
    private JsonElement _document;

    public async Task InitializeAsync()
    {
        var cluster = new TestCluster(1);
        _cluster = cluster;
        var node = await cluster.StartAsync(0);
        await node.FirstReady;
        await TestHashes.PutAsync(node.Executor, node.Tenants.Open("default"), "cart", ("tea", "2"), ("\xFF", "\xFF"));
        await node.Tenants.Open("default").Queue("mail").DeadLetters.EnqueueAsync("hello");
        var server = new RespServer(new ServerContext(node.Executor, node.DefaultKeys, node.Describe, NullLogger.Instance)
        {
            Administration = new AdministrationLog(NullLogger.Instance, TimeProvider.System) { Trail = node.Audit },
        });
        var view = new NodeView(node.Describe, node.DescribeReadiness, node.SkipEntryAsync, node.Tenants, node.Members, node.Groups,
            Transactions: node.Transactions)
        {
            Metrics = node.Metrics,
            Failovers = node.Failovers,
            Restore = node.RestoreAsync,
            Encryption = node.Encryption,
            Backups = node.Parts.Backups.OpenAsync,
        };
        _app = ServerHost.Build(server, view, null, new IPEndPoint(IPAddress.Loopback, 0));
        await _app.StartAsync();
        _document = JsonElement.Parse(await Client.GetByteArrayAsync(new Uri($"{_app.Urls.First()}/v1/openapi.json")));
    }

    public async Task DisposeAsync()
    {
        await _app.DisposeAsync();
        await _cluster.DisposeAsync();
    }

    [Fact]
    public void The_document_is_valid()
    {
        var read = Microsoft.OpenApi.OpenApiDocument.Parse(_document.GetRawText(), "json");
        Assert.Equal(OpenApiSpecVersion.OpenApi3_1, read.Diagnostic!.SpecificationVersion);
        Assert.Empty(read.Diagnostic.Errors.Concat(read.Diagnostic.Warnings).Select(e => $"{e.Pointer}: {e.Message}"));
        var names = Operations().Select(o => o.Operation.GetProperty("operationId").GetString()).ToList();
        Assert.Equal(names.Distinct(), names);
    }

    [Fact]
    public void The_document_has_every_route() =>
        Assert.Equal(ManualRules.Routes.Order(StringComparer.Ordinal),
            Operations().Select(o => ManualRules.RouteOf(o.Method, o.Path)).Order(StringComparer.Ordinal));

    [Fact]
    public async Task A_dry_run_does_not_set_the_leader_of_a_group()
    {
        var group = _app.Urls.First() + "/v1/groups/1";
        using var body = new StringContent("""{"leader":"n1"}""");
        using var answer = await Client.PatchAsync(new Uri(group + "?dryRun=true"), body);
        answer.EnsureSuccessStatusCode();
        Assert.DoesNotContain("preferredLeader", await Client.GetStringAsync(new Uri(group)), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Answers_have_the_described_status_and_JSON()
    {
        var tested = new HashSet<string>();
        foreach (var (method, route, path, body) in new (string, string, string, string?)[]
        {
            ("GET", "/readyz", "/readyz", null),
            ("GET", "/servingz", "/servingz", null),
            ("GET", "/v1/cluster", "/v1/cluster", null),
            ("GET", "/v1/nodes", "/v1/nodes", null),
            ("POST", "/v1/cluster/upgrade", "/v1/cluster/upgrade", null),
            ("PUT", "/v1/tenants/{name}", "/v1/tenants/orders", """{"partitions":2}"""),
            ("PATCH", "/v1/tenants/{name}", "/v1/tenants/orders", """{"maxKeys":100}"""),
            ("GET", "/v1/tenants/{name}", "/v1/tenants/orders", null),
            ("GET", "/v1/tenants", "/v1/tenants", null),
            ("POST", "/v1/tenants/{name}/tokens", "/v1/tenants/orders/tokens", null),
            ("GET", "/v1/tenants/{name}/partitions", "/v1/tenants/orders/partitions", null),
            ("POST", "/v1/tenants/{name}/partitions/{partition}/move", "/v1/tenants/orders/partitions/0/move?dryRun=true&group=1", null),
            ("POST", "/v1/tenants/{name}/partitions/{partition}/move", "/v1/tenants/orders/partitions/0/move?dryRun=true&group=2", null),
            ("PUT", "/v1/tenants/{name}/keys/{key}", "/v1/tenants/orders/keys/a?ttlMs=60000", "1"),
            ("GET", "/v1/tenants/{name}/keys", "/v1/tenants/orders/keys", null),
            ("GET", "/v1/tenants/{name}/keys", "/v1/tenants/orders/keys?values=true", null),
            ("GET", "/v1/tenants/{name}/count", "/v1/tenants/orders/count", null),
            ("POST", "/v1/tenants/{name}/get", "/v1/tenants/orders/get", """{"keys":["a","b"]}"""),
            ("POST", "/v1/tenants/{name}/import", "/v1/tenants/orders/import", """{"key":"z","value":"1"}"""),
            ("POST", "/v1/tenants/{name}/import", "/v1/tenants/orders/import?addIndexes=false", """
                {"kind":"index","key":"p/","name":"a","fields":[{"path":["a"],"kind":0,"anyCase":false,"omitted":null}]}
                """),
            ("DELETE", "/v1/tenants/{name}/range", "/v1/tenants/orders/range?prefix=z", null),
            ("GET", "/v1/tenants/{name}/elements/{key}", "/v1/tenants/default/elements/cart", null),
            ("GET", "/v1/tenants/{name}/prefixes", "/v1/tenants/orders/prefixes?separators=a", null),
            ("GET", "/v1/tenants/{name}/indexes", "/v1/tenants/orders/indexes", null),
            ("GET", "/v1/tenants/{name}/subscriptions", "/v1/tenants/orders/subscriptions", null),
            ("GET", "/v1/tenants/{name}/lookup", "/v1/tenants/orders/lookup?prefix=a&index=b", null),
            ("GET", "/v1/live/tenants", "/v1/live/tenants", null),
            ("GET", "/v1/live/queues", "/v1/live/queues", null),
            ("GET", "/v1/tenants/{name}/queues", "/v1/tenants/default/queues", null),
            ("GET", "/v1/tenants/{name}/queues/{queue}", "/v1/tenants/default/queues/mail?dead=true", null),
            ("POST", "/v1/tenants/{name}/queues/{queue}/retry", "/v1/tenants/default/queues/mail/retry", null),
            ("POST", "/v1/dead-letters/retry", "/v1/dead-letters/retry?queue=mail", null),
            ("POST", "/v1/tenants/{name}/locks/{lock}", "/v1/tenants/orders/locks/a", """{"owner":"me"}"""),
            ("POST", "/v1/tenants/{name}/locks/{lock}", "/v1/tenants/orders/locks/a", """{"owner":"you"}"""),
            ("PUT", "/v1/tenants/{name}/locks/{lock}", "/v1/tenants/orders/locks/a", """{"owner":"me"}"""),
            ("GET", "/v1/tenants/{name}/locks/{lock}", "/v1/tenants/orders/locks/a", null),
            ("GET", "/v1/tenants/{name}/locks", "/v1/tenants/orders/locks", null),
            ("PUT", "/v1/tenants/{name}/guards", "/v1/tenants/orders/guards", """{"prefix":"x","lock":"a"}"""),
            ("GET", "/v1/tenants/{name}/guards", "/v1/tenants/orders/guards", null),
            ("POST", "/v1/tenants/{name}/leases/{lease}", "/v1/tenants/orders/leases/b", "{}"),
            ("POST", "/v1/tenants/{name}/txn", "/v1/tenants/orders/txn",
                """{"success":[{"get":"a"},{"put":"b","value":"1","ttlMs":60000},{"increment":"b"},{"delete":"b"}]}"""),
            ("POST", "/v1/tenants/{name}/txn", "/v1/tenants/orders/txn", """{"conditions":[{"key":"a","exists":false}],"failure":[{"get":"a"}]}"""),
            ("GET", "/v1/groups", "/v1/groups", null),
            ("PATCH", "/v1/groups", "/v1/groups", """{"replicationFactor":1}"""),
            ("GET", "/v1/groups/{id}", "/v1/groups/1", null),
            ("PATCH", "/v1/groups/{id}", "/v1/groups/1", """{"leader":""}"""),
            ("PATCH", "/v1/groups/{id}", "/v1/groups/1?dryRun=true", """{"weight":9}"""),
            ("POST", "/v1/groups", "/v1/groups?dryRun=true", null),
            ("POST", "/v1/groups", "/v1/groups", null),
            ("DELETE", "/v1/groups/{id}", "/v1/groups/2?dryRun=true", null),
            ("GET", "/v1/moves", "/v1/moves", null),
            ("GET", "/v1/failovers", "/v1/failovers", null),
            ("GET", "/v1/encryption", "/v1/encryption", null),
            ("POST", "/v1/encryption/rotate", "/v1/encryption/rotate", null),
            ("GET", "/v1/availability", "/v1/availability", null),
            ("GET", "/v1/transactions", "/v1/transactions", null),
            ("POST", "/v1/restores", "/v1/restores?id=a", "no backup"),
            ("GET", "/v1/tenant-origins", "/v1/tenant-origins", null),
            ("GET", "/v1/restores/{id}", "/v1/restores/a", null),
            ("GET", "/v1/transactions/{id}", "/v1/transactions/1-1-1", null),
            ("GET", "/v1/tenants/{name}/transactions/{receipt}", "/v1/tenants/orders/transactions/1-1-1", null),
            ("GET", "/v1/access", "/v1/access", null),
            ("POST", "/v1/tokens", "/v1/tokens", """{"name":"web","role":"read-only","tenant":"orders","ttlMs":60000}"""),
            ("GET", "/v1/tokens", "/v1/tokens", null),
            ("GET", "/v1/audit", "/v1/audit?since=1h", null),
            ("PUT", "/v1/nodes/{name}/drain", "/v1/nodes/n9/drain", null),
            ("DELETE", "/v1/nodes/{name}/drain", "/v1/nodes/n1/drain", null),
        })
        {
            using var request = new HttpRequestMessage(new HttpMethod(method), new Uri(_app.Urls.First() + path));
            request.Headers.Accept.ParseAdd("application/json, application/problem+json");
            request.Content = body is null ? null : new ByteArrayContent(Encoding.UTF8.GetBytes(body));
            using var answer = await Client.SendAsync(request);
            var text = await answer.Content.ReadAsStringAsync();
            var place = $"{method} {path} {(int)answer.StatusCode}";
            var responses = _document.GetProperty("paths").GetProperty(route).GetProperty(method.ToLowerInvariant()).GetProperty("responses");
            var response = responses.TryGetProperty($"{(int)answer.StatusCode}", out var described) ? described
                : Resolve(responses.GetProperty("default"));
            tested.Add($"{method} {route}");
            if (text.Length == 0)
                Assert.False(response.TryGetProperty("content", out _), place);
            else
                Assert.Null(MismatchOf(JsonElement.Parse(text),
                    response.GetProperty("content").GetProperty(answer.Content.Headers.ContentType!.MediaType!).GetProperty("schema"), place));
        }

        Assert.Empty(Operations().Where(o => o.Operation.GetProperty("responses").EnumerateObject().Any(r =>
            r.Value.TryGetProperty("content", out var content) && content.TryGetProperty("application/json", out _)))
            .Select(o => $"{o.Method} {o.Path}").Except(tested).Except(["GET /v1/openapi.json"]));
    }

    private IEnumerable<(string Method, string Path, JsonElement Operation)> Operations() =>
        _document.GetProperty("paths").EnumerateObject()
            .SelectMany(p => p.Value.EnumerateObject().Select(o => (o.Name.ToUpperInvariant(), p.Name, o.Value)));

    /// <summary>Returns the place at which a value does not have the described type; null if there is none.</summary>
    private string? MismatchOf(JsonElement value, JsonElement schema, string place)
    {
        schema = Resolve(schema);
        if (schema.TryGetProperty("oneOf", out var choices))
            return choices.EnumerateArray().Any(c => MismatchOf(value, c, place) is null) ? null : place;
        if (schema.TryGetProperty("enum", out var names))
            return names.EnumerateArray().Any(n => JsonElement.DeepEquals(n, value)) ? null : place;
        var type = value.ValueKind switch
        {
            JsonValueKind.True or JsonValueKind.False => "boolean",
            JsonValueKind.Number => value.TryGetInt64(out _) || value.TryGetUInt64(out _) ? "integer" : "number",
            var kind => kind.ToString().ToLowerInvariant(),
        };
        var types = schema.GetProperty("type");
        var allowed = types.ValueKind == JsonValueKind.Array ? types.EnumerateArray().Select(t => t.GetString()) : [types.GetString()];
        if (!allowed.Any(t => t == type || (t == "number" && type == "integer")))
            return place;
        if (type == "array")
            return value.EnumerateArray().Select((item, i) => MismatchOf(item, schema.GetProperty("items"), $"{place}[{i}]"))
                .FirstOrDefault(m => m is not null);
        if (type != "object")
            return null;
        // A dictionary has one schema for all its values.
        if (!schema.TryGetProperty("properties", out _))
            return value.EnumerateObject().Select(p => MismatchOf(p.Value, schema.GetProperty("additionalProperties"), $"{place}.{p.Name}"))
                .FirstOrDefault(m => m is not null);
        var missing = schema.TryGetProperty("required", out var required)
            ? required.EnumerateArray().Select(r => r.GetString()!).FirstOrDefault(r => !value.TryGetProperty(r, out _)) : null;
        return missing is not null ? $"{place}.{missing}" : value.EnumerateObject().Select(p =>
            schema.GetProperty("properties").TryGetProperty(p.Name, out var property) ? MismatchOf(p.Value, property, $"{place}.{p.Name}")
            : $"{place}.{p.Name}").FirstOrDefault(m => m is not null);
    }

    private JsonElement Resolve(JsonElement schema) => schema.TryGetProperty("$ref", out var reference)
        ? reference.GetString()!.Split('/').Skip(1).Aggregate(_document, (at, name) => at.GetProperty(name)) : schema;
}
