using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using System.Globalization;
using System.Text;
using Tag = System.Collections.Generic.KeyValuePair<string, object?>;

namespace RaftKv.AspNetCore.Metrics;

/// <summary>
/// The values of an instrument, one series for each combination of attributes. <see cref="Record"/> takes no lock and allocates nothing for
/// a known series, because shards call it. Thread-safe.
/// </summary>
internal sealed class MetricFamily
{
    /// <summary>Number of series above which idle ones are removed. Tenants come and go.</summary>
    private const int ManySeries = 1_000;

    private readonly ConcurrentDictionary<Tag[], MetricSeries> _series = new(MetricTagsComparer.Instance);
    private readonly ConcurrentDictionary<Tag[], MetricSeries>.AlternateLookup<ReadOnlySpan<Tag>> _known;
    private readonly bool _isObserved;
    private readonly string _type;
    private readonly string _description;
    private readonly double[] _bounds = [];

    public MetricFamily(Instrument instrument)
    {
        _known = _series.GetAlternateLookup<ReadOnlySpan<Tag>>();
        (_isObserved, _description) = (instrument.IsObservable, instrument.Description ?? "");
        if (instrument is Histogram<double> histogram)
            _bounds = [.. histogram.Advice?.HistogramBucketBoundaries ?? [], double.PositiveInfinity];
        _type = _bounds.Length > 0 ? "histogram"
            : instrument is Counter<long> or ObservableCounter<long> or ObservableCounter<double> ? "counter" : "gauge";
        Name = PrometheusText.NameOf(instrument.Name, instrument.Unit, isCounter: _type == "counter");
    }

    /// <summary>Name in the text format.</summary>
    public string Name { get; }

    /// <summary>Records a measurement.</summary>
    /// <param name="report">Number of the report that reads observed values.</param>
    public void Record(double value, ReadOnlySpan<Tag> tags, int report)
    {
        if (!_known.TryGetValue(tags, out var series))
            series = _series.GetOrAdd(tags.ToArray(), t => new MetricSeries(PrometheusText.LabelsOf(t), _bounds));
        if (_isObserved)
            series.Set(value, report);
        else
            series.Add(value);
    }

    /// <summary>Writes the series. Observed values of earlier reports are gone: their group or tenant is no longer here.</summary>
    public void Write(StringBuilder text, int report)
    {
        text.Append(CultureInfo.InvariantCulture, $"# HELP {Name} {PrometheusText.Escape(_description)}\n# TYPE {Name} {_type}\n");
        foreach (var (tags, series) in _series.OrderBy(s => s.Value.Labels, StringComparer.Ordinal))
        {
            var isGone = _isObserved ? series.Report != report : series.IsIdle(Environment.TickCount64) && _series.Count > ManySeries;
            if (isGone)
                _series.TryRemove(tags, out _);
            else
                series.Write(text, Name);
        }
    }
}
