using System.CommandLine;
using RaftKv.Bench.Peers;

namespace RaftKv.Bench.Neighbours;

/// <summary>Command <c>neighbour</c>: measures what the longest commands of one tenant cost other tenants, on three nodes.</summary>
public static class NeighbourCommand
{
    /// <summary>With more members, some commands would exceed the ceiling of accesses.</summary>
    private const int MaxMembers = 65_000;

    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var server = new Option<FileInfo>("--server") { Description = "the host raftkv", Required = true };
        var members = new Option<int>("--members") { Description = "of the sorted set; sets have twice as many", DefaultValueFactory = _ => 60_000 };
        var rounds = new Option<int>("--rounds") { Description = "how often each load is measured", DefaultValueFactory = _ => 2 };
        var seconds = new Option<double>("--seconds") { Description = "duration of one measurement", DefaultValueFactory = _ => 3 };
        var connections = new Option<int>("--connections") { Description = "noisy clients, spread over the nodes", DefaultValueFactory = _ => 1 };
        var only = new Option<string[]>("--load") { Description = "measure only the loads whose names begin so; can be repeated" };
        var command = new Command("neighbour", "measure quiet tenants alone and beside the longest commands, in turns")
        {
            server, members, rounds, seconds, connections, only,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            if (parsed.GetValue(members) is < 1 or > MaxMembers)
                return Fail($"--members must be between 1 and {MaxMembers}");
            if (parsed.GetValue(rounds) < 1 || parsed.GetValue(seconds) <= 0 || parsed.GetValue(connections) < 1)
                return Fail("--rounds, --seconds and --connections must be above 0");
            var prefixes = parsed.GetValue(only) is [_, ..] given ? given : [""];
            var loads = NoisyLoad.All.Where(load => prefixes.Any(p => load.Name.StartsWith(p, StringComparison.OrdinalIgnoreCase))).ToList();
            if (loads.Count == 0)
                return Fail($"--load must name one of: {string.Join("; ", NoisyLoad.All.Select(load => load.Name))}");
            var directory = Directory.CreateTempSubdirectory("raftkv-neighbour-");
            try
            {
                using var cluster = new NeighbourCluster(parsed.GetValue(server)!.FullName, directory.FullName, cancellation);
                await cluster.StartAsync();
                var run = new NeighbourRun(cluster, TimeSpan.FromSeconds(parsed.GetValue(seconds)), parsed.GetValue(connections), cancellation);
                await run.PrepareAsync(parsed.GetValue(members));
                var console = PeersConsole.For(Console.Out, Console.IsOutputRedirected);
                console.Write(await run.MeasureLatenciesAsync(loads, parsed.GetValue(rounds)));
                console.Write(await run.MeasureSharesAsync());
                return run.Errors == 0 ? 0 : Fail($"{run.Errors} commands were answered with an error");
            }
            catch (Exception e) when (e is InvalidOperationException or InvalidDataException or TimeoutException or HttpRequestException)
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
