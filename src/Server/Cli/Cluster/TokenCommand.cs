using System.CommandLine;
using System.CommandLine.Parsing;
using RaftKv.AspNetCore.Http;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Settings;
using RaftKv.Hosting.Tenants;
using RaftKv.Server.Cli.Tables;

namespace RaftKv.Server.Cli;

internal static class TokenCommand
{
    private const string Path = "/v1/tokens";

    public static Command Create() => new("token", """
        Creates, lists and removes tokens with a name and a role. To replace a token, create another one, give it to the clients, and
        remove the first.

        Examples:
          raftkv token create --name grafana --role metrics
          raftkv token create --name report --role read-only --tenant orders --expires 90d
          raftkv token list
          raftkv token remove report
        """)
    {
        CreateCreate(), CreateList(), CreateRemove(),
    };

    /// <summary>Sends the removal of tokens. Prints <paramref name="done"/>, and warns of the nodes that have not confirmed it.</summary>
    public static async Task<int> RemoveAsync(string endpoint, string path, string done, CancellationToken cancellation)
    {
        var nodes = await NodeClient.SendForHeaderAsync(endpoint, HttpMethod.Delete, path, TokenApi.UnconfirmedHeader, cancellation);
        Console.Out.WriteLine(done);
        if (nodes is not null)
        {
            Console.Error.WriteLine($"raftkv: warning: not confirmed by {Terminal.Printable(nodes)}. Clients can keep their access there "
                + "for up to 30 s; longer if the election timeout exceeds 5 s, or at a node before version 0.7 that is cut off");
        }

        return ExitCode.Ok;
    }

    private static Command CreateCreate()
    {
        var name = new Option<string>("--name") { Description = "Name of the token, unique in the cluster", HelpName = "NAME", Required = true };
        var role = new Option<string>("--role")
        {
            Description = $"Rights of the token: {TokenRoles.All}",
            HelpName = "ROLE",
            Required = true,
            CompletionSources = { TokenRoles.All.Split(", ") },
        };
        var tenant = new Option<string?>("--tenant")
        {
            Description = "Tenant whose keys the token opens, for read-write and read-only",
            HelpName = "TENANT",
            CompletionSources = { NameCompletion.Tenants },
        };
        var expires = new Option<TimeSpan?>("--expires")
        {
            Description = "Time until the token expires, such as 12h or 90d. By default it does not expire",
            HelpName = "TIME",
            CustomParser = ReadTime,
        };
        var endpoint = NodeClient.EndpointOption();
        var command = new Command("create", "Creates a token and prints it. The token is shown only once.") { name, role, tenant, expires, endpoint };
        command.SetAction(async (parsed, cancellation) =>
        {
            var (at, of) = (parsed.GetValue(endpoint)!, parsed.GetValue(tenant));
            if (TokenRoles.Find(parsed.GetValue(role)) is null)
                throw CommandLineException.Usage($"--role is '{Terminal.Printable(parsed.GetValue(role)!)}'; allowed: {TokenRoles.All}");
            var request = new TokenRequest(parsed.GetValue(name)!, parsed.GetValue(role)!, of is null ? null : UrlNames.Tenant(of),
                (long?)parsed.GetValue(expires)?.TotalMilliseconds);
            var answer = await NodeClient.SendAsync(at, HttpMethod.Post, Path, ClusterJson.ToText(request), cancellation);
            Console.Out.WriteLine(NodeClient.Read<TenantToken>(at, answer).Token);
            return ExitCode.Ok;
        });
        return command;
    }

    private static Command CreateList()
    {
        var (endpoint, json) = (NodeClient.EndpointOption(), NodeClient.JsonOption());
        var command = new Command("list", "Lists all tokens, without their texts.") { endpoint, json };
        command.SetAction((parsed, cancellation) => NodeClient.PrintAsync<List<TokenDescription>>(
            parsed, endpoint, json, HttpMethod.Get, Path, null, Show, cancellation));
        return command;
    }

    private static Command CreateRemove()
    {
        var name = new Argument<string>("NAME") { Description = "Name of the token, as 'token list' shows it" };
        var (endpoint, yes) = (NodeClient.EndpointOption(), Confirmation.Option());
        var command = new Command("remove", "Removes a token, disconnects its clients, and names the nodes that have not confirmed that.")
        {
            name, yes, endpoint,
        };
        command.SetAction((parsed, cancellation) =>
        {
            var token = parsed.GetValue(name)!;
            var path = $"{Path}/{UrlNames.Escape(token)}";
            Confirmation.Require(parsed, yes, $"Clients with the token {Terminal.Printable(token)} are disconnected.", token);
            return RemoveAsync(parsed.GetValue(endpoint)!, path, $"removed {Terminal.Printable(token)}", cancellation);
        });
        return command;
    }

    private static void Show(List<TokenDescription> tokens)
    {
        var table = new TextTable("token", "role", "tenant", "created", "expires");
        foreach (var token in tokens)
            table.Add(
                new Cell(Terminal.Printable(token.Name), Fit.Wrap), Cell.State(token.Role), token.Tenant ?? "", Cell.Time(token.CreatedAt),
                Cell.Time(token.ExpiresAt) with { Tone = token.HasExpired ? Tone.Bad : Tone.Usual });
        Terminal.Create().WriteTable(table);
    }

    private static TimeSpan? ReadTime(ArgumentResult result)
    {
        var text = result.Tokens is [var token] ? token.Value : "";
        if (Quantity.TryReadTime(text, TimeSpan.Zero, out var time)
            && time >= TenantTokens.ShortestTokenLife && time <= TenantTokens.LongestTokenLife)
            return time;
        result.AddError($"--expires is '{Terminal.Printable(text)}'; allowed: {TenantTokens.TokenLives}, with the unit, such as 12h or 90d");
        return null;
    }
}
