using System.Globalization;
using System.Text.RegularExpressions;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Tenants;

namespace RaftKv.Tests.Jepsenish.Loads;

/// <summary>One process of a node with the heap of a container, whose memory is sampled from its start to its end.</summary>
internal sealed partial class WatchedNode
{
    public static readonly HttpClient Http = new(new SocketsHttpHandler { UseProxy = false }) { Timeout = Caller.RequestTimeout };

    private static readonly TimeSpan SampleInterval = TimeSpan.FromMilliseconds(20), MetricsInterval = TimeSpan.FromSeconds(1);

    private readonly ServerProcess _process;
    private readonly int _memory;
    private readonly Task _watching;
    private string _phaseOfPeak = "";
    private string? _phaseOfEnd;
    private (long Resident, string Text) _parts = (0, "unknown");

    /// <summary>Starts the process.</summary>
    /// <param name="memory">MiB of the container.</param>
    /// <param name="phase">Returns what the case is doing.</param>
    /// <param name="onEnd">Is called if the process ends by itself.</param>
    public WatchedNode(RealCluster cluster, RealNode node, int memory, Func<string> phase, Action onEnd)
    {
        (Node, _memory) = (node, memory);
        var variables = SmallMachine.LimitsOf(memory);
        // Three nodes share the processors, so an idle thread should not spin.
        variables["DOTNET_ThreadPool_UnfairSemaphoreSpinLimit"] = "0";
        node.Process?.Dispose();
        node.Process = _process = ServerProcess.Start(cluster.Executable, cluster.Arguments(node), node.LogFile, variables);
        _watching = Task.WhenAll(Task.Factory.StartNew(() => Sample(phase, onEnd), TaskCreationOptions.LongRunning), WatchMetricsAsync());
    }

    public RealNode Node { get; }

    /// <summary>Most MiB that a container could not have reclaimed.</summary>
    public long Peak { get; private set; }

    /// <summary>Number of times that the runtime saw an OutOfMemoryException thrown, up to the last reading of the metrics.</summary>
    public long OutOfMemoryCount { get; private set; }

    private Uri MetricsAddress => new($"http://127.0.0.1:{Node.HttpPort}/metrics");

    /// <summary>Lets a node accept .NET clients, and returns its address for them.</summary>
    public static string OpenClientPort(RealNode node)
    {
        var address = $"127.0.0.1:{FreePorts.Take()}";
        node.MoreArguments = [.. node.MoreArguments, "--client-address", address];
        return address;
    }

    /// <summary>Returns why the node does not serve all groups; null if it does.</summary>
    public async Task<string?> FindObstacleAsync(CancellationToken stop)
    {
        using var answer = await Http.GetAsync(new Uri($"http://127.0.0.1:{Node.HttpPort}/readyz"), stop);
        return answer.IsSuccessStatusCode ? null : await answer.Content.ReadAsStringAsync(stop);
    }

    /// <summary>Returns the metric of a group whose committed entries are not all applied; null if there is none.</summary>
    public async Task<string?> FindBacklogAsync(CancellationToken stop)
    {
        var lags = ApplyLag().Matches(await Http.GetStringAsync(MetricsAddress, stop));
        return lags.Count == 0 ? "its metrics have no apply lag" : lags.FirstOrDefault(lag => ValueOf(lag) > 0)?.Value.Trim();
    }

    /// <summary>Kills the process, unless that was done before.</summary>
    public async Task KillAsync()
    {
        if (!_watching.IsCompleted)
            await _process.KillAsync();
        await _watching;
    }

    /// <summary>Stops the process in order. False if the stop had no time for its checkpoint.</summary>
    /// <exception cref="InvalidDataException">The stop has failed, or did not end.</exception>
    public async Task<bool> StopAsync()
    {
        await ReadMetricsAsync();
        var code = await _process.TerminateAsync(RealCluster.StopTime);
        await _watching;
        return code == 0 && HasSaid(" checkpoint was taken") && !HasSaid(" crit: ")
            ? HasSaid("a checkpoint was taken")
            : throw new InvalidDataException($"{Node.Name} {(code is null ? "did not stop" : $"ended with code {code}")}: {_process.LastError}");
    }

    /// <summary>Returns the failures of a process that has ended.</summary>
    public IEnumerable<string> Failures()
    {
        if (_phaseOfEnd is not null)
            yield return $"{Node.Name} ended {_phaseOfEnd}{(_process.Errors.Any(OutOfMemory().IsMatch) ? ", out of memory" : "")}";
        if (Peak > _memory)
            yield return $"{Node.Name} had {Peak} MiB resident {_phaseOfPeak}";
    }

    public async Task ReadMetricsAsync()
    {
        try
        {
            var metrics = await Http.GetStringAsync(MetricsAddress);
            OutOfMemoryCount = Math.Max(OutOfMemoryCount, ThrownOutOfMemory().Matches(metrics).Sum(ValueOf));
            var resident = _process.UnreclaimableBytes >> 20;
            if (resident > _parts.Resident)
                _parts = (resident, string.Join(", ", MemoryPart().Matches(metrics).Select(part => $"{part.Groups["name"]} {ValueOf(part) >> 20}")));
        }
        catch (Exception e) when (Caller.IsBreak(e))
        {
            // The node starts, is overloaded, or has ended.
        }
    }

    public override string ToString() => $"{Node.Name}: peak of {Peak} MiB {_phaseOfPeak}; parts at {_parts.Resident} MiB: {_parts.Text}";

    private static long ValueOf(Match metric) => (long)double.Parse(metric.Groups["value"].Value, CultureInfo.InvariantCulture);

    [GeneratedRegex("""\n(?:raftkv_memory_used_bytes\{.*raftkv_part="(?<name>\w+)"|dotnet_gc_\w+_(?<name>committed)_size).* (?<value>\S+)""")]
    private static partial Regex MemoryPart();

    [GeneratedRegex(@"\ndotnet_exceptions.*OutOfMemoryException.* (?<value>\S+)")]
    private static partial Regex ThrownOutOfMemory();

    [GeneratedRegex(@"\nraftkv_apply_lag.* (?<value>\S+)")]
    private static partial Regex ApplyLag();

    [GeneratedRegex("out ?of ?memory", RegexOptions.IgnoreCase)]
    private static partial Regex OutOfMemory();

    private bool HasSaid(string text) => _process.Errors.Any(line => line.Contains(text, StringComparison.Ordinal));

    /// <summary>Runs on its own thread, because the callers keep the thread pool busy just when the memory peaks.</summary>
    private void Sample(Func<string> phase, Action onEnd)
    {
        const int Killed = 137;
        for (; _process.IsAlive; RealTime.Block(SampleInterval))
        {
            if (_process.UnreclaimableBytes >> 20 is var resident && resident > Peak)
                (Peak, _phaseOfPeak) = (resident, phase());
        }

        // A node that has failed takes a while to exit, and the kill may come first.
        if (_process is { IsExpectedToEnd: true, ExitCode: 0 or Killed } && !HasSaid(" crit: "))
            return;
        _phaseOfEnd = $"{phase()} with code {_process.ExitCode}";
        onEnd();
    }

    private async Task WatchMetricsAsync()
    {
        while (!await _process.WaitAsync(MetricsInterval))
            await ReadMetricsAsync();
    }
}
