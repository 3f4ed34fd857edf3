namespace RaftKv.Bench.Engines.Worker;

/// <summary>Runs the workloads on an engine, and checks each answer.</summary>
internal sealed class Workloads(IEngine engine, int keys)
{
    private const int BatchKeys = 1000, LongestYcsbScan = 100;

    private readonly KeyChooser _ids = new(keys);

    /// <summary>Returns calls a second, or keys a second for a load or a whole scan. Those two always run to their end.</summary>
    public double Measure(string workload, TimeSpan duration) => workload switch
    {
        "load" => Load(Enumerable.Range(0, keys)),
        "load-random" => Load([.. Enumerable.Range(0, keys).Shuffle()]),
        "get" => Repeat(duration, () => GetAsync(_ids.Uniform())),
        "range" => Repeat(duration, () => ScanAsync(_ids.Uniform(), 50)),
        "long-range" => Repeat(duration, () => ScanAsync(_ids.Uniform(), 5000)),
        "scan" => keys * Repeat(duration, () => ScanAsync(0, keys)),
        "put" => Repeat(duration, () => PutAsync(_ids.Uniform())),
        "put-64" => Repeat(duration, () => PutAsync(_ids.Uniform()), callers: 64),
        "update" => Repeat(duration, () => UpdateAsync(_ids.Uniform())),
        "read-back" => Repeat(duration, () => ReadBackAsync(_ids.Uniform())),
        "delete" => Repeat(TimeSpan.Zero, DeleteFourFifthsAsync),
        "ycsb-a" => Repeat(duration, () => IsAmong(50) ? GetAsync(_ids.Popular()) : PutAsync(_ids.Popular())),
        "ycsb-b" => Repeat(duration, () => IsAmong(95) ? GetAsync(_ids.Popular()) : PutAsync(_ids.Popular())),
        "ycsb-c" => Repeat(duration, () => GetAsync(_ids.Popular())),
        "ycsb-d" => Repeat(duration, () => IsAmong(95) ? GetAsync(_ids.Recent()) : PutAsync(_ids.New())),
        "ycsb-e" => Repeat(duration, () => IsAmong(95) ? ScanAsync(_ids.Popular(), 1 + Random.Shared.Next(LongestYcsbScan)) : PutAsync(_ids.New())),
        "ycsb-f" => Repeat(duration, () => IsAmong(50) ? GetAsync(_ids.Popular()) : UpdateAsync(_ids.Popular())),
        _ => throw new ArgumentException($"there is no workload {workload}", nameof(workload)),
    };

    private static bool IsAmong(int percent) => Random.Shared.Next(100) < percent;

    private double Load(IEnumerable<int> numbers) =>
        keys * Repeat(TimeSpan.Zero, () => new(engine.LoadAllAsync(numbers.Select(number => number * Records.Gap).Chunk(BatchKeys))));

    private double Repeat(TimeSpan duration, Func<ValueTask> call, int callers = 1) => CallRate.Measure(duration, call, callers, engine.IsBlocking);

    private async ValueTask GetAsync(long id) => Records.Check(id, (await engine.GetAsync(Records.Key(id))).Span);

    private ValueTask PutAsync(long id) => engine.PutAsync(Records.Key(id), Records.Value(id));

    private ValueTask UpdateAsync(long id) => engine.UpdateAsync(Records.Key(id));

    private async ValueTask ScanAsync(long first, int count)
    {
        var check = new ScanCheck(first, (int)Math.Min(count, keys - (first / Records.Gap)));
        await engine.ScanAsync(Records.Key(first), check);
        if (check.Missing != 0)
            throw new InvalidDataException($"a scan from key {first} lacks {check.Missing} keys");
    }

    private async ValueTask DeleteFourFifthsAsync()
    {
        foreach (var batch in Enumerable.Range(0, keys).Where(number => number % 5 != 0).Select(number => number * Records.Gap).Chunk(BatchKeys))
            await engine.DeleteAsync(batch);
        await GetAsync(0);
        if (!(await engine.GetAsync(Records.Key(Records.Gap))).IsEmpty)
            throw new InvalidDataException("a deleted key has a value");
    }

    private async ValueTask ReadBackAsync(long id)
    {
        var (key, value) = (Records.Key(id), Records.Value(id));
        await engine.PutAsync(key, value);
        await engine.UpdateAsync(key);
        if (!(await engine.GetAsync(key)).Span.SequenceEqual(Records.Changed(value)))
            throw new InvalidDataException($"a write of key {id} is lost");
    }
}
