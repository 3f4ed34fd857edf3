using RaftKv.Bench.Load;
using RaftKv.Bench.Peers.Collections;

namespace RaftKv.Bench.Queues;

/// <summary>A list in Redis as a reliable queue: a message stays in a list of its worker until it is completed.</summary>
internal sealed class RedisQueue(string name, int workers) : IMeasuredQueue
{
    private readonly string[] _workerLists = [.. Enumerable.Range(0, workers).Select(worker => $"{name}:{worker}")];

    // Those of the producers, then those of the workers.
    private readonly List<RespConnection> _connections = [];

    /// <summary>Opens a connection for each producer and each worker.</summary>
    public static async Task<IMeasuredQueue> OpenAsync(LoadOptions server, string name, int workers, CancellationToken cancellation)
    {
        var queue = new RedisQueue(name, workers);
        try
        {
            while (queue._connections.Count < 2 * workers)
                queue._connections.Add(await RespConnection.OpenAsync(server, cancellation));
            // A rewrite of the log would slow Redis down, and RaftKv too if it lasted into the next measurement.
            queue._connections[0].Add("CONFIG", "SET", "auto-aof-rewrite-percentage", "0");
            await queue._connections[0].ExchangeAsync(cancellation);
            return queue;
        }
        catch
        {
            queue.Dispose();
            throw;
        }
    }

    /// <inheritdoc/>
    public ValueTask EnqueueAsync(int producer, string message, CancellationToken cancellation)
    {
        _connections[producer].Add("LPUSH", name, message);
        return _connections[producer].ExchangeAsync(cancellation);
    }

    /// <inheritdoc/>
    public Task ProcessAsync(Action<string> handler, CancellationToken stop) =>
        Task.WhenAll(_workerLists.Select((list, worker) => WorkAsync(_connections[workers + worker], list, handler, stop)));

    /// <inheritdoc/>
    public async Task<bool> IsEmptyAsync(CancellationToken cancellation)
    {
        _connections[0].Add(["EXISTS", name, .. _workerLists]);
        await _connections[0].ExchangeAsync(cancellation);
        return _connections[0].LastInteger == 0;
    }

    /// <inheritdoc/>
    public void Dispose() => _connections.ForEach(connection => connection.Dispose());

    private async Task WorkAsync(RespConnection connection, string list, Action<string> handler, CancellationToken stop)
    {
        try
        {
            while (true)
            {
                connection.Add("BLMOVE", name, list, "RIGHT", "LEFT", "0");
                var message = await connection.ExchangeForTextAsync(stop);
                handler(message);
                // It is sent with the next BLMOVE, so both share a round trip and a sync.
                connection.Add("LREM", list, "1", message);
            }
        }
        catch (OperationCanceledException) when (stop.IsCancellationRequested)
        {
            // The measurement has ended.
        }
    }
}
