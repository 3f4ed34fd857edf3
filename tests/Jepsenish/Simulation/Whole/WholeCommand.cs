using System.CommandLine;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Simulation.Whole;

/// <summary>Creates the commands that carry out an <see cref="IWholeRun"/> for some seeds.</summary>
internal static class WholeCommand
{
    private static readonly Option<ulong> From = new("--from") { Description = "The first seed.", DefaultValueFactory = _ => 1 };
    private static readonly Option<uint> Seeds = new("--seeds") { Description = "Number of seeds.", DefaultValueFactory = _ => 1 };
    private static readonly Option<bool> Log = new("--log") { Description = "Prints the steps and the logs of the nodes." };

    public static Command Create() => Create(
        "whole", "Simulates a cluster with workers, an import, an index build, an archive, a restore and a recovery.", seed => new WholeRun(seed));

    public static Command Create(string name, string description, Func<ulong, IWholeRun> createRun)
    {
        var command = new Command(name, description) { From, Seeds, Log };
        command.SetAction((parsed, stop) => RunAsync(name, createRun, parsed, stop));
        return command;
    }

    private static async Task<int> RunAsync(string name, Func<ulong, IWholeRun> createRun, ParseResult parsed, CancellationToken stop)
    {
        var failed = 0;
        for (var i = 0u; i < parsed.GetValue(Seeds); i++)
        {
            stop.ThrowIfCancellationRequested();
            var seed = parsed.GetValue(From) + i;
            var run = createRun(seed);
            var failure = await Record.ExceptionAsync(run.RunAsync);
            if (parsed.GetValue(Log))
                run.Trace.Lines.ToList().ForEach(Console.WriteLine);
            failed += failure is null ? 0 : 1;
            Console.WriteLine(failure is null ? $"seed {seed}: {run.Hash:x16}" : $"FAILED; repeat with: {name} --from {seed} --log\n{failure}");
        }

        Console.WriteLine($"{failed} of {parsed.GetValue(Seeds)} seeds have failed");
        return failed == 0 ? Commands.Good : Commands.Bad;
    }
}
