using System.CommandLine;
using System.Text.Json;
using System.Text.Json.Serialization;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using RaftKv.Server.Cli.Tables;
using Spectre.Console;

namespace RaftKv.Server.Cli;

internal static class DoctorCommand
{
    public static Command Create()
    {
        var directory = new Argument<string>("DIR") { Description = "Data directory of a stopped node, a copy of one, or a directory of several" };
        var inUse = new Option<bool>("--in-use")
        {
            Description = "Reads the directory of a running node. Files change meanwhile, so it may report damage that does not exist",
        };
        var key = new Option<string?>("--key-file")
        {
            Description = $"File with the master key of an encrypted directory; the variable {MasterKeyVariable.Name} can hold the key instead",
            HelpName = "FILE",
        };
        var json = new Option<bool>("--json")
        {
            Description = "Prints the findings, groups and tenants as JSON: an object for one data directory, a list for several",
        };
        var command = new Command("doctor", """
            Shows what a data directory holds, and whether it is damaged. Reads everything and changes nothing.
            The exit code is 0 for a sound directory, 1 for a problem, and 3 if the directory could not be examined: it holds no data, is in
            use, cannot be read, or needs another key.

            Examples:
              raftkv doctor data/n1
              raftkv doctor data/n1 --json | jq .findings
            """)
        {
            directory, key, inUse, json,
        };
        command.SetAction(parsed =>
        {
            var options = new RaftKvOptions { KeyFile = parsed.GetValue(key) is { } file ? LocalPath.Resolve(key.Name, file) : null };
            MasterKeyVariable.AddTo(options);
            return Run(LocalPath.Resolve(directory.Name, parsed.GetValue(directory)!), options, parsed.GetValue(inUse), parsed.GetValue(json));
        });
        return command;
    }

    private static int Run(string path, RaftKvOptions options, bool inUse, bool json)
    {
        var files = new PhysicalFileSystem();
        try
        {
            var directories = DirectoryInspection.Find(files, path);
            if (directories.Count == 0)
                throw new CommandLineException(ExitCode.CannotStart, Directory.Exists(path)
                    ? $"{path} holds no data of a RaftKv node; give the directory of --data"
                    : $"the directory {path} does not exist");
            if (!inUse && directories.FirstOrDefault(d => InodeLock.IsHeld(Path.Combine(d, DataDirectory.LockName))) is { } used)
                throw new CommandLineException(ExitCode.CannotStart,
                    $"{used} is in use by a running node; stop the node, copy the directory, or add --in-use");
            var master = options.ReadMasterKey();
            var reports = new List<DirectoryReport>();
            using (var progress = new Progress())
                reports.AddRange(directories.Select(d => DirectoryInspection.Run(files, d, master, step => progress.Report($"{d}: {step}"))));
            if (json)
                Console.Out.WriteLine(reports is [var one] ? JsonSerializer.Serialize(one, DoctorJson.Default.DirectoryReport)
                    : JsonSerializer.Serialize(reports, DoctorJson.Default.ListDirectoryReport));
            else
                reports.ForEach(Show);
            return reports.TrueForAll(r => r.IsSound) ? ExitCode.Ok : ExitCode.Failed;
        }
        catch (Exception e) when (e is UnauthorizedAccessException or AccessDeniedException)
        {
            throw new CommandLineException(ExitCode.CannotStart, $"{path} cannot be read: {e.Message} Use the user of the node, or root", e);
        }
        catch (MasterKeyException e)
        {
            throw new CommandLineException(ExitCode.CannotStart, e.Message, e);
        }
        catch (IOException e)
        {
            throw new CommandLineException(ExitCode.CannotStart, $"{path} cannot be read: {e.Message}", e);
        }
    }

    private static void Show(DirectoryReport report)
    {
        var console = Terminal.Create();
        Write($"{report.Path} {Headline(report)}.");
        foreach (var finding in report.Findings)
            Write($"- {finding.Problem}. What to do: {finding.Remedy}.");
        if (report.Node is null)
            return;
        console.WriteLine();
        Write($"Node {report.Node} of {(string.IsNullOrEmpty(report.Cluster) ? "a cluster without a name" : $"cluster {report.Cluster}")}, "
            + $"members {string.Join(", ", report.Members)}, feature level {report.FeatureLevel}, "
            + $"{(report.IsEncrypted ? "encrypted" : "not encrypted")}.");
        var stores = string.Join("; ", report.Stores.Select(s => $"store {s.Store} {Cell.ShortBytes(s.Bytes)}"));
        Write($"Log {Cell.ShortBytes(report.LogBytes)}; {stores}.");
        console.WriteLine();
        var groups = new TextTable("group", "term", "applied", "first entry", "last entry", "keys", "bytes", "state hash");
        foreach (var g in report.Groups)
            groups.Add($"{g.Group}", Cell.Number(g.Term), Cell.Number(g.Applied), Cell.Number(g.FirstEntry), Cell.Number(g.LastEntry),
                Cell.Number(g.Keys), Cell.Bytes(g.Bytes), g.StateHash ?? "-");
        console.WriteTable(groups);
        if (report.Tenants.Count == 0)
            return;
        console.WriteLine();
        var tenants = new TextTable("tenant", "keys", "bytes");
        foreach (var t in report.Tenants)
            tenants.Add(t.Name, Cell.Number(t.Keys), Cell.Bytes(t.Bytes));
        console.WriteTable(tenants);
    }

    private static string Headline(DirectoryReport report) => report.Findings.Count switch
    {
        0 => $"is sound: {report.Groups.Count} groups with {Terminal.Number(report.Tenants.Sum(t => t.Keys))} keys" + Uncounted(report),
        1 => "has a problem",
        var count => $"has {count} problems",
    };

    /// <summary>A killed node had the latest changes only in its log.</summary>
    private static string Uncounted(DirectoryReport report) =>
        report.Groups.Sum(g => (long)(g.LastEntry - Math.Min(g.Applied, g.LastEntry))) is > 0 and var entries
            ? $"; the next start adds {Terminal.Number(entries)} entries of the log"
            : "";

    private static void Write(string line) => Console.Out.WriteLine(PrintableText.Of(line));
}

[JsonSourceGenerationOptions(JsonSerializerDefaults.Web, WriteIndented = true)]
[JsonSerializable(typeof(List<DirectoryReport>))]
internal sealed partial class DoctorJson : JsonSerializerContext;
