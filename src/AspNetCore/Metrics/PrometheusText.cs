using System.Globalization;
using System.Text;

namespace RaftKv.AspNetCore.Metrics;

/// <summary>
/// Names and labels in the text format of Prometheus. Names follow the rules of OpenTelemetry, so that a dashboard also works with metrics
/// that an application exports with its packages (https://opentelemetry.io/docs/specs/otel/compatibility/prometheus_and_openmetrics).
/// </summary>
internal static class PrometheusText
{
    /// <summary>Returns the name of a metric with its unit: <c>raftkv_commit_duration_seconds</c>.</summary>
    public static string NameOf(string name, string? unit, bool isCounter)
    {
        var suffix = unit switch { "s" => "_seconds", "By" => "_bytes", _ => "" };
        var text = Restrict(name);
        return $"{text}{(text.EndsWith(suffix, StringComparison.Ordinal) ? "" : suffix)}{(isCounter ? "_total" : "")}";
    }

    /// <summary>Returns attributes as labels, without braces: <c>db_namespace="carts",raftkv_quota="keys"</c>.</summary>
    public static string LabelsOf(IEnumerable<KeyValuePair<string, object?>> tags) => string.Join(',', tags.Select(tag =>
    {
        var value = Escape(Convert.ToString(tag.Value, CultureInfo.InvariantCulture) ?? "");
        return $"{Restrict(tag.Key)}=\"{value.Replace("\"", "\\\"", StringComparison.Ordinal)}\"";
    }));

    /// <summary>Escapes a description. A label also needs escaped quotes.</summary>
    public static string Escape(string text) =>
        text.Replace("\\", "\\\\", StringComparison.Ordinal).Replace("\n", "\\n", StringComparison.Ordinal);

    /// <summary>Replaces all characters that a name cannot have.</summary>
    private static string Restrict(string name)
    {
        var text = new StringBuilder(name);
        for (var i = 0; i < text.Length; i++)
        {
            if (!char.IsAsciiLetter(text[i]) && !(i > 0 && char.IsAsciiDigit(text[i])))
                text[i] = '_';
        }

        return text.ToString();
    }
}
