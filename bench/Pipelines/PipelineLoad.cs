using System.Diagnostics;
using RaftKv.Bench.Load;
using RaftKv.Bench.Peers.Collections;
using StackExchange.Redis;

namespace RaftKv.Bench.Pipelines;

/// <summary>A load on one connection.</summary>
/// <param name="Name">Name in the table.</param>
/// <param name="MeasureAsync">Runs for about the given time, and returns commands per second. A transaction counts as one command.</param>
internal sealed record PipelineLoad(string Name, Func<LoadOptions, TimeSpan, CancellationToken, Task<double>> MeasureAsync)
{
    private const int Keys = 1000, Callers = 64;

    private static readonly string Value = new('v', 64);
    private static readonly string[] Written = [.. Enumerable.Range(0, Keys).Select(i => $"written:{i}")];
    private static readonly string[] Others = [.. Enumerable.Range(0, Keys).Select(i => $"other:{i}")];

    /// <summary>Writes all keys that the other loads read.</summary>
    public static PipelineLoad Fill { get; } = Of("fill", 2 * Keys, [.. Written.Concat(Others).Select(Set)]);

    public static PipelineLoad Sorted { get; } = Of("all SET, then all GET", 2 * Keys, [.. Written.Select(Set), .. Others.Select(Get)]);

    public static PipelineLoad Multiplexed { get; } = new($"{Callers} callers, half reads", MeasureCallersAsync);

    public static IReadOnlyList<PipelineLoad> All { get; } =
    [
        Sorted,
        Of("SET a, GET b", 2 * Keys, [.. Written.SelectMany((key, i) => new[] { Set(key), Get(Others[i]) })]),
        Of("SET a, GET a", 2 * Keys, [.. Written.SelectMany(key => new[] { Set(key), Get(key) })]),
        Of("MULTI, SET, EXEC", Keys, [.. Written.SelectMany(key => new[] { ["MULTI"], Set(key), ["EXEC"] })]),
        Multiplexed,
    ];

    private static string[] Set(string key) => ["SET", key, Value];

    private static string[] Get(string key) => ["GET", key];

    private static PipelineLoad Of(string name, int count, string[][] commands) => new(name, async (server, duration, cancellation) =>
    {
        using var connection = await RespConnection.OpenAsync(server, cancellation);
        var watch = Stopwatch.StartNew();
        var done = 0L;
        do
        {
            foreach (var command in commands)
                connection.Add(command);
            await connection.ExchangeAsync(cancellation);
            done += count;
        }
        while (watch.Elapsed < duration);
        return done / watch.Elapsed.TotalSeconds;
    });

    private static async Task<double> MeasureCallersAsync(LoadOptions server, TimeSpan duration, CancellationToken cancellation)
    {
        await using var multiplexer = await ConnectionMultiplexer.ConnectAsync(
            new ConfigurationOptions { EndPoints = { server.EndPoints[0] }, User = server.Tenant, Password = server.Token });
        var database = multiplexer.GetDatabase();
        var watch = Stopwatch.StartNew();
        var counts = await Task.WhenAll(Enumerable.Range(0, Callers).Select(async caller =>
        {
            var random = new Random(caller);
            var done = 0L;
            for (; watch.Elapsed < duration && !cancellation.IsCancellationRequested; done++)
            {
                var key = Written[random.Next(Keys)];
                if (random.Next(2) == 0)
                    await database.StringSetAsync(key, Value);
                else if (await database.StringGetAsync(key) != Value)
                    throw new InvalidDataException($"{key} has a wrong value");
            }

            return done;
        }));
        return counts.Sum() / watch.Elapsed.TotalSeconds;
    }
}
