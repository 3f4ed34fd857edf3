using System.Net;
using System.Net.Sockets;
using System.Text;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Locks;
using RaftKv.Redis.Listeners;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Rules;

/// <summary>One tenant takes all connections of a port, for each use in turn. Another tenant, an administrator and the probes are served.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class CrowdedPortTests
{
    private const string Greedy = "default", Other = "other", Path = $"/v1/tenants/{Greedy}";

    /// <summary>Number of watches or waits of each .NET client.</summary>
    private const int Waits = 30;

    private const string LockBody = """{"owner":"waiter","waitMs":60000}""";

    /// <summary>The text that each connection sends after its first answer; for .NET clients, the name of a call.</summary>
    private static readonly (Way Way, string Use)[] Uses =
    [
        (Way.Http, ""),
        (Way.Http, $"GET {Path}/watch HTTP/1.1\r\n\r\n"),
        (Way.Http, $"POST {Path}/locks/held HTTP/1.1\r\nContent-Length: {LockBody.Length}\r\n\r\n{LockBody}"),
        (Way.Http, $"PUT {Path}/keys/slow HTTP/1.1\r\nContent-Length: 9000\r\n\r\n{new string('v', 8_999)}"),
        (Way.Redis, ""),
        (Way.Redis, "BLPOP empty 0\r\n"),
        (Way.Redis, "XREAD BLOCK 0 STREAMS quiet $\r\n"),
        (Way.Redis, "SUBSCRIBE news\r\n"),
        (Way.Redis, "LOCK.ACQUIRE held waiter 30000 WAIT 60000\r\n"),
        (Way.Client, ""),
        (Way.Client, "watch"),
        (Way.Client, "lock"),
        (Way.Client, "dequeue"),
    ];

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task One_tenant_gets_all_connections_and_keeps_nobody_out(bool requiresToken)
    {
        foreach (var seed in CaseCount.Seeds(1))
        {
            var random = new SeededRandom(seed);
            var limit = 3 + random.Below(10);
            // Redis gets the descriptors that HTTP leaves.
            await using var cluster = new RuleCluster { RequiresToken = requiresToken, OpenFiles = new DescriptorBudget(0, 1).Reserve + limit + 8 };
            var node = await cluster.StartAsync(1, o => o.HttpConnections = o.ClientConnections = limit);
            var (token, otherToken) = (await cluster.Tenants.CreateTokenAsync(Greedy), await cluster.CreateTenantAsync(Other));
            await node.Node.DefaultTenant.AcquireLockAsync("held", "holder", new LockOptions { TimeToLive = TimeSpan.FromMinutes(10) });
            foreach (var (way, use) in Uses.OrderBy(_ => random.Next()))
            {
                using var crowd = new Crowd(node, token, requiresToken);
                var story = $"RAFTKV_SEED={seed}, {way} '{use[..Math.Min(use.Length, 40)]}'";
                // The connections of the last crowd may still be closing.
                for (var i = 0; i < (way == Way.Redis ? 8 : limit); i++)
                    await Wait.UntilAsync(async () => await crowd.JoinAsync(way, use) is null, $"{story}: connection {i} has room");
                Assert.True(await crowd.IsRefusedAsync(way), $"{story}: the limit holds");

                List<Func<Task<string>>> visits =
                [
                    () => crowd.Keep(node.Connect(way, Other, otherToken)).PutAsync("k", "v"),
                    .. "/healthz /readyz /servingz /v1/cluster".Split(' ').Select(path => (Func<Task<string>>)(() => crowd.FetchAsync(path))),
                ];
                if (requiresToken || way == Way.Client)
                    visits.Add(() => crowd.Keep(node.Connect(way, Greedy, RuleCluster.AdministratorToken)).GetAsync("k"));
                foreach (var visit in visits.OrderBy(_ => random.Next()))
                    Assert.Equal($"{story}: {Caller.Ok}", $"{story}: {await visit()}");
            }
        }
    }

    [Fact]
    public async Task Connections_that_have_fetched_a_probe_give_way_and_those_with_a_token_stay()
    {
        await using var cluster = new RuleCluster { OpenFiles = 0 };
        var node = await cluster.StartAsync(1, o => o.HttpConnections = 2);
        using var crowd = new Crowd(node, await cluster.Tenants.CreateTokenAsync(Greedy), requiresToken: true);
        var known = await crowd.OpenAsync(Way.Http);
        Assert.StartsWith("HTTP/1.1 404", await crowd.ReadKeyAsync(known), StringComparison.Ordinal);
        var probes = new List<Socket>();
        for (var i = 0; i < 30; i++)
        {
            probes.Add(await crowd.OpenAsync(Way.Http));
            Assert.StartsWith("HTTP/1.1 200", await crowd.AskAsync(probes[i], "GET /healthz HTTP/1.1\r\n\r\n"), StringComparison.Ordinal);
        }

        Assert.Equal("", await crowd.AskAsync(probes[0], ""));
        Assert.Null(await crowd.JoinAsync(Way.Http, ""));
        Assert.StartsWith("HTTP/1.1 404", await crowd.ReadKeyAsync(known), StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_idle_connection_gives_way_before_a_newer_upload()
    {
        await using var cluster = new RuleCluster();
        var node = await cluster.StartAsync(1, o => o.HttpConnections = 2);
        var (token, otherToken) = (await cluster.Tenants.CreateTokenAsync(Greedy), await cluster.CreateTenantAsync(Other));
        using var crowd = new Crowd(node, token, requiresToken: true);
        Assert.Null(await crowd.JoinAsync(Way.Http, ""));
        var upload = await crowd.OpenAsync(Way.Http);
        const string Put = $"PUT {Path}/keys/slow HTTP/1.1\r\nContent-Length: 1\r\nExpect: 100-continue\r\n\r\n";
        Assert.StartsWith("HTTP/1.1 100", await crowd.AskAsync(upload, Put, token), StringComparison.Ordinal);
        Assert.Equal(Caller.Ok, await node.Connect(Way.Http, Other, otherToken).PutAsync("k", "v"));
        Assert.StartsWith("HTTP/1.1 20", await crowd.AskAsync(upload, "v"), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(60_000, 0)]
    [InlineData(0, 30_000)]
    public async Task Open_requests_with_long_heads_get_only_the_share_of_their_tenant(int escapes, int header)
    {
        // Without a size of the memory, heads get 16 MiB.
        await using var cluster = new RuleCluster { OpenFiles = 20_000 };
        var node = await cluster.StartAsync();
        var (token, otherToken) = (await cluster.Tenants.CreateTokenAsync(Greedy), await cluster.CreateTenantAsync(Other));
        using var crowd = new Crowd(node, token, requiresToken: true);
        var watch = $"/watch?prefix={string.Concat(Enumerable.Repeat("%41", escapes))} HTTP/1.1\r\nCookie: a={new string('c', header)}\r\n\r\n";
        var (open, answer) = (new List<Socket>(), "HTTP/1.1 200");
        while (open.Count < 300 && answer.StartsWith("HTTP/1.1 200", StringComparison.Ordinal))
        {
            open.Add(await crowd.OpenAsync(Way.Http));
            answer = await crowd.AskAsync(open[^1], $"GET {Path}{watch}", token);
        }

        Assert.StartsWith("HTTP/1.1 503", answer, StringComparison.Ordinal);
        Assert.True(await IsServedAsync($"GET {Path}/watch HTTP/1.1\r\n\r\n", token));
        Assert.True(await IsServedAsync($"GET /v1/tenants/{Other}{watch}", otherToken));
        open.ForEach(static socket => socket.Dispose());
        await Wait.UntilAsync(() => IsServedAsync($"GET {Path}{watch}", token), "closed watches return their memory");

        async Task<bool> IsServedAsync(string request, string shown) =>
            (await crowd.AskAsync(await crowd.OpenAsync(Way.Http), request, shown)).StartsWith("HTTP/1.1 200", StringComparison.Ordinal);
    }

    [Fact]
    public async Task Strangers_keep_only_few_long_heads_and_long_bodies_do_not_count()
    {
        await using var cluster = new RuleCluster { OpenFiles = 20_000 };
        var node = await cluster.StartAsync();
        var token = await cluster.Tenants.CreateTokenAsync(Greedy);
        using var crowd = new Crowd(node, token, requiresToken: true);
        var (line, body) = ($"GET /healthz?{new string('q', 200_000)} HTTP/1.1\r\n", new string('v', 60_000));
        Assert.Contains("Connection: close", await crowd.AskAsync(await crowd.OpenAsync(Way.Http), $"{line}\r\n"), StringComparison.Ordinal);
        var unfinished = new List<Task<string>>();
        for (var i = 0; i < 20; i++)
            unfinished.Add(crowd.AskAsync(await crowd.OpenAsync(Way.Http), line));
        // A head that only times out gets status 408.
        Assert.Equal("", await await Task.WhenAny(unfinished));

        var client = await crowd.OpenAsync(Way.Http);
        foreach (var (path, status) in new[] { ($"{Path}/keys/k", "20"), ("/healthz", "405"), ($"{Path}/keys/k", "20") })
        {
            var answer = await crowd.AskAsync(client, $"PUT {path} HTTP/1.1\r\nContent-Length: {body.Length}\r\n\r\n{body}", token);
            Assert.StartsWith($"HTTP/1.1 {status}", answer, StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task Unread_chunks_and_long_keys_on_a_slow_network_cost_no_client_its_long_head()
    {
        await using var cluster = new RuleCluster { OpenFiles = 20_000 };
        var node = await cluster.StartAsync();
        var token = await cluster.Tenants.CreateTokenAsync(Greedy);
        using var crowd = new Crowd(node, token, requiresToken: true);
        var text = new string('k', 60_000);
        for (var i = 0; i < 60; i++)
        {
            var refused = $"PUT {Path}/keys/k?ttlMs=bad HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n{text.Length:x}\r\n{text}\r\n0\r\n\r\n";
            Assert.Contains("Connection: close", await crowd.AskAsync(await crowd.OpenAsync(Way.Http), refused), StringComparison.Ordinal);
        }

        var client = await crowd.OpenAsync(Way.Http);
        for (var i = 0; i < 2; i++)
        {
            var stored = $"PUT {Path}/keys/k HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nv\r\n0\r\n\r\n";
            Assert.StartsWith("HTTP/1.1 20", await crowd.AskAsync(client, stored, token), StringComparison.Ordinal);
        }

        var slow = new List<Socket>();
        for (var i = 0; i < 60; i++)
        {
            slow.Add(await crowd.OpenAsync(Way.Http));
            await slow[^1].SendAsync(Encoding.ASCII.GetBytes($"GET {Path}/keys/{text}"));
        }

        var answers = await Task.WhenAll(slow.Select(socket => crowd.AskAsync(socket, "k HTTP/1.1\r\n\r\n", token)));
        // On a busy machine, a head can time out, or more of them can be open than the tenant's share holds.
        Assert.All(answers, answer => Assert.Matches("^HTTP/1.1 (404|408|503)", answer));
    }

    [Fact]
    public async Task Empty_lines_before_a_request_count_no_more_than_the_longest_head()
    {
        await using var cluster = new RuleCluster { OpenFiles = 20_000 };
        var node = await cluster.StartAsync();
        var token = await cluster.Tenants.CreateTokenAsync(Greedy);
        using var crowd = new Crowd(node, token, requiresToken: true);
        var watch = $"{new string('\n', 5_000_000)}GET {Path}/watch HTTP/1.1\r\n\r\n";
        for (var i = 0; i < 4; i++)
            Assert.StartsWith("HTTP/1.1 200", await crowd.AskAsync(await crowd.OpenAsync(Way.Http), watch, token), StringComparison.Ordinal);
    }

    /// <summary>The connections of the greedy tenant, and those of the visitors. All end together.</summary>
    private sealed class Crowd(RuleNode node, string token, bool requiresToken) : IDisposable
    {
        private readonly List<IDisposable> _open = [];

        public T Keep<T>(T connection)
            where T : IDisposable
        {
            _open.Add(connection);
            return connection;
        }

        /// <summary>Opens a connection and begins its use. Returns the refusal, or null.</summary>
        public async Task<string?> JoinAsync(Way way, string use)
        {
            if (way == Way.Client)
            {
                await JoinAsClientAsync(use);
                return null;
            }

            var socket = await OpenAsync(way);
            var answer = way == Way.Http ? await ReadKeyAsync(socket) : await AskAsync(socket, requiresToken ? $"AUTH {token}\r\n" : "PING\r\n");
            if (answer is not ['+', ..] && !answer.StartsWith("HTTP/1.1 404", StringComparison.Ordinal))
                return answer;
            await socket.SendAsync(Encode(use, token));
            return null;
        }

        public async Task<bool> IsRefusedAsync(Way way) => way switch
        {
            Way.Http => (await JoinAsync(way, ""))?.StartsWith("HTTP/1.1 503", StringComparison.Ordinal) is true,
            Way.Redis => await JoinAsync(way, "") == "-ERR max number of clients reached\r\n",
            _ => Keep(await RawClient.ConnectAsync(node.Node, Greedy, token)).Goodbye?.Contains("no room", StringComparison.Ordinal) is true,
        };

        /// <summary>Fetches a path on a new connection. Only paths below /v1 get the administrator's token.</summary>
        public async Task<string> FetchAsync(string path)
        {
            var shown = path.StartsWith("/v1", StringComparison.Ordinal) ? RuleCluster.AdministratorToken : null;
            var answer = await AskAsync(await OpenAsync(Way.Http), $"GET {path} HTTP/1.1\r\n\r\n", shown);
            return answer.StartsWith("HTTP/1.1 200", StringComparison.Ordinal) ? Caller.Ok : $"{path}: {answer}";
        }

        public async Task<Socket> OpenAsync(Way way)
        {
            var socket = Keep(new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp) { NoDelay = true });
            await socket.ConnectAsync(way == Way.Http ? node.Endpoints.Http! : node.Endpoints.Resp!);
            return socket;
        }

        public Task<string> ReadKeyAsync(Socket socket) => AskAsync(socket, $"GET {Path}/keys/absent HTTP/1.1\r\n\r\n", token);

        /// <summary>Returns the first bytes of the answer; an empty text if the node has closed the connection.</summary>
        public async Task<string> AskAsync(Socket socket, string text, string? shown = null)
        {
            var answer = new byte[4 << 10];
            try
            {
                await socket.SendAsync(Encode(text, shown));
                return Encoding.ASCII.GetString(answer, 0, await socket.ReceiveAsync(answer).WithPatience());
            }
            catch (SocketException)
            {
                return "";
            }
        }

        public void Dispose() => _open.ForEach(static connection => connection.Dispose());

        private byte[] Encode(string text, string? shown) => Encoding.ASCII.GetBytes(text.Replace(" HTTP/1.1\r\n",
            $" HTTP/1.1\r\nHost: {IPAddress.Loopback}\r\n{(requiresToken && shown is not null ? $"Authorization: Bearer {shown}\r\n" : "")}",
            StringComparison.Ordinal));

        private async Task JoinAsClientAsync(string use)
        {
            var options = new RaftKvClientOptions { Addresses = $"{node.ClientEndPoint}", Token = token, RequestTimeout = Wait.Patience };
            var tenant = Keep(new RaftKvClient(options)).Tenant;
            await tenant.GetAsync("k");
            foreach (var name in Enumerable.Range(0, use.Length == 0 ? 0 : Waits).Select(i => $"{_open.Count}-{i}"))
            {
                // These calls fail when the client is disposed.
                _ = Record.ExceptionAsync(() => use switch
                {
                    "watch" => tenant.WatchAsync(name).CountAsync().AsTask(),
                    "lock" => tenant.AcquireLockAsync("held", name, new LockOptions { Wait = TimeSpan.FromMinutes(1) }),
                    _ => (Task)tenant.Queue(name).DequeueAsync(),
                });
            }

            await tenant.GetAsync("k");
        }
    }
}
