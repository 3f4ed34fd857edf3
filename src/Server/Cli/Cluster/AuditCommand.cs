using System.CommandLine;
using RaftKv.AspNetCore.Http;
using RaftKv.Hosting.Audit;
using RaftKv.Server.Cli.Tables;

namespace RaftKv.Server.Cli;

internal static class AuditCommand
{
    public static Command Create()
    {
        var (endpoint, json) = (NodeClient.EndpointOption(), NodeClient.JsonOption());
        var since = new Option<string?>("--since") { Description = $"Earliest time: {AuditApi.Times}", HelpName = "TIME" };
        var action = new Option<string?>("--action") { Description = "Shows only one kind of action, such as dropTenant", HelpName = "KIND" };
        var limit = new Option<int>("--limit")
        {
            Description = $"Maximum number of actions, 1 to {AuditTrail.MaxActions}", HelpName = "N", DefaultValueFactory = _ => 100,
        };
        var command = new Command("audit", """
            Shows administrative actions of the whole cluster, the latest one first.

            Examples:
              raftkv audit
              raftkv audit --since 7d --action dropTenant
              raftkv audit --since 2026-12-01 --json | jq .entries[].who
            """)
        {
            since, action, limit, endpoint, json,
        };
        command.SetAction((parsed, cancellation) =>
        {
            if (parsed.GetValue(since) is { } text && !AuditApi.TryReadTime(text, DateTimeOffset.UtcNow, out _))
                throw CommandLineException.Usage($"--since is '{Terminal.Printable(text)}'; allowed: {AuditApi.Times}");
            if (parsed.GetValue(action) is { } kind && string.IsNullOrWhiteSpace(kind))
                throw CommandLineException.Usage("--action is ''; allowed: the name of an action, such as dropTenant");
            if (parsed.GetValue(limit) is < 1 or > AuditTrail.MaxActions)
                throw CommandLineException.Usage($"--limit is {parsed.GetValue(limit)}; allowed: 1 to {AuditTrail.MaxActions}");
            var query = Parameter("since", parsed.GetValue(since)) + Parameter("action", parsed.GetValue(action));
            return NodeClient.PrintAsync<AuditList>(
                parsed, endpoint, json, HttpMethod.Get, $"/v1/audit?limit={parsed.GetValue(limit)}{query}", null, Show, cancellation);
        });
        return command;
    }

    private static string Parameter(string name, string? value) => value is null ? "" : $"&{name}={Uri.EscapeDataString(value)}";

    private static void Show(AuditList list)
    {
        var table = new TextTable("time", "who", "address", "node", "action", "request", "outcome");
        foreach (var entry in list.Entries)
            table.Add(
                Cell.Time(entry.Time), Terminal.Printable(entry.Who), entry.Address, entry.Node, Cell.State(entry.Action),
                Text(entry.Detail), Text(entry.Outcome ?? "unknown"));
        Terminal.Create().WriteTable(table);
    }

    private static Cell Text(string text) => new(Terminal.Printable(text, int.MaxValue), Fit.Wrap);
}
