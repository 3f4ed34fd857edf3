using System.CommandLine;

namespace RaftKv.Server.Cli;

/// <summary>raftkv top: the live state of a cluster in a terminal.</summary>
internal static class TopCommand
{
    private static readonly TimeSpan RetryInterval = TimeSpan.FromSeconds(1);

    public static Command Create()
    {
        var endpoint = NodeClient.EndpointOption();
        var once = new Option<bool>("--once") { Description = "Prints the state once. A pipe gets the same" };
        var command = new Command("top", """
            Shows the load, nodes, leaders and busiest tenants, once a second. q or Ctrl-C ends it. It continues when the node
            restarts.

            Examples:
              raftkv top --endpoint 127.0.0.1:8080
              raftkv top --once
            """)
        {
            once, endpoint,
        };
        command.SetAction((parsed, cancellation) =>
            RunAsync(ListenAddress.ParseEndpoint(parsed.GetValue(endpoint)!), parsed.GetValue(once), cancellation));
        return command;
    }

    private static async Task<int> RunAsync(string endpoint, bool isOnce, CancellationToken cancellation)
    {
        var console = Terminal.Create();
        await using var node = new LiveReader(endpoint);
        // The first answer shows whether a node listens at this address. Later errors are part of the view.
        var view = new TopView(await node.ReadAsync(cancellation));
        if (isOnce || !LiveScreen.IsSupported(console))
        {
            // Nodes measure their load from the first event on, and need a second for it.
            await node.ReadAsync(cancellation);
            view = new TopView(await node.ReadAsync(cancellation));
            foreach (var line in view.Render(console))
                Console.Out.WriteLine(line);
            return ExitCode.Ok;
        }

        using var screen = new LiveScreen(console);
        while (!screen.Ended.IsCancellationRequested)
        {
            screen.Draw(view.Render);
            try
            {
                view = new TopView(await node.ReadAsync(screen.Ended));
            }
            catch (CommandLineException e)
            {
                view = view with { Problem = e.Message };
                await Task.Delay(RetryInterval, screen.Ended).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
            catch (OperationCanceledException) when (screen.Ended.IsCancellationRequested)
            {
                break;
            }
        }

        return ExitCode.Ok;
    }
}
