namespace RaftKv.Bench.Queues;

/// <summary>A system whose queue is measured.</summary>
/// <param name="Name">Name in the table.</param>
/// <param name="WarmUp">Time under load before the first measurement.</param>
/// <param name="OpenAsync">Opens a queue with this name and number of workers.</param>
internal sealed record QueueSystem(string Name, TimeSpan WarmUp, Func<string, int, Task<IMeasuredQueue>> OpenAsync);

/// <summary>Figures of one round. Hand-over times are in milliseconds.</summary>
internal sealed record QueueResult(string System, int Workers, double Rate, double P50, double P99);

/// <summary>Warms the systems up, and measures them in turns. The first failure ends the run.</summary>
/// <param name="systems">The systems.</param>
/// <param name="workerCounts">Numbers of workers.</param>
/// <param name="rounds">Number of measurements of each load.</param>
/// <param name="duration">Time for which the producers run; twice as much for the hand-over.</param>
internal sealed class QueueRun(IReadOnlyList<QueueSystem> systems, IReadOnlyList<int> workerCounts, int rounds, TimeSpan duration)
{
    private int _queues;

    /// <summary>Results in the order of the rounds.</summary>
    public List<QueueResult> Results { get; } = [];

    /// <summary>Total number of steps.</summary>
    public int Steps => systems.Count * workerCounts.Count * (1 + rounds);

    /// <summary>Runs the comparison.</summary>
    /// <param name="onStep">Called at the start of each step.</param>
    /// <param name="cancellation">Cancels the run.</param>
    public async Task RunAsync(Action<string> onStep, CancellationToken cancellation)
    {
        for (var round = 0; round <= rounds; round++)
        {
            foreach (var workers in workerCounts)
            {
                // The effects of one system, such as delayed disk writes, must not always reach the same load of the other.
                foreach (var system in round % 2 == 0 ? systems.Reverse() : systems)
                {
                    onStep($"{(round == 0 ? "warm-up" : $"round {round} of {rounds}")}: {system.Name}, {workers} worker(s)");
                    if (round == 0)
                        await MeasureAsync(system, workers, system.WarmUp / workerCounts.Count, duration, cancellation);
                    else
                        Results.Add(await MeasureAsync(system, workers, duration, duration * 2, cancellation));
                }
            }
        }
    }

    private async Task<QueueResult> MeasureAsync(QueueSystem system, int workers, TimeSpan rateTime, TimeSpan handOverTime,
        CancellationToken cancellation)
    {
        try
        {
            // Each load has its own queue: Redis could give a message to a worker whose connection has just been closed.
            using var busy = await system.OpenAsync($"queue{++_queues}", workers);
            var rate = await QueueLoad.MeasureRateAsync(busy, workers, rateTime, cancellation);
            using var idle = await system.OpenAsync($"queue{++_queues}", workers);
            var times = await QueueLoad.MeasureHandOverAsync(idle, workers, handOverTime, cancellation);
            return new QueueResult(system.Name, workers, rate, times.Percentile(0.5) / 1e6, times.Percentile(0.99) / 1e6);
        }
        catch (Exception e) when (!cancellation.IsCancellationRequested)
        {
            throw new InvalidOperationException($"{system.Name}, {workers} worker(s): {e.Message}", e);
        }
    }
}
