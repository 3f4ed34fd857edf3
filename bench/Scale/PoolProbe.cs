using System.Diagnostics;
using System.Globalization;
using RaftKv.Bench.Load;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Bench.Scale;

/// <summary>Workers for all tenants in a <see cref="ScaleNode"/>. A message is the time of its sending, by the machine's monotonic clock.</summary>
internal sealed class PoolProbe(TenantDirectory tenants)
{
    private const string Queue = "work";

    private readonly Lock _gate = new();
    private LatencyHistogram _latencies = new();

    /// <summary>Starts the workers, which end with the node.</summary>
    public string Start()
    {
        _ = tenants.ProcessAsync(Queue, (message, _, _) =>
        {
            var latency = Stopwatch.GetElapsedTime(long.Parse(message.Value, CultureInfo.InvariantCulture));
            lock (_gate)
                _latencies.Record((long)latency.TotalNanoseconds);
            return Task.CompletedTask;
        });
        return "started";
    }

    public Task SendAsync(string tenant) =>
        tenants.Open(tenant).Queue(Queue).EnqueueAsync(Stopwatch.GetTimestamp().ToString(CultureInfo.InvariantCulture)).AsTask();

    /// <summary>Waits until the workers have got a number of messages since the last call, and returns their latencies.</summary>
    public async Task<string> AwaitAsync(int count)
    {
        using var patience = new CancellationTokenSource(TimeSpan.FromMinutes(5));
        while (_latencies.Count < count)
            await Task.Delay(5, patience.Token);
        lock (_gate)
        {
            (var seen, _latencies) = (_latencies, new());
            return $"{seen.Count} messages, p50 {seen.Percentile(0.5) / 1e6:F1} ms, p99 {seen.Percentile(0.99) / 1e6:F1} ms";
        }
    }
}
