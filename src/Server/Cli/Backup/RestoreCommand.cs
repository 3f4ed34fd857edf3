using System.CommandLine;
using RaftKv.Engine.Encryption;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Server.Cli.Processes;

namespace RaftKv.Server.Cli;

/// <summary>raftkv restore: sends a backup to a node, which restores it.</summary>
internal static class RestoreCommand
{
    private const string StandardInput = "-";

    public static Command Create()
    {
        var source = new Argument<string>("DIR") { Description = "Directory or URL with backups, a backup file, or - for standard input" };
        var tenants = new Option<string[]>("--tenant")
        {
            Description = "Restores only this tenant, with its databases; can be repeated", HelpName = "NAME",
        };
        var name = new Option<string?>("--as") { Description = "Gives the restored tenant another name", HelpName = "NAME" };
        var tokens = new Option<bool>("--copy-tokens")
        {
            Description = "With --as, gives the tenant the access tokens of the backup, also those that were removed since. By default it gets none",
        };
        var time = new Option<string?>("--at")
        {
            Description = "Restores the last moment up to this time, for example '2026-12-22 18:00' (local time), 2026-12-22T18:00Z or "
                + "'10m ago'. Defaults to the newest one",
            HelpName = "TIME",
        };
        var cluster = new Option<string?>("--from-cluster")
        {
            Description = "Cluster whose backup is restored, as 'backup verify' shows it. Needed if the directory has those of several",
            HelpName = "ID",
        };
        var replace = new Option<bool>("--replace")
        {
            Description = "Replaces tenants that exist, the default one too. Their data serves until the restore is complete, and stays if it fails",
        };
        var yes = Confirmation.Option();
        var rate = UnitOption.Bytes(
            "--rate", "Maximum bytes that are loaded in a second, such as 50MB [default: no limit; with --tenant, pauses for half of the time]");
        var key = BackupVerifyCommand.KeyFileOption();
        var (endpoint, json) = (NodeClient.EndpointOption(), NodeClient.JsonOption());
        var command = new Command("restore", """
            Restores tenants from a backup, with databases, settings and tokens, while other tenants are in use.
            The cluster can have another number of nodes and groups. Tenants appear when all of their keys are there and equal the
            backup. An interrupted restore is complete or leaves nothing. Locks, leases and their keys are not restored.

            Examples:
              raftkv restore /backups
              raftkv restore s3://backups/shop
              raftkv restore /backups --at 2026-12-22T18:00
              raftkv restore /backups --tenant orders --as orders-copy
              raftkv restore /backups --tenant orders --at "10m ago" --replace
            """)
        {
            source, tenants, name, tokens, time, cluster, replace, yes, rate, key, endpoint, json,
        };
        command.SetAction(async parsed =>
        {
            var (chosen, other) = (parsed.GetValue(tenants) ?? [], parsed.GetValue(name));
            if (other is not null && chosen.Length != 1)
                throw CommandLineException.Usage("--as needs one --tenant, which gets the name");
            if (other is null && parsed.GetValue(tokens))
                throw CommandLineException.Usage("--copy-tokens needs --as; only a tenant with another name gets no tokens by default");
            var target = new RestoreRequest(
                parsed.GetValue(endpoint)!,
                [.. chosen.Select(UrlNames.Tenant)],
                other is null ? null : UrlNames.Tenant(other),
                RestoreRequest.CheckRate(parsed.GetValue(rate)),
                parsed.GetValue(replace))
            {
                CopiesTokens = parsed.GetValue(tokens),
            };
            var until = parsed.GetValue(time) is { } text ? PointInTime.Parse(text, DateTimeOffset.Now) : (DateTimeOffset?)null;
            if (target.Replaces && Confirmation.IsNeeded(parsed, yes))
            {
                var namesakes = await FindNamesakesAsync(
                    target, parsed.GetValue(source)!, (parsed.GetValue(cluster), until), BackupVerifyCommand.ReadKey(parsed.GetValue(key)));
                foreach (var notice in namesakes.Notices)
                    await Console.Error.WriteLineAsync(notice);
                var all = namesakes is { AreLeftOut: true, Names.Count: > 0 } ? "every other tenant" : "every tenant";
                string[] replaced = other is null ? chosen : [other];
                var names = replaced is [] ? $"{all} that the backup has" : string.Join(", ", replaced.Select(t => $"the tenant {t}"));
                Confirmation.Require(parsed, yes, $"This deletes the present data of {names}.", replaced is [var single] ? single : null);
            }

            using var signals = new TerminationSignals();
            try
            {
                var answer = await SendAsync(
                    target, parsed.GetValue(source)!, (parsed.GetValue(cluster), until), BackupVerifyCommand.ReadKey(parsed.GetValue(key)),
                    signals.Token);
                NodeClient.Print<RestoreReport>(target.Endpoint, answer, parsed.GetValue(json), RestoreRequest.Show);
                return ExitCode.Ok;
            }
            catch (OperationCanceledException) when (signals.Token.IsCancellationRequested)
            {
                throw new CommandLineException(ExitCode.Failed, $"the restore was interrupted; {RestoreRequest.UnknownOutcome}");
            }
        });
        return command;
    }

    private static async Task<ChosenBackup> OpenAsync(
        RestoreRequest target, string source, (string? Cluster, DateTimeOffset? Until) wanted, MasterKey? master, CancellationToken cancellation)
    {
        var directory = await BackupDirectory.OpenAsync(BackupLocation.Places.ForReading(BackupLocation.Resolve("DIR", source)), cancellation);
        var options = new RestoreOptions { Tenants = target.Tenants, At = wanted.Until, FromCluster = wanted.Cluster };
        return await new BackupChoice(directory, options, "--at", "--from-cluster").OpenAsync(master, cancellation);
    }

    private static async Task<Namesakes> FindNamesakesAsync(
        RestoreRequest target, string source, (string? Cluster, DateTimeOffset? Until) wanted, MasterKey? master)
    {
        try
        {
            using var backup = await OpenAsync(target, source, wanted, master, default);
            var answer = await NodeClient.SendAsync(target.Endpoint, HttpMethod.Get, "/v1/tenant-origins", null, default);
            return backup.FindNamesakes(NodeClient.Read<TenantOrigins>(target.Endpoint, answer), new() { Tenants = target.Tenants, As = target.As });
        }
        catch (Exception e) when (e is CommandLineException or BackupChoiceException or RestoreException || ChosenBackup.IsUnreadable(e))
        {
            // A node of 0.4 lacks the route. The restore itself reports any other failure.
            await Console.Error.WriteLineAsync("It could not be checked whether a name in the backup belongs to another tenant now.");
            return Namesakes.None;
        }
    }

    private static async Task<string> SendAsync(
        RestoreRequest target, string source, (string? Cluster, DateTimeOffset? Until) wanted, MasterKey? master, CancellationToken cancellation)
    {
        if (source == StandardInput)
        {
            if (wanted is not (null, null))
                throw CommandLineException.Usage("--at and --from-cluster choose a backup of a directory; standard input has a single one");
            if (!Console.IsInputRedirected)
                throw CommandLineException.Usage("standard input is a terminal; send a backup, for example with < FILE");
            if (master is null)
                return await target.SendAsync(async (stream, token) =>
                {
                    await using var input = Console.OpenStandardInput();
                    await input.CopyToAsync(stream, 1 << 20, token);
                }, cancellation);
        }

        try
        {
            if (source == StandardInput)
            {
                // The node may have another key, or none.
                using var input = await BackupChain.OpenAsync(Console.OpenStandardInput(), "the backup", master, cancellation);
                return await target.SendAsync((stream, token) => input.CopyToAsync(stream, target.Tenants, null, token), cancellation);
            }

            using var backup = await OpenAsync(target, source, wanted, master, cancellation);
            // The choice has refused an incomplete backup, unless --at names it.
            target = target with { IsIncomplete = backup.FindIncomplete(target.Tenants) is not null };
            return await target.SendAsync((stream, token) => backup.CopyToAsync(stream, target.Tenants, token), cancellation, backup);
        }
        catch (BackupChoiceException e)
        {
            throw new CommandLineException(e.NeedsCluster ? ExitCode.Usage : ExitCode.Failed, e.Message, e);
        }
        catch (Exception e) when (ChosenBackup.IsUnreadable(e))
        {
            throw new CommandLineException(ExitCode.Failed, $"{e.Message.TrimEnd('.')}; nothing was restored", e);
        }
    }
}
