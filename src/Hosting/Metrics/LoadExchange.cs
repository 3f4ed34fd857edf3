using System.Text.Json;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Metrics;

/// <summary>
/// Collects the load of all nodes for the console. While a console is open at any node, all nodes measure their calls and requests, and
/// broadcast their load once a second. Without a console, nothing is measured or sent. Thread-safe.
/// </summary>
internal sealed class LoadExchange(string node, RequestMetrics metrics, TimeProvider clock)
{
    /// <summary>
    /// First byte of a message. Other broadcasts are messages of channels and begin with the length of a tenant's name, so nodes of earlier
    /// versions look for a tenant without a name, and ignore the message.
    /// </summary>
    private const byte Mark = 0;

    private const int Seconds = LoadMeter.Seconds;

    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    /// <summary>Time for which a node continues after the last sign of a console.</summary>
    private static readonly TimeSpan KeepTime = TimeSpan.FromSeconds(5);

    /// <summary>Age from which the last message of a node is no longer its present load.</summary>
    private static readonly TimeSpan FreshTime = TimeSpan.FromSeconds(2);

    private readonly Lock _gate = new();
    private readonly Dictionary<string, (NodeLoad Load, long At)> _nodes = [];
    private readonly DurationCounts _durations = new();
    private readonly Queue<(double? P50, double? P99)> _percentiles = [];
    private long? _readAt;
    private long? _askedAt;
    private bool _isRunning;
    private bool _isStopped;

    /// <summary>Sends a message to all other nodes; null until the node runs.</summary>
    public Action<ReadOnlyMemory<byte>>? Broadcast { get; set; }

    /// <summary>Measures the disk of the data directory; null until the node runs.</summary>
    public Func<Capacity?>? MeasureDisk { get; set; }

    /// <summary>Counts the clients of the Redis port; null without one.</summary>
    public Func<int>? CountConnections { get; set; }

    /// <summary>Returns the requests that the Redis port counts also without a console, for each second; null without a port.</summary>
    public Func<IReadOnlyList<long>>? ReadEarlierRequests { get; set; }

    /// <summary>Returns the load of the cluster for a console. The first call begins the exchange; later calls keep it running.</summary>
    public ClusterLoad Read()
    {
        lock (_gate)
        {
            _readAt = clock.GetTimestamp();
            Start();
            var fresh = _nodes.Values.Where(n => clock.GetElapsedTime(n.At) < FreshTime).Select(n => n.Load).ToList();
            return new ClusterLoad([.. fresh.Select(l => l.Node).Order(StringComparer.Ordinal)], fresh.Sum(l => l.Connections), SumRequests(),
                [.. _percentiles.Select(p => p.P50)], [.. _percentiles.Select(p => p.P99)],
                TenantCounts.Rank(fresh.SelectMany(l => l.Tenants ?? [])))
            {
                Resources = fresh.Where(l => l.Resources is not null).ToDictionary(l => l.Node, l => l.Resources!),
                RequestsOfNodes = fresh.ToDictionary(l => l.Node, l => l.RequestsPerSecond is [.., var last] ? last : 0),
            };
        }
    }

    /// <summary>Takes a broadcast of another node, on the thread of a shard. Returns false if it is of another kind.</summary>
    public bool TryReceive(ReadOnlySpan<byte> message)
    {
        if (message.Length < 2 || message[0] != Mark)
            return false;
        var (hasConsole, json) = (message[1] != 0, message[2..].ToArray());
        // In a task, because an exception of a plain work item would end the process.
        _ = Task.Run(() => OnLoad(hasConsole, json));
        return true;
    }

    /// <summary>Ends the exchange for good, within a second.</summary>
    public void Stop()
    {
        lock (_gate)
            _isStopped = true;
    }

    private void OnLoad(bool hasConsole, byte[] json)
    {
        var load = Decode(json);
        lock (_gate)
        {
            if (hasConsole)
            {
                _askedAt = clock.GetTimestamp();
                Start();
            }

            if (_isRunning && load is not null)
                Add(load);
        }
    }

    private void Start()
    {
        if (_isRunning || _isStopped)
            return;
        _ = Task.Run(RunAsync);
        _isRunning = true;
    }

    private async Task RunAsync()
    {
        try
        {
            await ExchangeAsync().ConfigureAwait(false);
        }
        catch
        {
            // The next sign of a console begins the exchange again.
            lock (_gate)
                (_isRunning, metrics.LoadObserver) = (false, null);
            throw;
        }
    }

    private async Task ExchangeAsync()
    {
        var meter = new LoadMeter(node, ReadEarlierRequests?.Invoke() ?? [], clock);
        metrics.LoadObserver = meter.Add;
        using var timer = new PeriodicTimer(Interval, clock);
        do
        {
            var load = meter.Take(CountConnections?.Invoke() ?? 0, MeasureDisk?.Invoke());
            var hasConsole = EndSecond(load);
            Broadcast?.Invoke(Encode(load, hasConsole));
        }
        while (await timer.WaitForNextTickAsync().ConfigureAwait(false) && !TryEnd());
    }

    /// <summary>Adds the load of this node and the percentiles of the last second. Returns true if this node has a console.</summary>
    private bool EndSecond(NodeLoad load)
    {
        lock (_gate)
        {
            Add(load);
            var counts = _durations.Take();
            _percentiles.Enqueue((DurationCounts.Percentile(counts, 0.5), DurationCounts.Percentile(counts, 0.99)));
            if (_percentiles.Count > Seconds)
                _percentiles.Dequeue();
            foreach (var (name, (_, at)) in _nodes)
            {
                if (clock.GetElapsedTime(at).TotalSeconds > Seconds)
                    _nodes.Remove(name);
            }

            return IsRecent(_readAt);
        }
    }

    private void Add(NodeLoad load)
    {
        _durations.Add(load.Durations);
        // A node that was restarted has forgotten the seconds before.
        if (_nodes.TryGetValue(load.Node, out var last) && last.Load.RequestsPerSecond.Count > load.RequestsPerSecond.Count)
        {
            var missed = new long[(int)Math.Min(Seconds, Math.Round(clock.GetElapsedTime(last.At).TotalSeconds))];
            var earlier = last.Load.RequestsPerSecond.Concat(missed).SkipLast(load.RequestsPerSecond.Count);
            load = load with { RequestsPerSecond = [.. earlier.Concat(load.RequestsPerSecond).TakeLast(Seconds)] };
        }

        _nodes[load.Node] = (load, clock.GetTimestamp());
    }

    /// <summary>Ends the exchange if no node has a console. Returns false if it must go on.</summary>
    private bool TryEnd()
    {
        lock (_gate)
        {
            if (!_isStopped && (IsRecent(_readAt) || IsRecent(_askedAt)))
                return false;
            _isRunning = false;
            metrics.LoadObserver = null;
            _nodes.Clear();
            _percentiles.Clear();
            return true;
        }
    }

    private bool IsRecent(long? time) => time is { } at && clock.GetElapsedTime(at) < KeepTime;

    private long[] SumRequests()
    {
        var (sum, length) = (new long[Seconds], 0);
        foreach (var (load, at) in _nodes.Values)
        {
            // The seconds of a node that has stopped move into the past.
            var age = Math.Max(0, (int)(clock.GetElapsedTime(at) - FreshTime + Interval).TotalSeconds);
            var first = Seconds - age - load.RequestsPerSecond.Count;
            for (var i = Math.Max(0, -first); i < load.RequestsPerSecond.Count; i++)
                sum[first + i] += load.RequestsPerSecond[i];
            length = Math.Clamp(Seconds - first, length, Seconds);
        }

        return sum[^length..];
    }

    private static byte[] Encode(NodeLoad load, bool hasConsole) =>
        [Mark, hasConsole ? (byte)1 : (byte)0, .. JsonSerializer.SerializeToUtf8Bytes(load, LoadJson.Default.NodeLoad)];

    private static NodeLoad? Decode(byte[] json)
    {
        try
        {
            return JsonSerializer.Deserialize(json, LoadJson.Default.NodeLoad);
        }
        catch (JsonException)
        {
            // A node of a later version may send something else.
            return null;
        }
    }
}
