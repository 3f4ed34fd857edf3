using System.CommandLine;
using System.Net;
using System.Text;
using RaftKv.Hosting.Export;
using RaftKv.Server.Cli.Processes;
using RaftKv.Server.Cli.Tables;

namespace RaftKv.Server.Cli;

internal static class ImportCommand
{
    private const string Advice = "a part may be stored; you can repeat the import";

    public static Command Create()
    {
        var file = new Argument<string>("FILE") { Description = "File with JSON lines, or - for standard input" };
        var overwrite = new Option<bool>("--overwrite") { Description = "Replaces keys that exist. By default they stay as they are" };
        var addIndexes = new Option<bool>("--add-indexes")
        {
            Description = "Adds the indexes of the file also to a tenant that has data. By default only a tenant without data gets them",
        };
        var (tenant, endpoint, json) = (ExportCommand.TenantOption(), NodeClient.EndpointOption(), NodeClient.JsonOption());
        var command = new Command("import", """
            Stores the JSON lines of an export in a tenant. An interrupted import can be repeated.
            Examples:
              raftkv import orders.jsonl --tenant orders
              raftkv export --tenant orders | raftkv import - --tenant orders-copy
            """)
        {
            file, tenant, overwrite, addIndexes, endpoint, json,
        };
        command.SetAction(async parsed =>
        {
            var path = $"/v1/tenants/{UrlNames.Tenant(parsed.GetValue(tenant)!)}/import"
                + QueryOf(parsed.GetValue(overwrite), parsed.GetValue(addIndexes));
            var at = parsed.GetValue(endpoint)!;
            await using var input = Open(parsed.GetValue(file)!);
            NodeClient.Print<ImportReport>(at, await SendAsync(input, at, path), parsed.GetValue(json), report => Show(report, Console.Out));
            return ExitCode.Ok;
        });
        return command;
    }

    public static void Show(ImportReport report, TextWriter output)
    {
        output.WriteLine($"imported {Terminal.Count(report.Lines, "line")}; keys: {report}{(report.Kept > 0 ? "; --overwrite replaces keys" : "")}");
        foreach (var index in report.AddedIndexes)
            output.WriteLine($"added: {index}");
        foreach (var index in report.OmittedIndexes)
            output.WriteLine($"left out: {index}");
        if (report.HasMoreIndexes)
            output.WriteLine("further indexes are not listed");
        if (report.OmittedIndexes.Count > 0)
            output.WriteLine("the tenant had data; --add-indexes adds the indexes that were left out");
    }

    /// <summary>Names only the options that are set, because an earlier version refuses a parameter that it does not know.</summary>
    private static string QueryOf(bool overwrites, bool addsIndexes) => (overwrites, addsIndexes) switch
    {
        (true, true) => "?overwrite=true&addIndexes=true",
        (true, false) => "?overwrite=true",
        (false, true) => "?addIndexes=true",
        (false, false) => "",
    };

    private static Stream Open(string file)
    {
        if (file == "-")
            return Console.IsInputRedirected ? Console.OpenStandardInput()
                : throw CommandLineException.Usage("standard input is a terminal; name a file");
        try
        {
            return new FileStream(LocalPath.Resolve("FILE", file), FileMode.Open, FileAccess.Read, FileShare.ReadWrite);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new CommandLineException(ExitCode.Failed, Directory.Exists(file) ? $"{file} is a directory; name a file" : e.Message, e);
        }
    }

    private static async Task<string> SendAsync(Stream input, string endpoint, string path)
    {
        using var signals = new TerminationSignals();
        using var progress = new Progress();
        using var content = new Upload(input, progress);
        try
        {
            var answer = await NodeClient.SendBytesAsync(endpoint, HttpMethod.Post, path, content, Timeout.InfiniteTimeSpan, signals.Token);
            return Encoding.UTF8.GetString(answer).Trim();
        }
        catch (OperationCanceledException) when (signals.Token.IsCancellationRequested)
        {
            throw new CommandLineException(ExitCode.Failed, $"the import was interrupted; {Advice}");
        }
        catch (CommandLineException e) when (e.ExitCode == ExitCode.Unreachable && content.SentBytes > 0)
        {
            throw new CommandLineException(e.ExitCode, $"{e.Message}; {Advice}", e);
        }
    }

    private sealed class Upload(Stream input, Progress progress) : HttpContent
    {
        public long SentBytes { get; private set; }

        protected override Task SerializeToStreamAsync(Stream stream, TransportContext? context) => SerializeToStreamAsync(stream, context, default);

        protected override async Task SerializeToStreamAsync(Stream stream, TransportContext? context, CancellationToken cancellationToken)
        {
            // A second attempt of the HTTP client would send only the rest of the input.
            if (SentBytes > 0)
                throw new IOException("the connection has ended");
            var (buffer, total) = (new byte[64 << 10], input.CanSeek ? $" of {Cell.ShortBytes(input.Length)}" : "");
            while (await input.ReadAsync(buffer, cancellationToken).AsTask().WaitAsync(cancellationToken) is > 0 and var length)
            {
                SentBytes += length;
                await stream.WriteAsync(buffer.AsMemory(0, length), cancellationToken);
                if (SentBytes >= 1 << 20)
                    progress.Report($"sent {Cell.ShortBytes(SentBytes)}{total}");
            }
        }

        protected override bool TryComputeLength(out long length)
        {
            length = 0;
            return false;
        }
    }
}
