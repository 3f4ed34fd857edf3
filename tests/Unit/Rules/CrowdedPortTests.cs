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
