using System.Diagnostics;
using System.Globalization;
using RaftKv.Bench.Load;

namespace RaftKv.Bench.Peers.Collections;

/// <summary>
/// Runs loads on the collections of one server that started empty. Names have 16 bytes and values 32.
/// Every write changes its collection, because Redis neither syncs nor replicates a write without effect.
/// </summary>
/// <param name="elements">Number of elements of a hash or a sorted set. Each of these types has 100,000 elements in all.</param>
internal sealed class CollectionLoad(int elements)
{
    /// <summary>Number of members that ZRANGE reads.</summary>
    public const int RangeLength = 10;

    /// <summary>Number of elements in all hashes, and in all sorted sets.</summary>
    public const int AllElements = 100_000;

    private const int ElementsInCommand = 100;
    private const int CommandsInBatch = 100;

    /// <summary>Time in which a BLPOP begins to wait.</summary>
    private static readonly TimeSpan PauseBeforePush = TimeSpan.FromMilliseconds(5);
    private readonly int _collections = AllElements / elements;
    private readonly HashSet<string> _filled = [];
    private int _seed;
    private long _listLength = 50_000;

    /// <summary>Writes the elements that a command needs, and runs it in a closed loop. Returns the latencies of its requests.</summary>
    /// <exception cref="InvalidDataException">A reply was an error, a nil or an empty array.</exception>
    public async Task<LatencyHistogram> RunAsync(string command, LoadOptions load, CancellationToken cancellation)
    {
        using var connection = await RespConnection.OpenAsync(load, cancellation);
        switch (command)
        {
            case "BLPOP":
                return await HandOverAsync(connection, load, cancellation);
            case "LPOP":
                return await PopAsync(connection, load, cancellation);
            case "HSET" or "HGET":
                await FillAsync(connection, "HSET", "hash", element => [Name(element), Value(element)], cancellation);
                break;
            case "ZADD" or "ZRANGE":
                var scores = new Random(0);
                await FillAsync(connection, "ZADD", "zset", element => [Number(Score(scores)), Name(element)], cancellation);
                break;
        }

        return await LoopAsync(command, load, cancellation);
    }

    /// <summary>Measures from sending LPUSH until the waiting client has the element and its removal is replicated.</summary>
    private static async Task<LatencyHistogram> HandOverAsync(RespConnection pusher, LoadOptions load, CancellationToken cancellation)
    {
        using var waiter = await RespConnection.OpenAsync(load, cancellation);
        var latencies = new LatencyHistogram();
        var key = $"queue:{Stopwatch.GetTimestamp()}";
        for (var clock = Stopwatch.StartNew(); clock.Elapsed < load.WarmUp + load.Duration;)
        {
            waiter.Add("BLPOP", key, "10");
            // WAIT covers the log up to the end of the client's previous command, and a BLPOP that blocks ends before its pop.
            if (load.WaitReplicas > 0)
                waiter.Add("PING");
            waiter.AddWait();
            var arrival = ArriveAsync();
            await Task.Delay(PauseBeforePush, cancellation);
            pusher.Add("LPUSH", key, Value(0));
            pusher.AddWait();
            var began = Stopwatch.GetTimestamp();
            await pusher.ExchangeAsync(cancellation);
            var latency = Stopwatch.GetElapsedTime(began, await arrival);
            if (clock.Elapsed >= load.WarmUp)
                latencies.Record((long)latency.TotalNanoseconds);
        }

        return latencies;

        async Task<long> ArriveAsync()
        {
            await waiter.ExchangeAsync(cancellation);
            return Stopwatch.GetTimestamp();
        }
    }

    private static async Task<long> ListLengthAsync(RespConnection connection, CancellationToken cancellation)
    {
        connection.Add("LLEN", "list");
        await connection.ExchangeAsync(cancellation);
        return connection.LastInteger;
    }

    internal static string Name(long number) => string.Create(CultureInfo.InvariantCulture, $"n{number:D15}");

    internal static string Value(long number) => string.Create(CultureInfo.InvariantCulture, $"value:{number:D26}");

    private static string Number(int number) => number.ToString(CultureInfo.InvariantCulture);

    private static int Score(Random random) => random.Next(1_000_000_000);

    /// <summary>Runs LPOP. If the list runs empty, discards the measurement and repeats it with a longer list.</summary>
    private async Task<LatencyHistogram> PopAsync(RespConnection connection, LoadOptions load, CancellationToken cancellation)
    {
        string[] push = ["LPUSH", "list", .. Enumerable.Range(0, ElementsInCommand).Select(element => Value(element))];
        for (; ; _listLength *= 4)
        {
            for (var length = await ListLengthAsync(connection, cancellation); length < _listLength; length += CommandsInBatch * ElementsInCommand)
            {
                for (var i = 0; i < CommandsInBatch; i++)
                    connection.Add(push);
                connection.AddWait();
                await connection.ExchangeAsync(cancellation);
            }

            try
            {
                return await LoopAsync("LPOP", load, cancellation);
            }
            catch (InvalidDataException)
            {
                if (await ListLengthAsync(connection, cancellation) > 0)
                    throw;
            }
        }
    }

    private async Task FillAsync(RespConnection connection, string command, string type, Func<int, string[]> wordsOf, CancellationToken cancellation)
    {
        if (_filled.Contains(type))
            return;
        var commands = Enumerable.Range(0, _collections).SelectMany(collection => Enumerable.Range(0, elements).Chunk(ElementsInCommand)
            .Select(string[] (chunk) => [command, $"{type}:{collection}", .. chunk.SelectMany(wordsOf)]));
        foreach (var batch in commands.Chunk(CommandsInBatch))
        {
            foreach (var words in batch)
                connection.Add(words);
            connection.AddWait();
            await connection.ExchangeAsync(cancellation);
        }

        _filled.Add(type);
    }

    private async Task<LatencyHistogram> LoopAsync(string command, LoadOptions load, CancellationToken cancellation)
    {
        List<(RespConnection Connection, Random Random)> clients = [];
        try
        {
            while (clients.Count < load.Clients)
                clients.Add((await RespConnection.OpenAsync(load, cancellation), new Random(++_seed)));
            return await CallLoop.RunAsync(load, CallAsync, cancellation);
        }
        finally
        {
            clients.ForEach(client => client.Connection.Dispose());
        }

        ValueTask CallAsync(int client)
        {
            var (connection, random) = clients[client];
            for (var i = 0; i < load.Pipeline; i++)
                AddRequest(connection, command, random);
            if (command is not ("HGET" or "ZRANGE"))
                connection.AddWait();
            return connection.ExchangeAsync(cancellation);
        }
    }

    private void AddRequest(RespConnection connection, string command, Random random)
    {
        switch (command)
        {
            case "HSET":
                connection.Add(command, $"hash:{random.Next(_collections)}", Name(random.Next(elements)), Value(random.Next()));
                break;
            case "HGET":
                connection.Add(command, $"hash:{random.Next(_collections)}", Name(random.Next(elements)));
                break;
            case "LPUSH":
                connection.Add(command, "list", Value(random.Next()));
                break;
            case "LPOP":
                connection.Add(command, "list");
                break;
            case "SADD":
                connection.Add(command, "set", Name(random.NextInt64(1_000_000_000_000_000)));
                break;
            case "ZADD":
                connection.Add(command, $"zset:{random.Next(_collections)}", Number(Score(random)), Name(random.Next(elements)));
                break;
            case "ZRANGE":
                var rank = random.Next(elements - RangeLength + 1);
                connection.Add(command, $"zset:{random.Next(_collections)}", Number(rank), Number(rank + RangeLength - 1));
                break;
            case "XADD":
                connection.Add(command, "stream", "*", "field", Value(random.Next()));
                break;
            case "XADD-MAXLEN":
                connection.Add("XADD", "capped", "MAXLEN", "~", "10000", "*", "field", Value(random.Next()));
                break;
            default:
                throw new ArgumentOutOfRangeException(nameof(command), command, "There is no load for this command.");
        }
    }
}
