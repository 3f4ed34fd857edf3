using static RaftKv.Bench.Engines.EngineResults;
using Figures = (string Row, double Figure)[];

namespace RaftKv.Bench.Engines;

/// <summary>Measures how memory, disk and the reads of a start follow the data. Each measurement runs once, in a store of its own.</summary>
/// <remarks>Work whose figure depends on its speed takes turns. A store that only waits does so beside the work of the next ones.</remarks>
/// <param name="keys">Number of keys. The small store has a tenth of them.</param>
/// <param name="createRound">Returns a round for an engine, its program and a number of keys.</param>
/// <param name="cancellation">Cancels the run.</param>
internal sealed class FootprintRun(int keys, Func<string, string, int, EngineRun> createRound, CancellationToken cancellation) : IDisposable
{
    private const int LongValueBytes = 1024, ShortValueBytes = 16, BudgetMebibytes = 256;
    private static readonly TimeSpan SampleInterval = TimeSpan.FromMilliseconds(100);

    private readonly SemaphoreSlim _turn = new(1);

    public async Task RunAsync(List<(string Name, string Program)> engines, EngineResults results)
    {
        var runs = await Task.WhenAll(
        [
            .. Start([Ours, Previous, Rocks], MeasureRestAsync, MeasureDeletionAsync, MeasureOverwritesAsync),
            .. Start([Ours, Previous], MeasureBudgetAsync),
            .. Start([Ours, Previous, Rocks], MeasureStartAsync),
        ]);
        foreach (var (engine, figures) in runs)
        {
            foreach (var (row, figure) in figures)
                results.AddFootprint(row, engine, figure);
        }

        IEnumerable<Task<(string, Figures)>> Start(string[] names, params Func<string, string, Task<Figures>>[] measurements) =>
            measurements.SelectMany(measure => engines.Where(engine => names.Contains(engine.Name))
                .Select(async engine => (engine.Name, await measure(engine.Name, engine.Program))));
    }

    public void Dispose() => _turn.Dispose();

    private async Task<Figures> MeasureRestAsync(string engine, string program)
    {
        var few = keys / 10;
        using var worker = new EngineWorker(engine, program, few, EngineWorker.UsualValueBytes, 0, cancellation);
        await StartInTurnAsync(worker, () => createRound(engine, program, few).WriteAsync(worker));
        await Task.Delay(TimeSpan.FromMinutes(1), cancellation);
        return
        [
            ($"disk of {EnginesReport.SizeText(few)} a minute after all writes, in MiB", await worker.MeasureDiskAsync()),
            ("resident memory at that time, in MiB", await worker.AskAsync(EngineRow.Memory.Step)),
        ];
    }

    private async Task<Figures> MeasureDeletionAsync(string engine, string program)
    {
        using var worker = new EngineWorker(engine, program, keys, EngineWorker.UsualValueBytes, 0, cancellation);
        double memory = 0, disk = 0;
        await StartInTurnAsync(worker, async () =>
        {
            await worker.AskAsync(EngineRow.Load.Step);
            (memory, disk) = (await worker.AskAsync(EngineRow.Memory.Step), await worker.MeasureDiskAsync());
            await worker.AskAsync("delete");
        });
        await Task.Delay(TimeSpan.FromSeconds(30), cancellation);
        return
        [
            ($"resident memory after a load of {EnginesReport.SizeText(keys)}, in MiB", memory),
            ("share of that memory 30 s after four fifths were deleted", await worker.AskAsync(EngineRow.Memory.Step) / memory),
            ("disk after that load, in MiB", disk),
            ("share of that disk 30 s after four fifths were deleted", await worker.MeasureDiskAsync() / disk),
        ];
    }

    private async Task<Figures> MeasureOverwritesAsync(string engine, string program)
    {
        using var worker = new EngineWorker(engine, program, keys, EngineWorker.UsualValueBytes, 0, cancellation);
        var highest = 0.0;
        await StartInTurnAsync(worker, async () =>
        {
            await worker.AskAsync(EngineRow.Load.Step);
            for (var pass = 0; pass < 2; pass++)
            {
                var writing = worker.AskAsync(EngineRow.RandomLoad.Step);
                do
                {
                    await Task.WhenAny(writing, Task.Delay(SampleInterval, cancellation));
                    highest = Math.Max(highest, await worker.MeasureDiskAsync());
                }
                while (!writing.IsCompleted);
                await writing;
            }
        });
        return [("highest disk while all keys are overwritten twice, in times the data", highest / worker.DataMebibytes)];
    }

    private async Task<Figures> MeasureStartAsync(string engine, string program)
    {
        using var worker = new EngineWorker(engine, program, keys, LongValueBytes, 0, cancellation);
        await StartInTurnAsync(worker, () => worker.AskAsync(EngineRow.Load.Step));
        await worker.RestartAsync();
        return [("bytes that a start reads with values of 1 KiB, in times the data", await worker.AskAsync("start-reads") / worker.DataMebibytes)];
    }

    private async Task<Figures> MeasureBudgetAsync(string engine, string program)
    {
        using var worker = new EngineWorker(engine, program, keys, ShortValueBytes, BudgetMebibytes << 20, cancellation);
        await StartInTurnAsync(worker, static () => Task.CompletedTask);
        return [($"ascending keys that a budget of {BudgetMebibytes} MiB accepts", await worker.AskAsync("fill"))];
    }

    private async Task StartInTurnAsync(EngineWorker worker, Func<Task> work)
    {
        await _turn.WaitAsync(cancellation);
        try
        {
            await worker.StartAsync();
            await work();
        }
        finally
        {
            _turn.Release();
        }
    }
}
