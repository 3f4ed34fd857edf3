using System.CommandLine;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;

namespace RaftKv.Server.Cli;

internal static class RecoverCommand
{
    public static Command Create()
    {
        var data = new Option<string>("--data") { Description = "Data directory of the stopped surviving node", HelpName = "DIR", Required = true };
        var key = Setting.Find("keyFile")!.CreateFlag();
        var survivor = new Option<string?>("--only-survivor")
        {
            Description = "Name of that node. Confirms that all other members are permanently lost, and makes the change",
            HelpName = "NAME",
        };
        var command = new Command("recover", """
            Turns a stopped node into a cluster of one node, after its cluster has permanently lost its majority. Writes
            that only the lost nodes had are lost. The lost nodes cannot come back with their data.
            Without --only-survivor it only shows what would be kept and lost.

            Examples:
              raftkv recover --data data/n1
              raftkv recover --data data/n1 --only-survivor n1
            """) { data, key, survivor };
        command.SetAction(async (parsed, cancellation) =>
        {
            try
            {
                var recovery = SurvivorRecovery.Open(LocalPath.Resolve(data.Name, parsed.GetValue(data)!), KeysOf(parsed, key));
                return await RunAsync(recovery, parsed.GetValue(survivor), cancellation);
            }
            catch (RaftKvStartException e)
            {
                throw new CommandLineException(ExitCode.CannotStart, e.Message, e);
            }
        });
        return command;
    }

    private static RaftKvOptions KeysOf(ParseResult parsed, Option key)
    {
        var options = new RaftKvOptions { KeyFile = parsed.GetValue((Option<string?>)key) is { } file ? LocalPath.Resolve(key.Name, file) : null };
        MasterKeyVariable.AddTo(options);
        return options;
    }

    private static async Task<int> RunAsync(SurvivorRecovery recovery, string? survivor, CancellationToken cancellation)
    {
        if (survivor is not null && survivor != recovery.Name)
            throw CommandLineException.Usage(
                $"--only-survivor is '{survivor}', but the data directory belongs to node {recovery.Name}; nothing was changed");
        var report = recovery.Inspect();
        var output = Console.Out;
        if (report.Others.Count == 0)
        {
            output.WriteLine($"{recovery.Name} is already the only member of its cluster; nothing was changed");
            return ExitCode.Ok;
        }

        var others = string.Join(", ", report.Others);
        output.WriteLine($"{recovery.Name} has these logs. If several nodes survived, recover the one with the greatest terms; if they "
            + "are equal, the one with the greatest entries:");
        foreach (var end in report.Held)
            output.WriteLine($"  group {end.Group}: term {end.Term}, entry {end.Index}");
        output.WriteLine($"Writes that were acknowledged by the other nodes and did not reach {recovery.Name} are lost.");
        if (report.Lost.Count > 0)
            output.WriteLine($"{recovery.Name} has no data of {(report.Lost.Count == 1 ? "group" : "groups")} "
                + $"{string.Join(", ", report.Lost)}: all keys there are lost, and the "
                + $"{(report.Lost.Count == 1 ? "group begins" : "groups begin")} empty.");
        if (survivor is null)
        {
            output.WriteLine($"Nothing was changed. Use this command only if most nodes of the cluster are permanently lost. To give up "
                + $"{others}, repeat it with --only-survivor {recovery.Name}.");
            return ExitCode.Failed;
        }

        IReadOnlyList<string> emptied;
        using (var progress = new Progress())
        {
            progress.Report($"{recovery.Name} applies its log");
            emptied = await recovery.RunAsync(cancellation);
        }

        if (emptied.Count > 0)
            output.WriteLine($"Tenants that lost keys with their groups: {string.Join(", ", emptied)}.");
        output.WriteLine($"{recovery.Name} is the only member of its cluster, and refuses the data directories of {others}. Start it as "
            + "before. New nodes join with an empty data directory and 'raftkv serve --join'.");
        return ExitCode.Ok;
    }
}
