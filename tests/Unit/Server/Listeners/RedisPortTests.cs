using System.Collections.Concurrent;
using System.Globalization;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Net.WebSockets;
using System.Text;
using System.Text.Json.Nodes;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.SignalR;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups;
using RaftKv.Hosting;
using RaftKv.Hosting.Ports;
using RaftKv.Redis;
using RaftKv.Redis.Connections;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Listeners;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Callbacks;
using RaftKv.Tests.Unit.Hosting;
using StackExchange.Redis;
using Xunit;
using static RaftKv.Tests.Harness.Wait;
using TestCluster = RaftKv.Testing.TestCluster;

namespace RaftKv.Tests.Unit.Server.Listeners;

/// <summary>The Redis port of an embedded node, with real sockets on free loopback ports.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class RedisPortTests : IDisposable
{
    private const string AnyPort = "127.0.0.1:0";

    /// <summary>Ends each message of SignalR's JSON protocol.</summary>
    private const char Separator = '\u001e';

    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-test-").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Fact]
    public async Task Clients_share_the_keys_and_the_clock_of_the_application_and_cannot_stop_it()
    {
        await using var cluster = await StartClusterAsync(1);
        using var host = await StartAsync(cluster.Nodes[0]);
        using var client = await Client.ConnectAsync(host);
        Assert.Equal("+OK", await client.AskAsync("SET a 1 EX 3600"));
        Assert.Equal("1", (await cluster.Tenant.GetAsync("a"))?.Text);
        Assert.StartsWith("-ERR", await client.AskAsync("SHUTDOWN"), StringComparison.Ordinal);
        Assert.StartsWith("-ERR", await client.AskAsync("DEBUG SLEEP 1"), StringComparison.Ordinal);
        Assert.StartsWith("-ERR", await client.AskAsync("CONFIG SET maxclients 99999"), StringComparison.Ordinal);

        await cluster.Clock.AdvanceAsync(TimeSpan.FromDays(1));
        var before = cluster.Clock.GetUtcNow().ToUnixTimeSeconds();
        Assert.Equal("$-1", await client.AskAsync("GET a"));
        var seconds = long.Parse((await client.AskAsync("TIME", lines: 5))!.Split(' ')[2], CultureInfo.InvariantCulture);
        Assert.InRange(seconds, before, cluster.Clock.GetUtcNow().ToUnixTimeSeconds());
    }

    [Fact]
    public async Task PUBLISH_counts_the_subscribers_of_all_nodes_beside_a_node_without_a_port_and_a_dead_one()
    {
        await using var cluster = await StartClusterAsync(3);
        using var first = await StartAsync(cluster.Nodes[0]);
        using var second = await StartAsync(cluster.Nodes[1]);
        using var publisher = await Client.ConnectAsync(first);
        using var near = await Client.ConnectAsync(first);
        using var far = await Client.ConnectAsync(second);
        await near.AskAsync("SUBSCRIBE news", lines: 6);
        await far.AskAsync("SUBSCRIBE news", lines: 6);
        await publisher.RepeatAsync("PUBLISH news a", until: ":2");
        Assert.Equal("*3 $7 message $4 news $1 a", await far.ReadAsync(lines: 7));

        // A node without a port answers, so no publisher waits for a timeout.
        await second.StopAsync();
        var (runtime, answered) = (cluster.Nodes[1].Node.Runtime, new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously));
        runtime.Messages.AnswerReceived = (_, _, _) => answered.TrySetResult();
        Assert.True(runtime.Messages.TryAsk([cluster.Nodes[2].Number], 1, new byte[] { 1 }));
        await answered.Task.WaitAsync(Patience);

        Assert.Equal(":1", await publisher.AskAsync("PUBLISH news b"));
        await cluster.Nodes[2].KillAsync();
        Assert.Equal(":1", await publisher.AskAsync("PUBLISH news c"));
    }

    [Fact]
    public async Task SignalR_calls_a_client_of_another_instance_and_gets_its_result()
    {
        await using var cluster = await StartClusterAsync(2);
        await using var first = await StartWebAsync(cluster.Nodes[0]);
        await using var second = await StartWebAsync(cluster.Nodes[1]);
        using var limit = new CancellationTokenSource(Patience);
        using var browser = new ClientWebSocket();
        await browser.ConnectAsync(new Uri($"ws://127.0.0.1:{new Uri(Assert.Single(first.Urls)).Port}/hub"), limit.Token);
        await SendAsync("""{"protocol":"json","version":1}""");
        var id = await first.Services.GetRequiredService<TaskCompletionSource<string>>().Task.WaitAsync(limit.Token);

        var hub = second.Services.GetRequiredService<IHubContext<GreetingHub>>();
        Task<int> result;
        var call = ReceiveCallAsync();
        // SignalR fails the call if PUBLISH answers 0, as it may while the other node stands still.
        do
            result = hub.Clients.Client(id).InvokeAsync<int>("ask", limit.Token);
        while (await Task.WhenAny(result, call) == result && result.Exception?.InnerException is IOException);
        await SendAsync($$"""{"type":3,"invocationId":"{{await call}}","result":42}""");
        while (await Task.WhenAny(result, call = ReceiveCallAsync()) == call)
            await SendAsync($$"""{"type":3,"invocationId":"{{await call}}","result":42}""");
        Assert.Equal(42, await result);
        // The order of app.Run(): the port closes, then the disposal of the services makes SignalR unsubscribe.
        browser.Abort();
        await first.StopAsync();
        await second.StopAsync();

        Task SendAsync(string json) => browser.SendAsync(Encoding.UTF8.GetBytes(json + Separator), WebSocketMessageType.Text, true, limit.Token);

        async Task<string> ReceiveCallAsync()
        {
            var buffer = new byte[4096];
            while (true)
            {
                var text = Encoding.UTF8.GetString(buffer, 0, (await browser.ReceiveAsync(buffer, limit.Token)).Count);
                var ids = text.Split(Separator, StringSplitOptions.RemoveEmptyEntries).Select(m => (string?)JsonNode.Parse(m)!["invocationId"]);
                if (ids.LastOrDefault(i => i is not null) is { } invocation)
                    return invocation;
            }
        }
    }

    [Fact]
    public async Task The_port_is_open_while_hosted_services_start_and_stop_although_it_was_added_before_the_node()
    {
        var replies = new List<string?>();
        using var host = Build(services => services
            .AddHostedService(provider => new Writer(provider, replies))
            .AddRaftKvRedisPort(AnyPort)
            .AddRaftKv(o => SmallNode.Configure(o, _directory, FreePorts.Take())));
        await host.StartAsync();
        using var waiting = await Client.ConnectAsync(host);
        Assert.Equal("+PONG", await waiting.AskAsync("PING"));
        await host.StopAsync();
        Assert.Equal(["+OK", "+OK"], replies);
        Assert.Null(await waiting.ReadAsync());
    }

    [Fact]
    public async Task No_logger_listener_or_sampler_runs_on_a_thread_of_the_node()
    {
        using var calls = new CallbackRecorder();
        using var host = Build(services => services.AddSingleton<ILoggerProvider>(calls).AddRaftKvRedisPort(AnyPort)
            .AddRaftKv(o => SmallNode.Configure(o, _directory, FreePorts.Take())));
        await host.StartAsync();
        using (var client = await Client.ConnectAsync(host))
        {
            Assert.Equal(":1", await client.AskAsync($"{CallbackRecorder.SampledCommand} k 0 v"));
            Assert.Equal("$1 v", await client.AskAsync("GET k", lines: 2));
            Assert.StartsWith("-ERR", await client.AskAsync("NONSENSE"), StringComparison.Ordinal);
            Assert.StartsWith("-WRONGPASS", await client.AskAsync("AUTH nobody wrong"), StringComparison.Ordinal);
        }

        await host.StopAsync();
        HashSet<string> expected =
            ["log", "raftkv.commit.duration", "raftkv.wal.sync.duration", "raftkv.request.duration", "replicate", CallbackRecorder.SampledCommand];
        Assert.Superset(expected, calls.Names);
        Assert.Empty(calls.OnThreadsOfNodes);
    }

    [Fact]
    public async Task The_port_opens_before_the_application_on_request()
    {
        await using var cluster = await StartClusterAsync(1);
        using var host = Build(services => services.AddRaftKv(cluster.Nodes[0]).AddRaftKvRedisPort(AnyPort));
        await host.Services.GetRequiredService<RaftKvRedisPort>().OpenAsync();
        using var client = await Client.ConnectAsync(host);
        await host.StartAsync();
        Assert.Equal("+PONG", await client.AskAsync("PING"));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_stop_waits_a_second_for_an_idle_client_and_until_a_subscriber_has_noticed_it(bool onReactor)
    {
        using var executor = new MemoryExecutor(MemoryExecutorMode.Thread);
        var clock = new FrozenClock();
        using var host = await StartRespHostAsync(executor, clock, onReactor);
        using var idle = new Client(await Client.OpenAsync(host.EndPoints.Plain!));
        using var subscriber = new Client(await Client.OpenAsync(host.EndPoints.Plain!));
        await idle.AskAsync("PING");
        await subscriber.AskAsync("SUBSCRIBE news", lines: 6);
        var stopped = host.StopAsync(Timeout.InfiniteTimeSpan);
        Assert.Null(await idle.ReadAsync());
        Assert.Null(await subscriber.ReadAsync());
        Assert.Single(clock.OneSecondTimers).Invoke();
        Assert.False(stopped.IsCompleted);
        subscriber.Dispose();
        await stopped.WaitAsync(Patience);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_stop_does_not_cut_off_a_reply(bool onReactor)
    {
        using var executor = new MemoryExecutor(MemoryExecutorMode.Thread);
        using var host = await StartRespHostAsync(executor, new FrozenClock(), onReactor);
        // With a small window and small segments (TCP_MAXSEG), the kernel takes only a part of the reply.
        using var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp) { ReceiveBufferSize = 2048 };
        if (OperatingSystem.IsLinux())
            socket.SetRawSocketOption((int)SocketOptionLevel.Tcp, 2, BitConverter.GetBytes(256));
        await socket.ConnectAsync(host.EndPoints.Plain!);
        using var client = new Client(new NetworkStream(socket, ownsSocket: true));
        Assert.Equal("$60000", await client.AskAsync($"ECHO {new string('x', 60_000)}"));
        // The idle client's connection ends after that of the first client could have.
        using var idle = new Client(await Client.OpenAsync(host.EndPoints.Plain!));
        await idle.AskAsync("PING");
        var stopped = host.StopAsync(Timeout.InfiniteTimeSpan);
        Assert.Null(await idle.ReadAsync());
        Assert.Equal(60_000, (await client.ReadAsync())?.Length);
        idle.Dispose();
        client.Dispose();
        await stopped.WaitAsync(Patience);
    }

    [Fact]
    public async Task A_node_serves_one_host_at_a_time_and_closes_its_port_when_it_ends()
    {
        await using var cluster = await StartClusterAsync(1);
        using (await StartAsync(cluster.Nodes[0]))
        {
            var refusal = await Assert.ThrowsAsync<RaftKvStartException>(() => StartAsync(cluster.Nodes[0]));
            Assert.Contains("another host has opened its port", refusal.Message, StringComparison.Ordinal);
        }

        using var next = await StartAsync(cluster.Nodes[0]);
        using var client = await Client.ConnectAsync(next);
        Assert.Equal("+PONG", await client.AskAsync("PING"));
        await cluster.Nodes[0].KillAsync();
        Assert.Null(await client.ReadAsync());
    }

    [Fact]
    public async Task A_taken_port_and_wrong_options_fail_the_start()
    {
        await using var cluster = await StartClusterAsync(1);
        using var other = new TcpListener(IPAddress.Loopback, 0);
        other.Start();
        await RefusedAsync<RaftKvStartException>(o => o.Address = $"{other.LocalEndpoint}", $" {other.LocalEndpoint}: Address already in use");
        await RefusedAsync<RaftKvStartException>(o => (o.TlsAddress, o.TlsCert, o.TlsKey) = (AnyPort, "no.crt", "no.key"), "no.crt cannot be read");
        await RefusedAsync<ArgumentException>(o => o.Address = "6379", "Address of the Redis port is wrong: '6379' is no address");
        await RefusedAsync<ArgumentException>(o => o.Address = null, "Address of the Redis port is missing");
        await RefusedAsync<ArgumentException>(o => o.TlsAddress = AnyPort, "TlsCert of the Redis port is missing");
        await RefusedAsync<ArgumentException>(o => o.TlsCert = "a.crt", "TlsAddress of the Redis port is missing");
        await RefusedAsync<ArgumentException>(o => o.MaxClients = 0, "MaxClients");
        await RefusedAsync<ArgumentException>(o => o.MaxClientBytes = 64, "MaxClientBytes");
        await RefusedAsync<ArgumentException>(o => o.NotifyKeyspaceEvents = "yes", "NotifyKeyspaceEvents");

        async Task RefusedAsync<T>(Action<RaftKvRedisOptions> configure, string message)
            where T : Exception =>
            Assert.Contains(message, (await Assert.ThrowsAsync<T>(() => StartAsync(cluster.Nodes[0], configure))).Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_second_port_a_missing_node_and_another_version_are_refused()
    {
        var twice = Assert.Throws<InvalidOperationException>(() => new ServiceCollection().AddRaftKvRedisPort(AnyPort).AddRaftKvRedisPort(AnyPort));
        Assert.Contains("called twice", twice.Message, StringComparison.Ordinal);
        using var host = Build(services => services.AddRaftKvRedisPort(AnyPort));
        var alone = await Assert.ThrowsAsync<InvalidOperationException>(() => host.StartAsync());
        Assert.Contains("call AddRaftKv", alone.Message, StringComparison.Ordinal);
        Assert.Throws<InvalidOperationException>(() => RaftKvRedisServiceCollectionExtensions.RequireSameVersion(new(0, 3, 0), new(0, 3, 1)));
    }

    [Fact]
    public async Task The_options_set_TLS_tokens_limits_and_events()
    {
        using var authority = new TestCertificates();
        authority.Save(_directory);
        await using var cluster = await StartClusterAsync(1);
        using var host = await StartAsync(cluster.Nodes[0], o =>
        {
            (o.TlsAddress, o.TlsCert, o.TlsKey) = (AnyPort, Path.Combine(_directory, "tls.crt"), Path.Combine(_directory, "tls.key"));
            (o.RequireToken, o.MaxClients, o.MaxClientBytes, o.NotifyKeyspaceEvents) = (true, 1, 2_000_000, "Kx");
        });
        var token = await cluster.Nodes[0].Node.Tenants.CreateTokenAsync("default");
        var tls = new SslStream(await Client.OpenAsync(host.Services.GetRequiredService<RaftKvRedisPort>().TlsEndPoint!));
        await tls.AuthenticateAsClientAsync(new SslClientAuthenticationOptions
        {
            TargetHost = "localhost", CertificateChainPolicy = authority.Trust,
        });
        using var client = new Client(tls);
        Assert.StartsWith("-NOAUTH", await client.AskAsync("GET a"), StringComparison.Ordinal);
        Assert.Equal("+OK", await client.AskAsync($"AUTH {token}"));
        Assert.EndsWith(" 2000000", await client.AskAsync("CONFIG GET maxmemory-clients", lines: 5), StringComparison.Ordinal);
        Assert.EndsWith(" xK", await client.AskAsync("CONFIG GET notify-keyspace-events", lines: 5), StringComparison.Ordinal);
        using var excess = await Client.ConnectAsync(host);
        Assert.Equal("-ERR max number of clients reached", await excess.AskAsync($"AUTH {token}"));
        Assert.Null(await excess.ReadAsync());

        await cluster.Nodes[0].Node.Tenants.RevokeTokensAsync("default");
        while (await client.ReadAsync() is { } line)
            Assert.StartsWith("-", line, StringComparison.Ordinal);
    }

    [Fact]
    public void The_log_keeps_its_released_categories()
    {
        Assert.Equal("RaftKv.Server.Resp.Connections.RespServer", LogCategories.Clients);
        Assert.Equal("RaftKv.Server.Audit.AdministrationLog", LogCategories.Administration);
    }

    private static Task<TestCluster> StartClusterAsync(int nodes) =>
        TestCluster.StartAsync(nodes, static o => (o.Groups, o.RequestTimeout) = (1, TimeSpan.FromMinutes(1)));

    private static async Task<RespHost> StartRespHostAsync(MemoryExecutor executor, TimeProvider clock, bool onReactor)
    {
        var context = new ServerContext(executor, new FixedRoute(new PartitionRoute(1, 0)), () => new([], 1, []), NullLogger.Instance)
        {
            Clock = clock,
        };
        var server = new RespServer(context, reactors: onReactor && ReactorThread.Shared is { } reactor ? [reactor] : []);
        var host = new RespHost(server, new IPEndPoint(IPAddress.Loopback, 0), null, null, NullLoggerFactory.Instance);
        await host.StartAsync(default);
        return host;
    }

    /// <summary>Builds a host without a web server.</summary>
    private static IHost Build(Action<IServiceCollection> add)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        add(builder.Services);
        return builder.Build();
    }

    private static async Task<IHost> StartAsync(TestNode node, Action<RaftKvRedisOptions>? configure = null)
    {
        var host = Build(services => services.AddRaftKvRedisPort(AnyPort).Configure(configure ?? (static _ => { })).AddRaftKv(node));
        try
        {
            await host.StartAsync();
            return host;
        }
        catch
        {
            host.Dispose();
            throw;
        }
    }

    private static async Task<WebApplication> StartWebAsync(TestNode node)
    {
        var builder = WebApplication.CreateEmptyBuilder(new());
        builder.WebHost.UseKestrelCore().ConfigureKestrel(kestrel => kestrel.Listen(IPAddress.Loopback, 0));
        builder.Services.AddRoutingCore().AddRaftKv(node).AddRaftKvRedisPort(AnyPort).AddSingleton(new TaskCompletionSource<string>());
        builder.Services.Configure<RaftKvRedisOptions>(o => o.DrainTime = Patience).Configure<HostOptions>(o => o.ShutdownTimeout = Patience);
        RaftKvRedisPort? port = null;
        builder.Services.AddSignalR(o => (o.HandshakeTimeout, o.ClientTimeoutInterval) = (Patience, Patience))
            .AddStackExchangeRedis(o => o.ConnectionFactory = async log =>
                await ConnectionMultiplexer.ConnectAsync($"{port!.EndPoint},connectTimeout=60000,syncTimeout=60000", log));
        var app = builder.Build();
        port = app.Services.GetRequiredService<RaftKvRedisPort>();
        app.MapHub<GreetingHub>("/hub");
        await app.StartAsync();
        return app;
    }

    /// <summary>Reports the id of its first client.</summary>
    public sealed class GreetingHub(TaskCompletionSource<string> connected) : Hub
    {
        public override Task OnConnectedAsync() => Task.FromResult(connected.TrySetResult(Context.ConnectionId));
    }

    /// <summary>A clock whose timers do not fire by themselves.</summary>
    private sealed class FrozenClock : TimeProvider
    {
        public ConcurrentQueue<Action> OneSecondTimers { get; } = new();

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            if (dueTime == TimeSpan.FromSeconds(1) && period == Timeout.InfiniteTimeSpan)
                OneSecondTimers.Enqueue(() => callback(state));
            return base.CreateTimer(callback, state, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        }
    }

    /// <summary>Writes through the port when it starts and when it stops.</summary>
    private sealed class Writer(IServiceProvider services, List<string?> replies) : IHostedService
    {
        public Task StartAsync(CancellationToken cancellationToken) => StopAsync(cancellationToken);

        public async Task StopAsync(CancellationToken cancellationToken)
        {
            using var client = new Client(await Client.OpenAsync(services.GetRequiredService<RaftKvRedisPort>().EndPoint!));
            replies.Add(await client.AskAsync("SET a 1"));
        }
    }

    private sealed class Client(Stream stream) : IDisposable
    {
        private readonly StreamReader _reader = new(stream);

        public static async Task<Client> ConnectAsync(IHost host) =>
            new(await OpenAsync(host.Services.GetRequiredService<RaftKvRedisPort>().EndPoint!));

        public static async Task<Stream> OpenAsync(IPEndPoint address)
        {
            var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
            await socket.ConnectAsync(address);
            return new NetworkStream(socket, ownsSocket: true);
        }

        public async Task<string?> AskAsync(string command, int lines = 1)
        {
            await stream.WriteAsync(Encoding.ASCII.GetBytes(command + "\r\n"));
            return await ReadAsync(lines);
        }

        /// <summary>Repeats a command whose reply leaves out a node that stands still.</summary>
        public async Task RepeatAsync(string command, string until)
        {
            using var limit = new CancellationTokenSource(Patience);
            while (await AskAsync(command) is var reply && reply != until)
                Assert.False(limit.IsCancellationRequested, $"the last reply was {reply}");
        }

        /// <summary>Returns lines with spaces between them; null if the server has closed the connection.</summary>
        public async Task<string?> ReadAsync(int lines = 1) =>
            await _reader.ReadLineAsync().WaitAsync(Patience) is not { } line ? null : lines == 1 ? line : $"{line} {await ReadAsync(lines - 1)}";

        public void Dispose() => _reader.Dispose();
    }
}
