using System.Net;
using RaftKv.Bench.Load;
using RaftKv.Bench.Processes;

namespace RaftKv.Bench.Peers;

/// <summary>A cluster of RaftKv servers.</summary>
/// <param name="name">Name of the build.</param>
/// <param name="program">The server program <c>raftkv</c>, as an executable or a .dll.</param>
/// <param name="shards">Number of shards of a node; null for the default.</param>
/// <param name="reference">Name of the peer to compare with.</param>
/// <param name="arguments">More arguments of each node.</param>
internal sealed class RaftKvPeer(string name, string program, int? shards = null, string reference = RaftKvPeer.Current, string arguments = "")
    : RespPeer(name)
{
    /// <summary>Name of the build with which others are compared.</summary>
    public const string Current = "raftkv";

    private IReadOnlyList<RaftKvServer> _nodes = [];

    /// <summary>Number of servers.</summary>
    public int Nodes { get; init; } = 3;

    /// <summary>Returns further arguments for the node with an index.</summary>
    public Func<int, string>? OwnArguments { get; init; }

    /// <inheritdoc/>
    public override string Reference => reference;

    /// <inheritdoc/>
    public override string Description => "three servers; a write is on the disks of two when it is acknowledged, a read is linearizable";

    /// <inheritdoc/>
    public override async Task StartAsync(string directory, CancellationToken cancellation)
    {
        var settings = Path.Combine(directory, "settings.json");
        await File.WriteAllTextAsync(settings, shards is null ? "{}" : $"{{\"shards\": {shards}}}", cancellation);
        _nodes = RaftKvServer.Cluster(program, Nodes, directory, $"--config \"{settings}\" {arguments}", OwnArguments);
        Servers.AddRange(_nodes.Select(node => node.Process));
        Servers.ForEach(server => server.Start());
        foreach (var node in _nodes)
            await UntilAsync($"{node.Id} is ready", () => node.IsReadyAsync(cancellation), cancellation);
    }

    /// <inheritdoc/>
    public override void Dispose()
    {
        foreach (var node in _nodes)
            node.Dispose();
        base.Dispose();
    }

    /// <inheritdoc/>
    public override Task<LoadOptions> AtLeaderAsync(LoadOptions load, CancellationToken cancellation) => AtAsync(load, isLeader: true, cancellation);

    /// <summary>Returns the load with the address of a node that does not lead the default tenant's group.</summary>
    public Task<LoadOptions> AtFollowerAsync(LoadOptions load, CancellationToken cancellation) => AtAsync(load, isLeader: false, cancellation);

    /// <summary>Returns the load with the addresses of all nodes.</summary>
    public LoadOptions AtAllNodes(LoadOptions load) => load with { EndPoints = [.. _nodes.Select(n => new DnsEndPoint("127.0.0.1", n.RespPort))] };

    /// <inheritdoc cref="RaftKvServer.CreateTenantAsync"/>
    public Task<string> CreateTenantAsync(string tenant, int partitions, CancellationToken cancellation) =>
        _nodes[0].CreateTenantAsync(tenant, partitions, cancellation);

    private async Task<LoadOptions> AtAsync(LoadOptions load, bool isLeader, CancellationToken cancellation)
    {
        string? leader = null;
        await UntilAsync("there is a leader", async () => (leader = await _nodes[0].LeaderAsync(cancellation)) is not null, cancellation);
        return load with { EndPoints = [new DnsEndPoint("127.0.0.1", _nodes.First(node => (node.Id == leader) == isLeader).RespPort)] };
    }
}
