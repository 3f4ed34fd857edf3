using System.Text.Json;
using RaftKv.Bench.Load;

namespace RaftKv.Bench.Engines;

/// <summary>The figures of all rounds, with their medians and ratios.</summary>
internal sealed class EngineResults
{
    public const string Ours = "RaftKv", Previous = "previous", Sqlite = "SQLite", Rocks = "RocksDB", Faster = "FASTER";

    private readonly OrderedDictionary<(int Keys, EngineRow Row, string Engine), List<double>> _rounds = [];
    private readonly OrderedDictionary<(string Row, string Engine), double> _footprint = [];

    /// <summary>The figures of <see cref="FootprintRun"/>, which have neither rounds nor sizes.</summary>
    public IReadOnlyDictionary<(string Row, string Engine), double> Footprint => _footprint;

    public IEnumerable<int> Sizes => _rounds.Keys.Select(figure => figure.Keys).Distinct().Order();

    public IEnumerable<string> Engines => _rounds.Keys.Select(figure => figure.Engine).Distinct();

    public IEnumerable<EngineRow> Rows => EngineRow.All.Intersect(_rounds.Keys.Select(figure => figure.Row));

    public void Add(int keys, EngineRow row, string engine, double figure)
    {
        _rounds.TryAdd((keys, row, engine), []);
        _rounds[(keys, row, engine)].Add(figure);
    }

    public void AddFootprint(string row, string engine, double figure) => _footprint.Add((row, engine), figure);

    public double? MedianOf(int keys, EngineRow row, string engine) =>
        _rounds.TryGetValue((keys, row, engine), out var rounds) ? Median.Of(rounds) : null;

    /// <summary>Returns RaftKv's median in times the better peer's, or RocksDB's for a cost; null if one was not measured.</summary>
    public double? RatioOf(int keys, EngineRow row)
    {
        string[] peers = row.IsCost ? [Rocks] : [Rocks, Sqlite];
        return MedianOf(keys, row, Ours) / peers.Max(peer => MedianOf(keys, row, peer));
    }

    /// <summary>Returns an array with a line for each figure.</summary>
    public string ToJson() => "[\n" + string.Join(",\n", _rounds.Select(figure => JsonSerializer.Serialize(new
    {
        keys = figure.Key.Keys, row = figure.Key.Row.Title, engine = figure.Key.Engine, median = Math.Round(Median.Of(figure.Value), 1),
        rounds = figure.Value.Select(round => Math.Round(round, 1)),
    })).Concat(_footprint.Select(figure => JsonSerializer.Serialize(new
    {
        row = figure.Key.Row, engine = figure.Key.Engine, figure = Math.Round(figure.Value, 3),
    })))) + "\n]\n";
}
