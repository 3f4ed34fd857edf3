using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting;
using RaftKv.Hosting.Ports;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Transport;
using Xunit;

namespace RaftKv.Tests.Unit.Rules;

// The rules for tokens, handshakes and connections that have not signed in.
public sealed partial class RuleTableTests
{
    private static readonly Row ServedAtPorts = Row.Served with { Embedded = Row.DoesNotApply("it needs neither a connection nor a token") };
    private static readonly Row TokenEnded = new(ServedAtPorts.Embedded, "ClientAccessException", Caller.Closed, "401 token-required");

    [Fact]
    public async Task Wrong_tokens_count_together_at_all_ports_and_keep_out_no_right_one()
    {
        var node = await Cluster.StartAsync();
        var token = await Cluster.CreateTenantAsync(Shop);
        var logins = node.Node.Parts.Logins;
        await (TokenEnded with { Redis = "WRONGPASS" }).CheckAsync(way => node.Connect(way, Shop, $"wrong-{way}").GetAsync("k"));
        await using var guesser = new Timer(_ => Guess(), null, 0, 50);
        Guess();
        await (ServedAtPorts with { Client = SignIn.TooMany, Redis = "ERR", Http = "429 too-many-logins" }).CheckAsync(async way =>
        {
            if (way != Way.Client)
                return await node.Connect(way, Shop, "another").GetAsync("k");
            var log = new LineLogger();
            using var loggers = new OneLogger(log);
            using var client = new RaftKvClient(new() { Addresses = $"{node.ClientEndPoint}", Token = "another" }, loggers);
            await log.ExpectAsync(SignIn.TooMany);
            return SignIn.TooMany;
        });
        await ServedAtPorts.CheckAsync(way => node.Connect(way, Shop, RuleCluster.AdministratorToken).GetAsync("k"));
        await ServedAtPorts.CheckAsync(async way => await node.Connect(way, Shop, await Cluster.Tenants.CreateTokenAsync(Shop)).GetAsync("k"));
        await ServedAtPorts.CheckAsync(way => node.Connect(way, Shop, token).GetAsync("k"));

        void Guess()
        {
            for (var i = 0; i < 3 * LoginLimiter.Burst; i++)
                logins.OnWrong(IPAddress.Loopback, Guid.NewGuid().ToByteArray());
        }
    }

    [Fact]
    public async Task A_revoked_token_loses_its_open_connections()
    {
        var callers = await StartShopAsync();
        await Cluster.Tenants.RevokeTokensAsync(Shop);
        await TokenEnded.CheckAsync(callers, c => AwaitChangeAsync(() => c.GetAsync("k"), Caller.Ok));
    }

    [Fact]
    public async Task A_node_without_its_peers_lets_tokens_expire_and_in_the_end_serves_only_its_own()
    {
        var node = await Cluster.StartAsync(3, o => o.RequestTimeout = TimeSpan.FromSeconds(5));
        var token = await Cluster.CreateTenantAsync(Shop);
        using var tenant = new RaftKvClient(new() { Addresses = $"{node.ClientEndPoint}", Tenant = Shop, Token = token });
        using var own = new RaftKvClient(new() { Addresses = $"{node.ClientEndPoint}", Tenant = Shop, Token = RuleCluster.AdministratorToken });
        await RuleCluster.RepeatAsync(() => ReadStaleAsync(tenant), until: Caller.Ok);
        await RuleCluster.RepeatAsync(() => ReadStaleAsync(own), until: Caller.Ok);
        var lasting = await node.ConnectAllAsync(Shop, token);
        var brief = await Cluster.Tenants.Parts.Tokens.CreateTokenAsync("brief", TokenRole.ReadOnly, Shop, TimeSpan.FromSeconds(12), default);
        var expiring = await node.ConnectAllAsync(Shop, brief);
        await Task.WhenAll(Cluster.Nodes.Skip(1).Select(other => other.StopAsync()));

        await RuleCluster.RepeatAsync(() => expiring[Way.Redis].GetAsync("k"), until: Caller.Closed);
        await RuleCluster.RepeatAsync(() => lasting[Way.Redis].GetAsync("k"), until: Caller.Closed);
        await RuleCluster.RepeatAsync(() => ReadStaleAsync(tenant), until: nameof(UnavailableException));
        Assert.Equal(Caller.Ok, await ReadStaleAsync(own, seconds: 30));
        await new Row(ServedAtPorts.Embedded, "UnavailableException", "CLUSTERDOWN", "503")
            .CheckAsync(async way => (await node.Connect(way, Shop, token).GetAsync("k")).Split(' ')[0]);
        await RuleCluster.RepeatAsync(() => Task.FromResult($"{node.Node.Running.Clients.Clients}"), until: "1");

        static async Task<string> ReadStaleAsync(RaftKvClient client, int seconds = 3)
        {
            var options = new ReadOptions { Consistency = ReadConsistency.Stale, Timeout = TimeSpan.FromSeconds(seconds) };
            return (await Record.ExceptionAsync(() => client.Tenant.GetAsync("k", options).AsTask()))?.GetType().Name ?? Caller.Ok;
        }
    }

    [Fact]
    public async Task Connections_that_do_not_sign_in_keep_out_no_client()
    {
        var node = await Cluster.StartAsync(1, o => o.ClientConnections = o.HttpConnections = 2);
        await ServedAtPorts.CheckAsync(async way =>
        {
            var silent = Enumerable.Range(0, 520).Select(_ => new TcpClient()).ToList();
            try
            {
                foreach (var connection in silent)
                    await connection.ConnectAsync(AddressOf(node, way));
                return await node.Connect(way, "default", RuleCluster.AdministratorToken).GetAsync("k");
            }
            finally
            {
                silent.ForEach(connection => connection.Dispose());
            }
        });
    }

    [Fact]
    public async Task Handshakes_wait_for_a_turn_and_get_a_renewed_certificate_after_a_warning()
    {
        using var authority = new TestCertificates();
        var (file, log) = (Path.Combine(Cluster.Folder, "tls.pem"), new LineLogger());
        using var loggers = new OneLogger(log);
        Issue(days: 10);
        var node = await Cluster.StartAsync(1, o => o.ClientCertificateFile = o.ClientKeyFile = file, loggers);
        await log.ExpectAsync("for clients expires in 9 days");
        await log.ExpectAsync("for .NET clients expires in 9 days");
        var first = await ShakeHandsAsync(Way.Client);
        Issue(days: 90);
        await ServedAtPorts.CheckAsync(async way => await AwaitChangeAsync(() => ShakeHandsAsync(way), first) == first ? "old" : Caller.Ok);

        var busy = Enumerable.Range(0, Math.Max(1, Environment.ProcessorCount / 2)).Select(_ => new TlsHandshake()).ToList();
        Dictionary<Way, Task<string>> waiting;
        try
        {
            await Task.WhenAll(busy.Select(handshake => handshake.PaceAsync(ValueTask.FromResult(0)).AsTask()));
            waiting = Enum.GetValues<Way>().Except([Way.Embedded]).ToDictionary(way => way, ShakeHandsAsync);
            // The ports close connections that wait for long, and other tests need these turns too.
            var until = node.Node.Runtime.Now + 1_000_000_000;
            while (node.Node.Runtime.Now < until)
                await node.Node.DefaultTenant.PutAsync("k", "v");
            await ServedAtPorts.CheckAsync(way => Task.FromResult(waiting[way].IsCompleted ? "without a turn" : Caller.Ok));
        }
        finally
        {
            busy.ForEach(handshake => handshake.Dispose());
        }

        await Task.WhenAll(waiting.Values);

        void Issue(int days)
        {
            var (chain, key) = authority.Issue(validity: TimeSpan.FromDays(days));
            File.WriteAllText(file, $"{chain}\n{key}");
        }

        async Task<string> ShakeHandsAsync(Way way)
        {
            using var connection = new TcpClient();
            await connection.ConnectAsync(AddressOf(node, way));
            await using var tls = new SslStream(connection.GetStream());
            await tls.AuthenticateAsClientAsync(
                new SslClientAuthenticationOptions { TargetHost = "localhost", CertificateChainPolicy = authority.Trust, AllowTlsResume = false });
            return tls.RemoteCertificate!.GetSerialNumberString();
        }
    }

    [Fact]
    public async Task The_audit_log_tells_the_tokens_of_the_ports_apart()
    {
        var node = await Cluster.StartAsync();
        using var client = new RaftKvClient(
            new() { Addresses = $"{node.ClientEndPoint}", Token = RuleCluster.AdministratorToken, RequestTimeout = RuleCluster.Patience });
        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        using var redis = new TcpClient();
        await File.AppendAllTextAsync(node.TokenFile, "\nthe-next-token-of-this-node");
        http.DefaultRequestHeaders.Add("Authorization", "Bearer the-next-token-of-this-node");
        await Cluster.Tenants.CreateAsync(Shop);
        await client.Tenants.CreateTokenAsync(Shop);
        await redis.ConnectAsync(node.Endpoints.Resp!);
        await redis.GetStream().WriteAsync(System.Text.Encoding.ASCII.GetBytes($"AUTH {RuleCluster.AdministratorToken}\r\nFLUSHALL\r\n"));
        using var dropped = await http.DeleteAsync($"http://{node.Endpoints.Http}/v1/tenants/{Shop}");
        string[] actions = ["createTenant", "createToken", "FLUSHALL", "dropTenant"];
        await new Row("local", "client-token#1", "admin-token", "admin-token#2").CheckAsync(way => AwaitChangeAsync(
            async () => (await node.Node.Audit.ListAsync(null, actions[(int)way], 1, default)).Entries.SingleOrDefault()?.Who ?? "", ""));
    }

    /// <summary>Returns the address of a way, with TLS if the node has a certificate.</summary>
    private static IPEndPoint AddressOf(RuleNode node, Way way) => way switch
    {
        Way.Redis => node.Endpoints.RespTls ?? node.Endpoints.Resp!,
        Way.Http => node.Endpoints.HttpTls ?? node.Endpoints.Http!,
        _ => node.ClientEndPoint,
    };

    /// <summary>Returns the first answer that differs from an earlier one.</summary>
    private static async Task<string> AwaitChangeAsync(Func<Task<string>> ask, string earlier)
    {
        var answer = earlier;
        await RuleCluster.RepeatAsync(async () => (answer = await ask()) == earlier ? "unchanged" : "changed", until: "changed");
        return answer;
    }

    private sealed class OneLogger(ILogger logger) : ILoggerFactory
    {
        public ILogger CreateLogger(string categoryName) => logger;

        public void AddProvider(ILoggerProvider provider) => throw new NotSupportedException();

        public void Dispose()
        {
        }
    }
}
