using System.CommandLine;
using System.Diagnostics;
using System.Globalization;
using RaftKv.Bench.Processes;
using RaftKv.Hosting;

namespace RaftKv.Bench.Delay;

/// <summary>Command <c>busy-key</c>: measures how three embedded nodes share the updates of one key.</summary>
public static class BusyKeyCommand
{
    private const int Nodes = 3;

    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var roundTrip = new Option<int>("--round-trip") { Description = "milliseconds between two nodes and back", DefaultValueFactory = _ => 2 };
        var seconds = new Option<int>("--seconds") { Description = "duration of each row, and of the warm-up", DefaultValueFactory = _ => 10 };
        var command = new Command("busy-key", "measure how three instances share the updates of one key") { roundTrip, seconds };
        command.SetAction(async (parsed, cancellation) =>
        {
            if (parsed.GetValue(roundTrip) is < 0 or > Delays.Longest || parsed.GetValue(seconds) < 1)
            {
                await Console.Error.WriteLineAsync($"--round-trip must be from 0 to {Delays.Longest}, and --seconds above 0", cancellation);
                return 1;
            }

            await RunAsync(parsed.GetValue(roundTrip), TimeSpan.FromSeconds(parsed.GetValue(seconds)), cancellation);
            return 0;
        });
        return command;
    }

    private static async Task RunAsync(int roundTrip, TimeSpan duration, CancellationToken cancellation)
    {
        var directory = Directory.CreateTempSubdirectory("raftkv-busy-key-");
        var ports = LoopbackPorts.Free(2 * Nodes);
        var all = Enumerable.Range(0, Nodes).ToList();
        var proxies = all.ConvertAll(i => new DelayProxy(ports[i], ports[Nodes + i], () => TimeSpan.FromMilliseconds(roundTrip)));
        RaftKvNode[] nodes = [];
        try
        {
            nodes = await Task.WhenAll(all.Select(i => RaftKvNode.StartAsync(
                new RaftKvOptions
                {
                    NodeName = $"n{i + 1}",
                    DataDirectory = Path.Combine(directory.FullName, $"n{i + 1}"),
                    ListenAddress = $"127.0.0.1:{ports[Nodes + i]}",
                    Members = [new("n1", $"127.0.0.1:{ports[0]}"), new("n2", $"127.0.0.1:{ports[1]}"), new("n3", $"127.0.0.1:{ports[2]}")],
                },
                cancellationToken: cancellation)));
            await Task.WhenAll(nodes.Select(node => node.FirstReady)).WaitAsync(TimeSpan.FromMinutes(1), cancellation);
            await UpdateAsync(nodes, duration, cancellation);
            Console.WriteLine("| figure | updates a second | fewest and most of a caller | exceptions | bar | met |\n|---|---|---|---|---|---|");
            await MeasureAsync("three instances", nodes, 0.2, "each gets a fifth or more; no exception");
            await MeasureAsync("64 callers of one instance", Enumerable.Repeat(nodes[0], 64), 0, "no exception");
        }
        finally
        {
            await Task.WhenAll(nodes.Select(node => node.DisposeAsync().AsTask()));
            proxies.ForEach(proxy => proxy.Dispose());
            directory.Delete(recursive: true);
        }

        async Task MeasureAsync(string name, IEnumerable<RaftKvNode> callers, double leastShare, string bar)
        {
            var time = Stopwatch.StartNew();
            var counts = await UpdateAsync(callers, duration, cancellation);
            var (done, failed, fewest) = (counts.Sum(c => c.Done), counts.Sum(c => c.Failed), counts.Min(c => c.Done));
            Console.WriteLine($"| {name} on one key, round trip {roundTrip} ms | {done / time.Elapsed.TotalSeconds:F0} "
                + $"| {fewest} and {counts.Max(c => c.Done)} of {done} | {failed} | {bar} "
                + $"| {(failed == 0 && fewest >= leastShare * done ? "yes" : "no")} |");
        }
    }

    private static Task<(int Done, int Failed)[]> UpdateAsync(IEnumerable<RaftKvNode> callers, TimeSpan duration, CancellationToken cancellation) =>
        Task.WhenAll(callers.Select(async node =>
        {
            var (done, failed) = (0, 0);
            for (var time = Stopwatch.StartNew(); time.Elapsed < duration;)
            {
                try
                {
                    await node.DefaultTenant.UpdateAsync(
                        "stock", text => $"{int.Parse(text ?? "0", CultureInfo.InvariantCulture) + 1}", default, cancellation);
                    done++;
                }
                catch (RaftKvException e)
                {
                    await Console.Error.WriteLineAsync(e.Message);
                    failed++;
                }
            }

            return (done, failed);
        }));
}
