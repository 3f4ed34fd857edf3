using BenchmarkDotNet.Attributes;

namespace RaftKv.Bench.Micro;

/// <summary>The work of one replica for a command of each type: state machine and store, without log and network.</summary>
[MemoryDiagnoser]
public class ApplyBenchmarks : IDisposable
{
    private ApplyLoad? _load;

    /// <summary>The command. LPUSH and XADD trim their collection, and ZRANGE reads ten members.</summary>
    [Params("SET", "HSET", "HGET", "SREM+SADD", "ZADD", "ZRANGE", "LPUSH", "XADD")]
    public string Command { get; set; } = "";

    /// <summary>Fills a store with 100,000 keys or elements.</summary>
    [GlobalSetup]
    public void Setup() => _load = new ApplyLoad(Command, 100_000);

    /// <summary>Encodes and runs commands on random elements.</summary>
    [Benchmark(OperationsPerInvoke = ApplyLoad.Turn)]
    public void Apply() => _load!.RunTurn();

    /// <summary>Deletes the store.</summary>
    [GlobalCleanup]
    public void Dispose()
    {
        _load?.Dispose();
        _load = null;
        GC.SuppressFinalize(this);
    }
}
