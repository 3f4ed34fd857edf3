using Microsoft.Extensions.Logging.Console;

namespace RaftKv.Server.Listeners;

/// <summary>Writes logs to standard error, one line for each entry. Standard output is for results that scripts read.</summary>
internal static class ConsoleLogging
{
    /// <param name="isJson">True for a JSON object in each line.</param>
    public static void Add(ILoggingBuilder logging, LogLevel level, bool isJson)
    {
        logging.ClearProviders();
        logging.AddConsole(o => o.FormatterName = isJson ? ConsoleFormatterNames.Json : LineFormatter.FormatterName);
        logging.Services.AddSingleton<ConsoleFormatter, LineFormatter>();
        logging.Services.Configure<JsonConsoleFormatterOptions>(o => (o.UseUtcTimestamp, o.TimestampFormat) = (true, "yyyy-MM-ddTHH:mm:ss.fffZ"));
        logging.Services.Configure<ConsoleLoggerOptions>(o =>
        {
            o.LogToStandardErrorThreshold = LogLevel.Trace;
            // Drops and counts messages while a full pipe is not read. Waiting would block the threads that serve
            // groups.
            o.QueueFullMode = ConsoleLoggerQueueFullMode.DropWrite;
        });
        logging.SetMinimumLevel(level);
        // Below this level Kestrel logs each request.
        logging.AddFilter("Microsoft", level == LogLevel.Trace || level > LogLevel.Warning ? level : LogLevel.Warning);
        // The command reports a port in use in one line; these loggers would add a stack trace.
        logging.AddFilter("Microsoft.Extensions.Hosting", LogLevel.None);
        logging.AddFilter("Microsoft.AspNetCore.Hosting", LogLevel.None);
    }
}
