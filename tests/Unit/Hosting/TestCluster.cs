using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting;
using RaftKv.Tests.Harness;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>A cluster inside the test process with real files. Outside of a simulation, it has sockets on the loopback address.</summary>
internal sealed class TestCluster : IAsyncDisposable
{
    private readonly string _directory;
    private readonly Action<RaftKvOptions>? _configure;
    private readonly RaftKvMember[] _members;
    private readonly List<RaftKvNode> _joined = [];

    /// <summary>Starts no node yet. The files are below <paramref name="parent"/>, by default the temporary directory.</summary>
    public TestCluster(int nodes, Action<RaftKvOptions>? configure = null, string? parent = null)
    {
        _directory = parent is null
            ? Directory.CreateTempSubdirectory("raftkv-test-").FullName
            : Directory.CreateDirectory(Path.Combine(parent, $"raftkv-test-{Guid.NewGuid():N}")).FullName;
        _configure = configure;
        _members = [.. Enumerable.Range(1, nodes).Select(i => new RaftKvMember($"n{i}", $"127.0.0.1:{FreePorts.Take()}"))];
        Nodes = new RaftKvNode?[nodes];
    }

    public RaftKvNode?[] Nodes { get; }

    public RaftKvNode this[int i] => Nodes[i] ?? throw new InvalidOperationException($"node {i} is not running");

    public int IndexOf(string name) => Array.FindIndex(_members, m => m.Name == name);

    public string DirectoryOf(int i) => Path.Combine(_directory, _members[i].Name);

    public RaftKvOptions OptionsOf(int i)
    {
        var options = new RaftKvOptions
        {
            NodeName = _members[i].Name, DataDirectory = DirectoryOf(i), Members = _members, Groups = 2,
            StoreMemoryBytes = 128 << 20, LogSegmentBytes = 4 << 20,
            ClientAddress = ClientRun.Current is null || Ambient.Simulator is not null ? null : "127.0.0.1:0",
            // A node that stops closes its sockets. Silence only means a busy machine, and must end no connection.
            AdjustTransport = static transport =>
                transport with { KeepAliveInterval = TimeSpan.FromSeconds(10), PeerTimeout = TimeSpan.FromMinutes(1) },
        };
        PatientCluster.Configure(options, _members.Length);
        _configure?.Invoke(options);
        return options;
    }

    public async Task<RaftKvNode> StartAsync(int i) => Nodes[i] = await RaftKvNode.StartAsync(OptionsOf(i));

    /// <summary>Starts all nodes, and waits until the cluster has settled.</summary>
    public async Task StartAllAsync()
    {
        await StartUnsettledAsync();
        await Wait.UntilAsync(() => RaftKv.Testing.Settling.IsSettled(Nodes!));
    }

    /// <summary>Starts all nodes, for a test of the start itself.</summary>
    public async Task StartUnsettledAsync()
    {
        for (var i = 0; i < Nodes.Length; i++)
            await StartAsync(i);
    }

    /// <summary>Starts a node that joins the cluster through its first member, or restarts a node that has joined.</summary>
    public async Task<RaftKvNode> JoinAsync(string name, Action<RaftKvOptions>? configure = null)
    {
        var options = OptionsOf(0);
        (options.NodeName, options.DataDirectory, options.Join) = (name, Path.Combine(_directory, name), _members[0].Address);
        options.Members = [new RaftKvMember(name, $"127.0.0.1:{FreePorts.Take()}")];
        configure?.Invoke(options);
        var node = await RaftKvNode.StartAsync(options);
        _joined.Add(node);
        return node;
    }

    public async Task StopAsync(int i)
    {
        await this[i].StopAsync();
        Nodes[i] = null;
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var node in Nodes.Concat(_joined))
        {
            if (node is not null)
                await node.DisposeAsync();
        }

        Directory.Delete(_directory, recursive: true);
    }

    public static async Task<ResultStatus> PutAsync(RaftKvNode node, string key, string value)
    {
        var operation = new AwaitedOperation(OperationKind.Write, node);
        PutCommand.Encode(operation.Command, Encoding.UTF8.GetBytes(key), Encoding.UTF8.GetBytes(value));
        await operation.RunAsync();
        return new CommandResult(operation.Result.Span).Status;
    }

    public static async Task<long> IncrementAsync(RaftKvNode node, string key)
    {
        var operation = new AwaitedOperation(OperationKind.Write, node);
        IncrementCommand.Encode(operation.Command, Encoding.UTF8.GetBytes(key), 1);
        await operation.RunAsync();
        return new CommandResult(operation.Result.Span).Number;
    }

    public static async Task<string?> GetAsync(RaftKvNode node, string key, OperationKind kind = OperationKind.Read)
    {
        var operation = new AwaitedOperation(kind, node);
        GetCommand.Encode(operation.Command, Encoding.UTF8.GetBytes(key));
        await operation.RunAsync();
        var result = new CommandResult(operation.Result.Span);
        return result.Status == ResultStatus.NotFound ? null : Encoding.UTF8.GetString(result.Value);
    }
}
