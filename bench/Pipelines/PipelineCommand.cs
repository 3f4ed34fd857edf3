using System.CommandLine;
using System.Globalization;
using RaftKv.Bench.Load;
using RaftKv.Bench.Peers;
using Spectre.Console;

namespace RaftKv.Bench.Pipelines;

/// <summary>Command <c>pipeline</c>: measures one connection that mixes reads and writes, on three nodes and on one Redis.</summary>
public static class PipelineCommand
{
    private const int Partitions = 4;

    /// <summary>A server to measure. Its address is found for each measurement, because leaders move to their clients.</summary>
    private sealed record Target(string Name, Func<Task<LoadOptions>> FindAsync);

    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var server = new Option<FileInfo>("--server") { Description = "the host raftkv", Required = true };
        var rounds = new Option<int>("--rounds") { Description = "how often each load is measured, after a warm-up", DefaultValueFactory = _ => 5 };
        var seconds = new Option<double>("--seconds") { Description = "duration of one measurement", DefaultValueFactory = _ => 0.7 };
        var warmUp = new Option<uint>("--warm-up") { Description = "rounds that are not counted", DefaultValueFactory = _ => 1 };
        var multiplexer = new Option<bool>("--multiplexer") { Description = "measure only the callers on one multiplexer" };
        var command = new Command("pipeline", "measure reads and writes on one connection beside Redis, in turns")
        {
            server, rounds, seconds, warmUp, multiplexer,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            if (parsed.GetValue(rounds) < 1 || parsed.GetValue(seconds) <= 0)
                return Fail("--rounds and --seconds must be above 0");
            var directory = Directory.CreateTempSubdirectory("raftkv-pipeline-");
            try
            {
                using var redis = new RedisPeer("redis", 0);
                using var nodes = new RaftKvPeer(RaftKvPeer.Current, parsed.GetValue(server)!.FullName);
                await redis.StartAsync(directory.CreateSubdirectory(redis.Name).FullName, cancellation);
                await nodes.StartAsync(directory.CreateSubdirectory(nodes.Name).FullName, cancellation);
                var plain = new LoadOptions { EndPoints = [] };
                var spread = plain with { Tenant = "spread", Token = await nodes.CreateTenantAsync("spread", Partitions, cancellation) };
                Target[] targets =
                [
                    new("Redis", () => redis.AtLeaderAsync(plain, cancellation)),
                    new("leader", () => nodes.AtLeaderAsync(plain, cancellation)),
                    new("follower", () => nodes.AtFollowerAsync(plain, cancellation)),
                    new($"{Partitions} partitions", () => nodes.AtLeaderAsync(spread, cancellation)),
                ];
                var loads = parsed.GetValue(multiplexer) ? [PipelineLoad.Multiplexed] : PipelineLoad.All;
                var duration = TimeSpan.FromSeconds(parsed.GetValue(seconds));
                Report(targets, loads, await MeasureAsync(targets, loads, parsed.GetValue(warmUp), parsed.GetValue(rounds), duration, cancellation));
                return 0;
            }
            catch (Exception e) when (e is NotInstalledException or InvalidOperationException or InvalidDataException)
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

    private static async Task<ILookup<(Target, PipelineLoad), double>> MeasureAsync(
        Target[] targets, IReadOnlyList<PipelineLoad> loads, long warmUp, int rounds, TimeSpan duration, CancellationToken cancellation)
    {
        foreach (var target in targets)
            await PipelineLoad.Fill.MeasureAsync(await target.FindAsync(), TimeSpan.Zero, cancellation);
        List<(Target Target, PipelineLoad Load, double Rate)> results = [];
        for (var round = 1 - warmUp; round <= rounds; round++)
        {
            await Console.Error.WriteLineAsync(round <= 0 ? "warm-up" : $"round {round} of {rounds}", cancellation);
            foreach (var (load, target) in loads.SelectMany(load => targets.Select(target => (load, target))))
            {
                var rate = await load.MeasureAsync(await target.FindAsync(), duration, cancellation);
                if (round > 0)
                    results.Add((target, load, rate));
            }
        }

        return results.ToLookup(result => (result.Target, result.Load), result => result.Rate);
    }

    private static void Report(Target[] targets, IReadOnlyList<PipelineLoad> loads, ILookup<(Target, PipelineLoad), double> rates)
    {
        var table = new Table().AddColumns("server", "load", "commands/s (range)", "time against sorted", "rate against Redis");
        foreach (var target in targets)
        {
            foreach (var load in loads)
            {
                var own = rates[(target, load)].ToList();
                table.AddRow(
                    target.Name,
                    load.Name,
                    string.Create(CultureInfo.InvariantCulture, $"{Median.Of(own):N0} ({own.Min():N0} to {own.Max():N0})"),
                    load == PipelineLoad.Multiplexed ? "" : MedianRatio(rates[(target, PipelineLoad.Sorted)], own),
                    MedianRatio(own, rates[(targets[0], load)]));
            }
        }

        PeersConsole.For(Console.Out, Console.IsOutputRedirected).Write(table);
    }

    private static string MedianRatio(IEnumerable<double> rates, IEnumerable<double> references) =>
        Median.Of(rates.Zip(references, (rate, reference) => rate / reference)).ToString("F3", CultureInfo.InvariantCulture);

    private static int Fail(string reason)
    {
        Console.Error.WriteLine(reason);
        return 1;
    }
}
