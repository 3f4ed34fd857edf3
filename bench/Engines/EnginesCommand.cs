using System.CommandLine;
using System.Diagnostics;
using static RaftKv.Bench.Engines.EngineResults;

namespace RaftKv.Bench.Engines;

/// <summary>Command <c>engines</c>: measures one embedded node beside SQLite, RocksDB and plain FASTER.</summary>
public static class EnginesCommand
{
    private static readonly Argument<FileInfo> Worker =
        new Argument<FileInfo>("worker") { Description = "the published program of bench/Engines/Worker" }.AcceptExistingOnly();

    private static readonly Option<int[]>
        Keys = Numbers("--keys", "numbers of keys", 100_000, 1_000_000),
        Rounds = Numbers("--rounds", "rounds for each number of keys; the last one repeats", 3),
        RandomRounds = Numbers("--random-rounds", "the same for the rows with a load in random order", 3);

    private static readonly Option<int> FootprintKeys = new("--footprint-keys")
    {
        Description = "number of keys for the table of memory and disk, which needs Linux; 0 leaves it out",
        DefaultValueFactory = _ => OperatingSystem.IsLinux() ? 1_000_000 : 0,
    };

    private static readonly Option<double>
        Seconds = new("--seconds") { Description = "duration of a measurement", DefaultValueFactory = _ => 1.5 },
        WarmUp = new("--warm-up") { Description = "seconds of warm-up for reads, and again for writes", DefaultValueFactory = _ => 5 };

    private static readonly Option<FileSystemInfo>
        Assemblies = new("--assemblies") { Description = "RaftKv's package or a directory with its assemblies, in place of the worker's" },
        PreviousAssemblies = new("--previous") { Description = "the same for another build, which is measured too" };

    private static readonly Option<bool> WithoutPeers = new("--without-peers") { Description = "measure only RaftKv" };
    private static readonly Option<DirectoryInfo> Output = new("--out") { Description = "directory for engines.md, engines.json and engines.svg" };

    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var command = new Command("engines", "measure one embedded node beside SQLite, RocksDB and FASTER, in turns")
        {
            Worker, Keys, Rounds, RandomRounds, FootprintKeys, Seconds, WarmUp, Assemblies, PreviousAssemblies, WithoutPeers, Output,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            if (parsed.GetValue(Keys)!.Any(keys => keys is < 1000 or > 100_000_000))
                return Fail("--keys must be from 1,000 to 100,000,000");
            if (parsed.GetValue(FootprintKeys) is not 0 and var count && (count is < 10_000 or > 100_000_000 || !OperatingSystem.IsLinux()))
                return Fail("--footprint-keys must be 0, or on Linux from 10,000 to 100,000,000");
            if (parsed.GetValue(Seconds) <= 0 || parsed.GetValue(WarmUp) < 0
                || parsed.GetValue(Rounds)!.Concat(parsed.GetValue(RandomRounds)!).Min() < 0)
            {
                return Fail("--seconds must be above 0, and --warm-up, --rounds and --random-rounds at least 0");
            }

            var copies = Directory.CreateTempSubdirectory("raftkv-workers-").FullName;
            try
            {
                parsed.GetValue(Output)?.Create();
                Console.Write(EnginesReport.Markdown(await RunAsync(parsed, EnginesOf(parsed, copies), cancellation)));
                return 0;
            }
            catch (Exception e) when (e is InvalidOperationException or InvalidDataException or IOException)
            {
                return Fail(e.Message);
            }
            finally
            {
                Directory.Delete(copies, recursive: true);
            }
        });
        return command;
    }

    private static List<(string Name, string Program)> EnginesOf(ParseResult parsed, string copies)
    {
        var worker = parsed.GetValue(Worker)!;
        List<(string, string)> engines = [parsed.GetValue(Assemblies) is { } build ? Copy(Ours, build) : (Ours, worker.FullName)];
        if (parsed.GetValue(PreviousAssemblies) is { } previous)
            engines.Add(Copy(Previous, previous));
        if (!parsed.GetValue(WithoutPeers))
            engines.AddRange([(Sqlite, worker.FullName), (Rocks, worker.FullName), (Faster, worker.FullName)]);
        return engines;

        (string, string) Copy(string name, FileSystemInfo source) => (name, WorkerCopy.Create(worker, source, Path.Combine(copies, name)));
    }

    private static async Task<EngineResults> RunAsync(ParseResult parsed, List<(string Name, string Program)> engines, CancellationToken cancellation)
    {
        var results = new EngineResults();
        var clock = Stopwatch.StartNew();
        foreach (var (size, keys) in parsed.GetValue(Keys)!.Index())
        {
            var (rounds, randomRounds) = (parsed.GetValue(Rounds)!.Take(size + 1).Last(), parsed.GetValue(RandomRounds)!.Take(size + 1).Last());
            for (var round = 1; round <= Math.Max(rounds, randomRounds); round++)
            {
                // The order alternates, so that one engine's delayed disk writes do not always reach the same neighbour.
                foreach (var (name, program) in round % 2 == 1 ? engines : Enumerable.Reverse(engines))
                {
                    await Console.Error.WriteLineAsync(
                        $"{(int)clock.Elapsed.TotalSeconds} s: {EnginesReport.SizeText(keys)}, round {round}, {name}", cancellation);
                    var run = CreateRound(name, program, keys);
                    if (round <= rounds)
                        await run.RunInKeyOrderAsync();
                    if (round <= randomRounds)
                        await run.RunInRandomOrderAsync();
                }

                Save(results, parsed.GetValue(Output));
            }
        }

        if (parsed.GetValue(FootprintKeys) is > 0 and var footprintKeys)
        {
            await Console.Error.WriteLineAsync($"{(int)clock.Elapsed.TotalSeconds} s: footprint", cancellation);
            using var footprint = new FootprintRun(footprintKeys, CreateRound, cancellation);
            await footprint.RunAsync(engines, results);
            Save(results, parsed.GetValue(Output));
        }

        return results;

        EngineRun CreateRound(string name, string program, int keys) =>
            new(name, program, keys, results, cancellation) { Seconds = parsed.GetValue(Seconds), WarmUpSeconds = parsed.GetValue(WarmUp) };
    }

    private static void Save(EngineResults results, DirectoryInfo? output)
    {
        if (output is null)
            return;
        var path = Path.Combine(output.FullName, "engines");
        File.WriteAllText($"{path}.json", results.ToJson());
        File.WriteAllText($"{path}.md", EnginesReport.Markdown(results));
        File.WriteAllText($"{path}.svg", EnginesChart.Draw(results));
    }

    private static Option<int[]> Numbers(string name, string description, params int[] defaults) => new(name)
    {
        Description = description, DefaultValueFactory = _ => defaults, AllowMultipleArgumentsPerToken = true, Arity = ArgumentArity.OneOrMore,
    };

    private static int Fail(string reason)
    {
        Console.Error.WriteLine(reason);
        return 1;
    }
}
