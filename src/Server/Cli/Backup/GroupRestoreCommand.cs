using System.CommandLine;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.Encryption;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Settings;
using RaftKv.Server.Cli.Processes;
using RaftKv.Server.Cli.Tables;

namespace RaftKv.Server.Cli;

/// <summary>raftkv group restore: rolls back the tenants of the groups that were given up, and then removes these groups.</summary>
/// <remarks>The command keeps no state. Each step takes tenants or groups off the cluster's list of lost ones, so a repetition continues.</remarks>
internal static class GroupRestoreCommand
{
    public static Command Create()
    {
        var source = new Argument<string>("DIR") { Description = "Directory or URL with the cluster's backups" };
        var time = new Option<string?>("--at")
        {
            Description = "Takes no restore point after this time. By default each tenant gets its last one with all keys", HelpName = "TIME",
        };
        var cluster = new Option<string?>("--from-cluster") { Description = "Takes the backups of another cluster than this one", HelpName = "ID" };
        var save = new Option<string?>("--save-to")
        {
            Description = "Directory or URL for the backup that saves the remaining keys first [default: DIR]", HelpName = "PATH",
        };
        var acceptsLoss = new Option<bool>("--accept-loss") { Description = "Drops the tenants for which no backup fits" };
        var yes = new Option<bool>("--yes") { Description = "Carries out the plan without a question. Needed if there is no terminal" };
        var rate = UnitOption.Bytes("--rate", "Maximum bytes that are loaded in a second, such as 50MB [default: pauses for half of the time]");
        var (key, endpoint) = (BackupVerifyCommand.KeyFileOption(), NodeClient.EndpointOption());
        var command = new Command("restore", """
            Rolls back the tenants that had partitions in groups that were given up, and then removes these groups.
            It shows its plan and asks before it changes anything. Repeat it after an interruption.

            Example:
              raftkv group restore /backups
            """) { source, time, cluster, save, acceptsLoss, yes, rate, key, endpoint };
        command.SetAction(async parsed =>
        {
            var (at, path) = (parsed.GetValue(endpoint)!, BackupLocation.Resolve("DIR", parsed.GetValue(source)!));
            var until = parsed.GetValue(time) is { } text ? PointInTime.Parse(text, DateTimeOffset.Now) : (DateTimeOffset?)null;
            var saveTo = parsed.GetValue(save) is { } other ? BackupLocation.Resolve(save.Name, other) : path;
            var master = BackupVerifyCommand.ReadKey(parsed.GetValue(key));
            // Each upload has only the tenants that it restores. Their names could exceed the longest URL.
            var request = new RestoreRequest(at, [], As: null, RestoreRequest.CheckRate(parsed.GetValue(rate)), Replaces: true);
            var (plan, origins) = await LossPlan.ReadAsync(at);
            if (plan.Groups.Count == 0)
            {
                Console.Out.WriteLine("no group is given up, so there is nothing to restore");
                return ExitCode.Ok;
            }

            try
            {
                var directory = await BackupDirectory.OpenAsync(BackupLocation.Places.ForReading(path), default);
                plan = plan.Tenants.Count == 0 ? plan : await plan.WithBackupsAsync(directory, origins, parsed.GetValue(cluster), until, master);
                Show(plan, saveTo);
                var lacksWord = plan.Tenants.Exists(t => t.Point is null) && !parsed.GetValue(acceptsLoss);
                if (lacksWord || !(parsed.GetValue(yes) || Confirmation.IsNeeded(parsed, yes)))
                {
                    Console.Out.WriteLine($"Nothing was changed. To carry out this plan, add {(lacksWord ? "--accept-loss " : "")}--yes.");
                    return ExitCode.Failed;
                }

                Confirmation.Require(parsed, yes, "This cannot be undone.");
                await SaveAsync(at, plan, saveTo);
                await CarryOutAsync(plan, request, directory, master);
                return ExitCode.Ok;
            }
            catch (Exception e) when (ChosenBackup.IsUnreadable(e) || e is RestoreException)
            {
                throw new CommandLineException(ExitCode.Failed, e.Message.TrimEnd('.'), e);
            }
        });
        return command;
    }

    private static void Show(LossPlan plan, string saveTo)
    {
        if (plan.Tenants.Count > 0)
        {
            var table = new TextTable("tenant", "lost partitions", "remaining keys", "will be");
            foreach (var tenant in plan.Tenants)
            {
                table.Add(tenant.Name, Cell.Number(tenant.LostPartitions), Cell.Number(tenant.RemainingKeys), tenant.Point is { } point
                    ? Cell.State($"rolled back to {Terminal.Time(point.Time)}")
                    : Cell.State($"{(tenant.Name == TenantRecord.Default ? "left without its lost keys" : "dropped")}: no backup fits", Tone.Bad));
            }

            Terminal.Create().WriteTable(table);
        }

        if (plan.Tenants.Min(t => t.Point?.Time) is { } oldest && Ambient.Time.GetUtcNow() - oldest is { Ticks: > 0 } age)
            Console.Out.WriteLine($"These tenants lose their writes of up to {QuantityText.RoundTime(age)}, also in their remaining partitions.");
        if (plan.Tenants.Exists(t => t.RemainingKeys > 0))
            Console.Out.WriteLine($"A backup to {PrintableText.Of(saveTo)} first saves the remaining keys.");
        Console.Out.WriteLine($"These groups will then be removed, with their last replicas: {string.Join(", ", plan.Groups)}.");
    }

    /// <summary>Saves the remaining keys. The question and the backup can take long, so the plan is checked after each.</summary>
    private static async Task SaveAsync(string endpoint, LossPlan plan, string saveTo)
    {
        if (!(await ReadAgainAsync()).Tenants.Exists(t => t.RemainingKeys > 0))
            return;
        await BackupCommand.RunAsync(saveTo, endpoint, "/v1/backup", isJson: false);
        await ReadAgainAsync();

        async Task<LossPlan> ReadAgainAsync() => (await LossPlan.ReadAsync(endpoint)).Plan is var present && present.HasLossOf(plan) ? present
            : throw new CommandLineException(ExitCode.Failed, "other tenants or groups are lost now, so nothing was changed; repeat the command");
    }

    private static async Task CarryOutAsync(LossPlan plan, RestoreRequest request, BackupDirectory directory, MasterKey? master)
    {
        // A drop goes by name, so it cannot wait for the restores.
        foreach (var tenant in plan.Tenants.Where(t => t is { Point: null, Name: not TenantRecord.Default }))
        {
            await NodeClient.SendAsync(request.Endpoint, HttpMethod.Delete, $"/v1/tenants/{UrlNames.Tenant(tenant.Name)}", null, default);
            Console.Out.WriteLine($"dropped tenant {tenant.Name}");
        }

        // The default tenant counts as lost until its group is removed, so a repetition would roll it back again.
        var byPoint = plan.Tenants.Where(t => t.Point is not null).GroupBy(t => t.Point!.Id, t => t.Name);
        foreach (var tenants in byPoint.OrderBy(names => names.Contains(TenantRecord.Default)))
        {
            using var signals = new TerminationSignals();
            try
            {
                var moment = directory.Moments.First(m => m.Header.Id == tenants.Key && m.Problem is null);
                using var backup = await ChosenBackup.OpenAsync(directory, moment, master, static failure => failure, signals.Token);
                var answer = await request.SendAsync((stream, token) => backup.CopyToAsync(stream, [.. tenants], token), signals.Token, backup);
                RestoreRequest.Show(NodeClient.Read<RestoreReport>(request.Endpoint, answer));
            }
            catch (OperationCanceledException) when (signals.Token.IsCancellationRequested)
            {
                throw new CommandLineException(ExitCode.Failed, "the restore was interrupted; repeat the command in half a minute");
            }
        }

        foreach (var group in plan.Groups)
        {
            await NodeClient.SendAsync(request.Endpoint, HttpMethod.Delete, $"/v1/groups/{group}", null, default);
            Console.Out.WriteLine($"removed group {group}");
        }
    }
}
