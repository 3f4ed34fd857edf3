using System.CommandLine;
using System.Text;
using RaftKv.AspNetCore.Http;
using RaftKv.Engine;

namespace RaftKv.Server.Cli;

/// <summary>Commands that list, count, delete and read many keys.</summary>
internal static class RangeCommands
{
    public static Command CreateScan()
    {
        var reverse = new Option<bool>("--reverse") { Description = "Prints the greatest key first" };
        var limit = new Option<long?>("--limit") { Description = "Maximum number of keys [default: all]", HelpName = "N" };
        var values = new Option<bool>("--values") { Description = "Prints a tab and the value behind each key that is no collection" };
        var json = Json();
        var command = new Command("scan", """
            Prints keys in byte order, one a line. A key or value that is not text is printed as base64:...
            A terminal also shows the kind of a key that is no string.
            """)
        {
            reverse, limit, values, json,
        };
        var range = new RangeArguments(command);
        command.SetAction(async (parsed, cancellation) =>
        {
            var (at, after, left) = (parsed.GetValue(range.Endpoint)!, "", parsed.GetValue(limit) ?? long.MaxValue);
            if (left < 1)
                throw CommandLineException.Usage($"--limit is {left}; allowed: 1 or more");
            var path = range.PathOf(parsed, "keys") + (parsed.GetValue(reverse) ? "&reverse=true" : "")
                + (parsed.GetValue(values) ? "&values=true" : "");
            while (true)
            {
                var page = $"{path}&limit={Math.Min(left, KeyApi.MaxLimit)}{after}";
                var list = NodeClient.Read<KeyList>(at, await NodeClient.GetPageAsync(at, page, isLater: after.Length > 0, cancellation));
                Print(at, list, parsed.GetValue(json), parsed.GetValue(values));
                left -= list.Keys.Count;
                if (left <= 0 || list is not { HasMore: true, Keys: [.., var last] })
                    return ExitCode.Ok;
                // Nodes of earlier versions return no continuation.
                after = NodeClient.After(last.KeyBase64 ?? Encoding.UTF8.GetBytes(last.Key!));
            }
        });
        return command;
    }

    public static Command CreateGetMany()
    {
        var keys = new Argument<string[]>("KEY") { Description = "The keys, up to 1,000", Arity = ArgumentArity.OneOrMore };
        var (tenant, json, endpoint) = (LockCommand.Tenant(), Json(), NodeClient.EndpointOption());
        var command = new Command("get-many", "Prints keys and their values as of one moment, with a tab between them. Missing keys have no line.")
        {
            keys, tenant, json, endpoint,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            var (at, body) = (parsed.GetValue(endpoint)!, ClusterJson.ToText(new KeysRequest(parsed.GetValue(keys))));
            var answer = await NodeClient.SendAsync(at, HttpMethod.Post, LockCommand.PathOf(parsed.GetValue(tenant)!, "get"), body, cancellation);
            Print(at, NodeClient.Read<KeyList>(at, answer), parsed.GetValue(json), hasValues: true);
            return ExitCode.Ok;
        });
        return command;
    }

    public static Command CreateCount()
    {
        var command = new Command("count", "Prints the number of keys in a range.");
        var range = new RangeArguments(command);
        command.SetAction(async (parsed, cancellation) =>
        {
            Console.Out.WriteLine(await SendAsync(parsed.GetValue(range.Endpoint)!, HttpMethod.Get, range.PathOf(parsed, "count"), cancellation));
            return ExitCode.Ok;
        });
        return command;
    }

    public static Command CreateDelete()
    {
        var (all, yes) = (new Option<bool>("--all") { Description = "Allows a range without bounds" }, Confirmation.Option());
        var command = new Command("del-range", "Deletes the keys of a range, in steps of up to 250. Locks stay.") { all, yes };
        var range = new RangeArguments(command);
        command.SetAction(async (parsed, cancellation) =>
        {
            // An unset shell variable would widen the range.
            if (range.FindEmptyBound(parsed) is { } empty)
                throw CommandLineException.Usage($"{empty} is empty; give a key, or leave the option out for a range without that bound");
            if (!range.HasBounds(parsed) && !parsed.GetValue(all))
                throw CommandLineException.Usage("the range has no bounds; give PREFIX, --from or --end, or --all to delete all keys");
            var at = parsed.GetValue(range.Endpoint)!;
            if (Confirmation.IsNeeded(parsed, yes))
            {
                var count = await SendAsync(at, HttpMethod.Get, range.PathOf(parsed, "count"), cancellation);
                Confirmation.Require(parsed, yes, $"This deletes {count} keys of tenant {parsed.GetValue(range.Tenant)}.");
            }

            await DeleteAsync(at, range.PathOf(parsed, "range") + (parsed.GetValue(all) ? "&all=true" : ""), cancellation);
            return ExitCode.Ok;
        });
        return command;
    }

    /// <summary>Repeats the request until the node has finished. Only the last answer has a number of keys.</summary>
    private static async Task DeleteAsync(string endpoint, string path, CancellationToken cancellation)
    {
        for (var hasBegun = false; ; hasBegun = true)
        {
            try
            {
                var count = await SendAsync(endpoint, HttpMethod.Delete, path, cancellation);
                Console.Out.WriteLine(hasBegun ? "deleted all keys of the range" : $"deleted {count} {(count == 1 ? "key" : "keys")}");
                return;
            }
            catch (CommandLineException e) when (e.Code == "not-finished" || (hasBegun && e.Status == StatusCodes.Status429TooManyRequests))
            {
                await Task.Delay(TimeSpan.FromSeconds(1), cancellation);
            }
            catch (CommandLineException e) when (hasBegun)
            {
                throw new CommandLineException(e.ExitCode, $"a part of the range may be deleted; the request for the rest failed: {e.Message}", e);
            }
        }
    }

    private static async Task<long> SendAsync(string endpoint, HttpMethod method, string path, CancellationToken cancellation) =>
        NodeClient.Read<KeyCount>(endpoint, await NodeClient.SendAsync(endpoint, method, path, null, cancellation)).Count;

    private static Option<bool> Json() => new("--json") { Description = "Prints a line of JSON for each key, with its kind, revision and expiry" };

    private static void Print(string endpoint, KeyList list, bool isJson, bool hasValues)
    {
        foreach (var entry in list.Keys)
        {
            Terminal.RequireReader();
            var key = CollectionPrinter.TextOf(entry.Key, entry.KeyBase64) ?? throw EndpointError.NotANode(endpoint);
            // Scripts take each line for a key.
            var kind = entry.Kind == KeyKinds.Value || Console.IsOutputRedirected ? "" : $" ({PrintableText.Of(entry.Kind)})";
            if (isJson)
                Console.Out.WriteLine(ClusterJson.ToText(entry));
            else if (hasValues)
                CollectionPrinter.PrintRows([[key + kind, CollectionPrinter.TextOf(entry.Value, entry.ValueBase64)]]);
            else
                Console.Out.WriteLine(PrintableText.Of(entry.Key ?? key) + kind);
        }
    }

    /// <summary>The arguments that name a range of a tenant at a node.</summary>
    private sealed class RangeArguments
    {
        private readonly Argument<string> _prefix = new("PREFIX") { Description = "Prefix of the keys", Arity = ArgumentArity.ZeroOrOne };
        private readonly Option<string?> _from = new("--from") { Description = "Least key of the range", HelpName = "KEY" };
        private readonly Option<string?> _end = new("--end") { Description = "First key behind the range", HelpName = "KEY" };

        public RangeArguments(Command command)
        {
            command.Add(_prefix);
            foreach (var option in (Option[])[_from, _end, Tenant, Endpoint])
                command.Add(option);
        }

        public Option<string> Tenant { get; } = LockCommand.Tenant();

        public Option<string> Endpoint { get; } = NodeClient.EndpointOption();

        public bool HasBounds(ParseResult parsed) => (parsed.GetValue(_prefix) + parsed.GetValue(_from) + parsed.GetValue(_end)).Length > 0;

        /// <summary>Returns the name of an option that is given with an empty key; null if there is none.</summary>
        public string? FindEmptyBound(ParseResult parsed) =>
            parsed.GetValue(_from) is "" ? _from.Name : parsed.GetValue(_end) is "" ? _end.Name : null;

        /// <summary>Leaves out the bounds that are not set, because nodes of earlier versions refuse these parameters.</summary>
        public string PathOf(ParseResult parsed, string segment) =>
            $"{LockCommand.PathOf(parsed.GetValue(Tenant)!, segment)}?prefix={Uri.EscapeDataString(parsed.GetValue(_prefix) ?? "")}"
            + (parsed.GetValue(_from) is { } from ? $"&from={Uri.EscapeDataString(from)}" : "")
            + (parsed.GetValue(_end) is { } end ? $"&end={Uri.EscapeDataString(end)}" : "");
    }
}
