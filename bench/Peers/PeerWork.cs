using RaftKv.Bench.Load;

namespace RaftKv.Bench.Peers;

/// <summary>A load for all peers: one column of the table.</summary>
/// <param name="Name">Name in JSON.</param>
/// <param name="Title">Title of the column.</param>
/// <param name="Load">The load. Each peer chooses the address.</param>
/// <param name="IsLatency">True to compare the median latency instead of requests per second.</param>
public sealed record PeerWork(string Name, string Title, LoadOptions Load, bool IsLatency = false)
{
    private static readonly LoadOptions Any = new() { EndPoints = [], Size = 256, Keys = 100_000 };

    /// <summary>All loads.</summary>
    public static IReadOnlyList<PeerWork> All { get; } =
    [
        new("set", "SET, 256 clients", Any with { Mix = Mix.Set, Clients = 256 }),
        new("set-64", "SET, 64 clients", Any with { Mix = Mix.Set, Clients = 64 }),
        new("set-pipelined", "SET, 64 clients, pipeline of 16", Any with { Mix = Mix.Set, Clients = 64, Pipeline = 16 }),
        new("set-alone", "SET, 1 client, p50", Any with { Mix = Mix.Set, Clients = 1 }, IsLatency: true),
        new("get", "GET, 256 clients", Any with { Mix = Mix.Get, Clients = 256 }),
    ];

    /// <summary>Returns the compared figure of a result: milliseconds or requests per second.</summary>
    public double FigureOf(LoadResult result) => IsLatency ? result.P50 : result.OperationsPerSecond;
}
