using RaftKv.Bench.Peers.Collections;

namespace RaftKv.Bench.Neighbours;

/// <summary>Long commands that a noisy tenant repeats. They leave their sources as they are.</summary>
internal sealed record NoisyLoad(string Name, params string[] Commands)
{
    private const int MembersPerCommand = 2000;

    public static NoisyLoad Intersection { get; } = new("SINTERCARD", "SINTERCARD 2 set other");

    public static IReadOnlyList<NoisyLoad> All { get; } =
    [
        new("ZUNIONSTORE", "ZUNIONSTORE target 1 sorted"),
        new("ZINTERSTORE", "ZINTERSTORE target 2 sorted set"),
        new("ZRANGESTORE, ZREMRANGEBYSCORE", "ZRANGESTORE target sorted 0 -1", "ZREMRANGEBYSCORE target 0 49"),
        new("SUNIONSTORE, DEL", "SUNIONSTORE result set", "DEL result"),
        new("LINSERT", "LINSERT list BEFORE absent x"),
        new("ZUNION", "ZUNION 2 sorted other"),
        Intersection,
        new("MSET", "MSET " + string.Join(' ', Enumerable.Range(0, 100_000).Select(i => $"key:{i} v"))),
        new("SET of 16 MiB", "SET long " + new string('v', 16 << 20)),
        new("SETRANGE in 16 MiB", $"SETRANGE long {(16 << 20) - 1} v"),
    ];

    /// <summary>Writes a sorted set with a number of members, two sets with twice as many, and a list with four times as many.</summary>
    public static async Task FillAsync(RespConnection connection, int members, CancellationToken cancellation)
    {
        await AddAsync("ZADD", "sorted", 0, members);
        await AddAsync("SADD", "set", 0, 2 * members);
        await AddAsync("SADD", "other", members, 2 * members);
        await AddAsync("RPUSH", "list", 0, 4 * members);

        async Task AddAsync(string command, string key, int first, int count)
        {
            foreach (var part in Enumerable.Range(first, count).Chunk(MembersPerCommand))
            {
                connection.Add([command, key, .. part.SelectMany<int, string>(i => command == "ZADD" ? [$"{i % 100}", $"user:{i}"] : [$"user:{i}"])]);
                await connection.ExchangeAsync(cancellation);
            }
        }
    }
}
