using System.Globalization;
using RaftKv.Bench.Disks;
using RaftKv.Bench.Load;
using RaftKv.Bench.Processes;

namespace RaftKv.Bench.Delay;

/// <summary>Three servers with slow syncs, which reach each other through proxies. Clients have no delay. Nodes are numbered from 0.</summary>
internal abstract class DelayedCluster : IDisposable
{
    private const int Size = 3;

    private readonly int[] _ports = LoopbackPorts.Free(4 * Size);
    private readonly Dictionary<int, ServerProcess> _running = [];
    private readonly List<DelayProxy> _proxies;
    private readonly string _directory;
    private readonly Delays _delays;

    /// <summary>Starts the proxies. The data and the logs of the nodes go to a new folder of <paramref name="directory"/>.</summary>
    protected DelayedCluster(string directory, Delays delays)
    {
        (_directory, _delays) = (Directory.CreateDirectory(Path.Combine(directory, Path.GetRandomFileName())).FullName, delays);
        _proxies = [.. Nodes.Select(node =>
            new DelayProxy(ProxyPort(node), PeerPort(node), () => IsDelayed ? TimeSpan.FromMilliseconds(delays.RoundTrip) : TimeSpan.Zero))];
    }

    /// <summary>Numbers of the nodes.</summary>
    public static IEnumerable<int> Nodes => Enumerable.Range(0, Size);

    /// <summary>False to forward without delay. Syncs keep their duration.</summary>
    public bool IsDelayed { get; set; } = true;

    /// <summary>Bytes that the nodes have sent to each other.</summary>
    public long SentBytes => _proxies.Sum(proxy => proxy.ReceivedBytes);

    /// <summary>Client for the HTTP ports.</summary>
    protected HttpClient Http { get; } = new(new SocketsHttpHandler { UseProxy = false });

    /// <summary>Starts a first member, or starts it again.</summary>
    public abstract void Start(int node);

    /// <summary>Starts a node without data in the place of a killed one.</summary>
    public abstract Task JoinAsync(int node, int leader, CancellationToken cancellation);

    /// <summary>Writes or reads one short key, and waits for no other request. Returns false if the request is refused.</summary>
    public abstract Task<bool> ProbeAsync(int node, Mix mix, CancellationToken cancellation);

    /// <summary>Writes every key once.</summary>
    public abstract Task FillAsync(int node, LoadOptions load, CancellationToken cancellation);

    /// <summary>Runs a closed loop.</summary>
    public abstract Task<LoadResult> LoadAsync(int node, LoadOptions load, CancellationToken cancellation);

    /// <summary>Returns the state of a node's replica; the default if the node has none.</summary>
    /// <exception cref="HttpRequestException">The node does not serve requests.</exception>
    public abstract Task<ReplicaState> StateAsync(int node, CancellationToken cancellation);

    /// <summary>Returns the port of a node's HTTP API.</summary>
    public int HttpPort(int node) => _ports[(2 * Size) + node];

    /// <summary>Returns the port of a node's Redis protocol.</summary>
    public int RespPort(int node) => _ports[(3 * Size) + node];

    /// <summary>Sends SIGKILL, without waiting for the end of the process.</summary>
    public void BeginKill(int node) => _running[node].Send(ProcessSignal.Kill);

    /// <summary>Kills a node and deletes its data.</summary>
    public void Wipe(int node)
    {
        if (_running.Remove(node, out var process))
            process.Dispose();
        if (Directory.Exists(DataOf(node)))
            Directory.Delete(DataOf(node), recursive: true);
    }

    /// <summary>Waits until all nodes are ready and a node leads that is not the slow one. Returns that node, which stays the leader.</summary>
    public async Task<int> SettleAsync(CancellationToken cancellation)
    {
        foreach (var node in Nodes)
            await UntilAsync($"{NameOf(node)} is ready", () => IsReadyAsync(node, cancellation), cancellation);
        int? chosen = null;
        await UntilAsync("a quick node leads", async () =>
        {
            var leader = Array.FindIndex(await Task.WhenAll(Nodes.Select(node => StateAsync(node, cancellation))), state => state.IsLeader);
            if (leader < 0)
                return false;
            chosen ??= IsSlow(leader) ? 0 : leader;
            await AssignLeaderAsync(leader, chosen.Value, cancellation);
            return (await StateAsync(chosen.Value, cancellation)).IsLeader;
        }, cancellation);
        return chosen!.Value;
    }

    /// <summary>Waits for a condition while the nodes run. A failed HTTP request is repeated.</summary>
    public Task UntilAsync(string what, Func<Task<bool>> condition, CancellationToken cancellation) => ServerProcess.UntilAsync(what, async () =>
    {
        try
        {
            return await condition();
        }
        catch (HttpRequestException)
        {
            return false;
        }
    }, _running.Values, cancellation);

    /// <summary>Kills the nodes and deletes their data. Their logs stay.</summary>
    public void Dispose()
    {
        foreach (var node in Nodes)
            Wipe(node);
        _proxies.ForEach(proxy => proxy.Dispose());
        Http.Dispose();
    }

    protected static string NameOf(int node) => $"n{node + 1}";

    protected abstract Task<bool> IsReadyAsync(int node, CancellationToken cancellation);

    /// <summary>Asks the leader to hand over to <paramref name="chosen"/> for good. Both can be the same node.</summary>
    protected abstract Task AssignLeaderAsync(int leader, int chosen, CancellationToken cancellation);

    protected int ProxyPort(int node) => _ports[node];

    protected int PeerPort(int node) => _ports[Size + node];

    protected Uri UriOf(int node, string path) => new($"http://127.0.0.1:{HttpPort(node)}{path}");

    protected string DataOf(int node) => Path.Combine(_directory, NameOf(node));

    /// <summary>Starts the process of a node, after the end of its previous one.</summary>
    protected void StartProcess(int node, string program, string arguments)
    {
        _running.GetValueOrDefault(node)?.Dispose();
        var process = _running[node] = new ServerProcess(NameOf(node), $"{DataOf(node)}.log", program, arguments);
        process.Variables[DataDisk.SyncVariable] = (1000 * (IsSlow(node) ? _delays.SlowSync : _delays.Sync)).ToString(CultureInfo.InvariantCulture);
        process.Start();
    }

    private bool IsSlow(int node) => _delays.HasSlowNode && node == Size - 1;

    /// <summary>A replica's role, term and applied log index.</summary>
    internal readonly record struct ReplicaState(bool IsLeader, ulong Term, ulong Applied);
}
