using System.Net;
using System.Net.Sockets;
using System.Text;
using RaftKv.AspNetCore.Http;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>Transactions over HTTP and with <c>raftkv txn</c>, which uses HTTP.</summary>
public sealed class TransactionApiTests : IAsyncLifetime, IDisposable
{
    private readonly HttpClient _client = new();
    private HttpNode _node = null!;

    public async Task InitializeAsync() => _node = await HttpNode.StartAsync(partitions: 5);

    public Task DisposeAsync() => _node.DisposeAsync().AsTask();

    public void Dispose() => _client.Dispose();

    [Fact]
    public async Task Conditions_decide_which_operations_are_executed()
    {
        const string Sale = """{"conditions":[{"key":"stock","value":"1"},"""
            + """{"key":"sold","exists":false}],"success":[{"put":"sold","value":"yes"},{"increment":"stock","by":-1},{"get":"none"},"""
            + """{"delete":"none"}],"failure":[{"get":"sold"}]}""";
        Assert.Equal((HttpStatusCode.OK, """{"succeeded":false,"failedCondition":0,"results":[{"revision":0}]}"""), await PostAsync(Sale));
        Assert.Equal(HttpStatusCode.OK, (await PostAsync("""{"success":[{"put":"stock","value":"1","ttlMs":3600000}]}""")).Status);
        var (status, text) = await PostAsync(Sale);
        Assert.Equal(HttpStatusCode.OK, status);
        Assert.Matches("""^{"succeeded":true,"failedCondition":null,"results":\[{"revision":\d+},{"revision":\d+,"number":0},"""
            + """{"revision":0},{"revision":\d+,"deleted":false}\]}$""", text);
        (_, text) = await PostAsync(Sale);
        Assert.Matches("""^{"succeeded":false,"failedCondition":[01],"results":\[{"revision":\d+,"value":"yes"}\]}$""", text);
        (_, text) = await PostAsync("""{"success":[{"get":"stock"}]}""");
        Assert.Matches("""\[{"revision":\d+,"value":"0","expiresAt":"[^"]+"}\]""", text);
    }

    /// <summary>The estimate before the read comes from earlier requests, whose values may have been short.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(5)]
    public async Task A_transaction_that_only_reads_gets_its_values_only_with_their_memory(int partitions)
    {
        using var groups = new SeparateGroups(3);
        var tenants = new RaftKv.Hosting.Tenants.TenantDirectory(groups, () => Resp.RespFixture.Ring, new(), TimeSpan.FromSeconds(30));
        await tenants.CreateAsync("orders", new() { Partitions = partitions });
        var tenant = tenants.Open("orders");
        using var batch = tenant.CreateBatch();
        using var otherwise = tenant.CreateBatch();
        for (var i = 0; i < 8; i++)
        {
            await tenant.PutAsync($"long {i}", new string('v', 128 << 10));
            batch.Get($"long {i}");
        }

        var memory = new MemoryAccount(static () => 3 << 20) { WaitTimeout = TimeSpan.Zero };
        using var first = memory.Begin("orders");
        using var second = memory.Begin("orders");
        Assert.Equal(8, (await TransactionApi.ExecuteAsync(tenant, batch, otherwise, first, default)).Items.Count);
        await Assert.ThrowsAsync<UnavailableException>(() => TransactionApi.ExecuteAsync(tenant, batch, otherwise, second, default));
        first.Dispose();
        Assert.Equal(8, (await TransactionApi.ExecuteAsync(tenant, batch, otherwise, second, default)).Items.Count);
    }

    [Fact]
    public async Task A_transaction_has_no_effect_until_its_result_has_memory()
    {
        using var groups = new SeparateGroups(3);
        for (var group = 0u; group <= 3; group++)
        {
            groups[group].FeatureLevel = RaftKv.Engine.State.FeatureLevel.Current;
            groups[group].SupportsChains = true;
        }

        var tenants = new RaftKv.Hosting.Tenants.TenantDirectory(groups, () => Resp.RespFixture.Ring, new(), TimeSpan.FromSeconds(30));
        await tenants.CreateAsync("orders", new() { Partitions = 5 });
        var tenant = tenants.Open("orders");
        using var batch = tenant.CreateBatch().Put("short", "v");
        using var otherwise = tenant.CreateBatch();
        for (var i = 0; i < 8; i++)
        {
            await tenant.PutAsync($"long {i}", new string('v', 128 << 10));
            batch.Get($"long {i}");
        }

        // Each result needs a little more than 2 MiB.
        var memory = new MemoryAccount(static () => 3 << 20) { WaitTimeout = TimeSpan.Zero };
        using var first = memory.Begin("orders");
        using var second = memory.Begin("orders");
        Assert.True(first.TryGrow(1 << 20));
        await Assert.ThrowsAsync<UnavailableException>(() => TransactionApi.ExecuteAsync(tenant, batch, otherwise, second, default));
        Assert.Null(await tenant.GetAsync("short"));
        first.Dispose();
        Assert.Equal(9, (await TransactionApi.ExecuteAsync(tenant, batch, otherwise, second, default)).Items.Count);
        Assert.NotNull(await tenant.GetAsync("short"));
    }

    /// <summary>Version 0.4 runs a hundred times as many operations with a heap of 192 MiB.</summary>
    [Fact]
    public void A_long_branch_that_may_not_run_is_accepted()
    {
        var body = System.Text.Encoding.ASCII.GetBytes($"{{\"failure\":[{string.Join(',', Enumerable.Repeat("{\"get\":\"k\"}", 10_000))}]}}");
        var memory = new ProcessMemory(192 << 20, static _ => 0).CreateBudget(new RaftKvOptions(), shards: 1).Requests;
        Assert.Equal((192 << 20) / 100, TransactionSize.Measure(body, memory.HeapBesideData / 100).Memory);
    }

    [Theory]
    [InlineData("""{"success":[MANY]}""", true)]
    [InlineData("""{"conditions":[{}],"success":[MANY]}""", false)]
    [InlineData("""{"conditions":[{}],"success":[MANY],"failure":[MANY]}""", true)]
    public void Operations_that_must_run_count_with_their_results(string pattern, bool isRefused)
    {
        var many = string.Join(',', Enumerable.Repeat("{\"get\":\"k\"}", 10_000));
        var body = System.Text.Encoding.ASCII.GetBytes(pattern.Replace("MANY", many, StringComparison.Ordinal));
        Assert.Equal(isRefused, Record.Exception(() => TransactionSize.Measure(body, 3_500_000).Memory) is LimitExceededException);
        if (!isRefused)
            Assert.InRange(TransactionSize.Measure(body, 3_500_000).MaxRunning, 5_000, 9_999);
        // In a larger heap the long branch may run, so it counts.
        Assert.InRange(TransactionSize.Measure(body, 1 << 30).Least, 3_500_001, 1 << 30);
    }

    [Fact]
    public void A_transaction_that_cannot_fit_is_refused_before_it_is_built()
    {
        var many = System.Text.Encoding.ASCII.GetBytes($"{{\"success\":[{string.Join(',', Enumerable.Repeat("{\"get\":\"k\"}", 10_000))}]}}");
        Assert.Throws<LimitExceededException>(() => TransactionSize.Measure(many, 1 << 20).Memory);
        var braces = System.Text.Encoding.ASCII.GetBytes($"{{\"success\":[{{\"get\":\"{new string('{', many.Length)}\"}}]}}");
        Assert.InRange(TransactionSize.Measure(braces, 1 << 20).Memory, braces.Length, 1 << 20);
    }

    /// <summary>Editors and shells on Windows write it at the beginning of a file.</summary>
    [Fact]
    public async Task A_byte_order_mark_before_the_body_is_ignored() =>
        Assert.Equal(HttpStatusCode.OK, (await PostAsync("\uFEFF{\"success\":[{\"put\":\"a\",\"value\":\"1\"}]}\r\n")).Status);

    [Fact]
    public async Task Binary_values_are_sent_as_base64()
    {
        var key = Convert.ToBase64String("k"u8);
        await PostAsync($$"""{"base64":true,"success":[{"put":"{{key}}","value":"/wA="}]}""");
        Assert.Contains("\"value\":\"/wA=\"",
            (await PostAsync($$"""{"base64":true,"conditions":[{"key":"{{key}}","value":"/wA="}],"success":[{"get":"{{key}}"}]}""")).Text,
            StringComparison.Ordinal);
        Assert.Contains("\"base64\":\"/wA=\"", (await PostAsync("""{"success":[{"get":"k"}]}""")).Text, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("{}", HttpStatusCode.BadRequest, "The transaction is empty. It needs conditions, or operations in 'success'.")]
    [InlineData("""{"failure":[{"get":"a"}]}""", HttpStatusCode.BadRequest,
        "The transaction is empty. It needs conditions, or operations in 'success'.")]
    [InlineData("""{"success":[{"put":"a"}]}""", HttpStatusCode.BadRequest,
        "success[0] must be one of {\"put\":KEY,\"value\":TEXT}, {\"get\":KEY}, {\"delete\":KEY} and {\"increment\":KEY,\"by\":N}; put "
        + "and increment may contain 'ttlMs'.")]
    [InlineData("""{"success":[{"get":"a"},null]}""", HttpStatusCode.BadRequest,
        "success[1] must be one of {\"put\":KEY,\"value\":TEXT}, {\"get\":KEY}, {\"delete\":KEY} and {\"increment\":KEY,\"by\":N}; put "
        + "and increment may contain 'ttlMs'.")]
    [InlineData("""{"conditions":[{"key":"a"}]}""", HttpStatusCode.BadRequest,
        "conditions[0] must contain 'key' and one of 'revision', 'value' and 'exists', or 'lock' and 'token'.")]
    [InlineData("""{"base64":true,"success":[{"get":"?"}]}""", HttpStatusCode.BadRequest, "success[0] has a key or value that is not base64.")]
    [InlineData("""{"success":[{"put":"a","value":"1","ttlMs":-1}]}""", HttpStatusCode.BadRequest, "success[0].ttlMs is -1; it must be 0 or more.")]
    [InlineData("""{"succes":[]}""", HttpStatusCode.BadRequest,
        "the body is invalid: succes is unknown; the nearest field is 'success' (line 1)")]
    [InlineData("""{"success":[],"success":[{"get":"a"}]}""", HttpStatusCode.BadRequest,
        "the body is invalid: success occurs twice (line 1)")]
    [InlineData("""{"success":[{"put":"a","value":"1","value":"2"}]}""", HttpStatusCode.BadRequest,
        "the body is invalid: success[0].value occurs twice (line 1)")]
    [InlineData("""{"success":[{"put":"a","value":"text"},{"increment":"a"}]}""", HttpStatusCode.Conflict,
        "The value is not a decimal 64-bit integer. Key: 'a'.")]
    [InlineData("", HttpStatusCode.BadRequest, "The body must contain operations: {\"success\":[{\"put\":\"key\",\"value\":\"text\"}]}.")]
    public async Task Invalid_transactions_are_refused_with_a_message(string body, HttpStatusCode status, string sentence)
    {
        Assert.Equal((status, sentence + "\n"), await PostAsync(body));
        Assert.Null(await _node.Tenants.Open("orders").GetAsync("a"));
    }

    [Fact]
    public async Task A_body_over_the_limit_is_refused_with_the_limit()
    {
        var value = new string('v', 1 << 20);
        Assert.Equal(HttpStatusCode.OK, (await PostAsync($$"""{"success":[{"put":"a","value":"{{value}}"}]}""")).Status);
        Assert.Equal(value, (await _node.Tenants.Open("orders").GetAsync("a"))?.Text);
        Assert.Equal((HttpStatusCode.RequestEntityTooLarge, "The body of the request exceeds the limit of 25165824 bytes.\n"),
            await PostAsync(new string(' ', (24 << 20) + 1)));
        Assert.Equal((HttpStatusCode.RequestEntityTooLarge, "The value is 16777217 bytes long; the limit is 16777216 bytes.\n"),
            await PostAsync($$"""{"success":[{"put":"b","value":"{{new string('v', (16 << 20) + 1)}}"}]}"""));
        Assert.Equal((HttpStatusCode.RequestEntityTooLarge, "The key is 65537 bytes long; the limit is 65536 bytes.\n"),
            await PostAsync($$"""{"success":[{"get":"{{new string('k', (64 << 10) + 1)}}"}]}"""));
        var many = string.Join(',', Enumerable.Range(0, 10_000).Select(i => $$"""{"put":"key {{i}}","value":"{{i}}"}"""));
        Assert.Equal(HttpStatusCode.OK, (await PostAsync($$"""{"success":[{{many}}]}""")).Status);
        Assert.Equal("9999", (await _node.Tenants.Open("orders").GetAsync("key 9999"))?.Text);
    }

    [Fact]
    public async Task A_transaction_can_read_as_many_keys_as_it_can_write()
    {
        var many = string.Join(',', Enumerable.Repeat("""{"get":"none"}""", 20_000));
        Assert.Equal(HttpStatusCode.OK, (await PostAsync($$"""{"success":[{{many}}]}""")).Status);
    }

    [Fact]
    public async Task The_exit_code_shows_whether_the_conditions_held()
    {
        Assert.Equal(ExitCode.Ok, await RunAsync("--if", "leader absent", "--then", "put leader n 1", "--then", "increment n 5"));
        Assert.Equal(ExitCode.ConditionFailed, await RunAsync("--if", "leader absent", "--then", "put leader n2", "--else", "delete n"));
        Assert.Equal("n 1", (await _node.Tenants.Open("orders").GetAsync("leader"))?.Text);
        Assert.Null(await _node.Tenants.Open("orders").GetAsync("n"));
        Assert.Equal(ExitCode.Ok, await RunAsync("--if", "leader is n 1", "--if", "leader present", "--then", "get leader", "--json"));
    }

    [Fact]
    public async Task The_partitions_of_a_tenant_are_listed_with_numbers_and_groups()
    {
        var answer = await _client.GetByteArrayAsync(new Uri(_node.Address, "/v1/tenants/orders/partitions"));
        var record = await _node.Tenants.ReadLocalRecordAsync("orders", default);
        Assert.Equal(record!.Partitions, ClusterJson.Deserialize<List<TenantPartition>>(answer));
    }

    /// <summary>Dots at the end of a URL path would select another path.</summary>
    [Theory]
    [InlineData(".")]
    [InlineData("..")]
    public async Task A_lock_with_dots_as_its_name_is_found(string name)
    {
        string[] info = ["lock", "info", name, "--tenant", "orders", "--endpoint", _node.Address.Authority];
        await _node.Tenants.Open("orders").AcquireLockAsync("...", "me");
        var error = new StringWriter();
        Assert.Equal(ExitCode.Failed, await CommandLineRoot.RunAsync(info, error));
        Assert.Equal($"raftkv: Lock '{name}' is free.{Environment.NewLine}", error.ToString());
        await _node.Tenants.Open("orders").AcquireLockAsync(name, "me", new() { TimeToLive = TimeSpan.FromHours(1) });
        Assert.Equal(ExitCode.Ok, await CommandLineRoot.RunAsync(info, error));
        Assert.Equal(ExitCode.Ok, await CommandLineRoot.RunAsync([.. info, "--json"], error));
    }

    private Task<int> RunAsync(params string[] arguments) =>
        CommandLineRoot.RunAsync(["txn", "--tenant", "orders", "--endpoint", _node.Address.Authority, .. arguments], Console.Error);

    [Theory]
    [InlineData("zz")]
    [InlineData("80000000")]
    [InlineData("ffffffffffffffffff")]
    public async Task A_chunk_with_an_impossible_length_is_a_bad_request(string length)
    {
        using var client = new TcpClient();
        await client.ConnectAsync(IPAddress.Loopback, _node.Address.Port);
        await client.GetStream().WriteAsync(
            Encoding.ASCII.GetBytes($"POST /v1/tenants/orders/txn HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: "
                + $"chunked\r\n\r\n{length}\r\nabc\r\n0\r\n\r\n"));
        using var answer = new StreamReader(client.GetStream());
        Assert.Equal("HTTP/1.1 400 Bad Request", await answer.ReadLineAsync());
    }

    /// <summary>All refusals have the same form: a status, and one line with the reason.</summary>
    [Theory]
    [InlineData("DELETE", "/v1/tenants/orders/locks/a?owner=x%0A%22y", null, HttpStatusCode.Forbidden, "'x \"y' does not hold the lock.")]
    [InlineData("PUT", "/v1/tenants/orders/leases/a", """{"token":5}""", HttpStatusCode.Gone, "The lease has ended.")]
    [InlineData("DELETE", "/v1/tenants/orders/leases/a?token=5", null, HttpStatusCode.Gone, "The lease has ended.")]
    [InlineData("POST", "/v1/tenants/orders/leases/held", null, HttpStatusCode.Conflict,
        "A lease or lock with this name exists; nothing was changed.")]
    [InlineData("POST", "/v1/tenants/orders/leases/a", """{"ttlMs":9223372036854775807}""", HttpStatusCode.BadRequest,
        "The field 'ttlMs' must be 100 to 86400000.")]
    [InlineData("POST", "/v1/tenants/orders/leases/a", """{"ttlMs":0}""", HttpStatusCode.BadRequest, "The field 'ttlMs' must be 100 to 86400000.")]
    [InlineData("POST", "/v1/tenants/orders/locks/a", """{"owner":"me","ttlMs":0}""", HttpStatusCode.BadRequest,
        "The field 'ttlMs' must be 100 to 86400000.")]
    [InlineData("PUT", "/v1/tenants/orders/guards", """{"prefix":"{a}/","lock":""}""", HttpStatusCode.BadRequest,
        "The name of a lock is empty; it has at least 1 character.")]
    [InlineData("PUT", "/v1/tenants/orders/guards", """{"prefix":"g/"}""", HttpStatusCode.BadRequest,
        "the body is invalid: lock is missing (line 1)")]
    [InlineData("PUT", "/v1/tenants/orders/guards", "{}", HttpStatusCode.BadRequest,
        "the body is invalid: prefix, lock are missing (line 1)")]
    [InlineData("PUT", "/v1/tenants/orders/guards", "[]", HttpStatusCode.BadRequest,
        "the body is invalid: it is not a JSON object with the fields of this request (line 1)")]
    [InlineData("GET", "/v1/nosuch", null, HttpStatusCode.NotFound, "the path is unknown")]
    [InlineData("POST", "/v1/cluster", null, HttpStatusCode.MethodNotAllowed, "the path does not support POST; allowed methods: GET, HEAD")]
    public async Task Every_refusal_is_one_line_with_a_reason(string method, string path, string? body, HttpStatusCode status, string sentence)
    {
        await _node.Tenants.Open("orders").AcquireLockAsync("held", "me", new() { TimeToLive = TimeSpan.FromHours(1) });
        using var request = new HttpRequestMessage(new HttpMethod(method), new Uri(_node.Address, path))
        {
            Content = body is null ? null : new StringContent(body),
        };
        using var answer = await _client.SendAsync(request);
        Assert.Equal((status, sentence + "\n", "text/plain"),
            (answer.StatusCode, await answer.Content.ReadAsStringAsync(), answer.Content.Headers.ContentType?.MediaType));
    }

    /// <summary>An earlier copy of the repeated request may have been applied.</summary>
    [Fact]
    public async Task A_forgotten_outcome_is_reported_with_a_reason()
    {
        _node.Executor.Fault = operation =>
        {
            if (CommandEnvelope.Kind(operation.Command.Span) != CommandKind.PrepareTransaction)
                return null;
            CommandResult.Write(operation.Result, ResultStatus.Forgotten);
            return (OperationStatus.Completed, null!);
        };
        var puts = string.Join(',', Enumerable.Range(0, 20).Select(i => $$"""{"put":"{{i}}","value":"x"}"""));
        var (status, text) = await PostAsync($$"""{"success":[{{puts}}]}""");
        Assert.Equal(HttpStatusCode.GatewayTimeout, status);
        Assert.Matches(@"^The outcome of write \d+-\d+-\d+ is not known: group \d was asked more than once and has forgotten its "
            + @"earlier answer.\n$", text);
    }

    private async Task<(HttpStatusCode Status, string Text)> PostAsync(string body)
    {
        using var request = new HttpRequestMessage(HttpMethod.Post, new Uri(_node.Address, "/v1/tenants/orders/txn"))
        {
            Content = new StringContent(body, Encoding.UTF8, "application/json"),
        };
        // Without this header, a client that sends a refused body would not read the response.
        request.Headers.ExpectContinue = true;
        using var answer = await _client.SendAsync(request);
        return (answer.StatusCode, await answer.Content.ReadAsStringAsync());
    }
}
