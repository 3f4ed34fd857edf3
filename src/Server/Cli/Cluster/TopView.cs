using System.Globalization;
using RaftKv.AspNetCore.Http;
using RaftKv.Engine;
using RaftKv.Server.Cli.Tables;
using Spectre.Console;

namespace RaftKv.Server.Cli;

/// <summary>What <c>raftkv top</c> shows, the most important lines first: a small window has room for these only.</summary>
/// <param name="Status">The latest status.</param>
/// <param name="Problem">Why there is no later status; null if the status is up to date.</param>
internal sealed record TopView(LiveStatus Status, string? Problem = null)
{
    private const string Bars = "▁▂▃▄▅▆▇█";

    public List<string> Render(IAnsiConsole console)
    {
        List<string> lines = [];
        if (Problem is not null)
            Add($"{Problem} (last status: {Terminal.Time(Status.Time)})", Tone.Bad);
        Add($"{Status.Node}: {Status.Summary.Headline} {Status.Summary.Nodes}", Status.Summary.IsServing ? Tone.Strong : Tone.Bad);
        var load = Status.Load;
        Add($"{Number(load.RequestsPerSecond is [.., var latest] ? latest : 0)} requests/s, {Number(load.Connections)} Redis "
            + $"{(load.Connections == 1 ? "client" : "clients")}, latency p50 {Milliseconds(load.P50Ms)}, p99 {Milliseconds(load.P99Ms)}");
        if (console.Profile.Out.IsTerminal)
            lines.Add(Draw([.. load.RequestsPerSecond.TakeLast(console.Profile.Width)]));
        foreach (var found in Status.Summary.Problems)
            Add($"{found.Text}{(found.Command is null ? "" : $" Try: {found.Command}")}", Tone.Warning);
        foreach (var table in new[] { CreateNodes(), CreateTenants() })
            lines.AddRange(["", .. console.LinesOf(table)]);
        return lines;

        void Add(string text, Tone tone = Tone.Usual) =>
            lines.AddRange(TextWidth.Wrap(PrintableText.Of(text), console.Profile.Width).Select(line => console.Paint(line, tone)));
    }

    /// <summary>Draws a bar for each value, relative to the largest one.</summary>
    internal static string Draw(IReadOnlyList<long> values)
    {
        var largest = values.Append(1).Max();
        return string.Concat(values.Select(v => v == 0 ? ' ' : Bars[(int)(v * (Bars.Length - 1.0) / largest)]));
    }

    private TextTable CreateNodes()
    {
        var table = new TextTable("node", "state", "leads groups", "clock", "version");
        foreach (var node in Status.Cluster.Nodes)
            table.Add(node.Name, StatusCommand.StateOf(node),
                Cell.Numbers([.. StatusCommand.GroupsOf(Status.Cluster).Where(g => g.Leader == node.Name).Select(g => g.Id)]),
                StatusCommand.DescribeClock(node), node.Version ?? "?");
        return table;
    }

    private TextTable CreateTenants()
    {
        var table = new TextTable("tenant", "requests/s", "keys", "bytes", "groups");
        var requests = (Status.Load.Tenants ?? []).ToDictionary(t => t.Name, t => t.Requests);
        foreach (var tenant in (Status.Details?.Tenants ?? []).OrderByDescending(t => requests.GetValueOrDefault(t.Name)))
            table.Add(tenant.Name, Cell.Number(requests.GetValueOrDefault(tenant.Name)), Cell.Number(tenant.Keys), Cell.Bytes(tenant.Bytes),
                Cell.Numbers(tenant.Groups));
        return table;
    }

    /// <summary>Describes the latest percentile of a second with requests.</summary>
    private static string Milliseconds(IReadOnlyList<double?> percentiles) =>
        percentiles.LastOrDefault(p => p is not null) is { } latest ? $"{latest.ToString("0.##", CultureInfo.InvariantCulture)} ms" : "-";

    private static string Number(long number) => number.ToString("N0", CultureInfo.InvariantCulture);
}
