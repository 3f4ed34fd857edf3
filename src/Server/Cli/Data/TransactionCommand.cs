using System.CommandLine;
using System.Text;
using System.Text.Json;
using RaftKv.AspNetCore.Http;
using RaftKv.Server.Cli.Tables;
using RaftKv.Server.Cli.Texts;

namespace RaftKv.Server.Cli;

internal static class TransactionCommand
{
    public static Command Create()
    {
        var conditions = RepeatedOption("--if", "CONDITION", $"A condition: {TransactionText.Conditions}");
        var success = RepeatedOption("--then", "OPERATION", $"An operation for the case that all conditions hold: {TransactionText.Operations}");
        var failure = RepeatedOption("--else", "OPERATION", "An operation for the other case");
        var file = new Option<string?>("--file")
        {
            Description = "Reads the transaction as JSON from a file, or from standard input for -. Use it for keys with "
                + "spaces, expiry and binary values. See docs/guide/http.md",
            HelpName = "FILE",
        };
        var tenant = LockCommand.Tenant();
        var (endpoint, json) = (NodeClient.EndpointOption(), NodeClient.JsonOption());
        var command = new Command("txn", """
            Reads and writes several keys atomically, with optional conditions. --if, --then and --else can be repeated.
            The exit code is 0 if all conditions held, and 5 if not.

            Examples:
              raftkv txn --then "increment alice -10" --then "increment bob 10"
              raftkv txn --if "stock is 5" --then "put stock 4" --then "put order:17 ada" --else "get stock"
              raftkv txn --if "leader absent" --then "put leader n1"
              raftkv txn list --in-doubt
              echo '{"success":[{"put":"a key","value":"x","ttlMs":60000}]}' | raftkv txn --file -
            """)
        {
            conditions, success, failure, file, tenant, endpoint, json, UnfinishedTransactions.CreateList(), UnfinishedTransactions.CreateShow(),
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            var (name, at) = (UrlNames.Tenant(parsed.GetValue(tenant)!), parsed.GetValue(endpoint)!);
            var request = new TransactionRequest(
                [.. parsed.GetValue(conditions)!.Select(TransactionText.ReadCondition)],
                [.. parsed.GetValue(success)!.Select(TransactionText.ReadOperation)],
                [.. parsed.GetValue(failure)!.Select(TransactionText.ReadOperation)]);
            var isTyped = request.Conditions!.Count + request.Success!.Count + request.Failure!.Count > 0;
            if (parsed.GetValue(file) is { } path)
                request = isTyped ? throw CommandLineException.Usage("--file cannot be combined with --if, --then and --else")
                    : await ReadAsync(path, cancellation);
            else if (!isTyped)
                throw CommandLineException.Usage($"the transaction is empty; add --then with {TransactionText.Operations}");
            var answer = await NodeClient.SendAsync(at, HttpMethod.Post, $"/v1/tenants/{name}/txn",
                ClusterJson.ToText(request), cancellation);
            var read = NodeClient.Print<TransactionResponse>(at, answer, parsed.GetValue(json), response => Show(request, response));
            return read.Succeeded ? ExitCode.Ok : ExitCode.ConditionFailed;
        });
        return command;
    }

    private static Option<string[]> RepeatedOption(string name, string what, string description) =>
        new(name) { Description = description, HelpName = what, Arity = ArgumentArity.OneOrMore, DefaultValueFactory = _ => [] };

    private static async Task<TransactionRequest> ReadAsync(string path, CancellationToken cancellation)
    {
        try
        {
            await using var file = path == "-" ? Console.OpenStandardInput() : File.OpenRead(LocalPath.Resolve("--file", path));
            using var text = new MemoryStream();
            await file.CopyToAsync(text, cancellation);
            return RequestJson.Read<TransactionRequest>(
                EncodedText.ToUtf8(text.ToArray()), warning => CommandWarnings.Print([$"{path}: {warning}"], Console.Error));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or DecoderFallbackException)
        {
            throw CommandLineException.Usage($"{path} cannot be read: {e.Message}");
        }
        catch (JsonException e)
        {
            throw CommandLineException.Usage($"{path} does not contain a valid transaction: {e.Message}");
        }
    }

    private static void Show(TransactionRequest request, TransactionResponse answer)
    {
        if (answer.FailedCondition is { } failed)
            Console.Out.WriteLine($"'{Terminal.Printable(TransactionText.Describe(request.Conditions![failed]))}' does not hold");
        var done = (answer.Succeeded ? request.Success : request.Failure) ?? [];
        if (answer.Results.Count == 0)
            return;
        var table = new TextTable("operation", "result");
        for (var i = 0; i < answer.Results.Count; i++)
            table.Add(TransactionText.Describe(done[i]), TransactionText.Describe(done[i], answer.Results[i]));
        Terminal.Create().WriteTable(table);
    }
}
