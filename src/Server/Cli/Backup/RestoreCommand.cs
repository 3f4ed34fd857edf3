using System.CommandLine;
using System.Net;
using System.Net.Sockets;
using System.Text;
using RaftKv.AspNetCore.Http;
using RaftKv.Engine.Encryption;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Settings;
using RaftKv.Server.Cli.Processes;
using RaftKv.Server.Cli.Tables;

namespace RaftKv.Server.Cli;

/// <summary>raftkv restore: sends a backup to a node, which restores it.</summary>
internal static class RestoreCommand
{
    private const string UnknownOutcome = "the outcome is unknown: the cluster completes the restore if it was committed, and otherwise "
        + "removes what it has received. Look at the data in half a minute";

    private const string StandardInput = "-";

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(500);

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
            if (parsed.GetValue(rate) is { } limit and < BackupOptions.MinBytesPerSecond)
                throw CommandLineException.Usage($"--rate is {limit}; allowed: 1MB or more");
            var target = new Target(
                parsed.GetValue(endpoint)!,
                [.. chosen.Select(UrlNames.Tenant)],
                other is null ? null : UrlNames.Tenant(other),
                parsed.GetValue(rate) ?? 0,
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
                NodeClient.Print<RestoreReport>(target.Endpoint, answer, parsed.GetValue(json), Show);
                return ExitCode.Ok;
            }
            catch (OperationCanceledException) when (signals.Token.IsCancellationRequested)
            {
                throw new CommandLineException(ExitCode.Failed, $"the restore was interrupted; {UnknownOutcome}");
            }
        });
        return command;
    }

    private static async Task<ChosenBackup> OpenAsync(
        Target target, string source, (string? Cluster, DateTimeOffset? Until) wanted, MasterKey? master, CancellationToken cancellation)
    {
        var directory = await BackupDirectory.OpenAsync(BackupLocation.Places.ForReading(BackupLocation.Resolve("DIR", source)), cancellation);
        var options = new RestoreOptions { Tenants = target.Tenants, At = wanted.Until, FromCluster = wanted.Cluster };
        return await new BackupChoice(directory, options, "--at", "--from-cluster").OpenAsync(master, cancellation);
    }

    private static async Task<Namesakes> FindNamesakesAsync(
        Target target, string source, (string? Cluster, DateTimeOffset? Until) wanted, MasterKey? master)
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
        Target target, string source, (string? Cluster, DateTimeOffset? Until) wanted, MasterKey? master, CancellationToken cancellation)
    {
        if (source == StandardInput)
        {
            if (wanted is not (null, null))
                throw CommandLineException.Usage("--at and --from-cluster choose a backup of a directory; standard input has a single one");
            if (!Console.IsInputRedirected)
                throw CommandLineException.Usage("standard input is a terminal; send a backup, for example with < FILE");
            if (master is null)
                return await SendAsync(target, async (stream, token) =>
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
                return await SendAsync(target, (stream, token) => input.CopyToAsync(stream, target.Tenants, null, token), cancellation);
            }

            using var backup = await OpenAsync(target, source, wanted, master, cancellation);
            // The choice has refused an incomplete backup, unless --at names it.
            target = target with { IsIncomplete = backup.FindIncomplete(target.Tenants) is not null };
            return await SendAsync(target, (stream, token) => backup.CopyToAsync(stream, target.Tenants, token), cancellation, backup);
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

    /// <summary>Sends a backup and returns the response. Shows the progress meanwhile.</summary>
    private static async Task<string> SendAsync(
        Target target, Func<Stream, CancellationToken, Task> write, CancellationToken cancellation, ChosenBackup? files = null)
    {
        var id = Guid.NewGuid().ToString("N");
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        using var content = new WrittenContent(write);
        var answered = NodeClient.SendBytesAsync(target.Endpoint, HttpMethod.Post, target.PathOf(id), content, Timeout.InfiniteTimeSpan, ended.Token);
        string? problem = null;
        using (var progress = new Progress())
        {
            while (problem is null && await Task.WhenAny(answered, Task.Delay(PollInterval, cancellation)) != answered)
            {
                cancellation.ThrowIfCancellationRequested();
                if (await FindStatusAsync(target.Endpoint, id, cancellation) is not { } status)
                    continue;
                problem = status.Problem;
                progress.Report(files?.Preparation ?? status.ToProgress().ToString());
            }
        }

        try
        {
            // The node may have refused the backup before it has received all of it.
            if (problem is not null && !answered.IsCompleted)
                await ended.CancelAsync();
            return Encoding.UTF8.GetString(await answered).Trim();
        }
        catch (Exception e) when (e is CommandLineException { ExitCode: ExitCode.Unreachable } or OperationCanceledException)
        {
            cancellation.ThrowIfCancellationRequested();
            if (content.Failure is { } failure)
                throw new CommandLineException(ExitCode.Failed, $"{failure.Message.TrimEnd('.')}; nothing was restored", failure);
            problem ??= (await FindStatusAsync(target.Endpoint, id, cancellation))?.Problem;
            throw problem is null
                ? new CommandLineException(ExitCode.Unreachable, $"the connection to {target.Endpoint} has ended; {UnknownOutcome}. "
                    + $"Behind a proxy, the backup may exceed its {EndpointError.BodyLimit}", e)
                : new CommandLineException(ExitCode.Failed, problem, e);
        }
    }

    private static async Task<RestoreStatus?> FindStatusAsync(string endpoint, string id, CancellationToken cancellation)
    {
        try
        {
            return NodeClient.Read<RestoreStatus>(
                endpoint, await NodeClient.SendAsync(endpoint, HttpMethod.Get, $"/v1/restores/{id}", null, cancellation));
        }
        catch (CommandLineException)
        {
            // The node has not received the request yet, or another node behind the same address answers.
            return null;
        }
    }

    private static void Show(RestoreReport report)
    {
        var table = new TextTable("tenant", "keys", "bytes", "digest");
        foreach (var tenant in report.Tenants)
            table.Add(tenant.Name, Cell.Number(tenant.Keys), Cell.Bytes(tenant.Bytes), tenant.Digest);
        Terminal.Create().WriteTable(table);
        foreach (var notice in report.Notices)
            Console.Error.WriteLine(notice);
        Console.Out.WriteLine(
            $"restored {Terminal.Count(report.Tenants.Count, "tenant")} as of {TimeText.Of(report.Time)}; all keys equal the backup");
    }

    /// <summary>The node that restores, and the parameters of its request.</summary>
    private sealed record Target(string Endpoint, IReadOnlyList<string> Tenants, string? As, long Rate, bool Replaces, bool IsIncomplete = false)
    {
        public bool CopiesTokens { get; init; }

        public string PathOf(string id) =>
            $"/v1/restores?id={id}&rate={Rate}{string.Concat(Tenants.Select(t => $"&tenant={t}"))}{(As is null ? "" : $"&as={As}")}"
            + (Replaces ? "&replace=true" : "") + (IsIncomplete ? "&allowIncomplete=true" : "") + (CopiesTokens ? "&copyTokens=true" : "");
    }

    /// <summary>A body that is written while it is sent.</summary>
    private sealed class WrittenContent(Func<Stream, CancellationToken, Task> write) : HttpContent
    {
        /// <summary>Why the body could not be written; null if that was not the reason.</summary>
        public Exception? Failure { get; private set; }

        protected override Task SerializeToStreamAsync(Stream stream, TransportContext? context) => SerializeToStreamAsync(stream, context, default);

        protected override async Task SerializeToStreamAsync(Stream stream, TransportContext? context, CancellationToken cancellationToken)
        {
            try
            {
                await write(stream, cancellationToken);
            }
            catch (Exception e) when (e is InvalidDataException or IOException { InnerException: not SocketException })
            {
                // The backup cannot be read. Errors of the connection have an inner exception.
                Failure = e;
                throw;
            }
        }

        protected override bool TryComputeLength(out long length)
        {
            length = 0;
            return false;
        }
    }
}
