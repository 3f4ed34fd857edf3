using System.CommandLine;
using System.Diagnostics;
using System.Net.ServerSentEvents;
using System.Text.Json;
using RaftKv.AspNetCore.Http;
using RaftKv.Engine;

namespace RaftKv.Server.Cli;

internal static class KeysCommand
{
    /// <summary>The command fails if no node has answered for this time.</summary>
    private static readonly TimeSpan RetryTime = TimeSpan.FromSeconds(30);

    /// <summary>Time for a node to begin its answer. The command then tries the next node.</summary>
    private static readonly TimeSpan ResponseTimeout = TimeSpan.FromSeconds(10);

    /// <summary>Three times the interval of heartbeats. A node without power closes no connection.</summary>
    private static readonly TimeSpan MaxSilence = TimeSpan.FromSeconds(30);

    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(300);

    public static Command Create() => new("kv", """
        Reads, writes and watches keys of a running cluster.

        Examples:
          raftkv kv put color blue
          raftkv kv put session:7 ada --ttl 20m
          raftkv kv get color
          raftkv kv scan session:
          raftkv kv scan orders/ --limit 10 --reverse
          raftkv kv scan orders/ --values
          raftkv kv watch orders/
        """)
    {
        KeyValueCommands.CreateGet(), KeyValueCommands.CreatePut(), KeyValueCommands.CreateDelete(), RangeCommands.CreateScan(),
        RangeCommands.CreateGetMany(), RangeCommands.CreateCount(), RangeCommands.CreateDelete(), CreateWatch(),
    };

    private static Command CreateWatch()
    {
        var prefix = new Argument<string>("PREFIX") { Description = "Prefix of the keys; all keys without it", Arity = ArgumentArity.ZeroOrOne };
        var from = new Option<string?>("--from")
        {
            Description = "Begins after a position that --json printed [default: now]",
            HelpName = "POSITION",
        };
        var tenant = LockCommand.Tenant();
        var json = new Option<bool>("--json") { Description = "Prints a line of JSON for each write, batch or transaction, with its position" };
        var endpoint = NodeClient.EndpointOption();
        var command = new Command("watch", """
            Prints changes of keys until it is stopped. With several nodes in --endpoint, separated by commas, it continues
            at the next node when one stops.
            """)
        {
            prefix, from, tenant, json, endpoint,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            var name = UrlNames.Tenant(parsed.GetValue(tenant)!);
            if (parsed.GetValue(from) is { } position && !position.All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_'))
                throw CommandLineException.Usage($"--from is '{Terminal.Printable(position)}'; allowed: a position that --json printed");
            var path = $"/v1/tenants/{name}/watch?prefix={Uri.EscapeDataString(parsed.GetValue(prefix) ?? "")}";
            await WatchAsync(parsed.GetValue(endpoint)!.Split(','), path, parsed.GetValue(from), parsed.GetValue(json), cancellation);
            return ExitCode.Ok;
        });
        return command;
    }

    /// <summary>Continues at the next node after a failure, from the last printed position.</summary>
    private static async Task WatchAsync(string[] endpoints, string path, string? from, bool isJson, CancellationToken cancellation)
    {
        using var client = NodeClient.Connect(Timeout.InfiniteTimeSpan);
        var heard = Stopwatch.GetTimestamp();
        for (var i = 0; ; i = (i + 1) % endpoints.Length)
        {
            var endpoint = ListenAddress.ParseEndpoint(endpoints[i]);
            SseParser<string>? events = null;
            using var silence = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
            silence.CancelAfter(ResponseTimeout);
            try
            {
                using var request = new HttpRequestMessage(HttpMethod.Get, NodeClient.UriOf(endpoint, path));
                if (from is not null)
                    request.Headers.Add("Last-Event-ID", from);
                using var answer = await client.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, silence.Token);
                EndpointError.RefuseForeignAnswer(endpoint, answer);
                if ((int)answer.StatusCode is >= 400 and < 500)
                    throw new CommandLineException(ExitCode.Failed, (await answer.Content.ReadAsStringAsync(silence.Token)).Trim());
                if (!answer.IsSuccessStatusCode)
                    throw new HttpRequestException((await answer.Content.ReadAsStringAsync(silence.Token)).Trim());
                events = SseParser.Create(await answer.Content.ReadAsStreamAsync(silence.Token));
                silence.CancelAfter(MaxSilence);
                await foreach (var change in events.EnumerateAsync(silence.Token))
                {
                    silence.CancelAfter(MaxSilence);
                    if (change.EventType == "dropped")
                        throw new CommandLineException(ExitCode.Failed,
                            JsonSerializer.Deserialize(change.Data, ClusterJson.Default.String) ?? "the tenant was dropped");
                    Print(change.EventType, change.Data, events.LastEventId, isJson);
                    // Updated only here: the parser reports an id before the change that belongs to it is complete.
                    from = events.LastEventId;
                }
            }
            catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
            {
                return;
            }
            catch (Exception e) when (e is HttpRequestException or IOException or OperationCanceledException)
            {
                if (events is null && (Stopwatch.GetElapsedTime(heard) > RetryTime || (from is null && endpoints.Length == 1)))
                    throw e is IOException ? new CommandLineException(ExitCode.Unreachable, $"{endpoint} closed the connection: {e.Message}")
                        : EndpointError.Describe(endpoint, e, ResponseTimeout);
            }

            if (events is not null)
                heard = Stopwatch.GetTimestamp();

            await Task.Delay(RetryInterval, cancellation).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private static void Print(string type, string data, string position, bool isJson)
    {
        // Also checked at heartbeats. Otherwise the command would keep a watch without output and without a reader.
        Terminal.RequireReader();
        using var parsed = JsonDocument.Parse(data);
        // A heartbeat or a new position.
        if (parsed.RootElement.TryGetProperty("changes", out var changes) && changes.GetArrayLength() == 0)
            return;
        if (isJson)
        {
            // The position is URL-safe text and the data is an object, so they can be joined as text.
            Console.Out.WriteLine($$"""{"position":"{{position}}",{{data.AsSpan(1)}}""");
        }
        else if (type == "compacted")
        {
            Console.Out.WriteLine("some changes are missing here, because the history no longer contains them");
        }
        else
        {
            foreach (var change in changes.EnumerateArray())
            {
                var (key, value) = (Text(change, "key") ?? Text(change, "keyBase64"), Text(change, "value") ?? Text(change, "valueBase64"));
                var content = Text(change, "kind") is { } kind and not KeyKinds.Value ? $" ({kind})" : value is null ? "" : $" = {value}";
                Console.Out.WriteLine($"{Text(change, "type"),-7} {key}{content}");
            }
        }

        Console.Out.Flush();
    }

    /// <summary>Returns text of other clients without control characters for this terminal.</summary>
    private static string? Text(JsonElement change, string name) =>
        change.TryGetProperty(name, out var text) ? PrintableText.Of(text.GetString()!) : null;
}
