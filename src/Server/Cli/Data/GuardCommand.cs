using System.CommandLine;
using RaftKv.AspNetCore.Http;
using RaftKv.Hosting.Locks;
using RaftKv.Server.Cli.Tables;

namespace RaftKv.Server.Cli;

/// <summary>raftkv lock guard, unguard and guards: keys that only the holder of a lock can change.</summary>
internal static class GuardCommand
{
    public static Command CreateGuard(Option<string> tenant)
    {
        var (prefix, name, endpoint) = (Prefix(), new Argument<string>("LOCK") { Description = "Name of the lock" }, NodeClient.EndpointOption());
        var command = new Command("guard", """
            Allows only writes with the fencing token of a lock to change the keys with a prefix: LOCK.WITH LOCK TOKEN SET
            key value. All other writes are refused, including those of earlier holders.
            In a tenant with several partitions, the prefix and the lock need the same {tag}, such as '{orders}/' and '{orders}lock'.
            """)
        {
            prefix, name, tenant, endpoint,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            var guard = new GuardDescription(parsed.GetValue(prefix)!, parsed.GetValue(name)!);
            await NodeClient.SendAsync(parsed.GetValue(endpoint)!, HttpMethod.Put, LockCommand.PathOf(parsed.GetValue(tenant)!, "guards"),
                ClusterJson.ToText(guard), cancellation);
            Console.Out.WriteLine($"{guard.Lock} guards {guard.Prefix}...");
            return ExitCode.Ok;
        });
        return command;
    }

    public static Command CreateUnguard(Option<string> tenant)
    {
        var (prefix, endpoint) = (Prefix(), NodeClient.EndpointOption());
        var command = new Command("unguard", "Removes a guard, so that all clients can change the keys again.") { prefix, tenant, endpoint };
        command.SetAction(async (parsed, cancellation) =>
        {
            await NodeClient.SendAsync(parsed.GetValue(endpoint)!, HttpMethod.Delete,
                $"{LockCommand.PathOf(parsed.GetValue(tenant)!, "guards")}?prefix={Uri.EscapeDataString(parsed.GetValue(prefix)!)}", null,
                cancellation);
            Console.Out.WriteLine($"removed the guard of {parsed.GetValue(prefix)}...");
            return ExitCode.Ok;
        });
        return command;
    }

    public static Command CreateList(Option<string> tenant)
    {
        var (endpoint, json) = (NodeClient.EndpointOption(), NodeClient.JsonOption());
        var command = new Command("guards", "Lists the guarded prefixes with their locks.") { tenant, endpoint, json };
        command.SetAction((parsed, cancellation) => NodeClient.PrintAsync<List<GuardDescription>>(
            parsed, endpoint, json, HttpMethod.Get, LockCommand.PathOf(parsed.GetValue(tenant)!, "guards"), null, Show, cancellation));
        return command;
    }

    private static void Show(List<GuardDescription> guards)
    {
        var table = new TextTable("prefix", "lock");
        foreach (var guard in guards)
            table.Add(guard.Prefix, guard.Lock);
        Terminal.Create().WriteTable(table);
    }

    private static Argument<string> Prefix() => new("PREFIX") { Description = "Prefix of the keys" };
}
