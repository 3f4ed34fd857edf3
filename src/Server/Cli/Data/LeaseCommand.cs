using System.CommandLine;
using System.Globalization;
using RaftKv.AspNetCore.Http;
using RaftKv.Hosting.Locks;

namespace RaftKv.Server.Cli;

internal static class LeaseCommand
{
    public static Command Create() => new("lease", """
        Creates leases, and keys that are deleted when their lease ends. A lease ends when it is revoked, or not kept
        alive in time. 'raftkv lock list' shows leases, too.

        Examples:
          raftkv lease grant web1 --ttl 30
          raftkv lease set web1 17 services/web1 10.0.0.1:80
          raftkv lease keep web1 17 --ttl 30
          raftkv lease revoke web1 17

        Here 17 is the token that 'grant' printed.
        """)
    {
        CreateGrant(), CreateSet(), CreateKeep(), CreateRevoke(),
    };

    private static Command CreateGrant()
    {
        var (name, timeToLive, tenant, endpoint) = (Name(), TimeToLive(), LockCommand.Tenant(), NodeClient.EndpointOption());
        var command = new Command("grant", "Creates a lease and prints its token.") { name, timeToLive, tenant, endpoint };
        command.SetAction(async (parsed, cancellation) =>
        {
            var request = new LeaseRequest(TtlMs: Milliseconds(parsed, timeToLive));
            var answer = await SendAsync(parsed, endpoint, tenant, name, HttpMethod.Post, "", request, cancellation);
            var state = NodeClient.Read<LockState>(parsed.GetValue(endpoint)!, answer);
            Console.Out.WriteLine(state.FencingToken.ToString(CultureInfo.InvariantCulture));
            return ExitCode.Ok;
        });
        return command;
    }

    private static Command CreateSet()
    {
        var (name, token, key, value) = (Name(), Token(), new Argument<string>("KEY") { Description = "The key" },
            new Argument<string>("VALUE") { Description = "Its value" });
        var (timeToLive, tenant, endpoint) = (TimeToLive(), LockCommand.Tenant(), NodeClient.EndpointOption());
        var command = new Command("set", "Keeps a lease alive, and writes a key that ends with it.")
        {
            name, token, key, value, timeToLive, tenant, endpoint,
        };
        command.SetAction((parsed, cancellation) =>
            UpdateAsync(parsed, endpoint, tenant, name,
            new LeaseRequest(parsed.GetValue(token), Milliseconds(parsed, timeToLive), parsed.GetValue(key), parsed.GetValue(value)!), cancellation));
        return command;
    }

    private static Command CreateKeep()
    {
        var (name, token, timeToLive, tenant, endpoint) = (Name(), Token(), TimeToLive(), LockCommand.Tenant(), NodeClient.EndpointOption());
        var command = new Command("keep", "Keeps a lease alive.") { name, token, timeToLive, tenant, endpoint };
        command.SetAction((parsed, cancellation) => UpdateAsync(parsed, endpoint, tenant, name,
            new LeaseRequest(parsed.GetValue(token), Milliseconds(parsed, timeToLive)), cancellation));
        return command;
    }

    private static Command CreateRevoke()
    {
        var (name, token, tenant, endpoint) = (Name(), Token(), LockCommand.Tenant(), NodeClient.EndpointOption());
        var command = new Command("revoke", "Ends a lease and deletes its keys.") { name, token, tenant, endpoint };
        command.SetAction(async (parsed, cancellation) =>
        {
            await SendAsync(parsed, endpoint, tenant, name, HttpMethod.Delete, $"?token={parsed.GetValue(token)}", null, cancellation);
            return ExitCode.Ok;
        });
        return command;
    }

    private static async Task<int> UpdateAsync(ParseResult parsed, Option<string> endpoint, Option<string> tenant, Argument<string> name,
        LeaseRequest request, CancellationToken cancellation)
    {
        await SendAsync(parsed, endpoint, tenant, name, HttpMethod.Put, "", request, cancellation);
        return ExitCode.Ok;
    }

    private static Task<string> SendAsync(ParseResult parsed, Option<string> endpoint, Option<string> tenant, Argument<string> name,
        HttpMethod method, string query, LeaseRequest? request, CancellationToken cancellation) => NodeClient.SendAsync(
            parsed.GetValue(endpoint)!,
            method,
            $"{LockCommand.PathOf(parsed.GetValue(tenant)!, "leases")}/{UrlNames.Escape(parsed.GetValue(name)!)}{query}",
            request is null ? null : ClusterJson.ToText(request),
            cancellation);

    private static Argument<string> Name() => new("LEASE") { Description = "Name of the lease" };

    private static Argument<ulong> Token() => new("TOKEN") { Description = "Token that 'grant' printed" };

    private static Option<int?> TimeToLive() => UnitOption.Seconds("--ttl", "Time to live in seconds, 1 to 86400 [default: 30]");

    private static long Milliseconds(ParseResult parsed, Option<int?> timeToLive) =>
        (parsed.GetValue(timeToLive) ?? 30) is >= 1 and <= 86_400 and var seconds ? seconds * 1_000L
        : throw CommandLineException.Usage($"--ttl is {parsed.GetValue(timeToLive)}; allowed: 1 to 86400 seconds");
}
