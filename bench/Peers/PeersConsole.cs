using Spectre.Console;

namespace RaftKv.Bench.Peers;

/// <summary>Shows the progress of a comparison and its result.</summary>
internal static class PeersConsole
{
    /// <summary>Runs the comparison. Progress goes to standard error, so that standard output contains the result only.</summary>
    public static Task ShowAsync(int steps, Func<Action<string>, CancellationToken, Task> run, CancellationToken cancellation) =>
        For(Console.Error, Console.IsErrorRedirected).Progress()
        .Columns(new TaskDescriptionColumn { Alignment = Justify.Left }, new ProgressBarColumn(), new RemainingTimeColumn())
        .StartAsync(async progress =>
        {
            var shown = progress.AddTask("starting", maxValue: steps);
            var begun = 0;
            await run(
                step =>
                {
                    shown.Description = step;
                    shown.Value = begun++;
                },
                cancellation);
            shown.Value = steps;
        });

    /// <summary>Creates a console. Colours and line breaks are for terminals only.</summary>
    public static IAnsiConsole For(TextWriter writer, bool isRedirected)
    {
        var console = AnsiConsole.Create(
            new AnsiConsoleSettings { Out = new AnsiConsoleOutput(writer), Ansi = isRedirected ? AnsiSupport.No : AnsiSupport.Detect });
        if (isRedirected)
            console.Profile.Width = 200;
        return console;
    }
}
