namespace RaftKv.Hosting.Metrics;

/// <summary>Measures the load of this node from its creation on. Any thread can add requests; one at a time takes the load.</summary>
/// <param name="node">Name of the node.</param>
/// <param name="earlier">Requests in each second before, as far as a port has counted them.</param>
/// <param name="clock">Measures the length of a second, whose timer can be late.</param>
internal sealed class LoadMeter(string node, IEnumerable<long> earlier, TimeProvider clock)
{
    /// <summary>Maximum length of <see cref="NodeLoad.RequestsPerSecond"/>.</summary>
    public const int Seconds = 300;

    private readonly DurationCounts _durations = new();
    private readonly TenantCounts _tenants = new();
    private readonly Queue<long> _rates = new(earlier);
    private (long At, TimeSpan Cpu)? _last;

    public void Add(string? tenant, double seconds)
    {
        _durations.Add(seconds);
        if (tenant is not null)
            _tenants.Add(tenant);
    }

    /// <summary>Ends a second and returns the load. The first call only begins a second.</summary>
    public NodeLoad Take(int connections, Capacity? disk)
    {
        var (now, cpu, durations, cores) = (clock.GetTimestamp(), Environment.CpuUsage.TotalTime, _durations.Take(), 0.0);
        if (_last is { } last && clock.GetElapsedTime(last.At, now) is { Ticks: > 0 } elapsed)
        {
            cores = (cpu - last.Cpu) / elapsed;
            _rates.Enqueue((long)Math.Round(durations.Sum() / elapsed.TotalSeconds));
            if (_rates.Count > Seconds)
                _rates.Dequeue();
        }

        _last = (now, cpu);
        return new NodeLoad(node, connections, [.. _rates], durations, _tenants.Take())
        {
            Resources = new(disk, NodeResources.MeasureMemory()) { ProcessBytes = Environment.WorkingSet, CpuPercent = (int)(100 * cores) },
        };
    }
}
