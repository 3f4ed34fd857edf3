using System.Globalization;
using System.Net;
using System.Text;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.AspNetCore.Http;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Ports;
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

/// <summary>What each role may do: every Redis command and every HTTP route.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class RoleTests
{
    /// <summary>
    /// Commands that neither read nor write keys according to their flags, and that a token that can only read may use. A new command of
    /// this kind needs a decision: add it here, or set <see cref="RespCommand.NeedsWriteAccess"/>.
    /// </summary>
    private static readonly HashSet<string> AllowedForReaders =
    [
        "auth", "client|getname", "client|help", "client|id", "client|info", "client|list", "client|no-evict", "client|no-touch", "client|reply",
        "client|setinfo", "client|setname", "command", "command|count", "command|docs", "command|getkeys", "command|getkeysandflags", "command|help",
        "command|info", "command|list", "config|get", "config|help", "config|resetstat", "config|set", "discard", "echo", "exec", "function|dump",
        "function|flush", "function|help", "function|list", "function|stats", "hello", "info", "memory|help", "multi", "object|help", "ping",
        "psubscribe", "pubsub|channels", "pubsub|help", "pubsub|numpat", "pubsub|numsub", "punsubscribe", "quit", "reset", "save", "select",
        "shutdown", "subscribe", "swapdb", "time", "unsubscribe", "unwatch", "wait", "watch",
        "xgroup|help", "xinfo|help", "eval", "evalsha", "script|exists", "script|help", "script|load",
        "pubsub|shardchannels", "pubsub|shardnumsub", "ssubscribe", "sunsubscribe",
    ];

    /// <summary>The least rights of each route. A new route needs a decision.</summary>
    private static readonly Dictionary<RouteAccess, string[]> Routes = new()
    {
        [RouteAccess.None] =
        [
            "getConsole", "getConsoleScript", "getConsoleStyle", "getConsoleIcon", "getHealth", "getOpenApi", "getReadiness", "getServing",
            "deleteCookie",
        ],
        [RouteAccess.AnyToken] = ["getAccess"],
        [RouteAccess.Metrics] = ["getMetrics"],
        [RouteAccess.ReadTenant] =
        [
            "getKey", "getLock", "getMessageValue", "listElements", "listGuards", "listKeys", "listLocks", "listQueues", "peekMessages", "setCookie",
            "watch", "getTenantOutcome", "listPrefixes", "listIndexes", "lookUpRecords", "countKeys", "getKeys", "listSubscriptions",
        ],
        [RouteAccess.WriteTenant] =
        [
            "acquireLock", "createLease", "deleteKey", "guardKeys", "keepLease", "putKey", "releaseLock", "renewLock", "revokeLease", "transact",
            "unguardKeys", "discardDeadLetter", "cancelMessage", "retryDeadLetters", "deleteRange", "pauseQueue", "resumeQueue",
        ],
        [RouteAccess.Administrator] =
        [
            "addGroup", "changeGroup", "changeTenant", "createBackup", "createNamedToken", "createTenant", "createToken", "drainNode", "dropTenant",
            "getAvailability", "getCluster", "getEncryption", "getGroup", "getLive", "getOutcome", "getRestore", "getTenant", "giveUpNode",
            "listAudit", "listFailovers", "listGroups", "listMoves", "listNodes", "listPartitions", "listTenants", "listTokens", "listTransactions",
            "movePartition", "removeGroup", "removeNode", "removeToken", "restore", "revokeTokens", "rotateDataKey", "setReplicationFactor",
            "skipEntry", "undrainNode", "upgradeCluster", "findTenants", "surveyQueues", "getTenantOrigins", "importKeys",
            "retryDeadLettersOfTenants",
        ],
    };

    private static IEnumerable<RespCommand> Commands =>
        CommandTable.All.SelectMany(c =>
            c.Subcommands is { } all && c is { Handle: null, Encode: null } ? all.All : (c.Subcommands?.All ?? []).Prepend(c));

    [Fact]
    public async Task A_token_that_can_only_read_is_refused_for_every_command_that_writes()
    {
        using var fixture = new RespFixture(requiresToken: true, schedule: static item => item.Execute());
        await fixture.CreateTenantAsync("orders");
        var (reader, writer) = (await CreateAsync(fixture, TokenRole.ReadOnly), await CreateAsync(fixture, TokenRole.ReadWrite));
        foreach (var command in Commands)
        {
            var reads = (command.Flags & CommandFlags.ReadOnly) != 0;
            var writes = (command.Flags & CommandFlags.Write) != 0;
            var isDecided = reads || writes || command.NeedsWriteAccess || AllowedForReaders.Contains(command.Name);
            Assert.True(isDecided, $"decide who may use {command.Name}");
            string[] words = [.. command.Name.Split('|'), .. Enumerable.Repeat("1", Math.Abs(command.Arity))];
            words = words[..Math.Abs(command.Arity)];
            foreach (var isInMulti in new[] { false, true })
            {
                foreach (var (token, isRefused) in new[] { (reader, command.NeedsWriteAccess), (writer, false) })
                {
                    var client = fixture.Connect();
                    Assert.Equal("+OK\r\n", client.Do("AUTH", "orders", token));
                    if (isInMulti)
                        client.Do("MULTI");
                    Assert.True(client.Do(words).StartsWith("-NOPERM ", StringComparison.Ordinal) == isRefused, $"{command.Name} {isInMulti}");
                    if (isInMulti && isRefused)
                        Assert.StartsWith("-EXECABORT", client.Do("EXEC"), StringComparison.Ordinal);
                }
            }
        }
    }

    [SeededProperty(60)]
    public void No_commands_of_a_client_that_can_only_read_change_data(Seed seed) => ChangeNothingAsync(new Random(seed)).GetAwaiter().GetResult();

    [Fact]
    public async Task Every_route_is_open_to_the_roles_that_may_use_it()
    {
        await using var cluster = new TestCluster(1);
        var node = await cluster.StartAsync(0);
        await node.FirstReady;
        await node.Tenants.CreateAsync("orders");
        await node.Tenants.CreateAsync("users");
        var directory = Directory.CreateTempSubdirectory("raftkv-test-").FullName;
        var file = new AdministratorToken(directory, NullLogger.Instance);
        var tokens = new Dictionary<string, string>
        {
            ["none"] = "",
            ["wrong"] = "wrong",
            ["file"] = File.ReadAllText(Path.Combine(directory, AdministratorToken.FileName)).Trim(),
            ["unnamed"] = await node.Tenants.CreateTokenAsync("orders"),
            ["other"] = await node.Tenants.Parts.Tokens.CreateTokenAsync("o", TokenRole.ReadWrite, "users", null, default),
        };
        foreach (var role in Enum.GetValues<TokenRole>())
            tokens[TokenRoles.NameOf(role)] =
                await node.Tenants.Parts.Tokens.CreateTokenAsync($"{role}", role, TokenRoles.NeedsTenant(role) ? "orders" : null, null, default);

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
        Assert.Equal(Routes.Values.SelectMany(r => r).Order(StringComparer.Ordinal),
            endpoints.Select(e => e.Metadata.GetRequiredMetadata<RouteDescription>().Name).Order(StringComparer.Ordinal));
        foreach (var endpoint in endpoints)
        {
            var name = endpoint.Metadata.GetRequiredMetadata<RouteDescription>().Name;
            var access = Routes.Single(r => r.Value.Contains(name)).Key;
            foreach (var (role, token) in tokens)
            {
                var isAllowed = access == RouteAccess.None || role switch
                {
                    "none" or "wrong" => false,
                    "file" or "administrator" => true,
                    "read-write" or "unnamed" => access is RouteAccess.ReadTenant or RouteAccess.WriteTenant
                        || (access == RouteAccess.AnyToken && role != "unnamed"),
                    "read-only" => access is RouteAccess.ReadTenant or RouteAccess.AnyToken,
                    "metrics" => access is RouteAccess.Metrics or RouteAccess.AnyToken,
                    _ => access == RouteAccess.AnyToken,
                };
                // Wrong tokens of earlier requests would count.
                var guard = new AccessGuard(
                    file, node.Tenants, log, new LoginLimiter(TimeProvider.System), new TokenUses(stored: null));
                var (isReached, status) = await SendAsync(guard, endpoint, token);
                Assert.True(isReached == isAllowed, $"{name} with the role {role}: {status}");
                Assert.True(isReached || status is StatusCodes.Status401Unauthorized or StatusCodes.Status403Forbidden, $"{name}: {status}");
            }
        }

        Directory.Delete(directory, recursive: true);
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
            ["LEASE.GRANT", "e", "60000"], ["SELECT", "1"], ["SET", "a", "2"], ["SELECT", "5"], ["SET", "a", "3"] })
        {
            var reply = other.Do(command);
            // The first request for another database creates it, also that of a client that can only read. So those of the words below exist.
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
}
