using static System.FormattableString;

namespace RaftKv.Bench.Engines;

/// <summary>Formats the results as tables in Markdown: ratios, absolute figures, and the footprint.</summary>
internal static class EnginesReport
{
    private const string Absent = "–";

    public static string Markdown(EngineResults results) => string.Join('\n',
    [
        .. results.Rows.Any() ? [.. Ratios(results), "", .. Figures(results), ""] : Array.Empty<string>(),
        .. results.Footprint.Count > 0 ? Footprint(results.Footprint).Append("") : [],
    ]);

    public static string SizeText(int keys) => Invariant($"{keys:N0} keys");

    public static string RatioText(double ratio) => Invariant($"{ratio:0.00}");

    private static IEnumerable<string> Ratios(EngineResults results)
    {
        yield return Header(["RaftKv", .. results.Sizes.Select(SizeText)]);
        foreach (var section in results.Rows.GroupBy(row => row.Section))
        {
            yield return Line([$"*{section.Key}*", .. results.Sizes.Select(_ => "")]);
            foreach (var row in section)
                yield return Line([row.Title, .. results.Sizes.Select(keys => Ratio(row, keys))]);
        }

        string Ratio(EngineRow row, int keys) => results.RatioOf(keys, row) is { } ratio ? RatioText(ratio) : Absent;
    }

    private static IEnumerable<string> Figures(EngineResults results)
    {
        yield return "Rates are in thousands a second: keys for loads and whole scans, otherwise calls. Times are in ms, and memory in MiB.\n";
        yield return Header([string.Join(" / ", results.Engines), .. results.Sizes.Select(SizeText)]);
        foreach (var row in results.Rows)
            yield return Line([row.Title, .. results.Sizes.Select(keys => Cell(row, keys))]);

        string Cell(EngineRow row, int keys) => string.Join(" / ", results.Engines.Select(engine => results.MedianOf(keys, row, engine))
            .OfType<double>().Select(figure => row.IsCost ? Invariant($"{figure:N0}") : Thousands(figure / 1000)).DefaultIfEmpty(Absent));

        static string Thousands(double figure) => figure < 100 ? Invariant($"{figure:G3}") : Invariant($"{figure:N0}");
    }

    private static IEnumerable<string> Footprint(IReadOnlyDictionary<(string Row, string Engine), double> figures)
    {
        var engines = figures.Keys.Select(figure => figure.Engine).Distinct().ToList();
        var others = engines.Where(engine => engine != EngineResults.Ours).ToList();
        yield return Header(["footprint", .. engines, .. others.Select(other => $"{EngineResults.Ours} / {other}")]);
        foreach (var row in figures.Keys.Select(figure => figure.Row).Distinct())
        {
            var ratios = others.Select(other => Find(row, EngineResults.Ours) / Find(row, other));
            yield return Line([row, .. engines.Select(engine => Find(row, engine)).Concat(ratios).Select(Text)]);
        }

        double? Find(string row, string engine) => figures.TryGetValue((row, engine), out var figure) ? figure : null;

        static string Text(double? figure) => figure is not { } known ? Absent : known < 10 ? RatioText(known) : Invariant($"{known:N0}");
    }

    private static string Header(string[] cells) => $"{Line(cells)}\n|{string.Concat(cells.Select(_ => "---|"))}";

    private static string Line(string[] cells) => $"| {string.Join(" | ", cells)} |";
}
