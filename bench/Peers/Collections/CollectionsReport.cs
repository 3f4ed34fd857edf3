using System.Globalization;
using System.Text.Json;
using RaftKv.Bench.Load;
using Spectre.Console;

namespace RaftKv.Bench.Peers.Collections;

/// <summary>Report of a run on collections: the median of each peer, and the median of the ratios within each round.</summary>
/// <param name="run">The finished run.</param>
/// <param name="peers">Names of the peers. The first one is compared with the others.</param>
internal sealed class CollectionsReport(CollectionsRun run, IReadOnlyList<string> peers)
{
    /// <summary>Writes a table with a row for each command, and the failures.</summary>
    public void WriteTable(IAnsiConsole console)
    {
        var table = new Table().AddColumn("");
        foreach (var shape in run.Works.Select(work => work.Shape).Distinct())
            table.AddColumn(shape);
        foreach (var row in Cells().GroupBy(cell => cell.Row))
            table.AddRow([new Text(row.Key), .. row.Select(cell => new Text(TextOf(cell)))]);
        console.Write(table);
        console.WriteLine($"{string.Join(" / ", peers)}: thousands of requests a second, or milliseconds. Medians of {run.Rounds} round(s).");
        console.WriteLine($"In brackets: how many times as fast as each of the others {peers[0]} is. '!': a round failed and is left out.");
        foreach (var same in run.Failures.GroupBy(failure => (failure.Peer, failure.Step)))
            console.WriteLine($"{same.Key.Peer}, {same.Key.Step} failed {same.Count()} time(s), first: {same.First().Reason}");
    }

    /// <summary>Writes one line for each peer and cell, and one for each failure.</summary>
    public void WriteJson(TextWriter output)
    {
        foreach (var cell in Cells())
        {
            foreach (var peer in peers)
            {
                var figures = FiguresOf(peer, cell);
                output.WriteLine(JsonSerializer.Serialize(new
                {
                    peer,
                    work = cell.Row,
                    clients = cell.Work.Clients,
                    pipeline = cell.Work.Pipeline,
                    unit = cell.IsLatency ? "ms" : "1/s",
                    median = MedianOf(figures),
                    speedup = SpeedupOver(peer, cell),
                    figures,
                }));
            }
        }

        foreach (var (peer, step, failure) in run.Failures)
            output.WriteLine(JsonSerializer.Serialize(new { peer, step, failure }));
    }

    /// <summary>Formats a figure for a table.</summary>
    public static string Format(double? figure) =>
        figure?.ToString(figure < 10 ? "0.00" : figure < 100 ? "0.0" : "0", CultureInfo.InvariantCulture) ?? "-";

    private static double? MedianOf(IEnumerable<double?> figures) => figures.OfType<double>().ToList() is [_, ..] known ? Median.Of(known) : null;

    private IEnumerable<Cell> Cells() => run.Works.SelectMany(IEnumerable<Cell> (work) => work == CollectionWork.HandOver
        ? [new("BLPOP p50, ms", work, result => result.P50), new("BLPOP p99, ms", work, result => result.P99)]
        : [new(work.Command, work, result => result.OperationsPerSecond)]);

    private string TextOf(Cell cell)
    {
        var medians = peers.Select(peer => FiguresOf(peer, cell))
            .Select(figures => Format(MedianOf(figures) / (cell.IsLatency ? 1 : 1000)) + (figures.Contains(null) ? "!" : ""));
        var speedups = peers.Skip(1).Select(peer => Format(SpeedupOver(peer, cell)));
        return string.Join(" / ", medians) + (peers.Count > 1 ? $" ({string.Join(", ", speedups)})" : "");
    }

    /// <summary>Returns the figure of each round; null for a round that failed.</summary>
    private List<double?> FiguresOf(string peer, Cell cell) =>
    [
        .. Enumerable.Range(1, run.Rounds)
            .Select(round => run.Results.TryGetValue((peer, cell.Work, round), out var result) ? cell.FigureOf(result) : (double?)null),
    ];

    private double? SpeedupOver(string peer, Cell cell) =>
        MedianOf(FiguresOf(peers[0], cell).Zip(FiguresOf(peer, cell), (first, other) => cell.IsLatency ? other / first : first / other));

    private sealed record Cell(string Row, CollectionWork Work, Func<LoadResult, double> FigureOf)
    {
        public bool IsLatency => Work == CollectionWork.HandOver;
    }
}
