using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Scenarios;
using StackExchange.Redis;
using Xunit;

namespace RaftKv.Tests.Libraries;

/// <summary>Three nodes that all tests share, one test at a time. With RAFTKV_ON_REDIS=1, one Redis takes their place, to check the tests.</summary>
public sealed class Servers : IAsyncLifetime
{
    public const string Name = "servers";
    public static readonly TimeSpan Patience = TimeSpan.FromMinutes(2);

    // The long timeouts keep a busy machine from changing leaders. The end of a process is noticed at once.
    private const string Settings = """{ "groups": 1, "electionTimeoutMs": 3000, "requestTimeoutMs": 60000 }""";

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("raftkv-libraries-");
    private ServerProcess? _redis;

    /// <summary>Redis port of each node.</summary>
    public IReadOnlyList<int> Ports { get; private set; } = [];

    /// <summary>A connection to each node.</summary>
    public IReadOnlyList<ConnectionMultiplexer> Connections { get; private set; } = [];

    /// <summary>The data, read at the first node.</summary>
    public IDatabase Database => Connections[0].GetDatabase();

    /// <summary>The nodes; null on Redis.</summary>
    internal RealCluster? Cluster { get; private set; }

    public static async Task UntilAsync(string what, Func<Task<bool>> condition) =>
        Assert.True(await RealTime.Until(condition, Patience), $"{Patience.TotalSeconds} s have passed before {what}");

    public static Task UntilAsync(string what, Func<bool> condition) => UntilAsync(what, () => Task.FromResult(condition()));

    /// <summary>Returns the connection string of StackExchange.Redis for a node.</summary>
    public string AddressOf(int node) => $"127.0.0.1:{Ports[node]},abortConnect=false,connectTimeout=60000,syncTimeout=60000";

    /// <summary>Returns the path of a new file, which is deleted with the servers.</summary>
    public string NewLogFile() => Path.Combine(_directory.FullName, Path.GetRandomFileName());

    public async Task InitializeAsync()
    {
        if (Environment.GetEnvironmentVariable("RAFTKV_ON_REDIS") == "1")
        {
            var port = FreePorts.Take();
            _redis = ServerProcess.Start("redis-server", ["--bind", "127.0.0.1", "--port", $"{port}", "--dir", _directory.FullName], NewLogFile());
            Ports = [port, port, port];
        }
        else
        {
            Cluster = new RealCluster(_directory.FullName, RealCluster.BuiltServer(), Settings);
            await Cluster.StartAsync();
            await Task.WhenAll(Cluster.Nodes.Select(Bench.AwaitWritesAsync));
            Ports = [.. Cluster.Nodes.Select(node => node.RespPort)];
        }

        // By default, a client would wait half of its connect timeout before it connects again.
        Connections = await Task.WhenAll(Ports.Select((_, node) =>
            ConnectionMultiplexer.ConnectAsync(AddressOf(node), options => options.ReconnectRetryPolicy = new LinearRetry(1000))));
        await AwaitConnectionsAsync();
    }

    public Task AwaitConnectionsAsync() => UntilAsync("all clients are connected", () => Connections.All(connection => connection.IsConnected));

    public async Task DisposeAsync()
    {
        foreach (var connection in Connections)
            await connection.DisposeAsync();
        _redis?.Dispose();
        Cluster?.Dispose();
        _directory.Delete(recursive: true);
    }
}

[CollectionDefinition(Servers.Name)]
public sealed class SharedServers : ICollectionFixture<Servers>;
