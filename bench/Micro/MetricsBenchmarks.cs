using System.Diagnostics;
using BenchmarkDotNet.Attributes;
using RaftKv.AspNetCore.Metrics;
using RaftKv.Hosting.Metrics;

namespace RaftKv.Bench.Micro;

/// <summary>Cost of measuring one request: without a listener, and after the first GET /metrics.</summary>
[MemoryDiagnoser]
public class MetricsBenchmarks : IDisposable
{
    private readonly NodeMetrics _metrics = new("n1");
    private readonly KeyValuePair<string, object?> _tag = new("raftkv.group", 1u);
    private MetricsCollector? _collector;

    /// <summary>True if measurements are collected.</summary>
    [Params(false, true)]
    public bool IsCollected { get; set; }

    /// <summary>Begins to listen.</summary>
    [GlobalSetup]
    public void Setup() => _collector = IsCollected ? new MetricsCollector(_metrics.Meter) : null;

    /// <summary>Ends the meter.</summary>
    [GlobalCleanup]
    public void Dispose()
    {
        _collector?.Dispose();
        _metrics.Dispose();
        GC.SuppressFinalize(this);
    }

    /// <summary>What a command of a Redis client does: it reads the clock twice and records three attributes.</summary>
    [Benchmark]
    public void Request()
    {
        if (_metrics.Requests.MeasuresRequests)
            _metrics.Requests.RecordRequest("carts", "get", Stopwatch.GetTimestamp(), null);
    }

    /// <summary>What a shard does for an entry that it applies.</summary>
    [Benchmark]
    public void Commit()
    {
        if (_metrics.Instruments.CommitDuration.Enabled)
            _metrics.Instruments.CommitDuration.Record(0.0003, _tag);
    }
}
