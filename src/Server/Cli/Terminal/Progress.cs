using RaftKv.Server.Cli.Tables;

namespace RaftKv.Server.Cli;

/// <summary>
/// Shows on standard error what a long command has done: in a terminal one line that changes, elsewhere at most one line
/// in <see cref="LogInterval"/>. Dispose it before the result is printed.
/// </summary>
internal sealed class Progress(TextWriter output, int? width, TimeProvider clock) : IDisposable
{
    private static readonly TimeSpan LogInterval = TimeSpan.FromSeconds(5);

    private string _reported = "";
    private long _reportedAt;

    public Progress() : this(Console.Error, WidthOfTerminal, TimeProvider.System)
    {
    }

    /// <summary>Columns of the terminal behind standard error; null if there is none that can overwrite a line.</summary>
    private static int? WidthOfTerminal =>
        Console.IsErrorRedirected || Environment.GetEnvironmentVariable("TERM") is null or "" or "dumb" ? null : Math.Max(Console.WindowWidth, 40);

    public void Report(string text)
    {
        if (text == _reported || (width is null && _reported.Length > 0 && clock.GetElapsedTime(_reportedAt) < LogInterval))
            return;
        (_reported, _reportedAt) = (text, clock.GetTimestamp());
        if (width is { } columns)
            output.Write($"\r{TextWidth.Shorten(text, columns - 1)}\e[K");
        else
            output.WriteLine(text);
    }

    /// <summary>Removes the line from a terminal.</summary>
    public void Dispose()
    {
        if (width is not null && _reported.Length > 0)
            output.Write("\r\e[K");
    }
}
