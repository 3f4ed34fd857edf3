using Microsoft.Extensions.Logging.Console;

namespace RaftKv.Server.Listeners;

/// <summary>Writes logs to standard error, one line for each entry. Standard output is for results that scripts read.</summary>
internal static class ConsoleLogging
{
    /// <summary>The parts of Kestrel that log nothing of a request.</summary>
    private static readonly string[] ConnectionSources = ["Connections", "Transport", "Https"];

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
        // Below this level ASP.NET Core logs the paths of requests, and quotes invalid lines and headers. Each of them can have a token.
        logging.AddFilter("Microsoft", level > LogLevel.Warning ? level : LogLevel.Warning);
        foreach (var source in level == LogLevel.Trace ? ConnectionSources : [])
            logging.AddFilter($"Microsoft.AspNetCore.Server.Kestrel.{source}", level);
        // The command reports a port in use in one line; these loggers would add a stack trace.
        logging.AddFilter("Microsoft.Extensions.Hosting", LogLevel.None);
        logging.AddFilter("Microsoft.AspNetCore.Hosting", LogLevel.None);
    }
}
