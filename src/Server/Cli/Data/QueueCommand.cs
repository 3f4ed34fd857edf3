using System.CommandLine;
using RaftKv.AspNetCore.Http;
using RaftKv.Engine;
using RaftKv.Server.Cli.Tables;

namespace RaftKv.Server.Cli;

/// <summary>Commands that show and pause work queues, cancel messages, and retry or delete dead letters.</summary>
internal static class QueueCommand
{
    private const int DefaultLimit = 20;

    /// <summary>Characters of an error or a value in a terminal.</summary>
    private const int ShownCharacters = 300;

    public static Command Create() => new("queue", """
        Shows and pauses work queues, and retries dead letters.

        Examples:
          raftkv queue list
          raftkv queue peek orders --dead
          raftkv queue peek orders --id ID --dead
          raftkv queue retry orders
          raftkv queue retry orders --all-tenants
          raftkv queue discard orders --id ID
          raftkv queue cancel reminders --id booking-17
          raftkv queue pause schedule:nightly
        """)
    {
        CreateList(), CreatePeek(), CreateRetry(),
        CreateRemoval("discard", "a dead letter", "Id of the dead letter"),
        CreateRemoval("cancel", "a message that waits for its first attempt", "Id under which the application has enqueued the message"),
        CreateChange("pause", "Keeps all workers from taking the messages of a queue. The queue of a schedule is schedule:NAME."),
        CreateChange("resume", "Ends the pause of a queue or schedule."),
    };

    private static Command CreateList()
    {
        var (tenant, endpoint) = (LockCommand.Tenant(), NodeClient.EndpointOption());
        var json = new Option<bool>("--json") { Description = "Prints a line of JSON for each queue" };
        var command = new Command("list", """
            Lists the queues that have messages, dead letters or a pause. Messages that are not due are delayed or in work.
            The wait is that of the oldest ready message. The last column appears if a queue is paused.
            """)
        {
            tenant, json, endpoint,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            var (at, path) = (parsed.GetValue(endpoint)!, LockCommand.PathOf(parsed.GetValue(tenant)!, "queues"));
            var (queues, after) = (new List<ListedQueue>(), (string?)null);
            do
            {
                var page = await ReadPageAsync<QueueList>(at, $"{path}?limit={KeyApi.MaxLimit}", after, cancellation);
                foreach (var queue in page.Queues)
                {
                    if (parsed.GetValue(json))
                        Console.Out.WriteLine(ClusterJson.ToText(queue));
                    else
                        queues.Add(queue);
                }

                after = Advance(at, after, page.Next);
            }
            while (after is not null);
            if (!parsed.GetValue(json))
                Terminal.Create().WriteTable(TableOf(queues));
            return ExitCode.Ok;
        });
        return command;
    }

    private static TextTable TableOf(List<ListedQueue> queues)
    {
        string[] headers = ["queue", "ready", "not due", "dead", "wait (s)", "paused"];
        var columns = queues.Exists(static queue => queue.IsPaused) ? headers.Length : headers.Length - 1;
        var table = new TextTable(headers[..columns]);
        foreach (var queue in queues)
        {
            Cell[] row =
            [
                queue.Name, Cell.Number(queue.Ready), Cell.Number(queue.NotDue),
                Cell.Number(queue.Dead) with { Tone = queue.Dead > 0 ? Tone.Bad : Tone.Usual }, Cell.Number(queue.OldestWaitMs / 1000),
                queue.IsPaused ? "yes" : "no",
            ];
            table.Add(row[..columns]);
        }

        return table;
    }

    private static Command CreatePeek()
    {
        var (queue, tenant, endpoint) = (Queue(), LockCommand.Tenant(), NodeClient.EndpointOption());
        var id = Id("Prints only the whole value of this message. A file or pipe gets its bytes");
        var dead = new Option<bool>("--dead") { Description = "Shows the dead letters" };
        var limit = new Option<int?>("--limit") { Description = $"Maximum number of messages [default: {DefaultLimit}]", HelpName = "N" };
        var from = new Option<string?>("--after") { Description = "Continues at the place that an earlier call has named", HelpName = "PLACE" };
        var json = new Option<bool>("--json") { Description = "Prints a line of JSON for each message" };
        var command = new Command("peek", """
            Shows the first messages of a queue without taking them. Long values are cut, and bytes are printed as base64:...
            A dead letter is due since it became one.
            """)
        {
            queue, dead, limit, from, id, tenant, json, endpoint,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            var (at, path, isDead) = (parsed.GetValue(endpoint)!, PathOf(parsed, tenant, queue), parsed.GetValue(dead));
            var (left, after, query) = (parsed.GetValue(limit) ?? DefaultLimit, parsed.GetValue(from), isDead ? "dead=true" : "dead=false");
            if (left < 1)
                throw CommandLineException.Usage($"--limit is {left}; allowed: 1 or more");
            if (QueryOf(parsed, id) is { Length: > 0 } one)
            {
                if (parsed.GetValue(json) || after is not null || parsed.GetValue(limit) is not null)
                    throw CommandLineException.Usage("--id prints one value as it is, and excludes --json, --limit and --after");
                Terminal.WriteValue(await NodeClient.SendBytesAsync(at, HttpMethod.Get, $"{path}/value{one}&{query}", null, cancellation));
                return ExitCode.Ok;
            }

            var isFirst = true;
            do
            {
                var page = await ReadPageAsync<MessageList>(at, $"{path}?{query}&limit={Math.Min(left, KeyApi.MaxLimit)}", after, cancellation);
                if (parsed.GetValue(json))
                    Console.Out.Write(string.Concat(page.Messages.Select(message => ClusterJson.ToText(message) + Environment.NewLine)));
                else if (Console.IsOutputRedirected)
                    WriteRows(page, isFirst);
                else if (isFirst && page is { Messages: [], Next: null })
                    Console.Out.WriteLine(isDead ? "no dead letters" : "no messages");
                else
                    WriteBlocks(page, isDead);
                (left, after, isFirst) = (left - page.Messages.Count, Advance(at, after, page.Next), false);
            }
            while (after is not null && left > 0);
            if (after is not null)
                await Console.Error.WriteLineAsync($"raftkv: more follow; continue with --after {PrintableText.Of(after)}", CancellationToken.None);
            return ExitCode.Ok;
        });
        return command;
    }

    private static Command CreateRetry()
    {
        var (queue, id) = (Queue(), Id("Id of one dead letter; the exit code is 1 if there is none [default: all]"));
        var (tenant, endpoint, json) = (LockCommand.Tenant(), NodeClient.EndpointOption(), NodeClient.JsonOption());
        var all = new Option<bool>("--all-tenants") { Description = "Retries this queue in every tenant; the exit code is 1 if one of them fails" };
        var command = new Command("retry", "Puts dead letters back into their queue, with new attempts.") { queue, id, tenant, all, json, endpoint };
        command.SetAction((parsed, cancellation) =>
        {
            if (!parsed.GetValue(all))
                return NodeClient.PrintAsync<RetryResponse>(
                    parsed, endpoint, json, HttpMethod.Post, $"{PathOf(parsed, tenant, queue)}/retry{QueryOf(parsed, id)}", null,
                    answer => Console.Out.WriteLine($"put {Terminal.Count(answer.Retried, "dead letter")} back into the queue"), cancellation);
            return parsed.GetValue(id) is not null || parsed.GetResult(tenant) is { Implicit: false }
                ? throw CommandLineException.Usage("--all-tenants excludes --tenant and --id")
                : RetryInAllTenantsAsync(parsed.GetValue(endpoint)!, NameOf(parsed, queue), parsed.GetValue(json), cancellation);
        });
        return command;
    }

    private static async Task<int> RetryInAllTenantsAsync(string endpoint, string queue, bool isJson, CancellationToken cancellation)
    {
        var (retried, failures, after) = (0L, new List<FailedRetry>(), (string?)null);
        do
        {
            var page = await RetryPageAsync();
            foreach (var failure in page.Failures)
                await Console.Error.WriteLineAsync(PrintableText.Of($"raftkv: tenant {failure.Tenant}: {failure.Error}"), CancellationToken.None);
            failures.AddRange(page.Failures);
            (retried, after) = (retried + page.Retried, Advance(endpoint, after, page.Next));
        }
        while (after is not null);
        Console.Out.WriteLine(isJson
            ? ClusterJson.ToText(new TenantsRetryResponse(retried, failures))
            : $"put {Terminal.Count(retried, "dead letter")} back");
        return failures.Count == 0 ? ExitCode.Ok : ExitCode.Failed;

        async Task<TenantsRetryResponse> RetryPageAsync()
        {
            var path = $"/v1/dead-letters/retry?queue={Uri.EscapeDataString(queue)}&after={Uri.EscapeDataString(after ?? "")}";
            try
            {
                return NodeClient.Read<TenantsRetryResponse>(
                    endpoint, await NodeClient.SendAsync(endpoint, HttpMethod.Post, path, null, cancellation));
            }
            catch (CommandLineException e) when (after is not null)
            {
                var done = $"put {Terminal.Count(retried, "dead letter")} back in the tenants up to {after}";
                throw new CommandLineException(e.ExitCode, $"{done}; the request for the rest failed: {e.Message}", e);
            }
        }
    }

    private static Command CreateChange(string name, string description)
    {
        var (queue, tenant, endpoint) = (Queue(), LockCommand.Tenant(), NodeClient.EndpointOption());
        var command = new Command(name, description) { queue, tenant, endpoint };
        command.SetAction(async (parsed, cancellation) =>
        {
            await NodeClient.SendAsync(parsed.GetValue(endpoint)!, HttpMethod.Post, $"{PathOf(parsed, tenant, queue)}/{name}", null, cancellation);
            return ExitCode.Ok;
        });
        return command;
    }

    private static Command CreateRemoval(string name, string removed, string idDescription)
    {
        var (queue, id, tenant, endpoint) = (Queue(), Id(idDescription), LockCommand.Tenant(), NodeClient.EndpointOption());
        id.Required = true;
        var command = new Command(name, $"Deletes {removed}. The exit code is 1 if it does not exist.") { queue, id, tenant, endpoint };
        command.SetAction(async (parsed, cancellation) =>
        {
            var path = $"{PathOf(parsed, tenant, queue)}/{name}{QueryOf(parsed, id)}";
            await NodeClient.SendAsync(parsed.GetValue(endpoint)!, HttpMethod.Post, path, null, cancellation);
            return ExitCode.Ok;
        });
        return command;
    }

    private static async Task<T> ReadPageAsync<T>(string endpoint, string path, string? after, CancellationToken cancellation)
    {
        Terminal.RequireReader();
        var page = after is null ? path : $"{path}&after={Uri.EscapeDataString(after)}";
        return NodeClient.Read<T>(endpoint, await NodeClient.GetPageAsync(endpoint, page, isLater: after is not null, cancellation));
    }

    /// <summary>A server that ignores the parameter would send the same page for ever.</summary>
    private static string? Advance(string endpoint, string? after, string? next) =>
        next is null || next != after ? next : throw EndpointError.NotANode(endpoint);

    private static void WriteRows(MessageList page, bool withHeaders)
    {
        var table = new TextTable("id", "state", "attempts", "enqueued", "due", "error", "bytes", "value");
        foreach (var message in page.Messages)
            table.Add(message.Id, message.State, Cell.Number(message.Attempts), Cell.Time(message.EnqueuedAt), Cell.Time(message.DueAt),
                message.Error ?? "", Cell.Number(message.Bytes), ValueOf(message));
        foreach (var line in table.ToLinesWithTabs().Skip(withHeaders ? 0 : 1))
            Console.Out.WriteLine(line);
    }

    /// <summary>A table with whole ids would leave no room for errors and values in a terminal.</summary>
    private static void WriteBlocks(MessageList page, bool isDead)
    {
        var console = Terminal.Create();
        foreach (var message in page.Messages)
        {
            var attempts = Terminal.Count(message.Attempts, "attempt");
            var state = !isDead ? $"{message.State}, {attempts}, due" : message.Attempts > 0 ? $"{attempts}, dead since" : "dead since";
            Console.Out.WriteLine(console.Paint(PrintableText.Of(message.Id), Tone.Strong));
            WriteField("state", $"{state} {Terminal.Time(message.DueAt)}");
            WriteField("enqueued", Terminal.Time(message.EnqueuedAt) + (message.EnqueueId is null ? "" : $" as {message.EnqueueId}"));
            if (message.Error is not null)
                WriteField("error", message.Error);
            WriteField(Cell.ShortBytes(message.Bytes), ValueOf(message));
        }

        static void WriteField(string name, string text) =>
            Console.Out.WriteLine($"  {name,-9} {Terminal.Printable(text.ReplaceLineEndings(" "), ShownCharacters)}");
    }

    private static string ValueOf(ListedMessage message) =>
        (message.Value ?? $"base64:{Convert.ToBase64String(message.ValueBase64 ?? [])}") + (message.IsCut ? "..." : "");

    private static Argument<string> Queue() => new("QUEUE") { Description = "Name of the queue" };

    private static Option<string?> Id(string description) => new("--id") { Description = description, HelpName = "ID" };

    /// <summary>Returns an empty query without the option. An empty variable in a script must not stand for all dead letters.</summary>
    private static string QueryOf(ParseResult parsed, Option<string?> id) => parsed.GetValue(id) switch
    {
        null => "",
        "" => throw CommandLineException.Usage("--id is empty; allowed: an id that 'raftkv queue peek' shows"),
        var text => $"?id={Uri.EscapeDataString(text)}",
    };

    /// <summary>A path cannot contain the names . and .., but the same names in braces.</summary>
    private static string PathOf(ParseResult parsed, Option<string> tenant, Argument<string> queue)
    {
        var name = NameOf(parsed, queue);
        return $"{LockCommand.PathOf(parsed.GetValue(tenant)!, "queues")}/{Uri.EscapeDataString(name is "." or ".." ? $"{{{name}}}" : name)}";
    }

    private static string NameOf(ParseResult parsed, Argument<string> queue) =>
        parsed.GetValue(queue) is [_, ..] name ? name : throw CommandLineException.Usage("QUEUE is empty");
}
