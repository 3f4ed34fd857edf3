using System.Text.Json;
using RaftKv.Bench.Load;
using RaftKv.Bench.Peers.Collections;
using Spectre.Console;

namespace RaftKv.Bench.Scripts;

/// <summary>A system whose scripts are measured.</summary>
/// <param name="Name">Name in the table.</param>
/// <param name="WarmUp">Time under each load before the first measurement.</param>
/// <param name="AddressAsync">Returns a load with the system's addresses.</param>
internal sealed record ScriptSystem(string Name, TimeSpan WarmUp, Func<LoadOptions, CancellationToken, Task<LoadOptions>> AddressAsync);

/// <summary>One of the <see cref="ScriptLoads"/>, with its name in the table.</summary>
internal sealed record ScriptWork(string Name, Func<LoadOptions, CancellationToken, Task<double>> MeasureAsync);

/// <summary>Measures the systems in turns, and compares each with the first one. The first failure ends the run.</summary>
internal sealed class ScriptsRun(IReadOnlyList<ScriptSystem> systems, IReadOnlyList<ScriptWork> works, LoadOptions load, int rounds)
{
    private readonly List<(ScriptSystem System, ScriptWork Work, double Rate)> _results = [];

    /// <summary>Total number of steps.</summary>
    public int Steps => systems.Count * works.Count * (1 + rounds);

    /// <summary>Runs the comparison, and calls <paramref name="onStep"/> at the start of each step.</summary>
    public async Task RunAsync(Action<string> onStep, CancellationToken cancellation)
    {
        for (var round = 0; round <= rounds; round++)
        {
            foreach (var work in works)
            {
                foreach (var system in round % 2 == 0 ? systems.Reverse() : systems)
                {
                    onStep($"{(round == 0 ? "warm-up" : $"round {round} of {rounds}")}: {system.Name}, {work.Name}");
                    var addressed = await system.AddressAsync(round == 0 ? load with { Duration = system.WarmUp } : load, cancellation);
                    var rate = await work.MeasureAsync(addressed, cancellation);
                    if (round > 0)
                        _results.Add((system, work, rate));
                }
            }
        }
    }

    /// <summary>Writes a table with a row for each system.</summary>
    public void WriteTable(IAnsiConsole console)
    {
        var table = new Table().AddColumns(["", .. works.Select(work => $"{work.Name}, 1/s")]);
        foreach (var system in systems)
        {
            table.AddRow([system.Name, .. works.Select(work =>
                $"{CollectionsReport.Format(Median.Of(RatesOf(system, work)))} ({CollectionsReport.Format(RatioOf(system, work))})")]);
        }

        console.Write(table);
        console.WriteLine($"Medians of the rounds. In brackets: the median of the ratios to {systems[0].Name} within each round.");
    }

    /// <summary>Writes one line for each cell.</summary>
    public void WriteJson(TextWriter output)
    {
        foreach (var (system, work) in _results.Select(result => (result.System, result.Work)).Distinct())
        {
            var (figures, ratio) = (RatesOf(system, work), RatioOf(system, work));
            output.WriteLine(JsonSerializer.Serialize(new { peer = system.Name, work = work.Name, median = Median.Of(figures), ratio, figures }));
        }
    }

    private List<double> RatesOf(ScriptSystem system, ScriptWork work) =>
        [.. _results.Where(result => result.System == system && result.Work == work).Select(result => result.Rate)];

    private double RatioOf(ScriptSystem system, ScriptWork work) =>
        Median.Of(RatesOf(system, work).Zip(RatesOf(systems[0], work), (rate, reference) => rate / reference));
}
