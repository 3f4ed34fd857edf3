using System.Net;
using System.Net.Sockets;
using System.Text;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using RaftKv.AspNetCore.Http;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Sockets;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Ports;
using RaftKv.Redis.Connections;
using RaftKv.Redis.Execution;
using RaftKv.Server.Listeners;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Transport;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Listeners;

/// <summary>The listeners with real sockets on free loopback ports.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class ServerHostTests
{
    private static readonly ClusterDescription Cluster = new(
        [new("n1", "127.0.0.1:7001", true), new("n2", "127.0.0.1:7002", false)],
        1,
        [new(1, "n2", 5, 123, 122, ["n1", "n2"], []), new(2, null, 6, 1, 1, ["n1", "n2"], ["n3"])]);

    [Fact]
    public async Task The_cluster_route_has_the_documented_fields()
    {
        using var executor = new MemoryExecutor();
        await using var app = Build(executor, isReady: false);
        await app.StartAsync();
        using var client = new HttpClient { BaseAddress = new Uri(app.Urls.Last()) };
        Assert.Equal(
            """{"nodes":[{"id":"n1","address":"127.0.0.1:7001","alive":true,"clockAheadMs":null},"""
                + """{"id":"n2","address":"127.0.0.1:7002","alive":false,"clockAheadMs":null}],"defaultGroup":1,"groups":["""
                + """{"id":1,"leader":"n2","term":5,"commit":123,"applied":122,"voters":["n1","n2"],"learners":[],"timeAheadMs":0},"""
                + """{"id":2,"leader":null,"term":6,"commit":1,"applied":1,"voters":"""
                + """["n1","n2"],"learners":["n3"],"timeAheadMs":0}],"featureLevel":0}""",
            await client.GetStringAsync(new Uri("/v1/cluster", UriKind.Relative)));
        Assert.Equal("ok\n", await client.GetStringAsync(new Uri("/healthz", UriKind.Relative)));
        using var ready = await client.GetAsync(new Uri("/readyz", UriKind.Relative));
        Assert.Equal(HttpStatusCode.ServiceUnavailable, ready.StatusCode);
        Assert.Equal("""{"node":"n1","ready":false,"reason":null,"groups":[{"id":2,"reason":"no leader is known"}]}""",
            await ready.Content.ReadAsStringAsync());
        Assert.Equal(await ready.Content.ReadAsStringAsync(), await client.GetStringAsync(new Uri("/servingz", UriKind.Relative)));
        await app.StopAsync();
    }

    [Fact]
    public async Task HEAD_returns_the_headers_of_GET()
    {
        using var executor = new MemoryExecutor();
        await using var app = Build(executor, isReady: true);
        await app.StartAsync();
        using var client = new HttpClient { BaseAddress = new Uri(app.Urls.Last()) };
        foreach (var path in new[] { "/v1/cluster", "/healthz", "/readyz" })
        {
            using var get = await client.GetAsync(new Uri(path, UriKind.Relative));
            using var request = new HttpRequestMessage(HttpMethod.Head, path);
            using var head = await client.SendAsync(request);
            Assert.Equal((HttpStatusCode.OK, HttpStatusCode.OK), (get.StatusCode, head.StatusCode));
            Assert.Equal(get.Content.Headers.ContentLength, head.Content.Headers.ContentLength);
            Assert.Empty(await head.Content.ReadAsByteArrayAsync());
        }

        await app.StopAsync();
    }

    [Fact]
    public async Task A_web_page_cannot_change_data()
    {
        using var executor = new MemoryExecutor();
        await using var app = Build(executor, isReady: true);
        await app.StartAsync();
        using var client = new HttpClient { BaseAddress = new Uri(app.Urls.Last()) };
        using var request = new HttpRequestMessage(HttpMethod.Post, "/v1/groups/1/skip?index=5");
        request.Headers.Add("Origin", "http://example.com");
        using var answer = await client.SendAsync(request);
        Assert.Equal(HttpStatusCode.Forbidden, answer.StatusCode);
    }

    /// <summary>
    /// Supervisors and load balancers have no token. The file is read for each request, so an administrator can replace
    /// a lost token.
    /// </summary>
    [Fact]
    public async Task With_required_tokens_HTTP_needs_the_administrators_token()
    {
        var directory = Directory.CreateTempSubdirectory("raftkv-test-").FullName;
        try
        {
            var log = new LineLogger();
            using var executor = new MemoryExecutor();
            await using var app = Build(executor, isReady: true, administrators: new AdministratorToken(directory, log));
            await app.StartAsync();
            using var client = new HttpClient { BaseAddress = new Uri(app.Urls.Last()) };
            Assert.Equal((HttpStatusCode.OK, HttpStatusCode.OK), (await GetAsync("/healthz", null), await GetAsync("/readyz", null)));
            Assert.Equal(HttpStatusCode.OK, await GetAsync("/servingz", null));
            var file = Path.Combine(directory, AdministratorToken.FileName);
            var token = (await File.ReadAllTextAsync(file)).Trim();
            if (!OperatingSystem.IsWindows())
                Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(file));
            foreach (var wrong in new[] { null, "", "Bearer", "Bearer ", $"Bearer {token[1..]}", $"Basic {token}", token })
                Assert.Equal(HttpStatusCode.Unauthorized, await GetAsync("/v1/cluster", wrong));
            Assert.Equal(HttpStatusCode.OK, await GetAsync("/v1/cluster", $"Bearer {token}"));
            await File.WriteAllTextAsync(file, "another-token-of-mine\n");
            Assert.Equal(HttpStatusCode.Unauthorized, await GetAsync("/v1/cluster", $"Bearer {token}"));
            Assert.Equal(HttpStatusCode.OK, await GetAsync("/v1/cluster", "bearer another-token-of-mine"));
            Assert.Empty(log.Lines);
            await File.WriteAllTextAsync(file, "");
            foreach (var any in new[] { "Bearer ", "Bearer x", $"Bearer {token}" })
                Assert.Equal(HttpStatusCode.Unauthorized, await GetAsync("/v1/cluster", any));
            var useless = $"Warning: no administrator can use HTTP, because {file} is invalid: it is empty";
            Assert.Equal([useless], log.Lines);
            // The operator sees the invalid file at the start, before a client is refused.
            _ = new AdministratorToken(directory, log);
            Assert.Equal([useless, useless], log.Lines);
            if (!OperatingSystem.IsWindows())
            {
                await File.WriteAllTextAsync(file, "another-token-of-mine\n");
                File.SetUnixFileMode(file, UnixFileMode.UserRead | UnixFileMode.OtherRead);
                _ = new AdministratorToken(directory, log);
                Assert.EndsWith($"chmod 600 {file}", log.Lines.Last(), StringComparison.Ordinal);
            }

            File.Delete(file);
            Assert.Equal(HttpStatusCode.Unauthorized, await GetAsync("/v1/cluster", $"Bearer {token}"));
            await app.StopAsync();

            async Task<HttpStatusCode> GetAsync(string path, string? authorization)
            {
                using var request = new HttpRequestMessage(HttpMethod.Get, path);
                if (authorization is not null)
                    request.Headers.TryAddWithoutValidation("Authorization", authorization);
                using var answer = await client.SendAsync(request);
                if (answer.StatusCode == HttpStatusCode.Unauthorized)
                    Assert.StartsWith(authorization is null ? "the request needs the administrator's token" : "this is not the administrator's token",
                        await answer.Content.ReadAsStringAsync(), StringComparison.Ordinal);
                return answer.StatusCode;
            }
        }
        finally
        {
            Directory.Delete(directory, recursive: true);
        }
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task The_host_answers_all_requests_before_it_stops(bool onReactor)
    {
        using var executor = new MemoryExecutor(MemoryExecutorMode.Manual);
        await using var app = Build(executor, isReady: true, onReactor: onReactor);
        await app.StartAsync();
        using var busy = await ConnectAsync(app);
        using var idle = await ConnectAsync(app);
        // A stop resets a connection that it has not accepted yet.
        await SendAllAsync(idle, "PING\r\n");
        Assert.Equal("+PONG\r\n", await ReceiveAsync(idle, 7));
        await busy.SendAsync(Encoding.ASCII.GetBytes("PING\r\nSET a 1\r\n"));
        Assert.Equal("+PONG\r\n", await ReceiveAsync(busy, 7));
        // If the first command was slow, other clients are served before the second.
        await Wait.UntilAsync(() => executor.Waiting != 0);
        var stopping = app.StopAsync();
        Assert.Equal("", await ReceiveAsync(idle, 1));
        Assert.False(stopping.IsCompleted);
        executor.Turn();
        Assert.Equal("+OK\r\n", await ReceiveAsync(busy, 5));
        await stopping;
    }

    [Fact]
    public async Task A_node_without_addresses_for_clients_opens_no_port()
    {
        using var executor = new MemoryExecutor();
        var server = new RespServer(new ServerContext(executor, new FixedRoute(new PartitionRoute(1, 0)), () => Cluster, NullLogger.Instance));
        await using var app = ServerHost.Build(server,
            new NodeView(() => Cluster, () => new ReadinessDescription("n1", true, null, []), (_, _, _) => Task.FromResult(false)), null, null);
        await app.StartAsync();
        Assert.Empty(app.Urls);
        await app.StopAsync();
    }

    /// <summary>Without the limit the host would wait for its shutdown timeout, which is infinite here.</summary>
    [Theory]
    [InlineData("GET /v1/cluster HTTP/1.1\r\nHost: a")]
    [InlineData("POST /v1/tenants/default/txn HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100\r\n\r\n{")]
    public async Task A_slow_HTTP_client_does_not_delay_a_stop(string sent)
    {
        using var executor = new MemoryExecutor();
        await using var app = Build(executor, isReady: true, clock: new HurriedClock());
        app.Services.GetRequiredService<IOptions<HostOptions>>().Value.ShutdownTimeout = Timeout.InfiniteTimeSpan;
        await app.StartAsync();
        using var client = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        await client.ConnectAsync(IPAddress.Loopback, new Uri(app.Urls.Last()).Port);
        await SendAllAsync(client, sent);
        await app.StopAsync().WaitAsync(TimeSpan.FromSeconds(30));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Values_larger_than_all_buffers_are_returned_completely(bool onReactor)
    {
        using var executor = new MemoryExecutor(MemoryExecutorMode.Thread);
        await using var app = Build(executor, isReady: true, onReactor: onReactor);
        await app.StartAsync();
        using var client = await ConnectAsync(app);
        var value = new string('v', 3 << 20);
        await SendAllAsync(client, $"*3\r\n$3\r\nSET\r\n$1\r\na\r\n${value.Length}\r\n{value}\r\n*2\r\n$3\r\nGET\r\n$1\r\na\r\n");
        var expected = $"+OK\r\n${value.Length}\r\n{value}\r\n";
        Assert.Equal(expected, await ReceiveAsync(client, expected.Length));
        client.Dispose();
        await app.StopAsync();
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Clients_over_the_limit_are_refused_and_INFO_counts_them(bool onReactor)
    {
        using var executor = new MemoryExecutor();
        await using var app = Build(executor, isReady: true, maxClients: 2, onReactor: onReactor);
        await app.StartAsync();
        using var one = await ConnectAsync(app);
        using var two = await ConnectAsync(app);
        await SendAllAsync(one, "CONFIG GET maxclients\r\n");
        Assert.Equal("*2\r\n$10\r\nmaxclients\r\n$1\r\n2\r\n", await ReceiveAsync(one, 28));
        await SendAllAsync(two, "INFO clients\r\n");
        Assert.Contains("connected_clients:2\r\nmaxclients:2\r\n", await ReceiveAsync(two, 80), StringComparison.Ordinal);
        using var three = await ConnectAsync(app);
        await SendAllAsync(three, "PING\r\n");
        Assert.Equal("-ERR max number of clients reached\r\n", await ReceiveAsync(three, 100));
        one.Dispose();
        // The slot is free when the server has detected that the client is gone.
        for (var answer = ""; answer != "+PONG\r\n";)
        {
            using var next = await ConnectAsync(app);
            try
            {
                await SendAllAsync(next, "PING\r\n");
                answer = await ReceiveAsync(next, 7);
            }
            catch (SocketException)
            {
                // Refused, and closed while the client was sending.
            }
        }

        two.Dispose();
        await app.StopAsync();
    }

    /// <summary>The ports of a node are easily confused.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Joining_at_a_port_for_clients_is_refused_with_the_right_address(bool onReactor)
    {
        using var executor = new MemoryExecutor();
        await using var app = Build(executor, isReady: true, onReactor: onReactor);
        await app.StartAsync();
        var directory = Directory.CreateTempSubdirectory("raftkv-test-").FullName;
        try
        {
            foreach (var address in app.Urls.Select(url => new Uri(url).Authority))
            {
                var options = new RaftKvOptions
                {
                    NodeName = "n4",
                    DataDirectory = directory,
                    Members = [new RaftKvMember("n4", $"127.0.0.1:{FreePorts.Take()}")],
                    Join = address,
                };
                Assert.Equal(
                    $"node n4 cannot join the cluster of {address}: the address does not belong to a RaftKv node; --join "
                        + "(Join) needs the peer address of a member, as in --cluster (Members), not its RESP or HTTP port",
                    (await Assert.ThrowsAsync<RaftKvStartException>(() => RaftKvNode.StartAsync(options))).Message);
            }
        }
        finally
        {
            Directory.Delete(directory, recursive: true);
        }

        await app.StopAsync();
    }

    /// <summary>The threads exchange the clients all the time, while requests and replies are under way.</summary>
    [SkippableFact]
    public async Task Replies_stay_complete_and_in_order_while_clients_move_between_reactors()
    {
        const int Clients = 8, Rounds = 200, Pipeline = 20;
        Skip.IfNot(Reactor.HasSockets, "the system has no epoll");
        Reactor[] reactors = [ReactorThread.Start(), ReactorThread.Start(), ReactorThread.Start()];
        var moves = 0;
        using var executor = new MemoryExecutor(MemoryExecutorMode.Thread);
        var server = new RespServer(new ServerContext(executor, new FixedRoute(new PartitionRoute(1, 0)), () => Cluster, NullLogger.Instance),
            reactors: reactors, reactorOf: (_, client) => reactors[(client + Interlocked.Increment(ref moves)) % reactors.Length]);
        await using var app = ServerHost.Build(server, new NodeView(() => Cluster, () => new ReadinessDescription("n1", true, null, []), (_, _, _) =>
            Task.FromResult(false)), new IPEndPoint(IPAddress.Loopback, 0), http: null);
        await app.StartAsync();
        await Task.WhenAll(Enumerable.Range(0, Clients).Select(async client =>
        {
            using var socket = await ConnectAsync(app);
            var count = 0;
            for (var round = 0; round < Rounds; round++)
            {
                var (requests, replies) = (new StringBuilder(), new StringBuilder());
                for (var i = 0; i < 1 + (round % Pipeline); i++)
                {
                    requests.Append($"INCR c{client}\r\nGET c{client}\r\n");
                    replies.Append($":{++count}\r\n${$"{count}".Length}\r\n{count}\r\n");
                }

                await SendAllAsync(socket, $"{requests}");
                Assert.Equal($"{replies}", await ReceiveAsync(socket, replies.Length));
            }
        })).WaitAsync(TimeSpan.FromSeconds(120));
        Assert.InRange(moves, Clients * Rounds / 32, int.MaxValue);
        await app.StopAsync();
    }

    private static WebApplication Build(MemoryExecutor executor, bool isReady, int maxClients = 10_000, AdministratorToken? administrators = null,
        bool onReactor = false, TimeProvider? clock = null)
    {
        var context = new ServerContext(executor, new FixedRoute(new PartitionRoute(1, 0)), () => Cluster, NullLogger.Instance)
        {
            Clock = clock ?? TimeProvider.System,
        };
        var server = new RespServer(context, reactors: onReactor && ReactorThread.Shared is { } reactor ? [reactor] : [])
        {
            MaxClients = maxClients,
        };
        return ServerHost.Build(server,
            new NodeView(() => Cluster,
            () => new ReadinessDescription("n1", isReady, null, isReady ? [] : [new UnreadyGroup(2, "no leader is known")]) { IsServing = true },
            (group, index, _) => group == 7 ? Task.FromException<bool>(new UnavailableException("there is no group 7 on this node"))
                        : Task.FromResult(index == 5), Administrators: administrators), new IPEndPoint(IPAddress.Loopback, 0),
                        new IPEndPoint(IPAddress.Loopback, 0));
    }

    private static async Task<Socket> ConnectAsync(WebApplication app)
    {
        var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        await socket.ConnectAsync(IPAddress.Loopback, new Uri(app.Urls.First()).Port);
        return socket;
    }

    private static async Task SendAllAsync(Socket socket, string text)
    {
        ReadOnlyMemory<byte> rest = Encoding.Latin1.GetBytes(text);
        while (!rest.IsEmpty)
            rest = rest[await socket.SendAsync(rest)..];
    }

    /// <summary>Receives a number of bytes, or fewer if the other side closes.</summary>
    private static async Task<string> ReceiveAsync(Socket socket, int count)
    {
        var buffer = new byte[count];
        var received = 0;
        while (received < count && await socket.ReceiveAsync(buffer.AsMemory(received)) is var more and > 0)
            received += more;
        return Encoding.Latin1.GetString(buffer, 0, received);
    }
}
