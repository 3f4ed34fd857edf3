using System.Net;
using System.Net.Sockets;
using System.Text;
using RaftKv.AspNetCore.Http;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Settings;
using RaftKv.Server.Cli.Tables;

namespace RaftKv.Server.Cli;

/// <summary>The request that sends a backup to a node, which restores it.</summary>
internal sealed record RestoreRequest(string Endpoint, IReadOnlyList<string> Tenants, string? As, long Rate, bool Replaces)
{
    public const string UnknownOutcome = "the outcome is unknown: the cluster completes the restore if it was committed, and otherwise "
        + "removes what it has received. Look at the data in half a minute";

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(500);

    public bool IsIncomplete { get; init; }

    public bool CopiesTokens { get; init; }

    /// <summary>Returns the value of <c>--rate</c>; 0 without one.</summary>
    public static long CheckRate(long? rate) =>
        rate < BackupOptions.MinBytesPerSecond ? throw CommandLineException.Usage($"--rate is {rate}; allowed: 1MB or more") : rate ?? 0;

    public static void Show(RestoreReport report)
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

    /// <summary>Sends a backup and returns the response. Shows the progress meanwhile.</summary>
    public async Task<string> SendAsync(Func<Stream, CancellationToken, Task> write, CancellationToken cancellation, ChosenBackup? files = null)
    {
        var id = Guid.NewGuid().ToString("N");
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        using var content = new WrittenContent(write);
        var answered = NodeClient.SendBytesAsync(Endpoint, HttpMethod.Post, PathOf(id), content, Timeout.InfiniteTimeSpan, ended.Token);
        string? problem = null;
        using (var progress = new Progress())
        {
            while (problem is null && await Task.WhenAny(answered, Task.Delay(PollInterval, cancellation)) != answered)
            {
                cancellation.ThrowIfCancellationRequested();
                if (await FindStatusAsync(id, cancellation) is not { } status)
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
            problem ??= (await FindStatusAsync(id, cancellation))?.Problem;
            throw problem is null
                ? new CommandLineException(ExitCode.Unreachable, $"the connection to {Endpoint} has ended; {UnknownOutcome}. "
                    + $"Behind a proxy, the backup may exceed its {EndpointError.BodyLimit}", e)
                : new CommandLineException(ExitCode.Failed, problem, e);
        }
    }

    private string PathOf(string id) =>
        $"/v1/restores?id={id}&rate={Rate}{string.Concat(Tenants.Select(t => $"&tenant={t}"))}{(As is null ? "" : $"&as={As}")}"
        + (Replaces ? "&replace=true" : "") + (IsIncomplete ? "&allowIncomplete=true" : "") + (CopiesTokens ? "&copyTokens=true" : "");

    private async Task<RestoreStatus?> FindStatusAsync(string id, CancellationToken cancellation)
    {
        try
        {
            return NodeClient.Read<RestoreStatus>(
                Endpoint, await NodeClient.SendAsync(Endpoint, HttpMethod.Get, $"/v1/restores/{id}", null, cancellation));
        }
        catch (CommandLineException)
        {
            // The node has not received the request yet, or another node behind the same address answers.
            return null;
        }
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
