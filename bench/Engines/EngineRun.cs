using static RaftKv.Bench.Engines.EngineResults;

namespace RaftKv.Bench.Engines;

/// <summary>Measures one engine with one number of keys. No process and no data is left between its rounds.</summary>
/// <param name="engine">Name of the engine in the results.</param>
/// <param name="program">The worker program.</param>
/// <param name="keys">Number of keys.</param>
/// <param name="results">Receives the figures.</param>
/// <param name="cancellation">Cancels a round.</param>
internal sealed class EngineRun(string engine, string program, int keys, EngineResults results, CancellationToken cancellation)
{
    private const int WarmUpTurns = 4;
    private static readonly string[] ReadSteps = ["get", "range", "long-range"], WriteSteps = ["put-64", "read-back", "update", "ycsb-b"];

    /// <summary>Duration of a measurement.</summary>
    public required double Seconds { get; init; }

    /// <summary>Duration of the warm-up of reads, and of that of writes.</summary>
    public required double WarmUpSeconds { get; init; }

    public Task RunInKeyOrderAsync() => WithWorkerAsync(engine == Faster ? MeasureLimitAsync : MeasureAllAsync);

    public Task RunInRandomOrderAsync() => engine == Faster ? Task.CompletedTask : WithWorkerAsync(async worker =>
    {
        await RecordAsync(worker, 0, EngineRow.RandomLoad);
        await worker.AskAsync(EngineRow.FirstScan.Step);
        await WarmUpAsync(worker, ReadSteps);
        await RecordAsync(worker, Seconds, EngineRow.RandomRange, EngineRow.RandomScan);
    });

    /// <summary>Runs the steps of a round that write, and records nothing.</summary>
    public async Task WriteAsync(EngineWorker worker)
    {
        await worker.AskAsync(EngineRow.Load.Step);
        await WarmUpAsync(worker, WriteSteps);
        foreach (var row in EngineRow.Writes.Concat(EngineRow.Ycsb))
            await worker.AskAsync(row.Step, Seconds);
    }

    private async Task MeasureAllAsync(EngineWorker worker)
    {
        await RecordAsync(worker, 0, EngineRow.Start, EngineRow.EmptyMemory, EngineRow.Load, EngineRow.FirstScan);
        await WarmUpAsync(worker, ReadSteps);
        await RecordAsync(worker, Seconds, EngineRow.Get, EngineRow.Range, EngineRow.Scan);
        await WarmUpAsync(worker, WriteSteps);
        await RecordAsync(worker, Seconds, [.. EngineRow.Writes, .. EngineRow.Ycsb, EngineRow.Memory]);
        await worker.RestartAsync();
        await RecordAsync(worker, Seconds, EngineRow.Restart, EngineRow.ColdGet, EngineRow.ColdRange);
    }

    private async Task MeasureLimitAsync(EngineWorker worker)
    {
        await worker.AskAsync(EngineRow.Load.Step);
        await WarmUpAsync(worker, [EngineRow.Get.Step, EngineRow.YcsbC.Step]);
        await RecordAsync(worker, Seconds, EngineRow.Get, EngineRow.YcsbC);
    }

    private async Task WithWorkerAsync(Func<EngineWorker, Task> measure)
    {
        using var worker = new EngineWorker(engine, program, keys, EngineWorker.UsualValueBytes, 0, cancellation);
        await worker.StartAsync();
        await measure(worker);
    }

    /// <summary>Runs the steps in turns, because .NET optimizes a method in stages and needs further calls for each.</summary>
    private async Task WarmUpAsync(EngineWorker worker, string[] steps)
    {
        for (var i = 0; i < WarmUpTurns * steps.Length; i++)
            await worker.AskAsync(steps[i % steps.Length], WarmUpSeconds / WarmUpTurns / steps.Length);
    }

    private async Task RecordAsync(EngineWorker worker, double seconds, params EngineRow[] rows)
    {
        foreach (var row in rows)
            results.Add(keys, row, engine, await worker.AskAsync(row.Step, seconds));
    }
}
