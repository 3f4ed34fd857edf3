using RaftKv.Hosting.Settings;

namespace RaftKv.Server.Cli;

/// <summary>Reads a time of the command line.</summary>
internal static class PointInTime
{
    /// <exception cref="CommandLineException">The text is no time.</exception>
    public static DateTimeOffset Parse(string text, DateTimeOffset now) =>
        TimeText.TryRead(text, now) ?? throw CommandLineException.Usage($"'{text}' is no time; write it like {TimeText.Examples}");
}
