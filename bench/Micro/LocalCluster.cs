using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.AspNetCore.Http;
using RaftKv.Hosting;
using RaftKv.Redis.Connections;
using RaftKv.Redis.Execution;
using RaftKv.Server.Listeners;

namespace RaftKv.Bench.Micro;

/// <summary>Nodes in this process with data in a temporary directory, so that the process contains all allocations of a request.</summary>
internal sealed class LocalCluster : IDisposable
{
    /// <summary>Writes before a measurement. The memory for the latest entries does not grow afterwards.</summary>
    private const int WarmUp = 250_000;

    private const int Writers = 250;

    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-micro-").FullName;
    private readonly List<RaftKvNode> _nodes = [];

    /// <summary>Starts the nodes. Returns after many writes.</summary>
    public LocalCluster(int nodes)
    {
        var ports = FreePorts(nodes);
        var members = ports.Select((port, i) => new RaftKvMember($"n{i + 1}", $"127.0.0.1:{port}")).ToList();
        foreach (var member in members)
            _nodes.Add(RaftKvNode.StartAsync(OptionsOf(member, members)).GetAwaiter().GetResult());
        Task.WhenAll(_nodes.Select(node => node.FirstReady)).GetAwaiter().GetResult();
        Leader = _nodes.Single(node => node.Name == node.Describe().Groups[0].Leader);
        Task.WhenAll(Enumerable.Range(0, Writers).Select(_ => FillAsync())).GetAwaiter().GetResult();
        // The log's index keeps its size and is nearly empty after a checkpoint.
        Task.WhenAll(_nodes.Select(node => node.Runtime.CheckpointAsync(TimeSpan.FromMinutes(1)))).GetAwaiter().GetResult();
    }

    /// <summary>Leader of the default tenant's group at the start.</summary>
    public RaftKvNode Leader { get; }

    /// <summary>Opens the leader to Redis clients like <c>raftkv serve</c>.</summary>
    public WebApplication Serve(out IPEndPoint address)
    {
        address = new IPEndPoint(IPAddress.Loopback, FreePorts(1)[0]);
        var context = new ServerContext(Leader.Executor, Leader.DefaultKeys, Leader.Describe, NullLogger.Instance)
        {
            RoutesOf = Leader.RoutesOf,
            Limiters = Leader.Limiters
        };
        var app = ServerHost.Build(new RespServer(context, reactors: Leader.Runtime.Reactors),
            new NodeView(Leader.Describe, Leader.DescribeReadiness, Leader.SkipEntryAsync), address, http: null);
        app.StartAsync().GetAwaiter().GetResult();
        return app;
    }

    /// <summary>Stops the nodes and removes their data.</summary>
    public void Dispose()
    {
        Task.WhenAll(_nodes.Select(node => node.StopAsync())).GetAwaiter().GetResult();
        Directory.Delete(_directory, recursive: true);
    }

    private RaftKvOptions OptionsOf(RaftKvMember member, IReadOnlyList<RaftKvMember> members) => new()
    {
        NodeName = member.Name,
        DataDirectory = Path.Combine(_directory, member.Name),
        Members = [.. members],
        RetainedLogBytes = 4 << 20,
        ChangeHistoryBytes = 4 << 20,
    };

    private async Task FillAsync()
    {
        var (key, value) = ("user:1000"u8.ToArray(), new byte[256]);
        for (var i = 0; i < WarmUp / Writers; i++)
            await Leader.DefaultTenant.PutAsync(key, value);
    }

    private static List<int> FreePorts(int count)
    {
        // All ports are held at once, so that none is returned twice.
        var listeners = Enumerable.Range(0, count).Select(_ => new TcpListener(IPAddress.Loopback, 0)).ToList();
        listeners.ForEach(listener => listener.Start());
        var ports = listeners.Select(listener => ((IPEndPoint)listener.LocalEndpoint).Port).ToList();
        listeners.ForEach(listener => listener.Dispose());
        return ports;
    }
}
