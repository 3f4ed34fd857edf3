using System.CommandLine;
using System.Globalization;
using RaftKv.Bench.Disks;
using RaftKv.Bench.Load;
using RaftKv.Bench.Peers;
using Spectre.Console;

namespace RaftKv.Bench.Start;

/// <summary>Command <c>start</c>: measures latency and failover in the first seconds of a restarted instance of a service.</summary>
public static class StartCommand
{
    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var services = new Argument<FileInfo[]>("services") { Description = "builds of bench/Service", Arity = ArgumentArity.OneOrMore };
        services.AcceptExistingOnly();
        var seconds = new Option<string>("--seconds") { Description = "N,... ages at which a run ends", DefaultValueFactory = _ => "1,10,30,60" };
        var rounds = new Option<int>("--rounds") { Description = "runs of each build and age", DefaultValueFactory = _ => 3 };
        var warmUp = new Option<uint>("--warm-up") { Description = "seconds of writes before the restart", DefaultValueFactory = _ => 20 };
        var sync = DataDisk.CreateOption();
        var command = new Command("start", "measure a restarted instance of a service beside two warm ones; several builds in turns")
        {
            services, seconds, rounds, warmUp, sync,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            List<int> ages = [.. parsed.GetValue(seconds)!.Split(',')
                .Select(word => int.TryParse(word, CultureInfo.InvariantCulture, out var age) ? age : 0).Distinct().Order()];
            if (ages[0] < 1 || parsed.GetValue(rounds) < 1)
            {
                await Console.Error.WriteLineAsync("--seconds and --rounds must be whole numbers above 0", cancellation);
                return 1;
            }

            var programs = parsed.GetValue(services)!.Select(file => file.FullName).Distinct().ToList();
            var runs = programs.ToDictionary(program => program, _ => new List<ServiceRun>());
            var steps = (from round in Enumerable.Range(1, parsed.GetValue(rounds))
                         from age in ages
                         from program in programs
                         select (round, age, program)).ToList();
            var directory = await DataDisk.CreateDirectoryAsync("raftkv-start-", parsed.GetValue(sync), cancellation);
            try
            {
                await PeersConsole.ShowAsync(steps.Count, RunAsync, cancellation);
                PeersConsole.For(Console.Out, Console.IsOutputRedirected).Write(TableOf(programs, runs, ages));
                return 0;
            }
            finally
            {
                Directory.Delete(directory, recursive: true);
            }

            async Task RunAsync(Action<string> onStep, CancellationToken stop)
            {
                foreach (var (round, age, program) in steps)
                {
                    onStep($"round {round}: {age} s of {Markup.Escape(program)}");
                    runs[program].Add(await ServiceRun.RunAsync(
                        program, TimeSpan.FromSeconds(parsed.GetValue(warmUp)), TimeSpan.FromSeconds(age), Path.Combine(directory, "run"), stop));
                }
            }
        });
        return command;
    }

    /// <summary>A row has the medians of all runs that lived through its time, and the gaps of those that ended with it.</summary>
    private static Table TableOf(List<string> programs, Dictionary<string, List<ServiceRun>> runs, List<int> ages)
    {
        var table = new Table().AddColumns("service", "ready after, s", "seconds", "p50, ms", "p99, ms", "gap after a kill, ms");
        foreach (var program in programs)
        {
            var ready = Figure(Median.Of(runs[program].Select(run => run.Ready.TotalSeconds)), "0.0");
            foreach (var (first, last) in ages.Prepend(0).Zip(ages))
            {
                var (from, to) = (TimeSpan.FromSeconds(first), TimeSpan.FromSeconds(last));
                var latencies = runs[program].Where(run => run.Duration >= to).Select(run => run.Between(from, to)).ToList();
                var gaps = runs[program].Where(run => run.Duration == to).Select(run => run.Gap).Order().ToList();
                string[] cells =
                [
                    first == 0 ? program : "", first == 0 ? ready : "", $"{first} to {last}", Percentile(0.5), Percentile(0.99),
                    $"{Figure(Median.Of(gaps), "0")} ({string.Join(", ", gaps.Select(gap => Figure(gap, "0")))})",
                ];
                table.AddRow(cells.Select(cell => new Text(cell)));

                string Percentile(double share) => Figure(Median.Of(latencies.Select(each => each.Percentile(share) / 1e6)), "0.00");
            }
        }

        return table;
    }

    private static string Figure(double figure, string format) => figure.ToString(format, CultureInfo.InvariantCulture);
}
