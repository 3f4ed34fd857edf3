using System.CommandLine;
using System.Text.Json;
using RaftKv.Engine;
using RaftKv.Engine.Encryption;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Settings;
using RaftKv.Server.Cli.Tables;

namespace RaftKv.Server.Cli;

internal static class BackupVerifyCommand
{
    public static Command Create()
    {
        var path = new Argument<string>("PATH") { Description = "Directory or URL with backups, or a single file" };
        var key = KeyFileOption();
        var json = new Option<bool>("--json")
        {
            Description = "Prints all moments ('moments') and the files that cannot be read ('damaged') as JSON. A moment that cannot be restored "
                + "has a 'problem'",
        };
        var command = new Command("verify", """
            Reads every byte of the backups in a directory, and lists the moments that can be restored. Needs no node and changes nothing.
            The exit code is 0 if all moments can be restored, and 1 if a file is damaged or missing, or there is no backup.

            Examples:
              raftkv backup verify backups
              raftkv backup verify monday.raftkv --key-file /etc/raftkv/key
              raftkv backup verify backups --json | jq '.moments[-1].time'
            """)
        {
            path, key, json,
        };
        command.SetAction((parsed, cancellation) =>
            RunAsync(BackupLocation.Resolve("PATH", parsed.GetValue(path)!), ReadKey(parsed.GetValue(key)), parsed.GetValue(json), cancellation));
        return command;
    }

    public static Option<string?> KeyFileOption() => new("--key-file")
    {
        Description = $"File with the master key, for encrypted backups [default: {MasterKeyVariable.Name}]",
        HelpName = "FILE",
    };

    /// <summary>Returns the master key from a file or from the environment; null if there is none.</summary>
    /// <exception cref="CommandLineException">The key cannot be read.</exception>
    public static MasterKey? ReadKey(string? file)
    {
        try
        {
            return file is not null ? MasterKey.Read(LocalPath.Resolve("--key-file", file))
                : Environment.GetEnvironmentVariable(MasterKeyVariable.Name) is { Length: > 0 } text
                    ? MasterKey.Parse(text, $"the variable {MasterKeyVariable.Name}")
                : null;
        }
        catch (MasterKeyException e)
        {
            throw CommandLineException.Usage(e.Message);
        }
    }

    private static async Task<int> RunAsync(string path, MasterKey? master, bool isJson, CancellationToken cancellation)
    {
        BackupDirectory directory;
        try
        {
            directory = await BackupDirectory.OpenAsync(BackupLocation.Places.ForReading(path), cancellation);
            if (directory.Backups.Count == 0)
                throw new CommandLineException(ExitCode.Failed, $"{path} has no backups");
            using var progress = Console.IsErrorRedirected ? null : new Progress();
            directory = await directory.VerifyAllAsync(
                master, (read, all) => progress?.Report($"{Cell.ShortBytes(read)} of {Cell.ShortBytes(all)} ({100 * read / all} %)"), cancellation);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new CommandLineException(ExitCode.Failed, e.Message.TrimEnd('.'), e);
        }

        var damaged = directory.Backups.Where(b => b.Problem is not null).ToList();
        var tenants = TenantsOf(directory);
        if (isJson)
        {
            var report = new VerifyReport(
                [.. directory.Moments.Select(m => new MomentReport(
                    m.Header.Time, m.Backup.Name, m.Header.Cluster, m.Header.Archive, m.Header.Previous is null, m.Backup.Length, m.Problem,
                    m.Header.LostGroups))],
                [.. damaged.Select(b => new DamagedFile(b.Name, b.Problem!))],
                tenants);
            Console.Out.WriteLine(JsonSerializer.Serialize(report, BackupOutputJson.Default.VerifyReport));
        }
        else
        {
            Show(directory, damaged, tenants);
        }

        var useless = damaged.Count + directory.Moments.Count(m => m.Problem is not null && m.Backup.Problem is null);
        return useless == 0 ? ExitCode.Ok
            : throw new CommandLineException(ExitCode.Failed, $"{useless} of {Terminal.Count(directory.Backups.Count, "backup")} cannot be restored");
    }

    private static string DescribeBranch(List<BackupMoment> branch) =>
        $"{TimeText.Exact(branch[0].Header.Time)} to {TimeText.Exact(branch[^1].Header.Time)} ({branch[0].Life.Origin})";

    private static List<StoredTenant> TenantsOf(BackupDirectory directory)
    {
        var found = new OrderedDictionary<(string Cluster, string Name), StoredTenant>();
        foreach (var moment in directory.Moments.Where(m => m.Problem is null))
        {
            foreach (var name in moment.Backup.Tenants)
            {
                var (key, time) = ((moment.Header.Cluster, name), moment.Header.Time);
                found[key] = found.TryGetValue(key, out var known) ? known with { Last = time } : new(name, moment.Header.Cluster, time, time);
            }
        }

        return [.. found.Values];
    }

    /// <summary>
    /// Prints a row for each run of moments that can be restored, a row for each tenant, and a line for each problem.
    /// </summary>
    private static void Show(BackupDirectory directory, IReadOnlyList<StoredBackup> damaged, List<StoredTenant> tenants)
    {
        var table = new TextTable("first moment", "last moment", "moments", "made by", "cluster", "bytes");
        var sound = directory.Moments.Where(m => m.Problem is null).GroupBy(m => m.First.Header!.Id);
        foreach (var run in sound.Select(r => r.ToList()))
            table.Add(
                Cell.Time(run[0].Header.Time), Cell.Time(run[^1].Header.Time), Cell.Number(run.Count), run[0].Header.Archive ?? "operator",
                run[0].Header.Cluster, Cell.Bytes(run.Sum(m => m.Backup.Length)));
        var console = Terminal.Create();
        if (tenants.Count > 0)
        {
            console.WriteTable(table);
            table = new TextTable("tenant", "first moment", "last moment", "cluster");
            foreach (var tenant in tenants)
                table.Add(tenant.Name, Cell.Time(tenant.First), Cell.Time(tenant.Last), tenant.Cluster);
            console.WriteTable(table);
        }

        foreach (var backup in damaged)
            console.Profile.Out.Writer.WriteLine(backup.Problem!);
        if (directory.Moments.Count(m => m.Problem is null && m.Before is not null && !m.Backup.HasDigests) is var unknown and > 0)
            console.Profile.Out.Writer.WriteLine($"{Terminal.Count(unknown, "increment")} of an earlier version of RaftKv could not be compared "
                + "with the cluster: changes can be missing if partitions moved at that time");
        foreach (var same in directory.Moments.Where(m => m.Header.LostGroups is not null).GroupBy(m => string.Join(", ", m.Header.LostGroups!)))
            console.Profile.Out.Writer.WriteLine($"the keys that were given up with group {same.Key} are missing from "
                + $"{TimeText.Exact(same.First().Header.Time)} to {TimeText.Exact(same.Last().Header.Time)}");
        foreach (var cluster in directory.Moments.GroupBy(m => m.Header.Cluster))
        {
            if (ClusterLife.FindBranches([.. cluster]) is [_, _, ..] branches)
                console.Profile.Out.Writer.WriteLine($"the history of cluster {PrintableText.Of(cluster.Key)} has several branches, so a restore "
                    + $"asks you to choose: {string.Join(", ", branches.Select(DescribeBranch))}");
        }

        // Moments that only lack an earlier file: one line for the reason that they share.
        foreach (var lost in directory.Moments.Where(m => m.Problem is not null && m.Backup.Problem is null).GroupBy(m => m.Problem))
            console.Profile.Out.Writer.WriteLine($"{Terminal.Count(lost.Count(), "moment")} from {Terminal.Time(lost.First().Header.Time)} to "
                + $"{Terminal.Time(lost.Last().Header.Time)} cannot be restored: {lost.Key}");
    }
}
