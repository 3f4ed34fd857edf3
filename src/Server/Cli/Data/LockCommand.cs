using System.CommandLine;
using System.Diagnostics;
using System.Globalization;
using RaftKv.AspNetCore.Http;
using RaftKv.Hosting.Locks;
using RaftKv.Server.Cli.Processes;
using RaftKv.Server.Cli.Tables;

namespace RaftKv.Server.Cli;

internal static class LockCommand
{
    /// <summary>Maximum number of holders in one line.</summary>
    private const int MaxHolders = 5;

    public static Command Create() => new("lock", """
        Runs a command while holding a lock, and shows locks with their holders.

        Examples:
          raftkv lock run nightly-report -- ./report.sh
          raftkv lock list
          raftkv lock info nightly-report
          raftkv lock guard orders/ orders
        """)
    {
        CreateRun(), CreateList(), CreateInfo(), GuardCommand.CreateGuard(Tenant()), GuardCommand.CreateUnguard(Tenant()),
        GuardCommand.CreateList(Tenant()),
    };

    private static Command CreateList()
    {
        var (tenant, endpoint, json) = (Tenant(), NodeClient.EndpointOption(), NodeClient.JsonOption());
        var command = new Command("list", "Lists the locks that are held or waited for.") { tenant, endpoint, json };
        command.SetAction((parsed, cancellation) => NodeClient.PrintAsync<List<LockDescription>>(
            parsed, endpoint, json, HttpMethod.Get, PathOf(parsed.GetValue(tenant)!), null, Show, cancellation));
        return command;
    }

    private static Command CreateInfo()
    {
        var (name, tenant, endpoint, json) = (new Argument<string>("LOCK") { Description = "Name of the lock" }, Tenant(),
            NodeClient.EndpointOption(), NodeClient.JsonOption());
        var command = new Command("info", "Shows the holders and the waiting owners of a lock. The exit code is 1 if the lock is free.")
        {
            name, tenant, endpoint, json,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            var at = parsed.GetValue(endpoint)!;
            var answer = await FindAsync(at, PathOf(parsed.GetValue(tenant)!), parsed.GetValue(name)!, cancellation);
            NodeClient.Print<LockDescription>(at, answer, parsed.GetValue(json), Show);
            return ExitCode.Ok;
        });
        return command;
    }

    private static void Show(List<LockDescription> locks)
    {
        var table = new TextTable("lock", "held by", "since", "token", "waiting");
        foreach (var found in locks)
        {
            var holder = found.Holders.Count == 0 ? null : found.Holders[0];
            table.Add(found.Name, string.Join(' ', found.Holders.Take(MaxHolders).Select(h => h.Owner)), Cell.Time(holder?.Since),
                TokenOf(holder), Cell.Number(found.Waiting.Count));
        }

        Terminal.Create().WriteTable(table);
    }

    private static void Show(LockDescription found)
    {
        var table = new TextTable("", "who", "since", "token");
        foreach (var holder in found.Holders)
            table.Add(Cell.State("holds it"), new(holder.Owner, Fit.Wrap), Cell.Time(holder.Since), TokenOf(holder));
        foreach (var waiting in found.Waiting)
            table.Add(Cell.State("waits"), new(waiting, Fit.Wrap), "", "");
        Terminal.Create().WriteTable(table);
    }

    /// <summary>A token is typed in commands, so it has no separators.</summary>
    private static Cell TokenOf(LockHolder? holder) => new(holder?.FencingToken.ToString(CultureInfo.InvariantCulture) ?? "", Fit.Number);

    private static async Task<string> FindAsync(string endpoint, string path, string name, CancellationToken cancellation)
    {
        if (!UrlNames.IsDots(name))
            return await NodeClient.SendAsync(endpoint, HttpMethod.Get, $"{path}/{UrlNames.Escape(name)}", null, cancellation);
        // The path of a request cannot contain such a name, but the list can.
        var locks = NodeClient.Read<List<LockDescription>>(endpoint, await NodeClient.SendAsync(endpoint, HttpMethod.Get, path, null, cancellation));
        var found = locks.Find(l => l.Name == name) ?? throw new CommandLineException(ExitCode.Failed, LockApi.DescribeFree(name));
        return ClusterJson.ToText(found);
    }

    private static Command CreateRun()
    {
        var name = new Argument<string>("LOCK") { Description = "Name of the lock" };
        var words = new Argument<string[]>("COMMAND") { Description = "The command to run, after --", Arity = ArgumentArity.OneOrMore };
        var timeToLive = UnitOption.Seconds("--ttl", "Seconds after which the lock is free if this machine fails, 3 to 86400 [default: 30]");
        var wait = UnitOption.Seconds("--wait", "Seconds to wait for the lock [default: no limit]");
        var (tenant, endpoint) = (Tenant(), NodeClient.EndpointOption());
        var command = new Command("run", """
            Runs a command while holding a lock, and returns its exit code. If the lock is lost because the cluster was
            unreachable for too long, the command is killed and the exit code is 1.
            The environment variable RAFTKV_FENCING_TOKEN contains the fencing token. SIGINT, SIGTERM and SIGHUP are
            forwarded to the command. If raftkv is killed by SIGKILL, the command and its child processes are killed, too.
            On Windows, the command gets Ctrl-C from the console, and is killed when raftkv is terminated.
            --endpoint can contain several nodes, separated by commas; if one does not answer, the next one is used. The
            wait for the lock continues while no node answers or the cluster has no majority. Without --wait, a node must
            answer within the first 30 s.
            """)
        {
            name, words, timeToLive, wait, tenant, endpoint,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            var lives = parsed.GetValue(timeToLive) ?? 30;
            if (lives is < 3 or > 86_400)
                throw CommandLineException.Usage($"--ttl is {lives}; allowed: 3 to 86400 seconds");
            if (parsed.GetValue(wait) is < 0)
                throw CommandLineException.Usage($"--wait is {parsed.GetValue(wait)}; allowed: 0 or more seconds");
            if (parsed.GetValue(words) is ["", ..])
                throw CommandLineException.Usage("COMMAND is ''; allowed: the name or path of a program");
            // Registered before the lock is acquired, so that a signal cannot end the process without releasing it.
            using var signals = new SignalRelay(cancellation);
            var held = new RemoteLock(parsed.GetValue(endpoint)!, $"{PathOf(parsed.GetValue(tenant)!)}/{UrlNames.Escape(parsed.GetValue(name)!)}",
                TimeSpan.FromSeconds(lives));
            try
            {
                var token = await held.AcquireAsync(parsed.GetValue(wait) is { } seconds ? TimeSpan.FromSeconds(seconds) : null, signals.Ended);
                return await RunAsync(parsed.GetValue(words)!, token, held, signals);
            }
            catch (OperationCanceledException) when (signals.Ended.IsCancellationRequested)
            {
                throw new CommandLineException(ExitCode.Failed, "stopped by a signal before the command ran");
            }
            finally
            {
                await held.ReleaseAsync();
            }
        });
        return command;
    }

    private static async Task<int> RunAsync(string[] words, ulong token, RemoteLock held, SignalRelay signals)
    {
        var start = new ProcessStartInfo(ProgramPath.Find(words[0]), words.Skip(1)) { UseShellExecute = false };
        start.Environment["RAFTKV_FENCING_TOKEN"] = token.ToString(CultureInfo.InvariantCulture);
        start.Environment[Watchdog.Marker] = held.Owner;
        using var watchdog = new Watchdog(held.Owner, Console.Error);
        using var process = signals.Start(() => Start(start));
        watchdog.Watch(process);
        using var ended = new CancellationTokenSource();
        var renewing = held.RenewAsync(ended.Token);
        var exit = process.WaitForExitAsync(CancellationToken.None);
        var isLost = await Task.WhenAny(exit, renewing) == renewing;
        if (!process.HasExited)
            process.Kill(entireProcessTree: true);
        await process.WaitForExitAsync(CancellationToken.None);
        await ended.CancelAsync();
        await renewing;
        signals.Stop();
        return isLost ? throw new CommandLineException(ExitCode.Failed, "the lock was lost, so the command was killed") : process.ExitCode;
    }

    private static Process Start(ProcessStartInfo start)
    {
        try
        {
            return Process.Start(start) ?? throw new CommandLineException(ExitCode.Failed, $"{start.FileName} did not start");
        }
        catch (Exception e) when (e is System.ComponentModel.Win32Exception or IOException)
        {
            throw new CommandLineException(ExitCode.Failed, $"{start.FileName} could not be started: {e.Message}");
        }
    }

    public static string PathOf(string tenant, string what = "locks") => $"/v1/tenants/{UrlNames.Tenant(tenant)}/{what}";

    public static Option<string> Tenant() => new("--tenant")
    {
        Description = "Name of the tenant",
        HelpName = "NAME",
        DefaultValueFactory = _ => "default",
        CompletionSources = { NameCompletion.Tenants },
    };
}
