using System.Globalization;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Logging.Console;
using RaftKv.Engine;

namespace RaftKv.Server.Listeners;

/// <summary>
/// Writes each log entry as one line: time, level, category, event, message and exception. Text of clients cannot begin
/// another line or send control characters to the terminal.
/// </summary>
internal sealed class LineFormatter() : ConsoleFormatter(FormatterName)
{
    public const string FormatterName = "line";

    private const int MaxEventId = 1_000;

    public override void Write<TState>(in LogEntry<TState> logEntry, IExternalScopeProvider? scopeProvider, TextWriter textWriter)
    {
        var message = logEntry.Formatter(logEntry.State, logEntry.Exception);
        var exception = logEntry.Exception is null ? "" : $" {logEntry.Exception}";
        var time = DateTime.UtcNow.ToString("yyyy-MM-ddTHH:mm:ss.fffZ", CultureInfo.InvariantCulture);
        var text = PrintableText.OfLine($"{message}{exception}");
        // Without an id of its own, an event has a hash that the compiler generates. It would tell an operator nothing.
        var id = logEntry.EventId.Id is > 0 and <= MaxEventId and var number ? $"[{number}]" : "";
        textWriter.WriteLine($"{time} {NameOf(logEntry.LogLevel)}: {logEntry.Category}{id} {text}");
    }

    private static string NameOf(LogLevel level) => level switch
    {
        LogLevel.Trace => "trce",
        LogLevel.Debug => "dbug",
        LogLevel.Information => "info",
        LogLevel.Warning => "warn",
        LogLevel.Error => "fail",
        _ => "crit",
    };
}
