using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using System.Text;
using RaftKv.Engine.Callbacks;

namespace RaftKv.AspNetCore.Metrics;

/// <summary>Listens to the instruments of a meter and of the .NET runtime, and reports their values. Thread-safe.</summary>
internal sealed class MetricsCollector : IDisposable
{
    private readonly MeterListener _listener = new();
    private readonly ConcurrentDictionary<Instrument, MetricFamily> _families = new();
    private readonly Lock _gate = new();
    private int _report;

    public MetricsCollector(Meter meter)
    {
        _listener.InstrumentPublished = (instrument, listener) =>
        {
            if (instrument.Meter == meter || instrument.Meter.Name == "System.Runtime")
                listener.EnableMeasurementEvents(instrument, _families.GetOrAdd(instrument, i => new MetricFamily(i)));
        };
        _listener.MeasurementsCompleted = (instrument, _) => _families.TryRemove(instrument, out var _);
        _listener.SetMeasurementEventCallback<double>((_, value, tags, family) => ((MetricFamily)family!).Record(value, tags, _report));
        _listener.SetMeasurementEventCallback<long>((_, value, tags, family) => ((MetricFamily)family!).Record(value, tags, _report));
        _listener.Start();
    }

    /// <summary>Returns all values in the text format of Prometheus.</summary>
    public byte[] Report()
    {
        ListenerQueue.Flush();
        // Observed values belong to one report.
        lock (_gate)
        {
            _report++;
            _listener.RecordObservableInstruments();
            var text = new StringBuilder();
            foreach (var family in _families.Values.OrderBy(f => f.Name, StringComparer.Ordinal))
                family.Write(text, _report);
            return Encoding.UTF8.GetBytes(text.ToString());
        }
    }

    public void Dispose() => _listener.Dispose();
}
