using System.Net;
using System.Text;
using System.Text.Json;
using RaftKv.AspNetCore.Http;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.Budgets;
using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>Keys over HTTP.</summary>
public sealed class KeyApiTests : IAsyncLifetime
{
    private const string Keys = "/v1/tenants/orders/keys";
    private const string MustBeTag = "it must be the ETag of an earlier response, such as \"17\", or *.";

    private static readonly HttpClient Client = new();

    private HttpNode _node = null!;

    public async Task InitializeAsync() => _node = await HttpNode.StartAsync(partitions: 3);

    public async Task DisposeAsync() => await _node.DisposeAsync();

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public async Task A_stalled_body_loses_the_memory_that_another_tenant_waits_for()
    {
        var account = _node.Tenants.Memory.Input;
        using var all = account.Begin("third");
        Assert.True(all.TryGrow(account.Limit));
        using var stalled = await _node.ConnectAsync(
            $"PUT {Keys}/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000000\r\n\r\n{new string('v', 100_000)}");
        await Wait.UntilAsync(() => account.ExemptTenant == "orders");
        using var other = account.Begin("other");
        Assert.False(other.GrowOrWait(2 * account.Limit, static () => { }));
        await Wait.UntilAsync(() => other.Bytes > 0);
    }

    [Fact]
    public async Task A_value_is_the_body()
    {
        var value = new byte[] { 0, 1, 0xFF, (byte)'\r', (byte)'\n' };
        var written = await SendAsync("PUT", $"{Keys}/a", value);
        Assert.Equal((HttpStatusCode.NoContent, ""), (written.Status, written.Text));
        var read = await SendAsync("GET", $"{Keys}/a");
        Assert.Equal(HttpStatusCode.OK, read.Status);
        Assert.Equal(value, read.Body);
        Assert.Equal(written.Revision, read.Revision);
        Assert.Equal("application/octet-stream", read.Type);

        Assert.Equal(HttpStatusCode.NoContent, (await SendAsync("PUT", $"{Keys}/a")).Status);
        Assert.Empty((await SendAsync("GET", $"{Keys}/a")).Body);
        Assert.Equal(HttpStatusCode.NoContent, (await SendAsync("DELETE", $"{Keys}/a")).Status);
        Assert.Equal((HttpStatusCode.NotFound, "The key does not exist.\n"), Outcome(await SendAsync("GET", $"{Keys}/a")));
        Assert.Equal(HttpStatusCode.NotFound, (await SendAsync("DELETE", $"{Keys}/a")).Status);
    }

    [Fact]
    public async Task A_defect_ends_the_request_and_the_next_one_is_served()
    {
        _node.Executor.HasLease = false;
        // The router reports a defect below it as a shard does.
        _node.Executor.Fault = _ => throw new InvariantViolationException("planted by the test");
        Assert.Equal(HttpStatusCode.ServiceUnavailable, (await SendAsync("GET", $"{Keys}/a")).Status);
        _node.Executor.Fault = _ => (OperationStatus.Completed, "");
        Assert.Equal(HttpStatusCode.ServiceUnavailable, (await SendAsync("GET", $"{Keys}/a")).Status);
        // An empty result makes the request's own code throw.
        _node.Executor.Fault = operation => operation.HasRouter ? (OperationStatus.Completed, "") : null;
        Assert.Equal(HttpStatusCode.InternalServerError, (await SendAsync("GET", $"{Keys}/a")).Status);
        _node.Executor.Fault = null;
        Assert.Equal(HttpStatusCode.NotFound, (await SendAsync("GET", $"{Keys}/a")).Status);
    }

    /// <summary>Otherwise many clients that read long values at once use up the memory of the node.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_request_that_waits_for_memory_does_not_hold_its_value(bool hasLease)
    {
        using var executor = new MemoryExecutor { HasLease = hasLease };
        var tenant = new Tenant(executor, new FixedRoute(PartitionRoute.Default), new(), TimeSpan.FromSeconds(30));
        await tenant.PutAsync("long", new string('v', 1 << 20));
        await tenant.PutAsync("short", "v");
        var memory = new MemoryAccount(static () => 3 << 20) { WaitTimeout = TimeSpan.Zero };
        using var first = memory.Begin("orders");
        using var second = memory.Begin("orders");
        Assert.Equal(1 << 20, (await KeyApi.ReadAsync(tenant, "long"u8.ToArray(), first, default))?.Value.Length);
        var reads = executor.Applied;
        await Assert.ThrowsAsync<UnavailableException>(() => KeyApi.ReadAsync(tenant, "long"u8.ToArray(), second, default));
        Assert.Equal(reads, executor.Applied);
        Assert.Equal("v", (await KeyApi.ReadAsync(tenant, "short"u8.ToArray(), second, default))?.Text);
        first.Dispose();
        Assert.Equal(1 << 20, (await KeyApi.ReadAsync(tenant, "long"u8.ToArray(), second, default))?.Value.Length);
    }

    [Fact]
    public async Task A_GET_asks_for_memory_before_its_value_is_read()
    {
        await SendAsync("PUT", $"{Keys}/a", new byte[1]);
        var asksFirst = false;
        _node.Executor.HasLease = false;
        // The read of the value is the last operation of the request.
        _node.Executor.Fault = operation =>
        {
            asksFirst = operation.NeedsResultLength;
            return null;
        };
        Assert.Equal(HttpStatusCode.OK, (await SendAsync("GET", $"{Keys}/a")).Status);
        Assert.True(asksFirst);
    }

    [Fact]
    public async Task A_long_value_is_stored_and_a_longer_one_refused()
    {
        var value = new byte[300_000];
        new Random(1).NextBytes(value);
        Assert.Equal(HttpStatusCode.NoContent, (await SendAsync("PUT", $"{Keys}/a", value)).Status);
        Assert.Equal(value, (await SendAsync("GET", $"{Keys}/a")).Body);
        var longer = await SendAsync("PUT", $"{Keys}/a", new byte[(16 << 20) + 1], ("Expect", "100-continue"));
        Assert.Equal(HttpStatusCode.RequestEntityTooLarge, longer.Status);
        Assert.Equal(value, (await SendAsync("GET", $"{Keys}/a")).Body);
    }

    [Fact]
    public async Task The_longest_keys_fit_into_a_request()
    {
        var first = string.Concat(Enumerable.Repeat("%01", 64 << 10));
        var second = string.Concat(Enumerable.Repeat("%02", 64 << 10));
        Assert.Equal(HttpStatusCode.NoContent, (await SendAsync("PUT", $"{Keys}/{first}", [1])).Status);
        Assert.Equal(HttpStatusCode.NoContent, (await SendAsync("PUT", $"{Keys}/{second}", [2])).Status);
        Assert.Equal([2], (await SendAsync("GET", $"{Keys}/{second}")).Body);
        var page = await SendAsync("GET", $"{Keys}?after={first}");
        Assert.Equal(HttpStatusCode.OK, page.Status);
        Assert.Contains("\\u0002", page.Text, StringComparison.Ordinal);
        Assert.DoesNotContain("\\u0001", page.Text, StringComparison.Ordinal);
    }

    /// <summary>The web server counts the framing of chunks as part of the body.</summary>
    [Fact]
    public async Task The_limit_of_a_value_is_the_same_for_a_body_in_chunks()
    {
        const int limit = 16 << 20;
        var chunked = ("Transfer-Encoding", "chunked");
        Assert.Equal(HttpStatusCode.NoContent, (await SendAsync("PUT", $"{Keys}/a", new byte[limit], chunked)).Status);
        Assert.Equal((HttpStatusCode.RequestEntityTooLarge, $"The body of the request exceeds the limit of {limit} bytes.\n"),
            Outcome(await SendAsync("PUT", $"{Keys}/a", new byte[limit + 1], chunked)));
        Assert.Equal(limit, (await SendAsync("GET", $"{Keys}/a")).Body.Length);
    }

    /// <summary>Routing decodes the path, and then an escaped slash or byte could mean several keys.</summary>
    [Theory]
    [InlineData("a/b", "a/b")]
    [InlineData("a%2Fb", "a/b")]
    [InlineData("a%252Fb", "a%2Fb")]
    [InlineData("..%2Fa%2F..", "../a/..")]
    [InlineData("a/..b/...", "a/..b/...")]
    [InlineData("a//b/", "a//b/")]
    [InlineData("keys/x", "keys/x")]
    [InlineData("%C3%A4+%20", "ä+ ")]
    [InlineData("100%", "100%")]
    public async Task A_path_names_one_key(string path, string key)
    {
        using var client = await _node.ConnectAsync($"PUT {Keys}/{path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\n1");
        var answer = new byte[1 << 10];
        var length = await client.ReceiveAsync(answer);
        Assert.StartsWith("HTTP/1.1 204 ", Encoding.ASCII.GetString(answer, 0, length), StringComparison.Ordinal);
        Assert.Equal("1", (await _node.Tenants.Open("orders").GetAsync(key))?.Text);
    }

    /// <summary>Routing resolves these segments: the request would drop another tenant, or write a key of it.</summary>
    [Theory]
    [InlineData("DELETE", "../../carts", "..")]
    [InlineData("DELETE", "%2E%2e/../carts", "..")]
    [InlineData("PUT", "../../carts/keys/a", "..")]
    [InlineData("PUT", "a/./b", ".")]
    public async Task A_path_with_a_dot_segment_is_refused(string method, string path, string segment)
    {
        await _node.Tenants.CreateAsync("carts");
        using var client = await _node.ConnectAsync($"{method} {Keys}/{path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n");
        var answer = new byte[1 << 10];
        var length = await client.ReceiveAsync(answer);
        var text = Encoding.ASCII.GetString(answer, 0, length);
        Assert.StartsWith("HTTP/1.1 400 ", text, StringComparison.Ordinal);
        Assert.EndsWith($"The path has the segment '{segment}'; in a name or a key, write each slash as %2F.\n", text, StringComparison.Ordinal);
        Assert.False(await _node.Tenants.Open("carts").ScanAsync("").AnyAsync());
        Assert.Empty((await ListAsync("")).Keys);
    }

    [Fact]
    public async Task A_key_can_be_bytes()
    {
        await SendAsync("PUT", $"{Keys}/%FF%01", "1"u8.ToArray());
        Assert.Equal("1", (await _node.Tenants.Open("orders").GetAsync(new byte[] { 0xFF, 1 }))?.Text);
        Assert.Equal("/wE=", (await ListAsync("?prefix=%FF")).Keys.Single());
        Assert.Empty((await ListAsync("?prefix=%FF&after=%FF%01")).Keys);
    }

    [Fact]
    public async Task A_write_can_require_a_revision()
    {
        var first = (await SendAsync("PUT", $"{Keys}/a", "1"u8.ToArray(), ("If-None-Match", "*"))).Revision;
        Assert.Equal((HttpStatusCode.PreconditionFailed, "The key exists; nothing was changed.\n"),
            Outcome(await SendAsync("PUT", $"{Keys}/a", "2"u8.ToArray(), ("If-None-Match", "*"))));
        var second = (await SendAsync("PUT", $"{Keys}/a", "2"u8.ToArray(), ("If-Match", first))).Revision;
        Assert.NotEqual(first, second);
        var lost = $"The key has revision {second.Trim('"')}, not {first.Trim('"')}; nothing was changed.\n";
        Assert.Equal((HttpStatusCode.PreconditionFailed, lost), Outcome(await SendAsync("PUT", $"{Keys}/a", "3"u8.ToArray(), ("If-Match", first))));
        Assert.Equal((HttpStatusCode.PreconditionFailed, lost), Outcome(await SendAsync("DELETE", $"{Keys}/a", null, ("If-Match", first))));
        Assert.Equal("2", (await SendAsync("GET", $"{Keys}/a")).Text);

        Assert.Equal(HttpStatusCode.NoContent, (await SendAsync("DELETE", $"{Keys}/a", null, ("If-Match", second.Trim('"')))).Status);
        foreach (var condition in new[] { "*", second })
        {
            foreach (var method in new[] { "PUT", "DELETE" })
                Assert.Equal((HttpStatusCode.PreconditionFailed, "The key does not exist; nothing was changed.\n"),
                    Outcome(await SendAsync(method, $"{Keys}/a", null, ("If-Match", condition))));
        }
    }

    /// <summary>N stands for the revision of the key. A proxy that compresses makes the tag weak (nginx) or adds the coding (Apache).</summary>
    [Theory]
    [InlineData("W/\"N\"", null, true)]
    [InlineData("\"N-gzip\"", null, true)]
    [InlineData("W/\"99999\"", null, false)]
    [InlineData("\"99999\", \"a,b\",, \"N\"", null, true)]
    [InlineData("\"99999\", \"99998\"", null, false)]
    [InlineData("\"abc\"", null, false)]
    [InlineData("\"N-other\"", null, false)]
    [InlineData("\"0\"", null, false)]
    [InlineData(null, "\"99999\", \"abc\"", true)]
    [InlineData(null, "\"99999\", W/\"N\"", false)]
    [InlineData(null, "*", false)]
    [InlineData("*", "\"99999\"", true)]
    [InlineData("*", "\"N\"", false)]
    [InlineData("\"N\"", "*", false)]
    public async Task Conditions_are_lists_of_tags(string? match, string? noneMatch, bool holds)
    {
        foreach (var method in new[] { "GET", "PUT", "DELETE" })
        {
            var tag = (await SendAsync("PUT", $"{Keys}/a", "old"u8.ToArray())).Revision;
            var headers = new[] { ("If-Match", match), ("If-None-Match", noneMatch) }.Where(h => h.Item2 is not null)
                .Select(h => (h.Item1, h.Item2!.Replace("N", tag.Trim('"'), StringComparison.Ordinal)));
            var answer = await SendAsync(method, $"{Keys}/a", null, [.. headers]);
            var expected = method != "GET" ? holds ? HttpStatusCode.NoContent : HttpStatusCode.PreconditionFailed
                : holds ? HttpStatusCode.OK : noneMatch is null ? HttpStatusCode.PreconditionFailed : HttpStatusCode.NotModified;
            Assert.Equal((method, expected), (method, answer.Status));
            if (expected == HttpStatusCode.NotModified)
                Assert.Equal((tag, ""), (answer.Revision, answer.Text));
            Assert.Equal(holds && method != "GET", (await SendAsync("GET", $"{Keys}/a")).Revision != tag);
        }
    }

    [Theory]
    [InlineData("PUT", "If-None-Match", "\"7\"", HttpStatusCode.NoContent)]
    [InlineData("PUT", "If-Match", "\"0\", \"abc\"", HttpStatusCode.PreconditionFailed)]
    [InlineData("DELETE", "If-None-Match", "*", HttpStatusCode.NotFound)]
    [InlineData("DELETE", "If-None-Match", "\"7\"", HttpStatusCode.NotFound)]
    [InlineData("GET", "If-Match", "\"7\"", HttpStatusCode.NotFound)]
    [InlineData("GET", "If-Match", "x", HttpStatusCode.NotFound)]
    public async Task No_tag_matches_an_absent_key(string method, string header, string value, HttpStatusCode expected) =>
        Assert.Equal(expected, (await SendAsync(method, $"{Keys}/a", null, (header, value))).Status);

    [Fact]
    public async Task A_write_can_set_or_keep_an_expiry()
    {
        Assert.Null((await SendAsync("PUT", $"{Keys}/a")).ExpiresAt);
        await SendAsync("PUT", $"{Keys}/a?ttlMs=60000");
        var expiry = (await SendAsync("GET", $"{Keys}/a")).ExpiresAt;
        Assert.NotNull(expiry);
        await SendAsync("PUT", $"{Keys}/a?keepExpiry=true", "1"u8.ToArray());
        Assert.Equal(("1", expiry), ((await SendAsync("GET", $"{Keys}/a")).Text, (await SendAsync("GET", $"{Keys}/a")).ExpiresAt));
        await SendAsync("PUT", $"{Keys}/a?keepExpiry=false");
        Assert.Null((await SendAsync("GET", $"{Keys}/a")).ExpiresAt);
    }

    [Fact]
    public async Task A_list_has_the_keys_of_all_partitions_in_order()
    {
        var names = Enumerable.Range(0, 25).Select(i => $"k{i:D2}").ToList();
        foreach (var name in names.Append("j").Append("l"))
            await SendAsync("PUT", $"{Keys}/{name}");
        var (keys, hasMore) = await ListAsync("?prefix=k&limit=10");
        Assert.Equal(names[..10], keys);
        Assert.True(hasMore);
        (keys, hasMore) = await ListAsync("?prefix=k&limit=15&after=k09");
        Assert.Equal(names[10..], keys);
        Assert.False(hasMore);
        Assert.Equal(["j", .. names, "l"], (await ListAsync("")).Keys);
        Assert.Empty((await ListAsync("?prefix=k&after=l")).Keys);
        Assert.Equal(names, (await ListAsync("?prefix=k&after=a")).Keys);
    }

    [Theory]
    [InlineData("GET", "/a?ttlMs=5", "The parameter 'ttlMs' is unknown; allowed: none.")]
    [InlineData("GET", "?limit=0", "The parameter 'limit' is '0'; it must be 1 to 1000.")]
    [InlineData("GET", "?limit=1001", "The parameter 'limit' is '1001'; it must be 1 to 1000.")]
    [InlineData("GET", "?prefix=a&prefix=b", "The parameter 'prefix' occurs twice.")]
    [InlineData("PUT", "/a?ttlMs=-1", "The parameter 'ttlMs' is '-1'; it must be 1 to 922337203685476.")]
    [InlineData("PUT", "/a?ttlMs=1&keepExpiry=true", "The parameters 'ttlMs' and 'keepExpiry' exclude each other.")]
    [InlineData("PUT", "/a?keepExpiry=yes", "The parameter 'keepExpiry' is 'yes'; it must be true or false.")]
    [InlineData("PUT", "/", "The path must end with a key: /v1/tenants/NAME/keys/KEY.")]
    [InlineData("PUT", "/a", "The header 'If-Match' is 'x'; it must be the ETag of an earlier response, such as \"17\", or *.", "If-Match", "x")]
    [InlineData("PUT", "/a", "The header 'If-Match' is ''; it must be the ETag of an earlier response, such as \"17\", or *.", "If-Match", "")]
    [InlineData("PUT", "/a", $"The header 'If-None-Match' is ''; {MustBeTag}", "If-None-Match", "")]
    [InlineData("PUT", "/a", $"The header 'If-None-Match' is ','; {MustBeTag}", "If-None-Match", ",")]
    [InlineData("PUT", "/a", $"The header 'If-None-Match' is '\"7'; {MustBeTag}", "If-None-Match", "\"7")]
    [InlineData("PUT", "/a", $"The header 'If-None-Match' is '\"*\"'; {MustBeTag}", "If-None-Match", "\"*\"")]
    [InlineData("DELETE", "/a", $"The header 'If-Match' is '*, \"7\"'; {MustBeTag}", "If-Match", "*, \"7\"")]
    public async Task An_impossible_value_is_refused_by_its_name(string method, string path, string expected, string header = "Accept",
        string value = "*/*")
    {
        Assert.Equal((HttpStatusCode.BadRequest, $"{expected}\n"), Outcome(await SendAsync(method, Keys + path, null, (header, value))));
        Assert.Empty((await ListAsync("")).Keys);
    }

    [Fact]
    public async Task A_range_is_paged_in_reverse_with_its_values()
    {
        await _node.PutHashAsync("e", ("f", "v"));
        foreach (var key in "abcdf")
            await SendAsync("PUT", $"{Keys}/{key}", [key == 'c' ? (byte)0xFF : (byte)key]);
        const string Query = "?from=b&end=f&reverse=true&limit=3&values=true";
        var page = JsonSerializer.Deserialize((await SendAsync("GET", Keys + Query)).Body, ClusterJson.Default.KeyList)!;
        Assert.Equal(["e hash  ", "d string d ", "c string  255"], page.Keys.Select(k => $"{k.Key} {k.Kind} {k.Value} {k.ValueBase64?[0]}"));
        var (keys, hasMore) = await ListAsync($"{Query}&continuation={page.Continuation}");
        Assert.Equal(("b", false), (Assert.Single(keys), hasMore));
        Assert.Equal(["b", "a"], (await ListAsync("?reverse=true&after=c")).Keys);
        Assert.Equal(HttpStatusCode.BadRequest, (await SendAsync("GET", $"{Keys}?continuation=!")).Status);
    }

    [Fact]
    public async Task A_page_of_long_values_waits_for_memory_and_ends_early()
    {
        var tenant = _node.Tenants.Open("orders");
        foreach (var key in "abc")
            await tenant.PutAsync($"{key}", new string('v', 600_000));
        var account = _node.Tenants.Memory.Replies;
        using var all = account.Begin("other");
        Assert.True(all.TryGrow(account.Limit));
        using var memory = account.Begin("orders");
        var page = await RangeApi.ReadAsync(tenant, KeyRange.All, new() { Limit = 9 }, memory, default);
        Assert.Equal((2, true), (page.Items.Count, page.Continuation is not null));
        Assert.InRange(memory.Bytes, 1_800_000, long.MaxValue);
    }

    [Fact]
    public async Task A_page_that_is_exempt_from_the_memory_limit_does_not_wait_for_the_quota()
    {
        var limiters = new TenantLimiters(new StandingClock());
        await using var node = await HttpNode.StartAsync(limiters: limiters);
        var tenant = node.Tenants.Open("orders");
        foreach (var key in "abcd")
            await tenant.PutAsync($"{key}", new string('v', 600_000));
        limiters.Acquire("orders").ApplyLimits(new TenantRecord { Id = 1, InitialPartitionCount = 1, Partitions = [], MaxOperationsPerSecond = 1 });
        using var memory = new MemoryAccount(() => 100_000).Begin("orders");
        using var late = new CancellationTokenSource(TimeSpan.FromMinutes(1));
        var page = await RangeApi.ReadAsync(tenant, KeyRange.All, new() { Limit = 9 }, memory, late.Token);
        Assert.Equal((1, true), (page.Items.Count, page.Continuation is not null));
    }

    [Theory]
    [InlineData("DELETE", "range", null)]
    [InlineData("DELETE", "range?prefix=&from=", null)]
    [InlineData("DELETE", "range?prefx=a", null)]
    [InlineData("POST", "get", "{}")]
    [InlineData("POST", "get", """{"keys":[null]}""")]
    [InlineData("POST", "get", """{"keys":["!"],"base64":true}""")]
    public async Task A_deletion_without_bounds_and_a_wrong_list_of_keys_are_refused(string method, string path, string? body) => Assert.Equal(
        HttpStatusCode.BadRequest,
        (await SendAsync(method, $"/v1/tenants/orders/{path}", body is null ? null : Encoding.UTF8.GetBytes(body))).Status);

    [Fact]
    public void A_deletion_that_has_begun_is_never_reported_as_refused()
    {
        Assert.Equal(ProblemCode.NotFinished, Problem.Of(new PartialDeleteException(1, new UnavailableException("no leader"))).Code);
        var lasting = Problem.Of(new PartialDeleteException(1, new LimitExceededException("too much")));
        Assert.Equal((ProblemOutcome.Unknown, false), (lasting.Outcome, lasting.CanRetry));
    }

    [Fact]
    public void An_unknown_write_without_an_id_names_no_request() =>
        Assert.Null(Problem.Of(new OutcomeUnknownException("lost", RaftKv.Hosting.Requests.TenantChecks.LostWrite)).Request);

    private static (HttpStatusCode, string) Outcome(Answer answer) => (answer.Status, answer.Text);

    private async Task<(List<string> Keys, bool HasMore)> ListAsync(string query)
    {
        var answer = await SendAsync("GET", Keys + query);
        Assert.Equal(HttpStatusCode.OK, answer.Status);
        using var json = JsonDocument.Parse(answer.Body);
        return ([.. json.RootElement.GetProperty("keys").EnumerateArray()
            .Select(k => k.TryGetProperty("key", out var text) ? text.GetString()! : k.GetProperty("keyBase64").GetString()!)],
            json.RootElement.GetProperty("hasMore").GetBoolean());
    }

    private async Task<Answer> SendAsync(string method, string path, byte[]? body = null, params (string Name, string Value)[] headers)
    {
        using var request = new HttpRequestMessage(new HttpMethod(method), new Uri(_node.Address, path));
        request.Content = body is null ? null : new ByteArrayContent(body);
        foreach (var (name, value) in headers)
            Assert.True(request.Headers.TryAddWithoutValidation(name, value));
        using var answer = await Client.SendAsync(request);
        return new Answer(
            answer.StatusCode,
            await answer.Content.ReadAsByteArrayAsync(),
            answer.Headers.ETag?.Tag ?? "",
            answer.Headers.TryGetValues(KeyApi.ExpiryHeader, out var expiry) ? expiry.Single() : null,
            answer.Content.Headers.ContentType?.MediaType);
    }

    private sealed record Answer(HttpStatusCode Status, byte[] Body, string Revision, string? ExpiresAt, string? Type)
    {
        public string Text => Encoding.UTF8.GetString(Body);
    }
}
