using System.CommandLine;
using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Settings;
using RaftKv.Server.Cli.Processes;
using RaftKv.Server.Cli.Tables;

namespace RaftKv.Server.Cli;

internal static class BackupCommand
{
    /// <summary>Stands for standard output in the place of a directory.</summary>
    private const string StandardOutput = "-";

    public static Command Create()
    {
        var directory = new Argument<string>("DIR") { Description = "Directory or URL that gets the backup, or - for standard output" };
        var tenants = new Option<string[]>("--tenant")
        {
            Description = "Name of a tenant; can be repeated [default: all tenants]", HelpName = "NAME",
            CompletionSources = { NameCompletion.Tenants },
        };
        var rate = UnitOption.Bytes("--rate", "Maximum bytes of keys and values that are read in a second, such as 50MB [default: no limit]");
        var (endpoint, json) = (NodeClient.EndpointOption(), new Option<bool>("--json") { Description = "Prints the result as JSON" });
        var command = new Command("backup", """
            Saves the data of all tenants as of one moment, while clients write.

            Examples:
              raftkv backup backups
              raftkv backup backups --tenant orders --rate 50MB
              raftkv backup s3://backups/shop
              raftkv backup verify backups
            """)
        {
            directory, tenants, rate, endpoint, json, BackupVerifyCommand.Create(),
        };
        command.SetAction(async parsed =>
        {
            var limit = parsed.GetValue(rate);
            if (limit < BackupOptions.MinBytesPerSecond)
                throw CommandLineException.Usage($"--rate is {limit}; allowed: 1MB or more");
            var query = (parsed.GetValue(tenants) ?? []).Select(t => $"tenant={Uri.EscapeDataString(UrlNames.Tenant(t))}")
                .Concat(limit is null ? [] : [string.Create(CultureInfo.InvariantCulture, $"rate={limit}")]);
            var path = $"/v1/backup?{string.Join('&', query)}";
            return await RunAsync(parsed.GetValue(directory)!, parsed.GetValue(endpoint)!, path, parsed.GetValue(json));
        });
        return command;
    }

    /// <summary>Requests a backup from the route <paramref name="path"/>, stores it, and prints its name.</summary>
    public static async Task<int> RunAsync(string directory, string endpoint, string path, bool isJson)
    {
        using var signals = new TerminationSignals();
        // A store can have created the object although its answer is missing.
        var remains = directory == StandardOutput ? "the output is incomplete"
            : BackupUrl.IsUrl(directory) ? "no incomplete file was left" : "no file was written";
        var began = Stopwatch.GetTimestamp();
        try
        {
            var (file, length, header) = directory == StandardOutput
                ? await ToOutputAsync(endpoint, path, signals.Token)
                : await ToFileAsync(BackupLocation.Resolve("DIR", directory), endpoint, path, signals.Token);
            Print(new(file, header.Time, length, header.PauseMs, Stopwatch.GetElapsedTime(began).TotalMilliseconds, header.LostGroups), isJson);
            if (header.LostGroups is { } lost)
                Console.Error.WriteLine($"raftkv: the backup lacks the keys that were given up with group {string.Join(", ", lost)}");
            return ExitCode.Ok;
        }
        catch (CommandLineException e) when (e.ExitCode == ExitCode.Unreachable)
        {
            throw new CommandLineException(e.ExitCode, $"{e.Message}; {remains}", e);
        }
        catch (OperationCanceledException) when (signals.Token.IsCancellationRequested)
        {
            throw new CommandLineException(ExitCode.Failed, $"the backup was interrupted; {remains}");
        }
        catch (Exception e) when (e is InvalidDataException or IOException or UnauthorizedAccessException)
        {
            throw new CommandLineException(ExitCode.Failed, $"{e.Message.TrimEnd('.')}; {remains}", e);
        }
    }

    private static async Task<(string? File, long Length, BackupHeader Header)> ToFileAsync(
        string directory, string endpoint, string path, CancellationToken cancellation)
    {
        var place = BackupLocation.Places.ForBackup(directory);
        var (header, length) = await ReceiveAsync(endpoint, path, (pieces, token) =>
            place.CreateAsync(BackupName.Of(pieces.Header), into => CopyAsync(pieces, into, null, token), token), cancellation);
        return (place.PathOf(BackupName.Of(header)), length, header);
    }

    private static async Task<(string? File, long Length, BackupHeader Header)> ToOutputAsync(
        string endpoint, string path, CancellationToken cancellation)
    {
        if (!Console.IsOutputRedirected)
            throw CommandLineException.Usage("a backup is not text; redirect standard output to a file or a pipe");
        await using var output = Console.OpenStandardOutput();
        var (header, length) = await ReceiveAsync(
            endpoint, path, (pieces, token) => CopyAsync(pieces, output, () => Terminal.RequireReader(), token), cancellation);
        await Terminal.RequireReceivedAsync(cancellation);
        return (null, length, header);
    }

    /// <summary>Asks for a backup, and lets <paramref name="save"/> read its pieces.</summary>
    private static Task<(BackupHeader Header, long Length)> ReceiveAsync(
        string endpoint, string path, Func<PieceReader, CancellationToken, Task<long>> save, CancellationToken cancellation) =>
        NodeClient.ReadStreamAsync(
            endpoint, HttpMethod.Post, path,
            async (from, token) =>
            {
                using var pieces = await PieceReader.OpenAsync(from, "the backup", token);
                return (pieces.Header, await save(pieces, token));
            },
            cancellation);

    /// <summary>Checks the pieces of a backup and passes them on. Returns their length.</summary>
    private static async Task<long> CopyAsync(PieceReader pieces, Stream into, Action? beforeWrite, CancellationToken token)
    {
        using var progress = new Progress();
        UploadStream.Announce(into, pieces.Header.ExpectedBytes);
        beforeWrite?.Invoke();
        await into.WriteAsync(pieces.Start, token);
        var (length, content, began) = ((long)pieces.Start.Length, 0L, Stopwatch.GetTimestamp());
        do
        {
            await pieces.ReadAsync(token);
            beforeWrite?.Invoke();
            await into.WriteAsync(pieces.Frame, token);
            length += pieces.Frame.Length;
            content += pieces.Piece.ContentLength;
            if (!Console.IsErrorRedirected)
                progress.Report(Describe(content, pieces.Header.ExpectedBytes, Stopwatch.GetElapsedTime(began)));
        }
        while (pieces.Piece.Kind != PieceKind.End);
        await into.FlushAsync(token);
        return length;
    }

    private static string Describe(long done, long expected, TimeSpan elapsed) =>
        $"{Cell.ShortBytes(done)} of about {Cell.ShortBytes(Math.Max(done, expected))}"
        + $" ({Math.Min(99, 100 * done / Math.Max(1, expected))} %), {Cell.ShortBytes((long)(done / Math.Max(0.001, elapsed.TotalSeconds)))}/s";

    /// <summary>Prints the result: to standard error if standard output has the backup.</summary>
    private static void Print(BackupReport report, bool isJson)
    {
        var output = report.File is null ? Console.Error : Console.Out;
        if (isJson)
        {
            output.WriteLine(JsonSerializer.Serialize(report, BackupOutputJson.Default.BackupReport));
            return;
        }

        // A restore accepts an incomplete backup only by its exact time.
        var (extent, time) = report.LostGroups is null ? ("all", Terminal.Time(report.Time)) : ("the remaining", TimeText.Exact(report.Time));
        output.WriteLine(string.Create(CultureInfo.InvariantCulture,
            $"{report.File ?? "backup"}: {extent} data of {time}, "
            + $"{Cell.ShortBytes(report.Length)} in {report.DurationMs / 1000:F1} s; writes waited {report.PauseMs:F0} ms"));
    }
}
