using System.Xml.Linq;

namespace RaftKv.Bench.Engines;

/// <summary>Draws the ratios as SVG, with a panel for each number of keys. The chart has its own background, so it is readable on any page.</summary>
internal static class EnginesChart
{
    private const int Margin = 16, TitlesWidth = 236, PanelWidth = 210, LineHeight = 20, BarHeight = 12, PixelsPerDoubling = 22, MostDoublings = 4;

    private const string Style = """
        text { font: 13px system-ui, sans-serif; fill: #1f2328 }
        .bold { font-weight: 600 } .middle { text-anchor: middle } .end { text-anchor: end }
        .page { fill: #fff } .stripe { fill: #888; opacity: .1 } .axis { fill: #888 } .ahead { fill: #2f81f7 } .behind { fill: #db6d28 }
        @media (prefers-color-scheme: dark) { text { fill: #e6edf3 } .page { fill: #0d1117 } }
        """;

    private static readonly XNamespace Svg = "http://www.w3.org/2000/svg";

    public static string Draw(EngineResults results)
    {
        const string Title = "One embedded node beside SQLite and RocksDB";
        var panels = results.Sizes.Select((keys, i) => (Keys: keys, Axis: TitlesWidth + ((i + 0.5) * PanelWidth))).ToList();
        var width = TitlesWidth + (Math.Max(panels.Count, 2) * PanelWidth);
        var top = Margin + LineHeight;
        List<XElement> shapes =
        [
            Text(Margin, Margin, "bold", Title),
            Text(Margin, top, "", "Blue, to the right: RaftKv is ahead. Orange, to the left: behind. The scale is logarithmic."),
        ];
        foreach (var section in results.Rows.GroupBy(row => row.Section))
        {
            top += LineHeight + Margin;
            shapes.Add(Text(Margin, top, "bold", section.Key));
            shapes.AddRange(panels.Select(panel => Text(panel.Axis, top, "bold middle", EnginesReport.SizeText(panel.Keys))));
            foreach (var (i, row) in section.Index())
            {
                top += LineHeight;
                if (i % 2 == 0)
                    shapes.Add(Box(0, top, width, LineHeight, "stripe"));
                shapes.Add(Text(Margin, top, "", row.Title));
                shapes.AddRange(panels.SelectMany(panel => Cell(row, results.RatioOf(panel.Keys, row), panel.Axis, top)));
            }
        }

        var height = top + LineHeight + Margin;
        return new XElement(Svg + "svg", new XAttribute("width", width), new XAttribute("viewBox", $"0 0 {width} {height}"),
            new XElement(Svg + "title", Title), new XElement(Svg + "style", Style), Box(0, 0, width, height, "page"), shapes) + "\n";
    }

    private static XElement[] Cell(EngineRow row, double? measured, double axis, int top)
    {
        if (measured is not { } ratio)
            return [Text(axis, top, "middle", "not measured")];
        var isAhead = row.IsAhead(ratio);
        var length = Math.Round(Math.Min(Math.Abs(Math.Log2(ratio)), MostDoublings) * PixelsPerDoubling);
        return
        [
            Box(isAhead ? axis : axis - length, top + ((LineHeight - BarHeight) / 2), length, BarHeight, isAhead ? "ahead" : "behind"),
            Box(axis, top, 1, LineHeight, "axis"),
            Text(axis + (isAhead ? -6 : 6), top, isAhead ? "end" : "", EnginesReport.RatioText(ratio)),
        ];
    }

    private static XElement Text(double x, int top, string style, string text) => Shape("text", x, top + (LineHeight * 3 / 4), style, text);

    private static XElement Box(double x, int top, double width, int height, string style) =>
        Shape("rect", x, top, style, new XAttribute("width", width), new XAttribute("height", height));

    private static XElement Shape(string name, double x, int y, string style, params object[] content) =>
        new(Svg + name, new XAttribute("x", x), new XAttribute("y", y), new XAttribute("class", style), content);
}
