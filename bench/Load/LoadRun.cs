using System.Diagnostics;

namespace RaftKv.Bench.Load;

/// <summary>Runs a load.</summary>
public static class LoadRun
{
    private static readonly TimeSpan DrainLimit = TimeSpan.FromSeconds(10);

    /// <summary>Connects all clients, writes the keys if the load reads any, and runs the load.</summary>
    /// <exception cref="System.Net.Sockets.SocketException">The connection failed.</exception>
    public static async Task<LoadResult> RunAsync(LoadOptions options, CancellationToken cancellation)
    {
        if (options.Mix != Mix.Set)
            await PreloadAsync(options, cancellation);
        return options.Rate > 0 ? await RunOpenAsync(options, cancellation) : await RunClosedAsync(options, cancellation);
    }

    /// <summary>Writes every key once.</summary>
    /// <exception cref="System.Net.Sockets.SocketException">The connection failed.</exception>
    /// <exception cref="InvalidOperationException">A write was refused.</exception>
    public static Task PreloadAsync(LoadOptions options, CancellationToken cancellation) =>
        PreloadAsync(options, [.. Enumerable.Range(0, options.Keys)], cancellation);

    /// <summary>Writes the keys with these numbers, in about this order.</summary>
    /// <exception cref="System.Net.Sockets.SocketException">The connection failed.</exception>
    /// <exception cref="InvalidOperationException">A write was refused.</exception>
    public static async Task PreloadAsync(LoadOptions options, IReadOnlyList<int> keys, CancellationToken cancellation)
    {
        var clients = Enumerable.Range(0, Math.Min(8, options.Clients)).Select(i => new LoadClient(options, i)).ToList();
        await Task.WhenAll(clients.Select(async client =>
        {
            await client.ConnectAsync(cancellation);
            await client.PreloadAsync(keys, clients.Count, cancellation);
            client.Dispose();
        }));
    }

    /// <summary>Connects all clients and runs a closed loop on existing keys.</summary>
    /// <exception cref="System.Net.Sockets.SocketException">The connection failed.</exception>
    public static async Task<LoadResult> RunClosedAsync(LoadOptions options, CancellationToken cancellation)
    {
        var clients = Enumerable.Range(0, options.Clients).Select(i => new LoadClient(options, i)).ToList();
        foreach (var client in clients)
            await client.ConnectAsync(cancellation);
        var from = Stopwatch.GetTimestamp() + Ticks(options.WarmUp);
        var until = from + Ticks(options.Duration);
        // A request without an answer must not block the end.
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        limit.CancelAfter(options.WarmUp + options.Duration + DrainLimit);
        await Task.WhenAll(clients.Select(client => Task.Run(() => client.RunAsync(from, until, limit.Token), CancellationToken.None)));

        var all = new LatencyHistogram();
        foreach (var client in clients)
        {
            all.Add(client.Latencies);
            client.Dispose();
        }

        return LoadResult.From(options, all, options.Duration.TotalSeconds, clients.Sum(client => client.Errors),
            clients.Select(client => client.FirstError).FirstOrDefault(error => error is not null));
    }

    private static async Task<LoadResult> RunOpenAsync(LoadOptions options, CancellationToken cancellation)
    {
        var clients = new List<OpenLoopClient>();
        for (var i = 0; i < options.Clients; i++)
            clients.Add(await OpenLoopClient.ConnectAsync(options, i, cancellation));
        var begin = Stopwatch.GetTimestamp();
        var from = begin + Ticks(options.WarmUp);
        var until = from + Ticks(options.Duration);
        var receiving = clients.Select(client => Task.Run(() => client.ReceiveAsync(from, until), CancellationToken.None)).ToList();

        var next = 0;
        long notMade = 0;
        var pacing = new Thread(() =>
        {
            var drainUntil = until + Ticks(DrainLimit);
            notMade = Pacer.Run(options.Rate, begin, until, drainUntil, due => clients[next++ % clients.Count].Due(due),
                () => clients.ForEach(client => client.Flush()));
            while (clients.Any(client => client.Unanswered > 0) && Stopwatch.GetTimestamp() < drainUntil && !cancellation.IsCancellationRequested)
            {
                clients.ForEach(client => client.Flush());
                Thread.Sleep(1);
            }
        })
        { Name = "pacer" };
        pacing.Start();
        pacing.Join();

        var unanswered = notMade + clients.Sum(client => client.Unanswered);
        var lost = clients.Select(client => client.FirstError).FirstOrDefault(error => error is not null);
        clients.ForEach(client => client.Dispose());
        await Task.WhenAll(receiving);
        // Error replies are known until the end; the reason for a lost connection only before the connections are closed here.
        lost ??= clients.Where(client => client.Errors > 0).Select(client => client.FirstError).FirstOrDefault();
        var all = new LatencyHistogram();
        clients.ForEach(client => all.Add(client.Latencies));
        var errors = clients.Sum(client => client.Errors) + unanswered;
        // Late answers count over the time until they arrived, not over the time in which they were due.
        var last = Math.Max(until, clients.Max(client => client.LastAnswer));
        return LoadResult.From(options, all, Stopwatch.GetElapsedTime(from, last).TotalSeconds, errors,
            errors == 0 ? null : lost ?? $"{unanswered} requests without an answer");
    }

    private static long Ticks(TimeSpan time) => (long)(time.TotalSeconds * Stopwatch.Frequency);
}
