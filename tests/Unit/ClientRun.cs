using System.Reflection;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Remote;
using RaftKv.Testing;
using RaftKv.Testing.Machines;
using RaftKv.Tests.Unit;
using Xunit;
using Xunit.Sdk;

[assembly: ClientRun.RequireClient]

namespace RaftKv.Tests.Unit;

/// <summary>The second run of an <see cref="ApiFactAttribute"/>, in which a client without data takes the place of each node. Thread-safe.</summary>
internal sealed class ClientRun : IAsyncDisposable
{
    private static readonly AsyncLocal<ClientRun?> Running = new();

    private readonly Dictionary<object, RaftKvClient> _clients = [];
    private readonly List<TestCluster> _clusters = [];

    /// <summary>Null in a run against embedded nodes.</summary>
    public static ClientRun? Current => Running.Value;

    public static ClientRun Begin() => Running.Value = new ClientRun();

    /// <summary>Returns a client with the node's name, which connects to all nodes in memory.</summary>
    public RaftKvClient ClientFor(TestNode node) => GetOrAdd(node, () => node.Cluster.CreateClient(o => o.Name = node.Name));

    /// <summary>Returns a client with the node's name, which connects to that node through a socket; in a simulation, in memory.</summary>
    public RaftKvClient ClientFor(RaftKvNode node) => GetOrAdd(node, () =>
    {
        node.Running.Clients.Tokens.Configure(TestDialler.AdministratorToken);
        var options = new RaftKvClientOptions
        {
            Addresses = node.Running.ClientListener?.EndPoint.ToString() ?? "memory",
            Token = TestDialler.AdministratorToken,
            Name = node.Name,
            RequestTimeout = node.Options.RequestTimeout,
        };
        return Ambient.Simulator is null ? new(options) : new(options.CheckAndCopy(), null, new NodeDialler(node), MonotonicClock.Current, new());
    });

    /// <summary>Returns the client of a new node, for a test whose first run has only an executor in memory.</summary>
    public RaftKvClient StartNode(Action<RaftKvOptions>? configure = null)
    {
        var cluster = Task.Run(() => TestCluster.StartAsync(1, o =>
        {
            (o.Groups, o.RequestTimeout) = (3, TimeSpan.FromMinutes(1));
            configure?.Invoke(o);
        })).ForBlocking().GetAwaiter().GetResult();
        lock (_clients)
            _clusters.Add(cluster);
        return ClientFor(cluster.Nodes[0]);
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var client in _clients.Values)
            client.Dispose();
        foreach (var cluster in _clusters)
            await cluster.DisposeAsync();
    }

    private RaftKvClient GetOrAdd(object node, Func<RaftKvClient> create)
    {
        lock (_clients)
            return _clients.TryGetValue(node, out var client) ? client : _clients[node] = create();
    }

    private sealed class NodeDialler(RaftKvNode node) : INodeDialler
    {
        public Task<IReadOnlyList<string>> ResolveAsync(CancellationToken cancellationToken) => Task.FromResult<IReadOnlyList<string>>([node.Name]);

        public Task<IFrameChannel> ConnectAsync(string address, CancellationToken cancellationToken)
        {
            var (client, served) = MemoryChannel.Connect(static () => false);
            node.Running.Clients.Accept(served, "memory");
            return Task.FromResult<IFrameChannel>(client);
        }
    }

    /// <summary>Fails a second run that has only repeated the first one.</summary>
    [AttributeUsage(AttributeTargets.Assembly)]
    internal sealed class RequireClientAttribute : BeforeAfterTestAttribute
    {
        public override void After(MethodInfo methodUnderTest) =>
            Assert.False(Current is { _clients.Count: 0 }, "The test has used no client. Take its tenant from Api().");
    }
}
