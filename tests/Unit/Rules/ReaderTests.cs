using System.Net;
using System.Net.Sockets;
using System.Text;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Redis.Commands;
using RaftKv.Redis.Execution;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Rules;

/// <summary>A read-only token at the ports of a real node: it reads no secret key, and changes nothing that writers get.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class ReaderTests : IAsyncLifetime
{
    /// <summary>The name or the value of each secret key has this text.</summary>
    private const string Mark = "classified";

    private const string User = $"identity/user/{Mark}-1", RingKey = $"data-protection:key-{Mark}";

    private static readonly string[] Visible = ["a", "data-protection:consent", "identity/role/1", "member/1", "~z"];

    private readonly List<IDisposable> _connections = [];
    private RuleNode _node = null!;
    private string _tenant = "", _reader = "", _writer = "";

    private RuleCluster Cluster { get; } = new();

    public Task InitializeAsync() => Task.CompletedTask;

    public async Task DisposeAsync()
    {
        _connections.ForEach(static connection => connection.Dispose());
        await Cluster.DisposeAsync();
    }

    [Theory]
    [InlineData("default", 1)]
    [InlineData("shop", 4)]
    public async Task No_port_serves_a_secret_key_to_a_reader_and_each_serves_it_to_a_writer(string tenant, int partitions)
    {
        await StartWithSecretsAsync(tenant, partitions);
        var served = Row.Served with { Embedded = Row.DoesNotApply("it needs no token") };
        var refused = new Row(served.Embedded, "ClientAccessException", "NOPERM", "403 role-not-sufficient");
        foreach (var key in new[] { User, RingKey, "data-protection:first", "identity/user/absent" })
        {
            await refused.CheckAsync(way => _node.Connect(way, tenant, _reader).GetAsync(key));
            await served.CheckAsync(way => _node.Connect(way, tenant, _writer).GetAsync(key));
        }

        foreach (var key in Visible)
            await served.CheckAsync(way => _node.Connect(way, tenant, _reader).GetAsync(key));
    }

    [Theory]
    [InlineData("default", 1)]
    [InlineData("shop", 4)]
    public async Task A_client_that_can_only_read_lists_and_watches_all_other_keys(string tenant, int partitions)
    {
        await StartWithSecretsAsync(tenant, partitions);
        using var client = new RaftKvClient(new() { Addresses = $"{_node.ClientEndPoint}", Tenant = tenant, Token = _reader });
        var keys = client.Tenant;
        var stored = await Cluster.Tenants.Open(tenant).ScanAsync("").Select(e => e.Name).ToListAsync();
        var expected = stored.FindAll(key => !key.Contains(Mark, StringComparison.Ordinal) && key != "data-protection:first"
            && !key.StartsWith("~index/identity/user/", StringComparison.Ordinal));
        Assert.Empty(Visible.Except(expected));
        foreach (var pageSize in new[] { 1, 2, 100 })
        {
            Assert.Equal(expected, await keys.ScanAsync(KeyRange.All, new() { PageSize = pageSize }).Select(e => e.Name).ToListAsync());
            Assert.Equal(expected.AsEnumerable().Reverse(),
                await keys.ScanAsync(KeyRange.All, new() { PageSize = pageSize, Reverse = true, KeysOnly = true }).Select(e => e.Name).ToListAsync());
        }

        Assert.Equal(expected, await keys.TransactAsync(async t => await t.ScanAsync(KeyRange.All).Select(e => e.Name).ToListAsync()));
        Assert.Equal(expected.Count, await keys.TransactAsync(async t => await t.CountAsync(KeyRange.All)));
        Assert.Empty(await keys.ScanAsync("identity/user/").ToListAsync());
        await Assert.ThrowsAsync<ClientAccessException>(async () => await keys.GetManyAsync(["a", User]));
        await Assert.ThrowsAsync<ClientAccessException>(() => keys.TransactAsync(async t => await t.GetAsync(User)));
        await Assert.ThrowsAsync<ClientAccessException>(async () => await keys.CountAsync(KeyRange.Prefix("identity/user/c")));
        await Assert.ThrowsAsync<ClientAccessException>(async () => await keys.WatchAsync(User).FirstAsync());

        await using var watch = keys.WatchAsync().GetAsyncEnumerator();
        Assert.True(await watch.MoveNextAsync());
        await ChangeSecretsAndThenAsync("last");
        var changed = new List<string>();
        while (changed.Count < 2 && await watch.MoveNextAsync())
            changed.AddRange(watch.Current.Changes.Select(change => Encoding.UTF8.GetString(change.Key.Span)));
        Assert.Equal(["beside", "last"], changed.Order(StringComparer.Ordinal));
    }

    [Fact]
    public async Task Pages_of_counts_and_queues_continue_behind_many_secret_keys()
    {
        await StartAsync("default", 1);
        var tenant = Cluster.Tenants.Open(_tenant);
        using var batch = tenant.CreateBatch();
        for (var i = 0; i < 10_100; i++)
            batch.Put($"identity/user/{Mark}-{i}", "");
        await tenant.BatchAsync(batch);
        await tenant.Queue("zeta").EnqueueAsync("m");
        using var client = new RaftKvClient(new() { Addresses = $"{_node.ClientEndPoint}", Token = _reader });
        Assert.Equal(["zeta"], await client.Tenant.ListQueuesAsync().Select(queue => queue.Name).ToListAsync());
        Assert.True(await client.Tenant.CountAsync(KeyRange.All) > 0);
        Assert.Empty(await client.Tenant.ListLocksAsync().ToListAsync());
        var page = await GetAsync("queues");
        Assert.DoesNotContain(Mark, page, StringComparison.Ordinal);
        Assert.StartsWith("200", page, StringComparison.Ordinal);
        var redis = await ConnectAsync(_reader);
        Assert.Contains("zeta", await redis.DoAsync("RANDOMKEY"), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("default", 1)]
    [InlineData("shop", 4)]
    public async Task No_route_shows_a_secret_key_to_a_reader(string tenant, int partitions)
    {
        await StartWithSecretsAsync(tenant, partitions);
        foreach (var (path, part) in new[] { ("keys?values=true", "~z"), ("keys?reverse=true", "member/1"), ("prefixes?prefix=identity/", "role"),
            ("indexes", "member/"), ("subscriptions", ""), ("count", ""), ("lookup?prefix=member/&index=email", "member/1") })
        {
            var answer = await GetAsync(path);
            Assert.True(answer.StartsWith("200", StringComparison.Ordinal) && answer.Contains(part, StringComparison.Ordinal), $"{path}: {answer}");
            Assert.DoesNotContain(Mark, answer, StringComparison.Ordinal);
        }

        foreach (var path in new[] { "lookup?prefix=identity/user/&index=email", "keys?prefix=identity/user/c", "count?from=identity/user/d",
            $"elements/{User}", $"watch?key={User}" })
            Assert.Equal($"{path} 403", $"{path} {(await GetAsync(path))[..3]}");
        Assert.StartsWith("403", await SendAsync(HttpMethod.Post, "get", _reader, $$"""{"keys":["a","{{User}}"]}"""), StringComparison.Ordinal);
        Assert.Contains(Mark, await SendAsync(HttpMethod.Get, "lookup?prefix=identity/user/&index=email", _writer), StringComparison.Ordinal);

        using var http = CreateHttpClient(_reader);
        using var events = new StreamReader(await http.GetStreamAsync(new Uri("watch", UriKind.Relative)));
        await ReadUntilAsync(events, "data:");
        await ChangeSecretsAndThenAsync("last");
        Assert.DoesNotContain(Mark, await ReadUntilAsync(events, "beside", "last"), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("default", 1)]
    [InlineData("shop", 4)]
    public async Task No_Redis_command_shows_a_secret_key_to_a_reader(string tenant, int partitions)
    {
        await StartWithSecretsAsync(tenant, partitions);
        var (reader, writer) = (await ConnectAsync(_reader), await ConnectAsync(_writer));
        await writer.DoAsync("RPUSH", "ids", $"{Mark}-1");
        string[][] refused =
        [
            ["MGET", "a", User], ["GETRANGE", User, "0", "-1"], ["STRLEN", User], ["GETBIT", User, "1"], ["LCS", User, User], ["EXISTS", User],
            ["SORT_RO", "ids", "BY", "nosort", "GET", "identity/user/*"], ["WATCH", User], ["SCAN", "0", "MATCH", "identity/user/c*"],
            ["EVAL", "return redis.call('GET', KEYS[1])", "1", User], ["EVAL_RO", "return redis.call('GET', ARGV[1])", "0", RingKey],
        ];
        foreach (var command in refused)
            Assert.Equal($"{command[0]} -NOPERM", $"{command[0]} {await reader.DoAsync(command)}"[..(command[0].Length + 8)]);
        Assert.Contains("-NOPERM", await reader.PipeAsync(["MULTI"], ["GET", User], ["EXEC"]), StringComparison.Ordinal);

        var listed = new List<string> { await reader.DoAsync("KEYS", "*"), "" };
        for (var cursor = "0"; listed[^1].Length == 0 || cursor != "0";)
        {
            var page = await reader.DoAsync("SCAN", cursor, "COUNT", "2");
            (cursor, listed[^1]) = (page.Split("\r\n")[2], listed[^1] + page);
        }

        if (partitions == 1)
        {
            listed.Add(await reader.DoAsync("EVAL", "return redis.call('KEYS', '*')", "0"));
            listed.Add(await reader.PipeAsync(["MULTI"], ["GET", "a"], ["SCAN", "0", "COUNT", "100"], ["EXEC"]));
        }

        Assert.All(listed, keys => Assert.All(Visible, key => Assert.Contains($"\n{key}\r", keys, StringComparison.Ordinal)));
        listed.Add(await reader.PipeAsync([.. Enumerable.Repeat<string[]>(["RANDOMKEY"], 100)]));
        Assert.DoesNotContain("$-1", listed[^1], StringComparison.Ordinal);
        Assert.All(listed, keys => Assert.DoesNotContain(Mark, keys, StringComparison.Ordinal));

        await reader.DoAsync("PSUBSCRIBE", "__key*");
        await writer.DoAsync("PSUBSCRIBE", "__key*");
        await ChangeSecretsAndThenAsync("last");
        Assert.DoesNotContain(Mark, await ReadUntilAsync(reader.Replies, "beside", "last"), StringComparison.Ordinal);
        await ReadUntilAsync(writer.Replies, User);
    }

    [Theory]
    [InlineData("default", 1)]
    [InlineData("shop", 4)]
    public async Task A_reader_finds_a_missing_database_empty_and_does_not_create_it(string tenant, int partitions)
    {
        await StartAsync(tenant, partitions);
        var (reader, writer) = (await ConnectAsync(_reader), await ConnectAsync(_writer));
        await writer.PipeAsync(["SET", "a", "zero"], ["SELECT", "2"], ["DBSIZE"], ["SELECT", "1"]);
        var commands = CommandTable.All.Where(c => c.Flags.HasFlag(CommandFlags.ReadOnly) && c.Subcommands is null)
            .Select(c => (string[])[c.Name, .. Enumerable.Repeat("1", Math.Abs(c.Arity) - 1)]).Concat(
            [
                ["KEYS", "*"], ["XREAD", "BLOCK", "1", "STREAMS", "s", "$"], ["SORT_RO", "l"], ["HSCAN", "h", "0"],
                ["EVAL", "return {redis.call('GET', 'a'), redis.call('HLEN', 'h'), redis.call('PTTL', 'b')}", "0"],
            ]);
        foreach (var command in commands)
        {
            Assert.Equal(
                command[0] + await reader.PipeAsync(["SELECT", "2"], command), command[0] + await reader.PipeAsync(["SELECT", "1"], command));
        }

        Assert.Equal("*2\r\n$1\r\n0\r\n*0\r\n", await reader.DoAsync("SCAN", "0"));
        string[][] overBoth = [["MULTI"], ["SELECT", "0"], ["GET", "a"], ["SELECT", "1"], ["GET", "a"], ["EXEC"]];
        Assert.EndsWith("zero\r\n+OK\r\n$-1\r\n", await reader.PipeAsync([["WATCH", "a"], .. overBoth]), StringComparison.Ordinal);
        var large = new string('v', 1 << 20);
        await writer.PipeAsync(["SELECT", "0"], ["SET", "large", large], ["SELECT", "1"]);
        Assert.Contains(large, await reader.PipeAsync(["SELECT", "0"], ["WATCH", "a"], ["MULTI"], ["GET", "large"], ["SELECT", "1"], ["GET", "a"],
            ["EXEC"]), StringComparison.Ordinal);
        Assert.Equal("*2\r\n$-1\r\n$4\r\nzero\r\n", await reader.DoAsync(
            "EVAL", "local one = redis.call('GET', 'a'); redis.call('SELECT', 0); return {one, redis.call('GET', 'a')}", "0"));
        var (subscriber, blocked) = (await ConnectAsync(_reader), await ConnectAsync(_reader));
        await subscriber.DoAsync("SUBSCRIBE", "__keyspace@1__:a");
        var waiting = blocked.PipeAsync(["SELECT", "1"], ["XREAD", "BLOCK", "0", "STREAMS", "s", "0"]);
        await reader.DoAsync("WATCH", "a");
        Assert.Equal([2], await Cluster.Nodes[0].Node.Parts.Catalogue.ListDatabasesAsync(null, ReadConsistency.Linearizable, default)
            .Select(database => database.Number).ToListAsync());

        await writer.PipeAsync(["SET", "a", "one"], ["XADD", "s", "*", "field", "entry"]);
        Assert.EndsWith("*-1\r\n", await reader.PipeAsync(overBoth), StringComparison.Ordinal);
        Assert.EndsWith("zero\r\n+OK\r\n$3\r\none\r\n", await reader.PipeAsync(overBoth), StringComparison.Ordinal);
        Assert.Equal(":2\r\n", await reader.DoAsync("DBSIZE"));
        Assert.Contains("entry", await waiting, StringComparison.Ordinal);
        await ReadUntilAsync(subscriber.Replies, "set");
        Assert.Equal("+OK\r\n+OK\r\n+OK\r\n", await blocked.PipeAsync(["SELECT", "3"], ["AUTH", tenant, _writer], ["SET", "a", "three"]));
    }

    [Fact]
    public async Task The_scripts_of_a_reader_displace_only_those_of_readers()
    {
        await StartAsync("shop", 1);
        var (reader, writer) = (await ConnectAsync(_reader), await ConnectAsync(_writer));
        var loaded = await LoadAsync(writer, "return 1");
        await writer.DoAsync("EVAL", "return 2", "0");
        var first = await LoadAsync(reader, "return 3");
        Assert.Equal(":3\r\n", await reader.DoAsync("EVALSHA", first, "0"));
        var last = "";
        for (var i = 0; i < 200; i++)
            last = await LoadAsync(reader, $"return #'{i}{new string('x', 100_000)}'");
        const string Evaluated = "7f923f79fe76194c868d7e1d0820de36700eb649";
        string[] exists = ["SCRIPT", "EXISTS", loaded, Evaluated, first, last];
        Assert.Equal("*4\r\n:1\r\n:1\r\n:0\r\n:1\r\n", await reader.DoAsync(exists));
        Assert.Equal("*4\r\n:1\r\n:1\r\n:0\r\n:0\r\n", await writer.DoAsync(exists));
        Assert.Equal(":1\r\n", await reader.DoAsync("EVALSHA", loaded, "0"));
        await writer.DoAsync("SCRIPT", "FLUSH");
        Assert.Equal("*4\r\n:0\r\n:0\r\n:0\r\n:0\r\n", await reader.DoAsync(exists));

        static async Task<string> LoadAsync(Connection client, string source) => (await client.DoAsync("SCRIPT", "LOAD", source)).Split("\r\n")[1];
    }

    [Fact]
    public async Task The_abandoned_scans_of_a_reader_end_no_scan_of_a_writer()
    {
        await StartAsync("shop", 1);
        var (reader, writer) = (await ConnectAsync(_reader), await ConnectAsync(_writer));
        var prefixes = Enumerable.Range(0, 4300).Select(i => $"k{i:D5}").ToList();
        await writer.DoAsync(["MSET", .. prefixes.SelectMany(prefix => new[] { $"{prefix}a", "v", $"{prefix}b", "v" })]);
        var cursor = (await reader.DoAsync("SCAN", "0", "MATCH", "k*", "COUNT", "1")).Split("\r\n")[2];
        Assert.Equal(cursor, (await writer.DoAsync("SCAN", "0", "MATCH", "k*", "COUNT", "1")).Split("\r\n")[2]);
        foreach (var prefix in prefixes.Skip(1))
            Assert.NotEqual("0", (await reader.DoAsync("SCAN", "0", "MATCH", $"{prefix}*", "COUNT", "1")).Split("\r\n")[2]);
        Assert.Contains("k00000b", await writer.DoAsync("SCAN", cursor, "MATCH", "k*", "COUNT", "1"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Only_an_administrator_sees_the_clients_of_other_tenants()
    {
        await StartAsync("default", 1);
        var other = await ConnectAsync(await Cluster.CreateTenantAsync("shop"), "shop");
        await other.DoAsync("CLIENT", "SETNAME", "payroll");
        using var stranger = new Connection(_node.Endpoints.Resp!);
        await stranger.DoAsync("PING");
        foreach (var (token, count) in new[] { (_reader, 1), (_writer, 2), (RuleCluster.AdministratorToken, 5) })
            Assert.Equal(count, (await (await ConnectAsync(token)).DoAsync("CLIENT", "LIST")).Split(" addr=").Length - 1);
    }

    /// <summary>Returns the lines up to the one with which all parts have appeared.</summary>
    private static async Task<string> ReadUntilAsync(StreamReader lines, params string[] parts)
    {
        var text = "";
        while (!parts.All(part => text.Contains(part, StringComparison.Ordinal)))
            text += (await lines.ReadLineAsync().WaitAsync(RuleCluster.Patience / 4) ?? throw new EndOfStreamException(text)) + "\r\n";
        return text;
    }

    private async Task StartAsync(string tenant, int partitions)
    {
        (_node, _tenant) = (await Cluster.StartAsync(), tenant);
        if (tenant != "default")
            await Cluster.Tenants.CreateAsync(tenant, new TenantSettings { Partitions = partitions });
        _reader = await Cluster.Tenants.Parts.Tokens.CreateTokenAsync("reader", TokenRole.ReadOnly, tenant, null, default);
        _writer = await Cluster.Tenants.Parts.Tokens.CreateTokenAsync("writer", TokenRole.ReadWrite, tenant, null, default);
    }

    private async Task StartWithSecretsAsync(string tenant, int partitions)
    {
        await StartAsync(tenant, partitions);
        const string Field = """{"path":["email"],"kind":0,"anyCase":false,"omitted":null}""";
        var lines = new List<string>();
        foreach (var prefix in new[] { "identity/user/", "member/" })
            lines.Add($$"""{"kind":"index","key":"{{prefix}}","name":"email","unique":false,"fields":[{{Field}}]}""");
        lines.AddRange(Enumerable.Range(1, 9).Select(i => $$$"""{"key":"identity/user/{{{Mark}}}-{{{i}}}","value":{"email":"{{{Mark}}}{{{i}}}"}}"""));
        lines.AddRange(Visible.Select(key => $$$"""{"key":"{{{key}}}","value":{"email":"public"}}"""));
        Assert.StartsWith("200", await SendAsync(HttpMethod.Post, "import", RuleCluster.AdministratorToken, string.Join('\n', lines)),
            StringComparison.Ordinal);
        foreach (var key in new[] { RingKey, "data-protection:first" })
            await Cluster.Tenants.Open(tenant).PutAsync(key, $"<key id=\"{Mark}\" />");
    }

    /// <summary>Changes a secret key alone, another one together with the key "beside", and then a key.</summary>
    private async Task ChangeSecretsAndThenAsync(string key)
    {
        var tenant = Cluster.Tenants.Open(_tenant);
        await tenant.PutAsync(User, Mark);
        using var batch = tenant.CreateBatch();
        batch.Put(RingKey, Mark);
        batch.Put("beside", "v");
        await tenant.BatchAsync(batch);
        await tenant.PutAsync(key, "v");
    }

    private HttpClient CreateHttpClient(string token) => new(new SocketsHttpHandler { UseProxy = false })
    {
        BaseAddress = new($"http://{_node.Endpoints.Http}/v1/tenants/{_tenant}/"),
        DefaultRequestHeaders = { { "Authorization", $"Bearer {token}" } },
    };

    private Task<string> GetAsync(string path) => SendAsync(HttpMethod.Get, path, _reader);

    private async Task<string> SendAsync(HttpMethod method, string path, string token, string? body = null)
    {
        using var http = CreateHttpClient(token);
        using var request = new HttpRequestMessage(method, path) { Content = body is null ? null : new StringContent(body) };
        using var answer = await http.SendAsync(request);
        return $"{(int)answer.StatusCode} {await answer.Content.ReadAsStringAsync()}";
    }

    private async Task<Connection> ConnectAsync(string token, string? tenant = null)
    {
        var connection = new Connection(_node.Endpoints.Resp!);
        _connections.Add(connection);
        Assert.Equal("+OK\r\n", await connection.DoAsync("AUTH", tenant ?? _tenant, token));
        return connection;
    }

    /// <summary>A Redis client that returns replies as they were sent.</summary>
    private sealed class Connection : IDisposable
    {
        private readonly TcpClient _socket = new() { NoDelay = true };

        public Connection(IPEndPoint address)
        {
            _socket.Connect(address);
            Replies = new StreamReader(_socket.GetStream(), Encoding.Latin1);
        }

        public StreamReader Replies { get; }

        public Task<string> DoAsync(params string[] command) => PipeAsync(command);

        public async Task<string> PipeAsync(params string[][] commands)
        {
            await Replies.BaseStream.WriteAsync(Encoding.Latin1.GetBytes(string.Concat(commands.Select(Server.Resp.RespFixture.Client.Encode))));
            return await ReadAsync(commands.Length).WaitAsync(RuleCluster.Patience / 4);
        }

        public void Dispose()
        {
            Replies.Dispose();
            _socket.Dispose();
        }

        private async Task<string> ReadAsync(int count)
        {
            var text = new StringBuilder();
            for (; count > 0; count--)
            {
                var line = await Replies.ReadLineAsync() ?? throw new EndOfStreamException();
                text.Append(line).Append("\r\n");
                if (line[0] is not ('*' or '$') || !int.TryParse(line[1..], out var length) || length < 0)
                    continue;
                var value = new char[line[0] == '$' ? length + 2 : 0];
                count += line[0] == '*' ? length : 0;
                text.Append(value, 0, value.Length == 0 ? 0 : await Replies.ReadBlockAsync(value.AsMemory()));
            }

            return text.ToString();
        }
    }
}
