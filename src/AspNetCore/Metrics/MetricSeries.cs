using System.Globalization;
using System.Text;

namespace RaftKv.AspNetCore.Metrics;

/// <summary>A sum, an observed value, or a histogram. Thread-safe; <see cref="IsIdle"/> and <see cref="Write"/> are for one thread.</summary>
/// <param name="labels">Labels in the text format, without braces.</param>
/// <param name="bounds">Upper bounds of the buckets, the last one infinite; empty if this is no histogram.</param>
internal sealed class MetricSeries(string labels, double[] bounds)
{
    /// <summary>Milliseconds without a measurement after which a series is idle.</summary>
    private const long IdleAfter = 3_600_000;

    private readonly long[] _buckets = new long[bounds.Length];
    private double _value;
    private double _seenValue = double.NaN;
    private long _changedAt;

    public string Labels => labels;

    /// <summary>Number of the last report with an observed value.</summary>
    public int Report { get; private set; }

    /// <summary>Sets an observed value.</summary>
    public void Set(double value, int report) => (_value, Report) = (value, report);

    /// <summary>Adds to the sum, and counts the value in its bucket.</summary>
    public void Add(double value)
    {
        for (var i = 0; i < bounds.Length; i++)
        {
            if (value > bounds[i])
                continue;
            Interlocked.Increment(ref _buckets[i]);
            break;
        }

        for (var sum = Volatile.Read(ref _value); ;)
        {
            var seen = Interlocked.CompareExchange(ref _value, sum + value, sum);
            if (seen.Equals(sum))
                return;
            sum = seen;
        }
    }

    /// <summary>True if the value has not changed for an hour. Call it for each report.</summary>
    public bool IsIdle(long now)
    {
        var value = Volatile.Read(ref _value);
        if (!value.Equals(_seenValue))
            (_seenValue, _changedAt) = (value, now);
        return now - _changedAt > IdleAfter;
    }

    public void Write(StringBuilder text, string name)
    {
        if (bounds.Length == 0)
        {
            WriteLine(text, name, labels, _value);
            return;
        }

        var count = 0L;
        for (var i = 0; i < bounds.Length; i++)
        {
            count += Volatile.Read(ref _buckets[i]);
            var bound = double.IsInfinity(bounds[i]) ? "+Inf" : bounds[i].ToString("0.###############", CultureInfo.InvariantCulture);
            WriteLine(text, $"{name}_bucket", $"{labels}{(labels.Length > 0 ? "," : "")}le=\"{bound}\"", count);
        }

        WriteLine(text, $"{name}_sum", labels, Volatile.Read(ref _value));
        WriteLine(text, $"{name}_count", labels, count);
    }

    private static void WriteLine(StringBuilder text, string name, string labels, double value)
    {
        text.Append(name);
        if (labels.Length > 0)
            text.Append('{').Append(labels).Append('}');
        text.Append(CultureInfo.InvariantCulture, $" {value}\n");
    }
}
