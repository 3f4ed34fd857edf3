using System.Buffers.Binary;
using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using RaftKv.Bench.Processes;
using RaftKv.Hosting;

namespace RaftKv.Bench.Peers.Embedded;

/// <summary>Three embedded RaftKv nodes.</summary>
internal sealed class RaftKvNodes : IEmbeddedCluster
{
    private readonly List<RaftKvNode> _nodes = [];
    private readonly ConcurrentDictionary<int, byte[]> _names = new();
    private Tenant? _keys;

    /// <summary>Ports of the nodes; null for free ones.</summary>
    public int[]? Ports { get; init; }

    /// <summary>The default tenant on each node. The leader that was found last is at the end.</summary>
    public IEnumerable<Tenant> Tenants => _nodes.Select(node => node.DefaultTenant).OrderBy(tenant => tenant == _keys);

    /// <inheritdoc/>
    public async Task StartAsync(string directory)
    {
        RaftKvMember[] members = [.. (Ports ?? LoopbackPorts.Free(3)).Select((port, i) => new RaftKvMember($"n{i + 1}", $"127.0.0.1:{port}"))];
        foreach (var member in members)
            _nodes.Add(await RaftKvNode.StartAsync(
                new RaftKvOptions { NodeName = member.Name, DataDirectory = Path.Combine(directory, member.Name), Members = members }));
        await Task.WhenAll(_nodes.Select(node => node.FirstReady));
    }

    /// <inheritdoc/>
    public async Task FindLeaderAsync()
    {
        while ((_keys = _nodes.Find(IsLeader)?.DefaultTenant) is null)
            await Task.Delay(10);

        static bool IsLeader(RaftKvNode node) =>
            node.Describe() is var cluster && cluster.Groups.Any(group => group.Id == cluster.DefaultGroup && group.Leader == node.Name);
    }

    /// <inheritdoc/>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    public async ValueTask PutAsync(int key, ReadOnlyMemory<byte> value) => await _keys!.PutAsync(Name(key), value);

    /// <inheritdoc/>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    public async ValueTask GetAsync(int key) => await _keys!.GetAsync(Name(key));

    /// <inheritdoc/>
    public async ValueTask DisposeAsync() => await Task.WhenAll(_nodes.Select(node => node.StopAsync()));

    // Created once, because allocations for each call would count as the store's.
    private byte[] Name(int key) => _names.GetOrAdd(key, static key =>
    {
        var name = new byte[sizeof(int)];
        BinaryPrimitives.WriteInt32BigEndian(name, key);
        return name;
    });
}
