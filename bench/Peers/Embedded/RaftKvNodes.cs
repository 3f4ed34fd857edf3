using System.Buffers.Binary;
using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using RaftKv.Bench.Processes;
using RaftKv.Hosting;

namespace RaftKv.Bench.Peers.Embedded;

/// <summary>Three embedded RaftKv nodes, or one of them.</summary>
internal sealed class RaftKvNodes : IEmbeddedCluster
{
    private readonly List<RaftKvNode> _nodes = [];
    private readonly ConcurrentDictionary<int, byte[]> _names = new();
    private Tenant? _keys;
    private string[] _followersAndLeader = [];

    /// <summary>The only node of this process, from <c>n1</c> to <c>n3</c>; null for all.</summary>
    public string? Only { get; init; }

    /// <summary>Ports of the nodes; null for free ones.</summary>
    public int[]? Ports { get; init; }

    /// <summary>The default tenant on each node. The leader that was found last is at the end.</summary>
    public IEnumerable<Tenant> Tenants => _nodes.Select(node => node.DefaultTenant).OrderBy(tenant => tenant == _keys);

    /// <inheritdoc/>
    public async Task StartAsync(string directory)
    {
        RaftKvMember[] members = [.. (Ports ?? LoopbackPorts.Free(3)).Select((port, i) => new RaftKvMember($"n{i + 1}", $"127.0.0.1:{port}"))];
        foreach (var member in members.Where(member => Only is null || member.Name == Only))
            _nodes.Add(await RaftKvNode.StartAsync(
                new RaftKvOptions { NodeName = member.Name, DataDirectory = Path.Combine(directory, member.Name), Members = members }));
        await Task.WhenAll(_nodes.Select(node => node.FirstReady));
    }

    /// <inheritdoc/>
    public async Task FindLeaderAsync()
    {
        RaftKvNode? called;
        string? leader = null;
        while ((called = _nodes.Find(node => (leader = LeaderAt(node)) == node.Name || (Only is not null && leader is not null))) is null)
            await Task.Delay(10);
        _keys = called.DefaultTenant;
        _followersAndLeader = [.. Enumerable.Range(1, 3).Select(number => $"n{number}").OrderBy(name => name == leader)];

        static string? LeaderAt(RaftKvNode node) =>
            node.Describe() is var cluster ? cluster.Groups.FirstOrDefault(group => group.Id == cluster.DefaultGroup)?.Leader : null;
    }

    /// <inheritdoc/>
    public int ShareOf(int callers) => Only is null ? callers : (callers + 2 - Array.IndexOf(_followersAndLeader, Only)) / 3;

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
