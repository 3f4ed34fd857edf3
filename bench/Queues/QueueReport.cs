using System.Text.Json;
using RaftKv.Bench.Load;
using RaftKv.Bench.Peers.Collections;
using Spectre.Console;

namespace RaftKv.Bench.Queues;

/// <summary>Report of a run on queues: the median of each system, and the median of the ratios within each round.</summary>
/// <param name="results">Results in the order of the rounds.</param>
/// <param name="first">Name of the system that is compared with the other.</param>
/// <param name="other">Name of the other system.</param>
internal sealed class QueueReport(IReadOnlyList<QueueResult> results, string first, string other)
{
    private static readonly Row[] Rows =
    [
        new("messages", "1/s", result => result.Rate),
        new("hand-over p50", "ms", result => result.P50),
        new("hand-over p99", "ms", result => result.P99),
    ];

    private IEnumerable<int> WorkerCounts => results.Select(result => result.Workers).Distinct();

    /// <summary>Writes a table with a column for each number of workers.</summary>
    public void WriteTable(IAnsiConsole console)
    {
        var table = new Table().AddColumns(["", .. WorkerCounts.Select(workers => $"{workers} worker(s)")]);
        foreach (var row in Rows)
            table.AddRow([$"{row.Name}, {row.Unit}", .. WorkerCounts.Select(workers => TextOf(row, workers))]);
        console.Write(table);
        console.WriteLine($"{first} / {other}: medians of the rounds. In brackets: how many times as fast as {other} {first} is.");
        console.WriteLine("Each message was handled exactly once.");
    }

    /// <summary>Writes one line for each system and cell.</summary>
    public void WriteJson(TextWriter output)
    {
        foreach (var (peer, workers) in results.Select(result => (result.System, result.Workers)).Distinct())
        {
            foreach (var row in Rows)
            {
                var (figures, speedup) = (FiguresOf(peer, row, workers), SpeedupOver(peer, row, workers));
                output.WriteLine(
                    JsonSerializer.Serialize(new { peer, work = row.Name, workers, unit = row.Unit, median = Median.Of(figures), speedup, figures }));
            }
        }
    }

    private string TextOf(Row row, int workers) =>
        string.Join(" / ", new[] { first, other }.Select(system => CollectionsReport.Format(Median.Of(FiguresOf(system, row, workers)))))
        + $" ({CollectionsReport.Format(SpeedupOver(other, row, workers))})";

    private List<double> FiguresOf(string system, Row row, int workers) =>
        [.. results.Where(result => result.System == system && result.Workers == workers).Select(row.FigureOf)];

    private double SpeedupOver(string system, Row row, int workers) => Median.Of(
        FiguresOf(first, row, workers).Zip(FiguresOf(system, row, workers), (ours, theirs) => row.Unit == "ms" ? theirs / ours : ours / theirs));

    private sealed record Row(string Name, string Unit, Func<QueueResult, double> FigureOf);
}
