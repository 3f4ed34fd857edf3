using System.Globalization;
using System.Text.Json;
using RaftKv.Bench.Load;
using Spectre.Console;

namespace RaftKv.Bench.Peers;

/// <summary>Report of a run: medians of all rounds and their ratios to RaftKv.</summary>
internal static class PeersReport
{
    /// <summary>Width for a figure and its ratio. Longer texts are wrapped.</summary>
    private const int ColumnWidth = 18;
    private static readonly JsonSerializerOptions Json = new(JsonSerializerDefaults.Web);

    /// <summary>Writes a table and a description of each peer.</summary>
    public static void WriteTable(IAnsiConsole console, PeersRun run, IReadOnlyList<Peer> peers)
    {
        var table = new Table().AddColumn("");
        foreach (var work in PeerWork.All)
            table.AddColumn(new TableColumn(work.Title) { Width = ColumnWidth }.RightAligned());
        foreach (var peer in peers)
        {
            table.AddRow([new Text(peer.Name), .. run.FailureOf(peer) is { } failure
                ? [new Text(failure) { Justification = Justify.Left }]
                : PeerWork.All.Select(work => new Text(Cell(run, peers, peer, work)))]);
        }

        console.Write(table);
        WriteProcessorTimes(console, run, peers);
        console.WriteLine("Medians; in brackets the ratio to RaftKv's, for libraries to that of embedded RaftKv.");
        foreach (var peer in peers)
            console.WriteLine($"{peer.Name}: {peer.Description}{Errors(run, peer)}.");
    }

    /// <summary>Writes one line for each peer and load, or for a peer without results.</summary>
    public static void WriteJson(TextWriter output, PeersRun run, IReadOnlyList<Peer> peers)
    {
        foreach (var peer in peers)
        {
            if (run.FailureOf(peer) is { } failure)
            {
                output.WriteLine(JsonSerializer.Serialize(new { peer = peer.Name, failure }, Json));
                continue;
            }

            foreach (var work in PeerWork.All.Where(peer.Takes))
            {
                var results = run.ResultsOf(peer, work);
                output.WriteLine(JsonSerializer.Serialize(
                    new
                    {
                        peer = peer.Name, work = work.Name, unit = work.IsLatency
                        ? "ms" : "1/s", median = MedianOf(run, peer, work), ratio = RatioOf(run, peers, peer, work),
                        figures = results.Select(work.FigureOf),
                        errors = results.Sum(result => result.Errors),
                    },
                    Json));
            }
        }
    }

    private static void WriteProcessorTimes(IAnsiConsole console, PeersRun run, IReadOnlyList<Peer> peers)
    {
        var table = new Table().AddColumn("us of all servers for a request");
        foreach (var work in PeerWork.All)
            table.AddColumn(new TableColumn(work.Title) { Width = ColumnWidth }.RightAligned());
        // Libraries share their process with their callers.
        foreach (var peer in peers.Where(peer => run.FailureOf(peer) is null && run.ProcessorTimesOf(peer, PeerWork.All[0]).Any(time => time > 0)))
        {
            table.AddRow([peer.Name, .. PeerWork.All.Select(work =>
                peer.Takes(work) ? Median.Of(run.ProcessorTimesOf(peer, work)).ToString("0.0", CultureInfo.InvariantCulture) : "-")]);
        }

        if (table.Rows.Count > 0)
            console.Write(table);
    }

    private static string Cell(PeersRun run, IReadOnlyList<Peer> peers, Peer peer, PeerWork work)
    {
        if (!peer.Takes(work))
            return "-";
        var median = MedianOf(run, peer, work);
        var figure = median.ToString(work.IsLatency ? "0.00 'ms'" : "#,0'/s'", CultureInfo.InvariantCulture);
        return RatioOf(run, peers, peer, work) is { } ratio && peer.Name != peer.Reference
            ? string.Create(CultureInfo.InvariantCulture, $"{figure} ({ratio:F2})") : figure;
    }

    private static double MedianOf(PeersRun run, Peer peer, PeerWork work) => Median.Of(run.ResultsOf(peer, work).Select(work.FigureOf));

    /// <summary>Returns the ratio to the reference peer; null if that was not measured.</summary>
    private static double? RatioOf(PeersRun run, IReadOnlyList<Peer> peers, Peer peer, PeerWork work) =>
        peers.FirstOrDefault(other => other.Name == peer.Reference) is { } reference && run.FailureOf(reference) is null
        ? MedianOf(run, peer, work) / MedianOf(run, reference, work) : null;

    private static string Errors(PeersRun run, Peer peer)
    {
        var failed = PeerWork.All.SelectMany(work => run.ResultsOf(peer, work)).Where(result => result.Errors > 0).ToList();
        return failed.Count == 0 ? "" : $"; {failed.Sum(result => result.Errors)} errors, first: {failed[0].FirstError}";
    }
}
