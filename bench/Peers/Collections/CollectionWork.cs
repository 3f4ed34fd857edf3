namespace RaftKv.Bench.Peers.Collections;

/// <summary>A load on collections: one cell of the table.</summary>
/// <param name="Command">The measured command. BLPOP stands for the hand-over from LPUSH to a waiting client.</param>
/// <param name="Clients">Number of connections.</param>
/// <param name="Pipeline">Number of requests that a client sends at once.</param>
internal sealed record CollectionWork(string Command, int Clients, int Pipeline = 1)
{
    /// <summary>The hand-over, which is measured in milliseconds. All other loads are measured in requests per second.</summary>
    public static CollectionWork HandOver { get; } = new("BLPOP", 1);

    /// <summary>All loads, row by row.</summary>
    public static IReadOnlyList<CollectionWork> All { get; } =
    [
        .. "HSET HGET LPUSH LPOP SADD ZADD ZRANGE XADD XADD-MAXLEN".Split(' ').SelectMany(command => new CollectionWork[]
        {
            new(command, 1), new(command, 64), new(command, 256), new(command, 64, 16),
        }),
        HandOver,
    ];

    /// <summary>Title of the column.</summary>
    public string Shape => Clients == 1 ? "1 client" : Pipeline == 1 ? $"{Clients} clients" : $"{Clients} clients, pipeline of {Pipeline}";
}
