using RaftKv.Server.Listeners;

namespace RaftKv.Server.Cli;

/// <summary>Writes the reason that ends a node as an entry of its log, if that log is JSON. A collector would drop a line of plain text.</summary>
internal sealed partial class ExitLog
{
    /// <summary>Format of the log, as far as the command has read its settings.</summary>
    public string? Format { get; set; } = Environment.GetEnvironmentVariable(Setting.Find("logFormat")!.Variable!);

    /// <summary>Runs a command and returns its exit code. With a log of text, exceptions pass on to the caller.</summary>
    public async Task<int> RunAsync(Func<Task<int>> command)
    {
        try
        {
            return await command();
        }
        catch (Exception e) when (Format is "json")
        {
            var (exitCode, reason) = ErrorLine.Describe(e);
            // Also with the log level "none", like the line of text.
            using var loggers = LoggerFactory.Create(logging => ConsoleLogging.Add(logging, LogLevel.Critical, isJson: true));
            var logger = loggers.CreateLogger<HostRun>();
            LogExit(logger, exitCode, reason);
            return exitCode;
        }
    }

    [LoggerMessage(71, LogLevel.Critical, "the process ends with exit code {exitCode}: {reason}")]
    private static partial void LogExit(ILogger logger, int exitCode, string reason);
}
