using System.CommandLine;
using RaftKv.AspNetCore.Http;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Tenants;
using RaftKv.Server.Cli.Tables;

namespace RaftKv.Server.Cli;

internal static class TenantCommand
{
    public static Command Create() => new("tenant", """
        Lists, creates, changes and drops tenants. Each has its own keys, quotas and tokens; Redis clients reach it with AUTH NAME TOKEN.

        Examples:
          raftkv tenant create orders --max-bytes 1000000000
          raftkv tenant token orders
          raftkv tenant list
          raftkv tenant drop orders
        """)
    {
        CreateList(), CreateShow(), CreateCreate(), CreateAlter(), CreateDrop(), CreateToken(), CreateRevoke(),
    };

    private static Command CreateList()
    {
        var (endpoint, json) = (NodeClient.EndpointOption(), NodeClient.JsonOption());
        var command = new Command("list", "Lists the tenants with their size and limits.") { endpoint, json };
        command.SetAction((parsed, cancellation) => NodeClient.PrintAsync<List<TenantDescription>>(
            parsed, endpoint, json, HttpMethod.Get, "/v1/tenants", null, Show, cancellation));
        return command;
    }

    private static Command CreateShow()
    {
        var (name, endpoint, json) = (Name(), NodeClient.EndpointOption(), NodeClient.JsonOption());
        var command = new Command("show", "Shows one tenant.") { name, endpoint, json };
        command.SetAction((parsed, cancellation) => SendAndShowAsync(parsed, name, endpoint, json, HttpMethod.Get, null, cancellation));
        return command;
    }

    private static Command CreateCreate()
    {
        var (name, endpoint, json) = (Name(), NodeClient.EndpointOption(), NodeClient.JsonOption());
        var settings = new Settings();
        var command = new Command("create", "Creates a tenant, and waits until all nodes serve it.") { name, endpoint, json };
        settings.AddTo(command);
        command.SetAction((parsed, cancellation) => SendAndShowAsync(parsed, name, endpoint, json, HttpMethod.Put, settings.Read(parsed),
            cancellation));
        return command;
    }

    private static Command CreateAlter()
    {
        var (name, endpoint, json) = (Name(), NodeClient.EndpointOption(), NodeClient.JsonOption());
        var (settings, yes) = (new Settings(), Confirmation.Option());
        var command = new Command("alter",
            "Changes the given settings of a tenant. Existing data stays even if it exceeds a new quota. New partitions are created in "
                + "the background; 'raftkv group moves' shows the progress.")
        {
            name, yes, endpoint, json,
        };
        settings.AddTo(command);
        command.SetAction(async (parsed, cancellation) =>
        {
            var (at, path, request) = (parsed.GetValue(endpoint)!, PathOf(parsed, name), settings.Read(parsed));
            // The node refuses to divide the default tenant, so there is nothing to confirm.
            if ((request.Partitions > 1 || request.MaxPartitions > 1) && parsed.GetValue(name) != TenantRecord.Default
                && Confirmation.IsNeeded(parsed, yes)
                && NodeClient.Read<TenantDescription>(at, await NodeClient.SendAsync(at, HttpMethod.Get, path, null, cancellation))
                    is { Settings.Partitions: 1 } tenant)
            {
                Confirmation.Require(parsed, yes,
                    $"{(request.Partitions > 1 ? "The" : "After the first split, the")} tenant {tenant.Name} can never have one partition again. "
                    + "The keys of a custom command, a key and its lease, and "
                    + "the keys of RENAME or COPY inside MULTI then need the same {tag}; other such calls can fail.",
                    tenant.Name);
            }

            var answer = await NodeClient.SendAsync(at, HttpMethod.Patch, path, ClusterJson.ToText(request), cancellation);
            var changed = NodeClient.Print<TenantDescription>(at, answer, parsed.GetValue(json), shown => Show([shown]));
            if (changed.Groups.Count < request.Partitions)
            {
                await Console.Error.WriteLineAsync($"raftkv: the split still runs: {changed.Name} has {changed.Groups.Count} of "
                    + $"{request.Partitions} partitions; 'raftkv group moves' shows the progress", CancellationToken.None);
            }

            return ExitCode.Ok;
        });
        return command;
    }

    private static Command CreateDrop()
    {
        var (name, endpoint, yes) = (Name(), NodeClient.EndpointOption(), Confirmation.Option());
        var command = new Command("drop", "Deletes a tenant and all its keys. This takes the same short time for every size.")
        {
            name, yes, endpoint,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            var (at, path) = (parsed.GetValue(endpoint)!, PathOf(parsed, name));
            // The node refuses to drop the default tenant, so there is nothing to confirm.
            if (parsed.GetValue(name) != TenantRecord.Default && Confirmation.IsNeeded(parsed, yes))
            {
                var tenant = NodeClient.Read<TenantDescription>(at, await NodeClient.SendAsync(at, HttpMethod.Get, path, null, cancellation));
                var size = $"{Terminal.Count(tenant.Keys, "key")}, {Terminal.Count(tenant.Bytes, "byte")}";
                var loss = tenant.LostPartitions == 0 ? ""
                    : " Afterwards neither stale reads nor 'raftkv recover' can save the keys of its lost partitions from their last replica.";
                Confirmation.Require(parsed, yes, $"This deletes the tenant {tenant.Name} with {size}.{loss}", tenant.Name);
            }

            return await SendAndPrintAsync(parsed, endpoint, HttpMethod.Delete, path, _ => $"dropped {parsed.GetValue(name)}", cancellation);
        });
        return command;
    }

    private static Command CreateToken()
    {
        var (name, endpoint) = (Name(), NodeClient.EndpointOption());
        var command = new Command("token",
            "Creates a token for a tenant and prints it. The token is shown only once. 'raftkv token' creates others, with a role.")
        {
            name, endpoint,
        };
        command.SetAction((parsed, cancellation) =>
            SendAndPrintAsync(parsed, endpoint, HttpMethod.Post, PathOf(parsed, name) + "/tokens",
            answer => NodeClient.Read<TenantToken>(parsed.GetValue(endpoint)!, answer).Token, cancellation));
        return command;
    }

    private static Command CreateRevoke()
    {
        var (name, endpoint, yes) = (Name(), NodeClient.EndpointOption(), Confirmation.Option());
        var command = new Command("revoke", "Revokes all tokens of a tenant, also those of 'raftkv token', and disconnects their clients.")
        {
            name, yes, endpoint,
        };
        command.SetAction((parsed, cancellation) =>
        {
            var path = PathOf(parsed, name) + "/tokens";
            Confirmation.Require(parsed, yes,
                $"Clients of the tenant {parsed.GetValue(name)} are disconnected, and cannot connect with their tokens again.",
                parsed.GetValue(name));
            return TokenCommand.RemoveAsync(parsed.GetValue(endpoint)!, path, $"revoked all tokens of {parsed.GetValue(name)}", cancellation);
        });
        return command;
    }

    private static async Task<int> SendAndPrintAsync(ParseResult parsed, Option<string> endpoint, HttpMethod method, string path,
        Func<string, string> describe, CancellationToken cancellation)
    {
        Console.Out.WriteLine(describe(await NodeClient.SendAsync(parsed.GetValue(endpoint)!, method, path, null, cancellation)));
        return ExitCode.Ok;
    }

    private static Task<int> SendAndShowAsync(ParseResult parsed, Argument<string> name, Option<string> endpoint, Option<bool> json,
        HttpMethod method, TenantRequest? request, CancellationToken cancellation) =>
        NodeClient.PrintAsync<TenantDescription>(parsed, endpoint, json, method, PathOf(parsed, name),
            request is null ? null : ClusterJson.ToText(request), tenant => Show([tenant]), cancellation);

    private static void Show(List<TenantDescription> tenants)
    {
        // Most clusters do not use these settings.
        var limits = tenants.Any(t => t.Settings is not { MaxOperationsPerSecond: 0, MaxConnections: 0, Weight: 100 });
        var table = new TextTable("tenant", "keys", "bytes", "most keys", "most bytes", "longest value", "tokens", "groups");
        if (limits)
            table.AddColumns("operations/s", "connections", "weight");
        var hasElements = tenants.Any(t => t.Elements != 0 || t.Settings.MaxElements != 0);
        if (hasElements)
            table.AddColumns("elements", "most elements");
        var canSplit = tenants.Any(t => t.Settings.MaxPartitions != 0);
        if (canSplit)
            table.AddColumns("most partitions");
        foreach (var tenant in tenants.Where(t => t.LostPartitions > 0))
            Console.Error.WriteLine($"raftkv: tenant {tenant.Name} has lost {Terminal.Count(tenant.LostPartitions, "partition")} "
                + "in groups that were given up");
        foreach (var tenant in tenants)
        {
            var settings = tenant.Settings;
            List<Cell> cells =
            [
                tenant.Name, Cell.Number(tenant.Keys), Cell.Bytes(tenant.Bytes), Limit(settings.MaxKeys, Cell.Number),
                Limit(settings.MaxBytes, Cell.Bytes), Limit(settings.MaxValueBytes, Cell.Bytes), Cell.Number(tenant.Tokens),
                Cell.Numbers(tenant.Groups),
            ];
            if (limits)
                cells.AddRange([Limit(settings.MaxOperationsPerSecond, Cell.Number), Limit(settings.MaxConnections, Cell.Number),
                    Cell.Number(settings.Weight)]);
            if (hasElements)
                cells.AddRange([Cell.Number(tenant.Elements), Limit(settings.MaxElements, Cell.Number)]);
            if (canSplit)
                cells.Add(Cell.Number(Math.Max(settings.Partitions, settings.MaxPartitions)));
            table.Add([.. cells]);
        }

        Terminal.Create().WriteTable(table);
    }

    private static Cell Limit(long limit, Func<long, Cell> describe) => limit == 0 ? new("any", Fit.Number) : describe(limit);

    private static string PathOf(ParseResult parsed, Argument<string> name) => $"/v1/tenants/{UrlNames.Tenant(parsed.GetValue(name)!)}";

    private static Argument<string> Name() => new("NAME")
    {
        Description = "Name of the tenant: 1 to 64 of A-Z a-z 0-9 _ . -",
        CompletionSources = { NameCompletion.Tenants },
    };

    /// <summary>Options of 'create' and 'alter'.</summary>
    private sealed class Settings
    {
        public Option<int?> Partitions { get; } = new("--partitions")
        {
            Description = "Number of partitions for the keys, 1 to 1024. A new tenant has 1, and the number can "
                + "only grow. Each partition has an even share of the quotas, so one can be full before the others. Commands on several "
                + "keys are faster if the keys have the same {tag}; custom commands and leases need that",
            HelpName = "N",
        };

        public Option<int?> MaxPartitions { get; } = new("--max-partitions")
        {
            Description = "Lets the cluster split the tenant into as many partitions when one leader or node can no longer serve it; 0 for never",
            HelpName = "N",
        };

        public Option<long?> MaxBytes { get; } =
            UnitOption.Bytes("--max-bytes", "Maximum bytes of keys and values, such as 1000000000 or 1GB; 0 for no limit");

        public Option<long?> MaxKeys { get; } = new("--max-keys") { Description = "Maximum number of keys; 0 for no limit", HelpName = "N" };

        public Option<long?> MaxElements { get; } = new("--max-elements")
        {
            Description = "Maximum number of elements in collections beyond 64 elements or 1 KiB; 0 for no limit",
            HelpName = "N",
        };

        public Option<long?> MaxValueBytes { get; } =
            UnitOption.Bytes("--max-value-bytes", "Maximum length of a value, in bytes or with a unit; 0 for no limit");

        public Option<int?> MaxOperations { get; } = new("--max-operations-per-second")
        {
            Description = "Maximum number of operations per second on each node; 0 for no limit",
            HelpName = "N",
        };

        public Option<int?> MaxConnections { get; } = new("--max-connections")
        {
            Description = "Maximum number of connections to each node; 0 for no limit",
            HelpName = "N",
        };

        public Option<int?> Weight { get; } = new("--weight")
        {
            Description = "Share of a busy node relative to other tenants, 1 to 10000. Defaults to 100",
            HelpName = "N",
        };

        public void AddTo(Command command)
        {
            Option[] options = [Partitions, MaxPartitions, MaxBytes, MaxKeys, MaxElements, MaxValueBytes, MaxOperations, MaxConnections, Weight];
            foreach (var option in options)
                command.Options.Add(option);
        }

        public TenantRequest Read(ParseResult parsed) =>
            new(parsed.GetValue(Partitions), parsed.GetValue(MaxBytes), parsed.GetValue(MaxKeys), parsed.GetValue(MaxValueBytes),
            parsed.GetValue(MaxOperations), parsed.GetValue(MaxConnections), parsed.GetValue(Weight), parsed.GetValue(MaxElements),
            parsed.GetValue(MaxPartitions));
    }
}
