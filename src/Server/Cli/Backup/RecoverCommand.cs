using System.CommandLine;
using RaftKv.Engine;
using RaftKv.Engine.State.Partitions;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Settings;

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
            Description = "Recovers the node although it lacks whole partitions, which begin empty, has unreadable values, or is behind the archive",
        };
        var archive = new Option<string?>("--archive")
        {
            Description = "Directory or URL with the cluster's backups. Shows whether they have later data than the node",
            HelpName = "PATH",
        };
        var floor = new Option<long?>("--revision-floor")
        {
            Description = "Number above all fencing tokens and revisions that other systems have seen, if a clock is or was wrong",
            HelpName = "N",
        };
        var acceptsRepeats = new Option<bool>("--accept-repeated-tokens")
        {
            Description = "Recovers a node whose revisions are ahead of the date without a floor",
        };
        var command = new Command("recover", """
            Turns a stopped node into a new cluster of one node: the survivor of a cluster that has permanently lost its
            majority, or a copy of a data directory. Writes that it lacks are lost. The other nodes cannot come back with their data.
            Without --only-survivor it only shows what would be kept and lost.

            Examples:
              raftkv recover --data data/n1 --archive /backups
              raftkv recover --data data/n1 --only-survivor n1
            """) { data, key, archive, survivor, acceptsLoss, floor, acceptsRepeats };
        command.SetAction(async (parsed, cancellation) =>
        {
            try
            {
                if (parsed.GetValue(floor) is < 0 or > RevisionClock.HighestFloor)
                    throw CommandLineException.Usage($"{floor.Name} must be between 0 and {RevisionClock.HighestFloor}");
                var keys = KeysOf(parsed, key);
                var backups = parsed.GetValue(archive) is { } path ? BackupLocation.Resolve(archive.Name, path) : null;
                var recovery = SurvivorRecovery.Open(LocalPath.Resolve(data.Name, parsed.GetValue(data)!), keys);
                recovery.RevisionFloor = (ulong?)parsed.GetValue(floor) ?? (parsed.GetValue(acceptsRepeats) ? 0 : null);
                return await RunAsync(recovery, parsed.GetValue(survivor), parsed.GetValue(acceptsLoss), backups, keys, cancellation);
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

    private static async Task<int> RunAsync(
        SurvivorRecovery recovery, string? survivor, bool acceptsLoss, string? archive, RaftKvOptions keys, CancellationToken cancellation)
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
        var comparison = archive is null ? null
            : await ArchiveComparison.RunAsync(archive, recovery.Name, report, keys.ReadMasterKey(), cancellation);
        var isBehind = comparison?.IsSurvivorBehind == true;
        report = report with
        {
            HighestRevision = Math.Max(report.HighestRevision, comparison?.HighestRevision ?? 0),
            Lives = comparison?.Lives ?? report.Lives,
        };
        Print(report, recovery.Name, output);
        foreach (var line in comparison?.Lines ?? [])
            output.WriteLine(line);
        if (survivor is null)
        {
            if (comparison is null)
                output.WriteLine("If the cluster has backups, add --archive to see whether they have later data.");
            output.WriteLine("Nothing was changed. "
                + (report.Others.Count == 0
                    ? $"{recovery.Name} is already the only member of its cluster. If this directory is a copy that was put back"
                    : $"Use this command only if most nodes of the cluster are permanently lost. To go on without {others}")
                + $", repeat it with --only-survivor {recovery.Name}{(report.NeedsAcceptance || isBehind ? " --accept-loss" : "")}"
                + $"{(report.RevisionLead > TimeSpan.Zero ? " --revision-floor N" : "")}.");
            return report is { Others.Count: 0, WasInterrupted: false } ? ExitCode.Ok : ExitCode.Failed;
        }

        if (isBehind && !acceptsLoss)
            throw new RaftKvStartException($"node {recovery.Name} is behind the backups, so nothing was changed: restore one, or add --accept-loss");
        using (var progress = new Progress())
        {
            if ((acceptsLoss || !report.NeedsAcceptance) && (report.RevisionLead == TimeSpan.Zero || recovery.RevisionFloor is not null))
                progress.Report($"{recovery.Name} applies its log");
            await recovery.CarryOutAsync(report, acceptsLoss, cancellation);
        }

        output.WriteLine($"{recovery.Name} is the only member of its cluster"
            + (report.Others.Count == 0 ? "" : $", and refuses the data directories of {others}")
            + ". Start it as before. New nodes join with a new data directory and 'raftkv serve --join'.");
        return ExitCode.Ok;
    }

    private static DateTimeOffset DateOf(long logTime, SurvivorReport report) => DateTimeOffset.FromUnixTimeMilliseconds(logTime + report.WallLead);

    private static string DescribeAge(SurvivorReport report, string node)
    {
        var date = DateOf(report.WasInterrupted ? report.Lives!.Lives[^1].Until.ToUnixTimeMilliseconds() : report.Held.Max(end => end.Time), report);
        var age = Ambient.Time.GetUtcNow() - date;
        return $"The data of {node} ends at {TimeText.Of(date)}, "
            + (age >= TimeSpan.Zero ? $"{QuantityText.RoundTime(age)} ago." : "which is in the future, so a clock is or was wrong.");
    }

    private static void Print(SurvivorReport report, string node, TextWriter output)
    {
        if (report.WasInterrupted)
            output.WriteLine("An earlier recovery of this directory was interrupted. The losses that it has named still apply.");
        PrintList(
            $"{node} has these logs. If several nodes survived, recover the one with the greatest terms; if they are equal, the one with the "
                + "greatest entries:",
            [.. report.Held.Select(end => $"group {end.Group}: term {end.Term}, entry {end.Index}{DescribeDate(end)}")]);
        output.WriteLine(DescribeAge(report, node));
        if (!report.WasInterrupted && report.Held.MinBy(end => end.Time) is var oldest && oldest.Time < report.Held[0].Time - LogEnd.ClockTolerance)
            output.WriteLine($"Its group {oldest.Group} ends already at {TimeText.Of(DateOf(oldest.Time, report))}: it was idle, or it lags.");
        if (report.RevisionLead > TimeSpan.Zero)
            output.WriteLine($"The cluster's revisions, up to {report.HighestRevision}, are {QuantityText.RoundTime(report.RevisionLead)} "
                + "ahead of the date. The lost nodes may have given higher ones, so fencing tokens can repeat without a --revision-floor.");
        output.WriteLine("Writes that did not reach this directory are lost. That includes changes of tenants and access tokens.");
        output.WriteLine("So a removed access token can be valid again; check 'raftkv token list'.");
        if (report.Lost.Count > 0)
            output.WriteLine($"{node} has no data of {(report.Lost.Count == 1 ? "group" : "groups")} "
                + $"{string.Join(", ", report.Lost)}: all keys there are lost, and the "
                + $"{(report.Lost.Count == 1 ? "group begins" : "groups begin")} empty.");
        if (report.UnreadableKeys > 0)
            output.WriteLine($"The store of {node} is damaged, so up to {report.UnreadableKeys} of its keys have lost their values. "
                + "'raftkv doctor' names them.");
        PrintList("These tenants lose all keys of some partitions:", [.. report.Missing.Select(m => $"{m.Tenant}: {m.Description}")]);
        PrintList(
            $"These partitions belong to no tenant that {node} knows, because it has missed a part of a creation, split, restore or drop. Each "
                + "becomes a tenant of its own:",
            [.. report.Unclaimed.Select(p => $"{p.NewTenant}: {p.Keys} {(p.Keys == 1 ? "key" : "keys")} in group {p.Group}")]);
        PrintList(
            "The partitions of these tenants may be of different moments, so their transactions and indexes may be incomplete. Check them "
                + "afterwards, or roll them back to a backup:",
            report.Inconsistent);

        // An interrupted recovery has added entries of its own.
        string DescribeDate(LogEnd end) => report.WasInterrupted ? "" : $", from {TimeText.Of(DateOf(end.Time, report))}";

        void PrintList(string heading, IReadOnlyList<string> lines)
        {
            if (lines.Count > 0)
                output.WriteLine(heading);
            foreach (var line in lines)
                output.WriteLine($"  {line}");
        }
    }
}
