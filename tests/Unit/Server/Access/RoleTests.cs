using System.Globalization;
using System.Net;
using System.Text;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.AspNetCore.Http;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting;
using RaftKv.Hosting.Ports;
using RaftKv.Hosting.Remote;
using RaftKv.Hosting.Tenants;
using RaftKv.Redis.Audit;
using RaftKv.Redis.Commands;
using RaftKv.Redis.Connections;
using RaftKv.Redis.Execution;
using RaftKv.Server.Listeners;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;
using RaftKv.Tests.Unit.Server.Resp;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Access;

/// <summary>What each role may do: every Redis command, HTTP route and request of a .NET client.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class RoleTests
{
    /// <summary>The identities of callers. Those of a tenant belong to the tenant that is used, except for "other".</summary>
    private static readonly string[] Roles = ["none", "wrong", "metrics", "other", "read-only", "read-write", "unnamed", "administrator"];

    private static IEnumerable<RespCommand> Commands =>
        CommandTable.All.SelectMany(c =>
            c.Subcommands is { } all && c is { Handle: null, Encode: null } ? all.All : (c.Subcommands?.All ?? []).Prepend(c));

    [Fact]
    public async Task Every_operation_of_every_port_is_open_to_exactly_the_roles_of_its_row()
    {
        await using var cluster = new TestCluster(1);
        var node = await cluster.StartAsync(0);
        await node.FirstReady;
        await Wait.UntilAsync(() => node.Runtime.FeatureLevel == FeatureLevel.Current);
        var tokens = await CreateTokensAsync(node.Tenants);
        List<Attempt> attempts =
            [.. await WalkRoutesAsync(node, tokens), .. await WalkRedisCommandsAsync(), .. await WalkClientRequestsAsync(node, tokens)];
        var wrong = RightsTable.All.Keys.Except(attempts.Select(a => (a.Port, a.Name)))
            .Select(row => $"{row} has a row, but does not exist").ToList();
        foreach (var operation in attempts.GroupBy(a => (a.Port, a.Name)))
        {
            var allowed = string.Join(' ', operation.Where(a => a.IsAllowed).Select(a => a.Role).Distinct());
            if (!RightsTable.All.TryGetValue(operation.Key, out var right))
                wrong.Add($"{operation.Key} has no row in {nameof(RightsTable)}; it is open to: {allowed}");
            else if (operation.Any(a => a.IsAllowed != HasRight(a.Role, right)))
                wrong.Add($"{operation.Key} needs {right}, but is open to: {allowed}");
        }

        Assert.True(wrong.Count == 0, string.Join('\n', wrong));
    }

    [SeededProperty(60)]
    public void No_commands_of_a_client_that_can_only_read_change_data(Seed seed) => ChangeNothingAsync(new Random(seed)).GetAwaiter().GetResult();

    private static bool HasRight(string role, Right right) => right == Right.Anybody || role switch
    {
        "file" or "administrator" => right != Right.Nobody,
        "read-write" => right is Right.AnyToken or Right.Reader or Right.Writer,
        // Such a token is found only through the name of its tenant.
        "unnamed" => right is Right.Reader or Right.Writer,
        "read-only" => right is Right.AnyToken or Right.Reader,
        "metrics" => right is Right.AnyToken or Right.Metrics,
        "other" => right == Right.AnyToken,
        _ => false,
    };

    /// <summary>Creates the tenant "orders", and returns a token for each of the <see cref="Roles"/>.</summary>
    private static async Task<Dictionary<string, string>> CreateTokensAsync(TenantDirectory tenants)
    {
        await tenants.CreateAsync("orders");
        await tenants.CreateAsync("users");
        var tokens = new Dictionary<string, string>
        {
            ["none"] = "",
            ["wrong"] = "wrong",
            ["unnamed"] = await tenants.CreateTokenAsync("orders"),
            ["other"] = await tenants.Parts.Tokens.CreateTokenAsync("o", TokenRole.ReadWrite, "users", null, default),
        };
        foreach (var role in Enum.GetValues<TokenRole>())
            tokens[TokenRoles.NameOf(role)] =
                await tenants.Parts.Tokens.CreateTokenAsync($"{role}", role, TokenRoles.NeedsTenant(role) ? "orders" : null, null, default);
        Assert.Equal(Roles.Order(StringComparer.Ordinal), tokens.Keys.Order(StringComparer.Ordinal));
        return tokens;
    }

    private static async Task<List<Attempt>> WalkRedisCommandsAsync()
    {
        using var fixture = new RespFixture(requiresToken: true, schedule: static item => item.Execute());
        var (tokens, attempts) = (await CreateTokensAsync(fixture.Tenants), new List<Attempt>());
        var cases = from command in Commands from role in Roles from isInMulti in (bool[])[false, true] select (command, role, isInMulti);
        foreach (var (command, role, isInMulti) in cases)
        {
            using var client = fixture.Connect();
            if (role != "none")
                await client.DoAsync("AUTH", "orders", tokens[role]);
            var isQueued = isInMulti && client.Do("MULTI") == "+OK\r\n";
            string[] words = [.. command.Name.Split('|'), .. Enumerable.Repeat("1", Math.Abs(command.Arity))];
            var isRefused = client.Do(words[..Math.Abs(command.Arity)]).Split(' ')[0] is "-NOPERM" or "-NOAUTH";
            attempts.Add(new(Port.Redis, command.Name, role, !isRefused));
            if (isQueued && isRefused)
                Assert.StartsWith("-EXECABORT", client.Do("EXEC"), StringComparison.Ordinal);
        }

        return attempts;
    }

    /// <summary>A command is allowed if the port admits it as a read or as a write. Most bodies are malformed, which is checked later.</summary>
    private static async Task<List<Attempt>> WalkClientRequestsAsync(RaftKvNode node, Dictionary<string, string> tokens)
    {
        var attempts = new List<Attempt>();
        var actions = typeof(DirectoryCall).GetFields().Where(f => f.IsLiteral).Select(f => f.GetRawConstantValue()).OfType<string>().ToList();
        foreach (var role in Roles)
        {
            using var client = await RawClient.ConnectAsync(node, "orders", tokens[role]);
            var (route, isWelcome) = (client.Route, client.Goodbye is null);
            foreach (var kind in Enum.GetValues<CommandKind>())
            {
                client.Route = kind == CommandKind.WatchGroup ? route with { Partition = 0 } : route;
                var command = EncodeSample(kind, route.Partition);
                var isAllowed = isWelcome && (!IsDenied(await client.ReadAsync(command))
                    || (!IsDenied(await client.SendWriteAsync(RawClient.Encode(OpenSessionCommand.Encode)))
                        && !IsDenied(await client.WriteAsync(command))));
                attempts.Add(new(Port.Client, $"{kind}", role, isAllowed));
            }

            var grant = await node.Tenants.Parts.Tokens.FindTokenAsync(tokens[role], "orders", isLocal: false, default);
            foreach (var action in actions)
                attempts.Add(new(Port.Client, action, role, isWelcome && await MayCallAsync(node, action, grant!)));
        }

        return attempts;

        static bool IsDenied(RawAnswer answer) => answer.Reason.StartsWith(PortRefusal.Denied, StringComparison.Ordinal);
    }

    private static byte[] EncodeSample(CommandKind kind, uint partition)
    {
        var get = RawClient.Encode(into => GetCommand.Encode(into, []));
        var batch = RawClient.Encode(into => new BatchBuilder(into).Add(get));
        var body = batch.AsMemory(CommandEnvelope.Size);
        return kind switch
        {
            CommandKind.Batch => batch,
            CommandKind.GroupBatch => RawClient.Encode(into => GroupBatchCommand.Encode(into, [(partition, body)])),
            CommandKind.ReadTransaction => RawClient.Encode(into => ReadTransactionCommand.Encode(into, 0, 0, [(partition, body)])),
            _ => [(byte)kind, .. get[1..]],
        };
    }

    /// <summary>The call is cancelled in advance, so it has no effect.</summary>
    private static async Task<bool> MayCallAsync(RaftKvNode node, string action, TokenGrant grant)
    {
        try
        {
            var reply = await node.Running.Clients.Directory.RunAsync(new(action, "orders"), grant, "", new(canceled: true));
            return reply.Error != nameof(ClientAccessException);
        }
        catch (OperationCanceledException)
        {
            return true;
        }
    }

    private static async Task<List<Attempt>> WalkRoutesAsync(RaftKvNode node, Dictionary<string, string> tokens)
    {
        var directory = Directory.CreateTempSubdirectory("raftkv-test-").FullName;
        var file = new AdministratorToken(directory, NullLogger.Instance);
        tokens = new(tokens) { ["file"] = File.ReadAllText(Path.Combine(directory, AdministratorToken.FileName)).Trim() };
        using var log = new AdministrationLog(NullLogger.Instance, TimeProvider.System) { Trail = node.Audit };
        var server = new RespServer(new ServerContext(node.Executor, node.DefaultKeys, node.Describe, NullLogger.Instance) { Administration = log });
        var view = new NodeView(node.Describe, node.DescribeReadiness, node.SkipEntryAsync, node.Tenants, node.Members, node.Groups, file,
            node.Transactions)
        {
            Metrics = node.Metrics,
            Failovers = node.Failovers,
            Restore = node.RestoreAsync,
            Encryption = node.Encryption,
            Backups = node.Parts.Backups.OpenAsync,
        };
        await using var app = ServerHost.Build(server, view, null, new IPEndPoint(IPAddress.Loopback, 0));
        var endpoints = ((IEndpointRouteBuilder)app).DataSources.SelectMany(d => d.Endpoints).OfType<RouteEndpoint>().ToList();
        var attempts = new List<Attempt>();
        foreach (var endpoint in endpoints)
        {
            var name = endpoint.Metadata.GetRequiredMetadata<RouteDescription>().Name;
            foreach (var (role, token) in tokens)
            {
                // Wrong tokens of earlier requests would count.
                var guard = new AccessGuard(
                    file, node.Tenants, log, new LoginLimiter(TimeProvider.System), new TokenUses(stored: null));
                var (isReached, status) = await SendAsync(guard, endpoint, token);
                attempts.Add(new(Port.Http, name, role, isReached));
                Assert.True(isReached || status is StatusCodes.Status401Unauthorized or StatusCodes.Status403Forbidden, $"{name}: {status}");
            }
        }

        Directory.Delete(directory, recursive: true);
        return attempts;
    }

    /// <summary>Passes a request through the guard alone. Returns whether it would reach its handler.</summary>
    private static async Task<(bool IsReached, int Status)> SendAsync(AccessGuard guard, RouteEndpoint endpoint, string token)
    {
        var context = new DefaultHttpContext();
        context.SetEndpoint(endpoint);
        context.Request.Method = endpoint.Metadata.GetRequiredMetadata<IHttpMethodMetadata>().HttpMethods[0];
        context.Request.Path = endpoint.RoutePattern.RawText!.Replace("{name}", "orders", StringComparison.Ordinal);
        context.Request.RouteValues["name"] = "orders";
        if (token.Length > 0)
            context.Request.Headers.Authorization = $"Bearer {token}";
        var isReached = false;
        await guard.RunAsync(context, _ =>
        {
            isReached = true;
            return Task.CompletedTask;
        });
        return (isReached, context.Response.StatusCode);
    }

    private static async Task ChangeNothingAsync(Random random)
    {
        using var fixture = new RespFixture(requiresToken: true, schedule: static item => item.Execute());
        await fixture.CreateTenantAsync("orders");
        var (reader, writer) = (await CreateAsync(fixture, TokenRole.ReadOnly), await CreateAsync(fixture, TokenRole.ReadWrite));
        var (client, other) = (fixture.Connect(), fixture.Connect());
        other.Do("AUTH", "orders", writer);
        foreach (string[] command in new string[][] { ["SET", "a", "1"], ["SET", "b", "x", "EX", "1000"], ["LOCK.ACQUIRE", "l", "me", "60000"],
            ["LEASE.GRANT", "e", "60000"], ["SELECT", "1"], ["SET", "a", "2"] })
        {
            var reply = other.Do(command);
            while (reply.Length == 0)
            {
                await Wait.PauseAsync();
                reply = other.Received();
            }

            Assert.False(reply.StartsWith('-'), reply);
        }

        var before = await DescribeAsync(fixture);
        client.Do("AUTH", "orders", reader);
        string[] words = ["a", "b", "l", "e", "me", "1", "0", "5", "1000", "SET", "GET", "XX", "NX", "EX", "PERSIST", "DB", "MATCH", "*", "REPLACE",
            "AUTH", "orders", reader, "wrong", "AND", "__keyspace@0__:*"];
        var all = Commands.Where(c => c.Name is not ("quit" or "client|reply")).ToList();
        for (var i = 0; i < 100; i++)
        {
            var command = all[random.Next(all.Count)];
            var count = Math.Abs(command.Arity) + (command.Arity < 0 ? random.Next(3) : 0) - command.Name.Split('|').Length;
            client.Do([.. command.Name.Split('|'), .. Enumerable.Range(0, Math.Max(0, count)).Select(_ => words[random.Next(words.Length)])]);
            if (random.Next(10) == 0)
                client.Do("AUTH", "orders", reader);
        }

        Assert.Equal(before, await DescribeAsync(fixture));
    }

    /// <summary>Returns all keys with their values, revisions and expiries, all locks, and the tenants with their databases.</summary>
    private static async Task<string> DescribeAsync(RespFixture fixture)
    {
        var text = new StringBuilder();
        foreach (var name in new[] { "default", "orders" })
        {
            var tenant = fixture.Tenants.Open(name);
            await foreach (var entry in tenant.ScanAsync("", new() { IncludeCollections = true }))
                text.Append(CultureInfo.InvariantCulture,
                    $"{name}/{Encoding.UTF8.GetString(entry.Key.Span)}={entry.Entry.Text} {entry.Entry.Revision} {entry.Entry.ExpiresAt:O}\n");
            await foreach (var held in tenant.ListLocksAsync())
                text.Append(CultureInfo.InvariantCulture, $"{held.Name}: {string.Join(',', held.Holders)}\n");
        }

        await foreach (var tenant in fixture.Tenants.ListAsync())
            text.Append(CultureInfo.InvariantCulture, $"{tenant.Name} {tenant.Keys} {tenant.Bytes}\n");
        return text.ToString();
    }

    private static Task<string> CreateAsync(RespFixture fixture, TokenRole role) =>
        fixture.Tenants.Parts.Tokens.CreateTokenAsync($"{role}", role, "orders", null, default);

    private sealed record Attempt(Port Port, string Name, string Role, bool IsAllowed);
}
