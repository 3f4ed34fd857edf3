using System.Diagnostics;
using RaftKv.Tests.Jepsenish.Nemesis;

namespace RaftKv.Tests.Jepsenish.Loads;

internal enum LoadVerdict
{
    Held,
    Failed,

    /// <summary>No node has failed, but the load was cut short, most of its data was refused, or none of its requests was done.</summary>
    Undecided,
}

/// <summary>Runs one case against a new cluster: the load, a start after a kill, a start after a stop, and a restore into empty nodes.</summary>
internal sealed class LoadRun(LoadCase load, RealCluster cluster)
{
    public const string BackupFolder = "backups";

    private static readonly TimeSpan BurstTime = TimeSpan.FromSeconds(6);

    private readonly List<WatchedNode> _processes = [];
    private readonly List<WatchedNode> _running = [];
    private readonly List<(string Name, TimeSpan Start)> _phases = [];
    private readonly Stopwatch _time = Stopwatch.StartNew();
    private readonly Tally _building = new();
    private readonly Tally _requests = new();
    private volatile string _phase = "";
    private string? _interruption;
    private string _clientAddresses = "";
    private Sentinels? _sentinels;
    private bool _hasBackup;
    private Task _writingSentinels = Task.CompletedTask;

    public LoadVerdict Verdict => Failures.Any() ? LoadVerdict.Failed : Doubt is null ? LoadVerdict.Held : LoadVerdict.Undecided;

    public long Peak => _processes.Select(process => process.Peak).DefaultIfEmpty().Max();

    public long OutOfMemoryCount => _processes.Sum(process => process.OutOfMemoryCount);

    /// <summary>The phases, the memory of each process, and the kinds of errors.</summary>
    public IEnumerable<string> Details =>
    [
        string.Join(", ", _phases.Select(phase => $"{phase.Name} from {phase.Start.TotalSeconds:0} s")),
        .. _processes.Select(process => process.ToString()),
        $"building: {_building}", .. _building.Errors, $"callers: {_requests}", .. _requests.Errors,
    ];

    private IEnumerable<string> Failures => _processes.SelectMany(process => process.Failures()).Concat(cluster.Findings);

    /// <summary>The reason why the case proves nothing; null if it has none.</summary>
    private string? Doubt => _interruption
        ?? (_building.Done <= _building.Refused ? $"most data was refused: {_building.Errors.FirstOrDefault()}"
            : _requests.Done == 0 ? $"no request was done: {_requests.Errors.FirstOrDefault() ?? "none was answered"}"
            : _sentinels is { Count: > 0 } ? null : "no sentinel was written");

    public async Task RunAsync(CancellationToken cancellation)
    {
        // With the default timeouts, a busy machine would spend the case on heartbeats and elections.
        string[] flags = ["--election-timeout-ms", "3000", "--heartbeat-interval-ms", "200", "--groups", $"{load.Groups}"];
        if (load.HasRareCheckpoints)
            flags = [.. flags, "--checkpoint-bytes", "1GiB"];
        foreach (var node in cluster.Nodes)
            node.MoreArguments = [.. flags, "--request-timeout-ms", $"{Caller.RequestTimeout.TotalMilliseconds}"];
        _clientAddresses = string.Join(',', cluster.Nodes.Select(WatchedNode.OpenClientPort));
        await RunNodesAsync("at the first start", LoadAndRecoverAsync, cancellation);
        await _writingSentinels;
        await RunNodesAsync("at the restart", stop => ServeAndStopAsync(stop.Token), cancellation);
        // After the checkpoint of a stop, a start builds all indexes anew. The backup then reads every record through them.
        if (!Failures.Any())
            await RunNodesAsync("at the start after a stop", stop => BackUpAsync(stop.Token), cancellation);
        if (_hasBackup && !Failures.Any())
        {
            await cluster.WipeAsync();
            await RunNodesAsync("at the start of empty nodes", stop => RestoreAsync(stop.Token), cancellation);
        }

        _time.Stop();
    }

    public override string ToString()
    {
        var verdict = Verdict switch
        {
            LoadVerdict.Failed => $"FAILED ({string.Join("; ", Failures)})",
            LoadVerdict.Undecided => $"undecided ({Doubt})",
            _ => "held",
        };
        return $"seed {load.Seed} {verdict.ReplaceLineEndings(" ")}: {_time.Elapsed.TotalSeconds:0} s, peak {Peak} MiB, "
            + $"{OutOfMemoryCount} OutOfMemoryExceptions, {_requests}, {_sentinels?.Count ?? 0} sentinels | {load}";
    }

    /// <summary>True for a broken connection, and for a refusal in place of the JSON with a token.</summary>
    private static bool IsInterruption(Exception e) => Caller.IsBreak(e) || e is System.Text.Json.JsonException;

    /// <summary>Starts all nodes, does some work, and kills them. The end of a node cancels the work.</summary>
    private async Task RunNodesAsync(string phase, Func<CancellationTokenSource, Task> work, CancellationToken cancellation)
    {
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        try
        {
            await StartAsync(phase, cluster.Nodes, stop);
            await work(stop).WaitAsync(stop.Token);
            await Task.WhenAll(_running.Select(node => node.ReadMetricsAsync()));
        }
        catch (Exception e) when (e is TimeoutException or InvalidDataException)
        {
            cluster.Report($"{_phase}: {e.Message}");
        }
        catch (Exception e) when (IsInterruption(e))
        {
            _interruption ??= $"cut short {_phase}: {e.Message}";
            // A node that fails closes its connections before it exits.
            await RealTime.Pass(TimeSpan.FromSeconds(5), stop.Token);
        }
        finally
        {
            await Task.WhenAll(_processes.Select(node => node.KillAsync()));
            await stop.CancelAsync();
            _running.Clear();
        }
    }

    /// <summary>The nodes must serve again before the kill, also if the load was cut short. A restart would hide a node that hangs.</summary>
    private async Task LoadAndRecoverAsync(CancellationTokenSource stop)
    {
        using var loading = CancellationTokenSource.CreateLinkedTokenSource(stop.Token);
        try
        {
            await LoadAsync(loading.Token);
        }
        catch (Exception e) when (IsInterruption(e) && !stop.IsCancellationRequested)
        {
            _interruption = $"cut short {_phase}: {e.Message}";
        }
        finally
        {
            await loading.CancelAsync();
        }

        await _writingSentinels;
        stop.Token.ThrowIfCancellationRequested();
        if (_running.Count < cluster.Nodes.Count)
            await StartAsync("during the catch-up", [cluster.Nodes[^1]], stop);
        else
            Begin("after the load");
        await AwaitServiceAsync(stop.Token);
    }

    private async Task LoadAsync(CancellationToken stop)
    {
        Begin("while tenants were created");
        var data = new LoadData(cluster.Nodes[0], _building);
        var uncounted = new LoadData(cluster.Nodes[0], new());
        _sentinels = new((await data.CreateTenantAsync("sentinels", 4 * load.Groups, stop)).Login);
        _writingSentinels = _sentinels.WriteAsync(cluster.Nodes[1], stop);
        var ballast = await data.CreateTenantAsync("ballast", 1, stop);
        List<LoadTenant> tenants = [];
        for (var i = 0; i < load.Tenants; i++)
            tenants.Add(await data.CreateTenantAsync($"tenant-{i}", load.Partitions, stop));
        if (load.HasNodeAway)
        {
            await _running[^1].KillAsync();
            _running.RemoveAt(_running.Count - 1);
        }

        using var limit = CancellationTokenSource.CreateLinkedTokenSource(stop);
        limit.CancelAfter(2 * Caller.Patience);
        List<LoadTenant[]> turns = [.. tenants.Chunk(load.IsInTurn ? 1 : load.Tenants)];
        foreach (var turn in turns)
        {
            Begin("while data was built");
            foreach (var tenant in turn)
                await data.BuildAsync(load, tenant, limit.Token);
            if (turn == turns[0])
                await uncounted.WriteBallastAsync(load.Ballast, ballast, limit.Token);
            Begin("under load");
            var burst = new Burst(load, _running.ConvertAll(node => node.Node), _clientAddresses, turn, _requests);
            await burst.RunAsync(BurstTime / turns.Count, limit.Token);
            limit.Token.ThrowIfCancellationRequested();
            if (load.IsInTurn)
                await uncounted.RemoveAsync(load, turn[0], limit.Token);
        }
    }

    private async Task ServeAndStopAsync(CancellationToken stop)
    {
        await AwaitServiceAsync(stop);
        Begin("at the stop");
        if (!(await Task.WhenAll(_running.Select(node => node.StopAsync()))).Contains(true))
            _interruption ??= "no node has taken a checkpoint at its stop";
    }

    private async Task BackUpAsync(CancellationToken stop)
    {
        await AwaitServiceAsync(stop);
        await RunCommandAsync("backup", stop);
        _hasBackup = true;
    }

    private async Task RestoreAsync(CancellationToken stop)
    {
        await RunCommandAsync("restore", stop);
        await AwaitServiceAsync(stop);
    }

    /// <exception cref="InvalidDataException">The command has failed.</exception>
    private async Task RunCommandAsync(string command, CancellationToken stop)
    {
        Begin($"during the {command}");
        string[] arguments = [command, Path.Combine(cluster.Directory, BackupFolder), "--endpoint", $"127.0.0.1:{cluster.Nodes[0].HttpPort}"];
        using var process = ServerProcess.Start(cluster.Executable, arguments, Path.Combine(cluster.Directory, $"{command}.log"));
        if (!await process.WaitAsync(2 * Caller.Patience).WaitAsync(stop))
            throw new TimeoutException($"the command did not end within {2 * Caller.Patience.TotalSeconds} s");
        if (process.ExitCode != 0)
            throw new InvalidDataException($"the command failed: {process.LastError}");
    }

    /// <summary>Also waits until each node has applied its committed entries, because the last of them may yet end it.</summary>
    private Task AwaitServiceAsync(CancellationToken stop) => AwaitAllAsync(
        async node => await node.FindObstacleAsync(stop) ?? await CheckSentinelsAsync(node.Node) ?? await node.FindBacklogAsync(stop), stop);

    private async Task<string?> CheckSentinelsAsync(RealNode node) => _sentinels is null ? null : await _sentinels.CheckAsync(node);

    private Task StartAsync(string phase, IEnumerable<RealNode> nodes, CancellationTokenSource stop)
    {
        stop.Token.ThrowIfCancellationRequested();
        Begin(phase);
        foreach (var node in nodes)
        {
            _processes.Add(new WatchedNode(cluster, node, load.Memory, () => _phase, () => _ = stop.CancelAsync()));
            _running.Add(_processes[^1]);
        }

        return AwaitAllAsync(node => node.FindObstacleAsync(stop.Token), stop.Token);
    }

    /// <summary>Repeats a check of each running node until it returns no obstacle.</summary>
    private async Task AwaitAllAsync(Func<WatchedNode, Task<string?>> check, CancellationToken stop)
    {
        var end = _time.Elapsed + Caller.Patience;
        foreach (var node in _running)
        {
            while (await TryCheckAsync(node) is { } obstacle)
            {
                await RealTime.Pass(TimeSpan.FromMilliseconds(250), stop);
                stop.ThrowIfCancellationRequested();
                if (_time.Elapsed > end)
                    throw new TimeoutException($"{node.Node.Name} did not serve within {Caller.Patience.TotalSeconds} s: {obstacle}");
            }
        }

        async Task<string?> TryCheckAsync(WatchedNode node)
        {
            try
            {
                return await check(node);
            }
            catch (Exception e) when (Caller.IsBreak(e))
            {
                return e.Message;
            }
        }
    }

    private void Begin(string phase) => _phases.Add((_phase = phase, _time.Elapsed));
}
