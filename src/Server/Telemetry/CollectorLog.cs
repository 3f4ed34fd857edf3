using System.Diagnostics.Tracing;
using System.Globalization;

namespace RaftKv.Server.Telemetry;

/// <summary>
/// Logs once that the collector does not take some data, and once that it takes all data again. The exporter reports each attempt as an
/// event, and variables with wrong values, too.
/// </summary>
internal sealed partial class CollectorLog(string collector, ILogger logger) : EventListener
{
    /// <summary>Numbers of the exporter's events for wrong values.</summary>
    private const int UnsupportedProtocol = 8, InvalidValue = 11;

    private const string Exception = "Exception: ", Inner = ", see inner exception.";

    /// <summary>Addresses whose latest export failed. Metrics and traces have different ones, and a collector may take one of them only.</summary>
    private readonly HashSet<string> _failed = [];

    /// <summary>Addresses whose latest answer rejected a part of the data. Guarded by the lock of <see cref="_failed"/>.</summary>
    private readonly HashSet<string> _rejecting = [];

    /// <summary>Records an answer that the exporter takes for a success.</summary>
    /// <param name="rejected">Number of data points or spans that the collector has rejected.</param>
    public void OnAnswer(string address, ulong rejected, string reason)
    {
        lock (_failed)
        {
            if (rejected == 0)
                OnSuccess(_rejecting, address);
            else if (_rejecting.Add(address))
                LogRejected(rejected, WithoutQuery(address), reason.Length == 0 ? "it gives no reason" : reason);
        }
    }

    protected override void OnEventSourceCreated(EventSource eventSource)
    {
        if (eventSource.Name == "OpenTelemetry-Exporter-OpenTelemetryProtocol")
            EnableEvents(eventSource, EventLevel.Informational);
    }

    protected override void OnEventWritten(EventWrittenEventArgs eventData)
    {
        if (eventData is { EventId: UnsupportedProtocol or InvalidValue, Message: { } message, Payload: { } values })
        {
            LogIgnored(string.Format(CultureInfo.InvariantCulture, message, [.. values]));
            return;
        }

        var address = eventData.Payload is [string first, ..] && OtlpExport.IsCollector(first) ? first : collector;
        lock (_failed)
        {
            if (eventData.EventName == "ExportSuccess")
                OnSuccess(_failed, address);
            else if (eventData.Level <= EventLevel.Warning && _failed.Add(address) && _failed.Count == 1)
                LogRefused(WithoutQuery(address), ReasonOf(eventData));
        }
    }

    private void OnSuccess(HashSet<string> troubled, string address)
    {
        if (troubled.Remove(address) && _failed.Count == 0 && _rejecting.Count == 0)
            LogReached(WithoutQuery(collector));
    }

    /// <summary>Some collectors take their access key in the query.</summary>
    private static string WithoutQuery(string address) => address.Split('?')[0];

    /// <summary>Returns the reason in one line.</summary>
    private static string ReasonOf(EventWrittenEventArgs failure)
    {
        var lines = failure.Payload?.OfType<string>().LastOrDefault(text => text.Length > 0)?.Split('\n') ?? ["unknown reason"];
        var reason = MessageOf(lines[0]);
        return (reason.EndsWith(Inner, StringComparison.Ordinal) && lines.Length > 1 ? $"{reason[..^Inner.Length]}: {MessageOf(lines[1])}" : reason)
            .TrimEnd('.');
    }

    /// <summary>Returns the message in a line of an exception's text, where its type comes first.</summary>
    private static string MessageOf(string line) =>
        line[(line.IndexOf(Exception, StringComparison.Ordinal) is >= 0 and var type ? type + Exception.Length : 0)..].TrimEnd('\r');

    [LoggerMessage(80, LogLevel.Warning,
        "the collector takes no data at {address}: {reason}. The node continues without it, and keeps trying")]
    private partial void LogRefused(string address, string reason);

    [LoggerMessage(81, LogLevel.Information, "the collector at {collector} takes all data again")]
    private partial void LogReached(string collector);

    [LoggerMessage(82, LogLevel.Warning, "a variable of OpenTelemetry is ignored: {problem}")]
    private partial void LogIgnored(string problem);

    [LoggerMessage(83, LogLevel.Warning, "the collector has rejected {count} data points or spans at {address}: {reason}")]
    private partial void LogRejected(ulong count, string address, string reason);
}
