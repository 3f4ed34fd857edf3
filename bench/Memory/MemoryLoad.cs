using System.Globalization;
using System.Net;
using RaftKv.Bench.Load;
using RaftKv.Bench.Peers.Collections;
using RaftKv.Bench.Processes;

namespace RaftKv.Bench.Memory;

/// <summary>Keeps 25 MB in 100,000 keys. Half of its writes replace the value of a random key, and half increment one counter.</summary>
internal sealed class MemoryLoad
{
    private const int Keys = 100_000, ValueBytes = 240, Clients = 8, Pipeline = 128;
    private const string Counter = "counter";

    /// <summary>How often each key was written. A key belongs to one client.</summary>
    private readonly int[] _versions = new int[Keys];
    private long _increments;

    /// <summary>Creates the keys, and sends further writes, rounded up to whole pipelines.</summary>
    public Task WriteAsync(RaftKvServer node, long writes, CancellationToken cancellation) => Task.WhenAll(Enumerable.Range(0, Clients)
        .Select(async client =>
        {
            using var connection = await ConnectAsync(node, cancellation);
            for (var key = client; key < Keys; key += Clients)
            {
                AddSet(connection, key);
                if (key / Clients % Pipeline == 0)
                    await connection.ExchangeAsync(cancellation);
            }

            await connection.ExchangeAsync(cancellation);
            var random = new Random(client);
            for (var sent = 0L; sent < writes; sent += Clients * Pipeline)
            {
                for (var i = 0; i < Pipeline / 2; i++)
                {
                    AddSet(connection, (random.Next(Keys / Clients) * Clients) + client);
                    connection.Add("INCR", Counter);
                }

                await connection.ExchangeAsync(cancellation);
                Interlocked.Add(ref _increments, Pipeline / 2);
            }
        }));

    /// <summary>Reads every key and the counter.</summary>
    /// <exception cref="InvalidDataException">A key does not have the value that was written last.</exception>
    public Task CheckAsync(RaftKvServer node, CancellationToken cancellation) => Task.WhenAll(Enumerable.Range(0, Clients).Select(async client =>
    {
        using var connection = await ConnectAsync(node, cancellation);
        await ExpectAsync(connection, Counter, _increments.ToString(CultureInfo.InvariantCulture), cancellation);
        for (var key = client; key < Keys; key += Clients)
            await ExpectAsync(connection, NameOf(key), ValueOf(key), cancellation);
    }));

    private static async Task ExpectAsync(RespConnection connection, string key, string value, CancellationToken cancellation)
    {
        connection.Add("GET", key);
        if (await connection.ExchangeForTextAsync(cancellation) != value)
            throw new InvalidDataException($"{key} does not have the value that was written last");
    }

    private static Task<RespConnection> ConnectAsync(RaftKvServer node, CancellationToken cancellation) =>
        RespConnection.OpenAsync(new LoadOptions { EndPoints = [new DnsEndPoint("127.0.0.1", node.RespPort)] }, cancellation);

    private static string NameOf(int key) => string.Create(CultureInfo.InvariantCulture, $"key:{key:D6}");

    private string ValueOf(int key) => string.Create(CultureInfo.InvariantCulture, $"{key}:{_versions[key]}").PadRight(ValueBytes, 'x');

    private void AddSet(RespConnection connection, int key)
    {
        _versions[key]++;
        connection.Add("SET", NameOf(key), ValueOf(key));
    }
}
