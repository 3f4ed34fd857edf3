using System.Text.Json;
using RaftKv.Engine.State;
using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Scenarios;
using RaftKv.Tests.Jepsenish.Workloads;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>
/// Writes one record of every kind that a cluster stores, and lists questions whose answers show them. Expiry dates are far in the future
/// and locks live as long as possible, so the answers stay valid.
/// </summary>
/// <param name="cluster">Cluster of the released program. Its first node gets the requests.</param>
/// <param name="tenants">Tenants that get keys of all kinds.</param>
/// <param name="release">Commit of the release, which decides what can be stored.</param>
/// <param name="keyFile">File with the master key; null without encryption.</param>
internal sealed class StoredContent(RealCluster cluster, IReadOnlyList<string> tenants, string release, string? keyFile = null) : IDisposable
{
    /// <summary>First second of the year 2100.</summary>
    public const string Far = "4102444800";

    private const string Day = "86400000";

    private readonly RealNode _node = cluster.Nodes[0];
    private readonly HttpClient _http = new() { Timeout = TimeSpan.FromSeconds(30) };

    /// <summary>Created tenants with a token of each.</summary>
    public Dictionary<string, Login> Tenants { get; } = [];

    /// <summary>Questions about the content.</summary>
    public List<string> Questions { get; } = [];

    /// <summary>True to omit the longest value and the collections of a second database.</summary>
    public bool IsSmall { get; init; }

    /// <summary>Writes the content.</summary>
    public async Task WriteAsync()
    {
        await Bench.AwaitWritesAsync(_node);
        if (release == ReleasedHost.Latest && !await ClusterLevel.AwaitAsync(cluster, FeatureLevel.Released))
            throw new TimeoutException("the new cluster does not get the level of its release");
        await WriteTenantsAsync();
        foreach (var tenant in tenants)
            await WriteKeysAsync(tenant);
        if (release != ReleasedHost.First)
            await WriteDatabasesAsync();
        if (ReleasedHost.HasCollections(release))
        {
            await ServiceContent.WriteWithReleaseAsync(cluster, release, keyFile);
            Questions.AddRange(ServiceContent.Questions);
            foreach (var place in IsSmall ? tenants : tenants.Append("default:2"))
                await WriteCommandsAsync(place, CollectionContent.Writes, CollectionContent.Reads);
        }

        if (ReleasedHost.HasLevel4(release))
            await WriteLevel4Async();
        if (ReleasedHost.HasLevel5(release))
            await WriteScriptsAsync();
        if (ReleasedHost.HasLevel6(release))
            Questions.Add("http GET /v1/tenants/default/queues/paused");
        await WriteLocksAsync();
        await WriteQuotasAsync();
        // Its partitions are divided while the other tenants are written.
        await HttpAsync("PATCH", "/v1/tenants/split", """{"partitions":4}""");
        // Between two divisions, nothing moves.
        if (!await RealTime.Until(async () => JsonElement.Parse(await HttpAsync("GET", "/v1/tenants/split")).GetProperty("groups")
            .GetArrayLength() == 4 && await HttpAsync("GET", "/v1/moves") == "[]", TimeSpan.FromSeconds(60)))
            throw new TimeoutException("a tenant is still being divided after 60 s");
        Questions.AddRange(["http GET /v1/tenants", "http GET /v1/tenants/gone", "http GET /v1/tenants/default/guards",
            "http GET /v1/tenants/default/locks", "http GET /v1/moves"]);
    }

    /// <summary>Writes only long values, until the store has two whole pages and so two key files. They compress to almost nothing.</summary>
    public async Task WritePagesAsync()
    {
        const int Values = 70;
        await Bench.AwaitWritesAsync(_node);
        using var client = await ConnectAsync("default");
        for (var i = 0; i < Values; i++)
        {
            await RequireAsync(client, "SET", $"long-{i}", $"{i}".PadRight(1 << 20));
            await RequireAsync(client, "SET", $"short-{i}", $"short-{i}");
            await RequireAsync(client, "SET", "changed", $"{i}");
            await RequireAsync(client, i == 40 ? ["DEL", "long-1"] : ["HSET", "hash", $"{i}", $"{i}".PadRight(2_000)]);
            await RequireAsync(client, "SET", $"far-{i}", "1", "EXAT", Far);
        }

        Questions.AddRange([$"written default short- {Values}", "default GET changed", "default HKEYS hash", "default EXPIRETIME far-0",
            "default GET long-0", "default GET long-1", "default GET long-50", $"default GET long-{Values - 1}"]);
    }

    /// <inheritdoc/>
    public void Dispose() => _http.Dispose();

    private async Task WriteTenantsAsync()
    {
        await CreateAsync("orders",
            """{"maxKeys":1000,"maxBytes":50000000,"maxValueBytes":2000000,"maxOperationsPerSecond":100000,"maxConnections":500,"weight":200}""");
        await CreateAsync("carts", """{"partitions":4}""");
        await CreateAsync("split", "{}");
        await CreateAsync("full", """{"maxKeys":2}""");
        await CreateAsync("gone", "{}");
        using (var client = await ConnectAsync("gone"))
            await client.AskAsync("SET", "old", "value");
        await HttpAsync("DELETE", "/v1/tenants/gone");
        await CreateAsync("again", "{}");
        using (var client = await ConnectAsync("again"))
            await client.AskAsync("SET", "old", "value");
        await HttpAsync("DELETE", "/v1/tenants/again");
        await CreateAsync("again", "{}");
        Tenants.Remove("gone");
        Questions.AddRange(["again DBSIZE", "again GET old"]);
    }

    private async Task CreateAsync(string name, string settings)
    {
        await HttpAsync("PUT", $"/v1/tenants/{name}", settings);
        using var token = JsonDocument.Parse(await HttpAsync("POST", $"/v1/tenants/{name}/tokens"));
        Tenants[name] = new Login(name, token.RootElement.GetProperty("token").GetString()!);
    }

    private async Task WriteKeysAsync(string tenant)
    {
        string[][] writes =
        [
            ["SET", "empty", ""], ["SET", "text", $"h\u00e9llo, \u4e16\u754c, \r\n and \0 of {tenant}"], ["SET", "kilobyte", Long(1_000)],
                ["SET", "page", Long(70_000)], ["SET", "megabyte", Long(IsSmall ? 1 : 1_100_000)],
            ["SET", $"long key {new string('k', 200)}", "1"], ["INCRBY", "counter", "41"], ["INCR", "counter"], ["INCRBYFLOAT", "float", "1.5"],
                ["SET", "appended", "a"], ["APPEND", "appended", "b"], ["SETRANGE", "range", "3", "x"],
            ["SET", "deleted", "1"], ["DEL", "deleted"], ["SET", "short", "1", "PX", "1"], ["SET", "far", "1", "EXAT", Far],
                ["SET", "lasting", "1", "EX", "100"], ["PERSIST", "lasting"],
            ["MULTI"], ["SET", "one", "1"], ["SET", "two", "2"], ["SET", "three", "3"], ["EXEC"], ["RENAME", "one", "first"],
                ["COPY", "two", "second"], ["PEXPIREAT", "three", $"{Far}000"],
        ];
        using var client = await ConnectAsync(tenant);
        foreach (var write in writes)
            await RequireAsync(client, write);
        foreach (var key in new[] { "empty", "text", "kilobyte", "page", "megabyte", $"long key {new string('k', 200)}", "counter", "float",
            "appended", "range", "deleted", "short", "far", "lasting", "one", "first", "two", "second", "three" })
            Questions.Add(Question.Write(tenant, "GET", key));
        Questions.AddRange([$"{tenant} EXPIRETIME far", $"{tenant} EXPIRETIME three", $"{tenant} EXPIRETIME lasting",
            $"{tenant} AUTH {tenant} wrong"]);
    }

    private async Task WriteCommandsAsync(string place, IEnumerable<string> writes, IEnumerable<string> reads)
    {
        using var client = await ConnectAsync(place);
        foreach (var write in writes)
            await RequireAsync(client, write.Split(' '));
        Questions.AddRange(reads.Select(read => $"{place} {read}"));
    }

    private async Task WriteLevel4Async()
    {
        // A client leaves sessions with an owner.
        var ports = new ClientPorts(cluster);
        await cluster.ReplaceProgramAsync(_node, cluster.Executable, [.. _node.MoreArguments, .. ports.ArgumentsOf(_node)]);
        await ReleasedAssemblies.Bind(cluster.Executable, WorkingClient.RunAsync)(ports.Addresses, awaitProgress => awaitProgress());
        await WriteRollbackAsync();
        await CreateAsync("counted", """{"maxElements":300}""");
        await WriteCommandsAsync("counted", [$"RPUSH list {string.Join(' ', Enumerable.Range(0, 300))}"], ["RPUSH list more", "LLEN list"]);
        foreach (var tenant in tenants.Intersect(["default", "split"]))
        {
            await WriteCommandsAsync(tenant, CollectionContent.RunWrites, CollectionContent.RunReads);
            Questions.AddRange([$"{tenant} TYPE {{mail}}:due", $"{tenant} ZCARD {{long}}:due", $"{tenant} ZADD {{mail}}:due 1 refused"]);
        }
    }

    /// <summary>Commits a script in one partition, and as a transaction of several.</summary>
    private async Task WriteScriptsAsync()
    {
        const string Script = "for i = 1, 8 do redis.call('XADD', 'script-log', 'MAXLEN', 5, '*', 'n', redis.call('INCRBY', 'script-' .. i, i)) end";
        foreach (var tenant in new[] { "default", "carts" })
        {
            using var client = await ConnectAsync(tenant);
            await RequireAsync(client, "EVAL", Script, "0");
            Questions.AddRange([$"{tenant} XRANGE script-log - +", Question.Write(tenant, "EVAL", "return redis.call('GET', 'script-8')", "0")]);
        }
    }

    /// <summary>Leaves a tenant that was rolled back, and whose partition has a later tenure.</summary>
    private async Task WriteRollbackAsync()
    {
        var backup = Path.Combine(cluster.Directory, "rollback");
        string[] key = keyFile is null ? [] : ["--key-file", keyFile];
        await CreateAsync("rolled", "{}");
        await WriteCommandsAsync("rolled", ["SET kept before"], []);
        await NodeCommand.RunAsync(cluster.Executable, _node, "backup", backup, "--tenant", "rolled");
        await WriteCommandsAsync("rolled", ["SET kept after", "SET lost 1"], []);
        await NodeCommand.RunAsync(cluster.Executable, _node, ["restore", backup, "--tenant", "rolled", "--replace", .. key]);
        foreach (var group in new[] { 1, 2, 1 })
        {
            await HttpAsync("POST", $"/v1/tenants/rolled/partitions/0/move?group={group}");
            if (!await RealTime.Until(async () => await HttpAsync("GET", "/v1/moves") == "[]", TimeSpan.FromSeconds(60)))
                throw new TimeoutException("a partition is still moving after 60 s");
        }

        await WriteCommandsAsync("rolled", ["SET later 1"], ["MGET kept lost later", "SET later 1"]);
    }

    private async Task WriteDatabasesAsync()
    {
        foreach (var database in new[] { "default:3", "default:15", "orders:1" })
        {
            using var client = await ConnectAsync(database);
            await RequireAsync(client, "SET", "key", $"value in {database}");
            await RequireAsync(client, "SET", "far", "1", "EXAT", Far);
            Questions.AddRange([$"{database} GET key", $"{database} EXPIRETIME far", $"{database} DBSIZE", $"{database} GET empty"]);
        }

        using var token = JsonDocument.Parse(await HttpAsync("POST", "/v1/tokens", """{"name":"report","role":"read-only","tenant":"orders"}"""));
        Questions.AddRange(["http GET /v1/tokens", $"default AUTH orders {token.RootElement.GetProperty("token").GetString()}"]);
    }

    private async Task WriteLocksAsync()
    {
        string[][] writes =
        [
            ["LOCK.ACQUIRE", "held", "ada", Day], ["LOCK.ACQUIRE", "shared", "ada", Day, "SHARED"], ["LOCK.ACQUIRE", "shared", "bob", Day, "SHARED"],
                ["LOCK.ACQUIRE", "seats", "ada", Day, "PERMITS", "2"],
            ["LOCK.ACQUIRE", "released", "ada", Day], ["LOCK.RELEASE", "released", "ada"], ["LOCK.GUARD", "guarded/", "held"],
        ];
        using var client = await ConnectAsync("default");
        foreach (var write in writes)
            await RequireAsync(client, write);
        var lease = await RequireAsync(client, "LEASE.GRANT", "lease", Day);
        await RequireAsync(client, "LEASE.SET", "lease", lease.Text!, "member", "here");
        // A holder that acquires the lock again gets the same token; other clients get nothing.
        Questions.AddRange(["default GET member", "default SET guarded/key 1", $"default LOCK.ACQUIRE held ada {Day}",
            "default LOCK.ACQUIRE held eve 1000", "default LOCK.ACQUIRE shared eve 1000", $"default LEASE.KEEPALIVE lease {lease.Text} {Day}",
            "default LOCK.INFO released"]);
    }

    private async Task WriteQuotasAsync()
    {
        using var client = await ConnectAsync("full");
        foreach (var key in new[] { "a", "b" })
            await RequireAsync(client, "SET", key, "1");
        Questions.AddRange(["full SET c 1", "full SET a 1", "full DBSIZE"]);
    }

    private static async Task<RespReply> RequireAsync(RespClient client, params string[] words) =>
        await client.AskAsync(words) is { IsError: false } reply
        ? reply : throw new InvalidOperationException($"{string.Join(' ', words)} was refused");

    private Task<RespClient> ConnectAsync(string tenant) => Question.ConnectAsync(_node, Tenants, tenant);

    private async Task<string> HttpAsync(string method, string path, string? body = null)
    {
        using var request = new HttpRequestMessage(new HttpMethod(method),
            new Uri($"http://127.0.0.1:{_node.HttpPort}{path}"))
        { Content = body is null ? null : new StringContent(body) };
        using var answer = await _http.SendAsync(request);
        var text = await answer.Content.ReadAsStringAsync();
        return answer.IsSuccessStatusCode ? text : throw new InvalidOperationException($"{method} {path}: {text}");
    }

    /// <summary>Returns a long text that compresses well.</summary>
    private static string Long(int length) =>
        string.Concat(Enumerable.Range(0, (length / 5_000) + 1).Select(i => $"{i:D10}{new string((char)('a' + (i % 26)), 4_990)}"))[..length];
}
