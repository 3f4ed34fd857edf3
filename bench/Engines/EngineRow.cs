namespace RaftKv.Bench.Engines;

/// <summary>A row of the comparison.</summary>
/// <param name="Step">The worker's step that measures the row.</param>
/// <param name="Title">Name in tables, JSON and the chart.</param>
internal sealed record EngineRow(string Step, string Title)
{
    public static readonly EngineRow
        Get = new("get", "get"),
        ColdGet = new("get", "get, cold"),
        Range = new("range", "range of 50 keys"),
        ColdRange = new("range", "range of 50 keys, cold"),
        RandomRange = new("range", "range of 50 keys, random load"),
        Scan = new("scan", "whole scan"),
        FirstScan = new("scan", "whole scan, first pass"),
        RandomScan = new("scan", "whole scan, random load"),
        Load = new("load", "load in key order"),
        RandomLoad = new("load-random", "load in random order"),
        YcsbC = new("ycsb-c", "YCSB C: reads only"),
        Start = new("start", "first write, empty"),
        Restart = new("start", "first write, with data"),
        EmptyMemory = new("memory", "resident memory, empty"),
        Memory = new("memory", "resident memory");

    public static readonly EngineRow[] Writes =
    [
        new("put", "put, 1 caller"), new("update", "transaction, 1 caller"), new("put-64", "put, 64 callers"),
    ];

    public static readonly EngineRow[] Ycsb =
    [
        new("ycsb-a", "YCSB A: 50 % updates"), new("ycsb-b", "YCSB B: 5 % updates"), YcsbC, new("ycsb-d", "YCSB D: latest keys"),
        new("ycsb-e", "YCSB E: short ranges"), new("ycsb-f", "YCSB F: read, modify, write"),
    ];

    /// <summary>The rows of the rounds, in the order of the tables.</summary>
    public static readonly EngineRow[] All =
    [
        Get, ColdGet, Range, ColdRange, RandomRange, Scan, FirstScan, RandomScan, Load, RandomLoad, .. Writes, .. Ycsb,
        Start, Restart, EmptyMemory, Memory,
    ];

    /// <summary>True if a lower figure is better.</summary>
    public bool IsCost => Step is "start" or "memory";

    /// <summary>Heading that says what the row's ratio means.</summary>
    public string Section => IsCost ? "cost, in times RocksDB's" : "rate, against the better peer";

    /// <summary>True if RaftKv is at least as good as its peer with this ratio.</summary>
    public bool IsAhead(double ratio) => IsCost ? ratio <= 1 : ratio >= 1;
}
