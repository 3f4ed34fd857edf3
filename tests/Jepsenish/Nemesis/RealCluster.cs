using System.Text.Json;
using RaftKv.Tests.Harness;

namespace RaftKv.Tests.Jepsenish.Nemesis;

/// <summary>Parts of the environment that tests can control.</summary>
internal sealed record ClusterSeams
{
    /// <summary>True to connect the nodes through <see cref="PeerNetwork"/>.</summary>
    public bool Network { get; init; }

    /// <summary>True to control disks and wall clocks, if the machine has a C compiler.</summary>
    public bool Machine { get; init; }

    /// <summary>Descriptor limit of each process; 0 for the limit of this process.</summary>
    public int Descriptors { get; init; }
}

/// <summary>Nodes as real processes on this machine, with data in one directory. One caller at a time injects faults.</summary>
internal sealed class RealCluster : IDisposable
{
    private static readonly TimeSpan StartTime = TimeSpan.FromMinutes(2);

    /// <summary>A stop that takes longer hangs. Its steps wait for up to 16 s, and closing the files has no limit.</summary>
    public static readonly TimeSpan StopTime = TimeSpan.FromMinutes(2);
    private static readonly TimeSpan DeathTime = TimeSpan.FromSeconds(10);

    private readonly string? _config;
    private readonly int _descriptors;
    private readonly List<RealNode> _nodes;
    private readonly HttpClient _http = new() { Timeout = TimeSpan.FromSeconds(1) };
    private readonly List<string> _findings = [];
    private bool _isFounded;
    private int _argumentLists;

    /// <summary>Prepares a cluster without starting it.</summary>
    /// <param name="directory">Directory for data and logs.</param>
    /// <param name="executable">The server program.</param>
    /// <param name="config">Content of the configuration file; null for none.</param>
    /// <param name="nodes">Number of nodes.</param>
    /// <param name="seams">Controllable parts of the environment; null for none.</param>
    /// <param name="names">Names of the nodes; n1, n2 and so on by default.</param>
    public RealCluster(string directory, string executable, string? config = null, int nodes = 3, ClusterSeams? seams = null,
        IReadOnlyList<string>? names = null)
    {
        Executable = executable;
        _descriptors = seams?.Descriptors ?? 0;
        Directory = directory;
        System.IO.Directory.CreateDirectory(directory);
        _nodes = [.. (names ?? [.. Enumerable.Range(1, nodes).Select(i => $"n{i}")]).Select(NewNode)];
        if (seams is { Network: true })
        {
            foreach (var node in _nodes)
                node.ListenPort = FreePorts.Take();
            Network = new PeerNetwork([.. _nodes.Select(n => n.PeerPort)], [.. _nodes.Select(n => n.ListenPort)]);
        }
        if (seams is { Machine: true } && MachineShim.Build(directory) is { } library)
        {
            foreach (var node in _nodes)
                node.Machine = new MachineShim(library, Path.Combine(directory, $"{node.Name}.shim"));
        }
        if (config is not null)
            File.WriteAllText(_config = Path.Combine(directory, "config.json"), config);
    }

    /// <summary>The server program of all nodes that have no other.</summary>
    public string Executable { get; }

    /// <summary>Directory with data and logs.</summary>
    public string Directory { get; }

    /// <summary>The nodes.</summary>
    public IReadOnlyList<RealNode> Nodes => _nodes;

    /// <summary>Links between the nodes; null if they are connected directly.</summary>
    public PeerNetwork? Network { get; }

    /// <summary>True if disks and clocks can be controlled.</summary>
    public bool HasMachine => _nodes[0].Machine is not null;

    /// <summary>Problems of the processes themselves, one sentence each.</summary>
    public IReadOnlyList<string> Findings => _findings;

    /// <summary>The server program that was built with these tests, or the published one that RAFTKV_SERVER names.</summary>
    /// <exception cref="FileNotFoundException">The program was not built.</exception>
    public static string BuiltServer()
    {
        var own = new DirectoryInfo(AppContext.BaseDirectory);
        var path = Environment.GetEnvironmentVariable("RAFTKV_SERVER")
            ?? Path.Combine(own.Parent!.Parent!.FullName, "RaftKv.Server", own.Name, "raftkv");
        return File.Exists(path) ? path : throw new FileNotFoundException($"the host is not built: there is no {path}");
    }

    /// <summary>True while a node's process runs and is not ready yet. Load makes that several times as long on two cores.</summary>
    public bool IsStarting => _nodes.Exists(n => n.Process is { Ready.IsCompleted: false });

    /// <summary>Starts all nodes and waits until they serve requests.</summary>
    public async Task StartAsync()
    {
        foreach (var node in _nodes)
            Start(node);
        await AwaitReadyAsync(_nodes);
        _isFounded = true;
    }

    /// <summary>Kills all nodes and deletes their data. The next start founds a cluster with the same names and addresses.</summary>
    public async Task WipeAsync()
    {
        await Task.WhenAll(_nodes.Select(n => n.Process!.KillAsync()));
        _nodes.ForEach(n => System.IO.Directory.Delete(n.DataDirectory, recursive: true));
        _isFounded = false;
    }

    /// <summary>Ends all faults, starts or resumes the nodes, and waits until they serve requests.</summary>
    public async Task HealAsync()
    {
        Network?.Heal();
        foreach (var node in _nodes)
            await HealMachineAsync(node);
        foreach (var node in _nodes)
        {
            if (node.Process is { IsAlive: true } process)
            {
                process.Resume();
                continue;
            }
            if (node.Process is { IsExpectedToEnd: false } dead)
                _findings.Add($"{node.Name} ended by itself with code {dead.ExitCode}: {dead.LastError}");
            Start(node);
        }
        await AwaitReadyAsync(_nodes);
    }

    /// <summary>Starts a node without waiting.</summary>
    public ServerProcess Start(RealNode node, IEnumerable<string>? moreArguments = null)
    {
        node.Process?.Dispose();
        return node.Process = ServerProcess.Start(node.Executable ?? Executable, [.. Arguments(node), .. moreArguments ?? []], node.LogFile,
            node.Machine?.Environment, _descriptors);
    }

    /// <summary>
    /// Stops a node in order and starts it with another program. Returns when the node serves requests. Any exit code except 0 is reported.
    /// </summary>
    public async Task ReplaceProgramAsync(RealNode node, string executable, params string[] moreArguments)
    {
        var code = await node.Process!.TerminateAsync(StopTime);
        if (code != 0)
            _findings.Add($"{node.Name} was asked to stop and "
                + $"{(code is null ? $"did not within {StopTime.TotalSeconds} s" : $"exited with code {code}")}: {node.Process.LastError}");
        (node.Executable, node.MoreArguments) = (executable, moreArguments);
        Start(node);
        await AwaitReadyAsync([node]);
    }

    /// <summary>Starts another node, which joins the cluster. Returns when it serves requests.</summary>
    public async Task<RealNode> JoinAsync(string name)
    {
        var node = NewNode(name);
        _nodes.Add(node);
        Start(node, ["--join", $"127.0.0.1:{_nodes[0].PeerPort}"]);
        await AwaitReadyAsync([node]);
        return node;
    }

    /// <summary>Forgets a node that was removed from the cluster.</summary>
    public void Forget(RealNode node)
    {
        node.Process?.Dispose();
        _nodes.Remove(node);
    }

    /// <summary>
    /// Command line of a node. After the founding, every second one contains other addresses with the same ports, so the running nodes
    /// disagree about addresses.
    /// </summary>
    public IReadOnlyList<string> Arguments(RealNode node) =>
    [
        "serve", "--id", node.Name, "--data", node.DataDirectory,
        "--cluster", string.Join(',',
            _nodes.Select(n => $"{n.Name}={(_isFounded && _argumentLists++ / _nodes.Count % 2 == 0 ? "localhost" : "127.0.0.1")}:{n.PeerPort}")),
        "--resp", $"127.0.0.1:{node.RespPort}", "--http", $"127.0.0.1:{node.HttpPort}",
        "--listen", $"127.0.0.1:{(node.ListenPort == 0 ? node.PeerPort : node.ListenPort)}",
        .. _config is null ? Array.Empty<string>() : ["--config", _config],
        .. node.MoreArguments,
    ];

    /// <summary>Returns the leader of the default group according to the first node that knows it; null if no node does.</summary>
    public async Task<RealNode?> LeaderAsync()
    {
        foreach (var node in _nodes)
        {
            if (await LeaderSeenByAsync(node) is { Process.IsAlive: true } leader)
                return leader;
        }
        return null;
    }

    /// <summary>
    /// Returns the leader of the default group according to one node; null if the node does not know it or does not answer.
    /// </summary>
    public async Task<RealNode?> LeaderSeenByAsync(RealNode node)
    {
        try
        {
            using var cluster = JsonDocument.Parse(await _http.GetStringAsync(new Uri($"http://127.0.0.1:{node.HttpPort}/v1/cluster")));
            var group = cluster.RootElement.GetProperty("defaultGroup").GetInt64();
            var leader = cluster.RootElement.GetProperty("groups").EnumerateArray().First(g => g.GetProperty("id").GetInt64() == group)
                .GetProperty("leader").GetString();
            return _nodes.FirstOrDefault(n => n.Name == leader);
        }
        catch (Exception e) when (e is HttpRequestException or OperationCanceledException)
        {
            return null; // It is down, or frozen.
        }
    }

    /// <summary>True if no group has unfinished transactions, according to a node; by default the first one.</summary>
    public async Task<bool> HasNothingInDoubtAsync(RealNode? node = null)
    {
        node ??= _nodes[0];
        try
        {
            return await _http.GetStringAsync(
                new Uri($"http://127.0.0.1:{node.HttpPort}/v1/transactions")) == """{"transactions":[],"unreachableGroups":[]}""";
        }
        catch (Exception e) when (e is HttpRequestException or OperationCanceledException)
        {
            return false; // Asked again by who waits for it.
        }
    }

    /// <summary>Waits until the default group has a leader.</summary>
    public async Task<RealNode> AwaitLeaderAsync()
    {
        RealNode? leader = null;
        return await RealTime.Until(async () => (leader = await LeaderAsync()) is not null, StartTime)
            ? leader! : throw new TimeoutException("no leader within 30 s");
    }

    /// <summary>Returns the number of a node.</summary>
    public int NumberOf(RealNode node) => _nodes.IndexOf(node) + 1;

    /// <summary>Reports a problem of a process.</summary>
    public void Report(string finding) => _findings.Add(finding);

    /// <inheritdoc/>
    public void Dispose()
    {
        foreach (var node in _nodes)
            node.Process?.Dispose();
        Network?.Dispose();
        _http.Dispose();
    }

    /// <summary>
    /// Restores a node's disk and clock. A node whose disk returned errors must have ended with the right exit code; a node with a slow or
    /// full disk must not have ended.
    /// </summary>
    private async Task HealMachineAsync(RealNode node)
    {
        if (node.Machine is not { } machine)
            return;
        machine.Heal();
        var (failed, mustEnd) = (node.DiskFails, machine.ErrorCount > 0);
        machine.ForgetErrors();
        node.DiskFails = node.IsDiskBad = false;
        if (!failed || node.Process is not { } process)
            return;
        if (!mustEnd)
        {
            process.ExpectEnd(!process.IsAlive);
            return;
        }
        process.Resume();
        if (!await process.WaitAsync(DeathTime))
            _findings.Add($"{node.Name} goes on {DeathTime.TotalSeconds} s after its disk failed");
        else if (process.ExitCode is not (1 or 3 or 137))
            _findings.Add($"{node.Name} ended with code {process.ExitCode} when its disk failed: {process.LastError}");
    }

    private RealNode NewNode(string name) =>
        new(name, Path.Combine(Directory, name), Path.Combine(Directory, $"{name}.log"), FreePorts.Take(), FreePorts.Take(), FreePorts.Take());

    private async Task AwaitReadyAsync(IEnumerable<RealNode> nodes)
    {
        foreach (var node in nodes)
        {
            var ready = node.Process!.Ready;
            await ((Task)ready).WaitAsync(StartTime).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (!ready.IsCompleted)
                throw new TimeoutException($"{node.Name} was not ready {StartTime.TotalSeconds} s after its start: {node.Process.LastError}");
            if (await ready is null)
                throw new InvalidOperationException($"{node.Name} did not start: {node.Process.LastError}");
        }
    }
}

/// <summary>One node: its name, directories and ports, and its process if it runs.</summary>
internal sealed record RealNode(string Name, string DataDirectory, string LogFile, int PeerPort, int RespPort, int HttpPort)
{
    /// <summary>Port on which the node listens for peers, if it differs from <see cref="PeerPort"/>; otherwise 0.</summary>
    public int ListenPort { get; set; }

    /// <summary>Control of disk and wall clock, if available.</summary>
    public MachineShim? Machine { get; set; }

    /// <summary>Program of this node, if it differs from the cluster's.</summary>
    public string? Executable { get; set; }

    /// <summary>Additional arguments of this node.</summary>
    public IReadOnlyList<string> MoreArguments { get; set; } = [];

    /// <summary>True if the disk returns errors. The node must end by itself after it has met one.</summary>
    public bool DiskFails { get; set; }

    /// <summary>True if the disk returns errors or hangs.</summary>
    public bool IsDiskBad { get; set; }

    /// <summary>Most recent process of the node.</summary>
    public ServerProcess? Process { get; set; }
}
