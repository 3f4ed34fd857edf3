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
        var acceptsLoss = new Option<bool>("--accept-loss")
        {
            Description = "Recovers the node although it lacks whole partitions. They begin empty",
        };
        var command = new Command("recover", """
            Turns a stopped node into a new cluster of one node: the survivor of a cluster that has permanently lost its
            majority, or a copy of a data directory. Writes that it lacks are lost. The other nodes cannot come back with their data.
            Without --only-survivor it only shows what would be kept and lost.

            Examples:
              raftkv recover --data data/n1
              raftkv recover --data data/n1 --only-survivor n1
            """) { data, key, survivor, acceptsLoss };
        command.SetAction(async (parsed, cancellation) =>
        {
            try
            {
                var recovery = SurvivorRecovery.Open(LocalPath.Resolve(data.Name, parsed.GetValue(data)!), KeysOf(parsed, key));
                return await RunAsync(recovery, parsed.GetValue(survivor), parsed.GetValue(acceptsLoss), cancellation);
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

    private static async Task<int> RunAsync(SurvivorRecovery recovery, string? survivor, bool acceptsLoss, CancellationToken cancellation)
    {
        if (survivor is not null && survivor != recovery.Name)
            throw CommandLineException.Usage(
                $"--only-survivor is '{survivor}', but the data directory belongs to node {recovery.Name}; nothing was changed");
        SurvivorReport report;
        using (var progress = new Progress())
        {
            progress.Report($"{recovery.Name} examines its data");
            report = await recovery.InspectAsync(cancellation);
        }

        var (output, others) = (Console.Out, string.Join(", ", report.Others));
        Print(report, recovery.Name, output);
        if (survivor is null)
        {
            output.WriteLine("Nothing was changed. "
                + (report.Others.Count == 0
                    ? $"{recovery.Name} is already the only member of its cluster. If this directory is a copy that was put back"
                    : $"Use this command only if most nodes of the cluster are permanently lost. To give up {others}")
                + $", repeat it with --only-survivor {recovery.Name}{(report.HasLoss ? " --accept-loss" : "")}.");
            return report is { Others.Count: 0, WasInterrupted: false } ? ExitCode.Ok : ExitCode.Failed;
        }

        using (var progress = new Progress())
        {
            if (acceptsLoss || !report.HasLoss)
                progress.Report($"{recovery.Name} applies its log");
            await recovery.CarryOutAsync(report, acceptsLoss, cancellation);
        }

        output.WriteLine($"{recovery.Name} is the only member of its cluster"
            + (report.Others.Count == 0 ? "" : $", and refuses the data directories of {others}")
            + ". Start it as before. New nodes join with a new data directory and 'raftkv serve --join'.");
        return ExitCode.Ok;
    }

    private static void Print(SurvivorReport report, string node, TextWriter output)
    {
        if (report.WasInterrupted)
            output.WriteLine("An earlier recovery of this directory was interrupted. The losses that it has named still apply.");
        PrintList(
            $"{node} has these logs. If several nodes survived, recover the one with the greatest terms; if they are equal, the one with the "
                + "greatest entries:",
            [.. report.Held.Select(end => $"group {end.Group}: term {end.Term}, entry {end.Index}")]);
        output.WriteLine("Writes that did not reach this directory are lost. That includes changes of tenants and access tokens.");
        output.WriteLine("So a removed access token can be valid again; check 'raftkv token list'.");
        if (report.Lost.Count > 0)
            output.WriteLine($"{node} has no data of {(report.Lost.Count == 1 ? "group" : "groups")} "
                + $"{string.Join(", ", report.Lost)}: all keys there are lost, and the "
                + $"{(report.Lost.Count == 1 ? "group begins" : "groups begin")} empty.");
        PrintList("These tenants lose all keys of some partitions:", [.. report.Missing.Select(m => $"{m.Tenant}: {m.Description}")]);
        PrintList(
            $"These partitions belong to no tenant that {node} knows, because it has missed a part of a creation, split, restore or drop. Each "
                + "becomes a tenant of its own:",
            [.. report.Unclaimed.Select(p => $"{p.NewTenant}: {p.Keys} {(p.Keys == 1 ? "key" : "keys")} in group {p.Group}")]);
        PrintList(
            "The partitions of these tenants may be of different moments, so their transactions and indexes may be incomplete. Check them "
                + "afterwards, or roll them back to a backup:",
            report.Inconsistent);

        void PrintList(string heading, IReadOnlyList<string> lines)
        {
            if (lines.Count > 0)
                output.WriteLine(heading);
            foreach (var line in lines)
                output.WriteLine($"  {line}");
        }
    }
}
