using System.CommandLine;
using System.Net;
using RaftKv.Bench.Load;
using RaftKv.Bench.Peers;
using RaftKv.Bench.Peers.Embedded;

namespace RaftKv.Bench.Queues;

/// <summary>Command <c>queue</c>: compares the work queue of three embedded nodes with a list in one Redis.</summary>
public static class QueueCommand
{
    private const int MaxWorkers = 1000;

    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var rounds = new Option<int>("--rounds") { Description = "how often each is given each load", DefaultValueFactory = _ => 5 };
        var seconds = new Option<double>("--seconds")
        {
            Description = "how long the producers run; twice as long for the hand-over",
            DefaultValueFactory = _ => 1,
        };
        var workers = new Option<string>("--workers") { Description = "N,... workers, and as many producers", DefaultValueFactory = _ => "1,8,64" };
        var warmUp = new Option<double>("--warm-up") { Description = "seconds of load on RaftKv before the rounds", DefaultValueFactory = _ => 10 };
        var port = new Option<int?>("--port") { Description = "the first of four loopback ports [default: free ones]" };
        var json = new Option<bool>("--json") { Description = "print a line of JSON for each figure" };
        var command = new Command("queue", "measure the work queue beside a list in Redis, in turns") { rounds, seconds, workers, warmUp, port,
            json };
        command.SetAction(async (parsed, cancellation) =>
        {
            int[] counts = [.. parsed.GetValue(workers)!.Split(',').Select(text => int.TryParse(text, out var count) ? count : 0).Distinct()];
            if (counts.Any(count => count is < 1 or > MaxWorkers))
                return Fail($"--workers must be numbers from 1 to {MaxWorkers}");
            if (parsed.GetValue(rounds) < 1 || parsed.GetValue(seconds) <= 0 || parsed.GetValue(warmUp) <= 0)
                return Fail("--rounds, --seconds and --warm-up must be above 0");
            if (parsed.GetValue(port) is < 1 or > IPEndPoint.MaxPort - 3)
                return Fail($"--port must be from 1 to {IPEndPoint.MaxPort - 3}");

            int[]? ports = parsed.GetValue(port) is { } firstPort ? [.. Enumerable.Range(firstPort, 4)] : null;
            var directory = Directory.CreateTempSubdirectory("raftkv-queue-");
            try
            {
                using var redis = new RedisPeer("redis", 0) { Ports = ports?[..1] };
                await redis.StartAsync(directory.CreateSubdirectory(redis.Name).FullName, cancellation);
                var server = await redis.AtLeaderAsync(new LoadOptions { EndPoints = [] }, cancellation);
                await using var nodes = new RaftKvNodes { Ports = ports?[1..] };
                await nodes.StartAsync(directory.FullName);
                QueueSystem[] systems =
                [
                    new(EmbeddedPeer.RaftKv, TimeSpan.FromSeconds(parsed.GetValue(warmUp)),
                        (name, count) => EmbeddedQueue.OpenAsync(nodes, name, count)),
                    new(redis.Name, redis.WarmUp, (name, count) => RedisQueue.OpenAsync(server, name, count, cancellation)),
                ];
                var run = new QueueRun(systems, counts, parsed.GetValue(rounds), TimeSpan.FromSeconds(parsed.GetValue(seconds)));
                await PeersConsole.ShowAsync(run.Steps, run.RunAsync, cancellation);
                var report = new QueueReport(run.Results, EmbeddedPeer.RaftKv, redis.Name);
                if (parsed.GetValue(json))
                    report.WriteJson(Console.Out);
                else
                    report.WriteTable(PeersConsole.For(Console.Out, Console.IsOutputRedirected));
                return 0;
            }
            catch (Exception e) when (e is NotInstalledException or InvalidOperationException)
            {
                return Fail(e.Message);
            }
            finally
            {
                directory.Delete(recursive: true);
            }
        });
        return command;
    }

    private static int Fail(string reason)
    {
        Console.Error.WriteLine(reason);
        return 1;
    }
}
