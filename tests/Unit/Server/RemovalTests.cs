using System.Net.Sockets;
using System.Runtime.CompilerServices;
using System.Text;
using Microsoft.Extensions.DependencyInjection;
using RaftKv.AspNetCore;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Tenants;
using RaftKv.Redis;
using RaftKv.Redis.Execution;
using RaftKv.Testing;
using RaftKv.Testing.Store;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Server.Mapping;
using Xunit;

namespace RaftKv.Tests.Unit.Server;

/// <summary>Each way to remove data, through each port, on nodes whose disks or memory budgets are full.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class RemovalTests
{
    private const string Keys = "MSET @a 1 @b 1 @c 1 @d 1 @e 1 @f 1";

    private static readonly TimeSpan Hour = TimeSpan.FromHours(1);

    /// <summary>A removal gets its own data. @ stands for a name of its own, and # for the first reply while its data was made.</summary>
    private static readonly (string Data, string[] Removals)[] RedisRows =
    [
        ("SET @ 1", ["DEL @", "UNLINK @", "GETDEL @", "EXPIRE @ 0", "PEXPIRE @ -1", "EXPIREAT @ 1", "PEXPIREAT @ 900000000000", "GETEX @ EXAT 1"]),
        (Keys, ["DEL @a @b @c @d @e @f", "UNLINK @a @b @c @d", "DEL @a;GET @a;DEL @b;EXISTS @b", "WATCH @f;MULTI;GET @a;DEL @b @c;EXPIRE @d 0;EXEC"]),
        ("HSET @ a 1 b 2", ["HDEL @ a", "DEL @", "EXPIRE @ 0"]),
        ("SADD @ a b c", ["SREM @ a", "SPOP @", "SPOP @ 2"]),
        ("RPUSH @ a b", ["LPOP @", "RPOP @ 2", "LTRIM @ 1 1", "LREM @ 0 b", "LMPOP 2 {@} @ LEFT", "BLPOP {@} @ 9", "BRPOP @ 9", "BLMPOP 9 1 @ LEFT"]),
        ("ZADD @ 1 a 1 b", ["ZREM @ a", "ZPOPMIN @", "ZPOPMAX @", "ZMPOP 2 {@} @ MIN", "BZPOPMIN {@} @ 9", "BZPOPMAX @ 9", "BZMPOP 9 1 @ MAX"]),
        ("ZADD @ 1 a 1 b", ["ZREMRANGEBYRANK @ 0 0", "ZREMRANGEBYSCORE @ 0 1", "ZREMRANGEBYLEX @ - +"]),
        ("XADD @ 1 f v;XGROUP CREATE @ g 0;XREADGROUP GROUP g c STREAMS @ >",
            ["XDEL @ 1", "XTRIM @ MAXLEN 0", "XTRIM @ MINID 2", "XACK @ g 1", "XGROUP DELCONSUMER @ g c", "XGROUP DESTROY @ g"]),
        ("LOCK.ACQUIRE {@} me 600000;SET {@}k 1", ["LOCK.RELEASE {@} me", "LOCK.WITH {@} # DEL {@}k"]),
        ("LEASE.GRANT @ 600000", ["LEASE.REVOKE @ #"]),
        ("LOCK.GUARD {@}k {@}", ["LOCK.UNGUARD {@}k"]),
        ($"SELECT 1;{Keys};SELECT 2;{Keys};SELECT 0", ["SELECT 1;DEL @a @b @c;FLUSHDB;SELECT 0", "SELECT 7;FLUSHDB;SELECT 0", "FLUSHDB;FLUSHALL"]),
    ];

    /// <summary>Commands that Redis accepts without memory, but that write their data again or remove none.</summary>
    private static readonly string[] NoRemovals =
    [
        "rename", "renamenx", "move", "persist", "smove", "xreadgroup", "xclaim", "xautoclaim", "lock.renew", "lock.guard", "lease.keepalive",
    ];

    private readonly List<(string Name, Func<Task> Run)> _removals = [];

    [Fact]
    public void The_table_has_each_removing_command_of_the_Redis_port()
    {
        var listed = RedisRows.SelectMany(row => row.Removals).SelectMany(removal => removal.Split(' ', ';'));
        var removing = Redis.Commands.CommandTable.All.Where(command => command.IsWrite && !command.Flags.HasFlag(CommandFlags.DenyOom));
        Assert.Empty(removing.Select(command => command.Name).Except([.. listed, .. NoRemovals], StringComparer.OrdinalIgnoreCase));
    }

    [Theory]
    [InlineData(true, 1, 1)]
    [InlineData(true, 3, 8)]
    [InlineData(false, 1, 1)]
    [InlineData(false, 3, 8)]
    public async Task Full_nodes_accept_each_removal(bool isDisk, int nodes, int partitions)
    {
        await using var cluster = await TestCluster.StartAsync(nodes, o => (o.Groups, o.RequestTimeout) = (3, TimeSpan.FromSeconds(30)));
        await using var web = await MappedApplication.StartAsync(
            cluster.Nodes[0], app => app.MapRaftKv("/kv").AllowTokens(MappedApplication.Token), b => b.Services.AddRaftKvRedisPort("127.0.0.1:0"));
        using var client = cluster.CreateClient(o => o.RequestTimeout = TimeSpan.FromSeconds(30));
        using var redis = new TcpClient();
        await redis.ConnectAsync(web.App.Services.GetRequiredService<RaftKvRedisPort>().EndPoint!);
        var tenants = cluster.Nodes[0].Node.Tenants;
        foreach (var name in new[] { "embedded", "client", "http", "redis" })
            await tenants.CreateAsync(name, new TenantSettings { Partitions = partitions, MaxKeys = 100_000 });
        await AddCallsAsync(tenants, "embedded");
        await AddCallsAsync(client.Tenants, "client");
        await AddRoutesAsync(web, tenants.Open("http"));
        await AskAsync(redis, $"AUTH redis {await tenants.CreateTokenAsync("redis")}");
        await AddCommandsAsync(redis);
        _removals.Add(("drop with databases", () => tenants.DropAsync("redis")));

        await Task.WhenAll(cluster.Nodes.Select(node => FillAsync(node, isDisk)));
        foreach (var (name, run) in _removals)
        {
            if (await Record.ExceptionAsync(() => run().WaitAsync(TimeSpan.FromMinutes(1))) is { } failure)
                Assert.Fail($"{name}: {failure.Message}");
        }

        await Assert.ThrowsAsync<UnavailableException>(async () => await cluster.Tenant.CompareAndSetAsync("new", 0, "1"));
        await Assert.ThrowsAsync<UnavailableException>(async () => await cluster.Tenant.Set("new").ExpireAsync(Hour));
    }

    private static Task FillAsync(TestNode node, bool isDisk)
    {
        var runtime = node.Node.Runtime;
        foreach (var store in StoresOf(runtime).Cast<MemoryStateStore>())
            store.IsShortOfSpace = isDisk;
        runtime.Memory.Track("keys", MemoryPart.Indexes, () => isDisk ? 0 : runtime.Memory.Limit);
        return Wait.UntilAsync(
            async () => await Record.ExceptionAsync(async () => await node.Tenant.PutAsync("probe", "1")) is UnavailableException);
    }

    [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "_stores")]
    private static extern ref IReadOnlyList<IStateStore> StoresOf(NodeRuntime runtime);

    /// <summary>Sends a pipeline in which no command may fail. Returns the first line of the replies.</summary>
    private static async Task<string> AskAsync(TcpClient redis, string commands)
    {
        await redis.GetStream().WriteAsync(Encoding.ASCII.GetBytes($"{commands};PING;".Replace(";", "\r\n", StringComparison.Ordinal)));
        using var reader = new StreamReader(redis.GetStream(), leaveOpen: true);
        var lines = new List<string>();
        while (await reader.ReadLineAsync() is { } line and not "+PONG")
            lines.Add(line);
        Assert.False(lines.Exists(line => line.StartsWith('-')), string.Join(' ', lines));
        return lines[0];
    }

    private async Task AddCommandsAsync(TcpClient redis)
    {
        foreach (var (data, removal) in RedisRows.SelectMany(row => row.Removals.Select(removal => (row.Data, removal))))
        {
            var name = $"k{_removals.Count}";
            var first = await AskAsync(redis, data.Replace("@", name, StringComparison.Ordinal));
            var commands = removal.Replace("@", name, StringComparison.Ordinal).Replace("#", first[1..], StringComparison.Ordinal);
            _removals.Add((removal, async () => Assert.DoesNotMatch("^(:0|.-1)$", await AskAsync(redis, commands))));
        }
    }

    private async Task AddRoutesAsync(MappedApplication web, Tenant tenant)
    {
        var (revision, lease) = await CreateDataAsync(tenant);
        var dead = tenant.Queue("queue").DeadLetters;
        await dead.EnqueueAsync("dead");
        await tenant.Queue("queue").EnqueueAsync("reminder", new() { Id = "own" });
        Add("POST", "/queues/queue/cancel?id=own");
        Add("POST", "/queues/queue/resume");
        Add("DELETE", "/keys/a");
        Add("DELETE", "/keys/b", ("If-Match", $"\"{revision}\""));
        Add("DELETE", "/keys/c", ("If-Match", "*"));
        Add("DELETE", "/keys/hash");
        Add("POST", """/txn {"conditions":[{"key":"d","value":"1"}],"success":[{"delete":"e"},{"delete":"f"},{"get":"g"}]}""");
        Add("POST", $"/queues/queue/discard?id={(await dead.PeekAsync().FirstAsync()).Id}");
        Add("DELETE", "/locks/lock?owner=me");
        Add("DELETE", $"/leases/{Uri.EscapeDataString(lease.Lock)}?token={lease.FencingToken}");
        Add("DELETE", "/guards?prefix=%7Bg%7Dk");
        Add("DELETE", "/tokens");
        Add("DELETE", "");

        void Add(string method, string path, params (string, string)[] headers) => _removals.Add(($"{method} {path}", async () =>
            Assert.InRange(await web.StatusAsync($"{method} /kv/v1/tenants/http{path}", [MappedApplication.Bearer(), .. headers]), 200, 204)));
    }

    private async Task AddCallsAsync(TenantDirectory tenants, string name)
    {
        var t = tenants.Open(name);
        var (revision, lease) = await CreateDataAsync(t);
        var queue = t.Queue("queue", new QueueOptions { LeaseTime = TimeSpan.FromMinutes(10) });
        var (first, second, third) = (await queue.DequeueAsync(), await queue.DequeueAsync(), await queue.DequeueAsync());
        Add(async () => await t.DeleteAsync("a"));
        Add(async () => await t.CompareAndDeleteAsync("b", revision));
        Add(() => t.TransactAsync(t.CreateBatch().Get("c").Delete("d").Delete("e").Delete("f")));
        Add(async () => await t.Hash("hash").RemoveAsync("a"));
        Add(async () => await t.Set("set").RemoveAsync("a"));
        Add(async () => await t.SortedSet("sorted").RemoveAsync("a"));
        Add(async () => await t.List("list").RemoveFirstAsync());
        Add(async () => await t.List("list").RemoveLastAsync());
        Add(() => t.TransactAsync(async transaction =>
        {
            await transaction.GetAsync("c");
            transaction.Delete("g");
            await t.Hash("hash").In(transaction).RemoveAsync("b");
            await t.Set("set").In(transaction).ClearAsync();
            await t.SortedSet("sorted").In(transaction).RemoveAsync("b");
            await t.List("list").In(transaction).RemoveFirstAsync();
            first.Complete(transaction);
        }));
        Add(async () => await t.SortedSet("sorted").RemoveByScoreAsync(0, 9));
        Add(async () => await t.Hash("hash").ClearAsync());
        Add(async () => await second.CompleteAsync());
        Add(async () => await queue.RemoveAsync(third.Id));
        Add(async () => await queue.ClearAsync());
        Add(async () => await t.ReleaseLockAsync("lock", "me"));
        Add(async () => await t.RevokeLeaseAsync(lease));
        Add(async () => await t.UnguardAsync("{g}k"));
        Add(async () => Assert.Equal(
            ["c", "list"], await t.ScanAsync("", new ScanOptions { IncludeCollections = true }).Select(e => e.Name).Order().ToListAsync()));
        Add(() => tenants.RevokeTokensAsync(name));
        Add(() => tenants.DropAsync(name));

        void Add(Func<Task> call, [CallerArgumentExpression(nameof(call))] string text = "") => _removals.Add(($"{name}: {text}", call));
    }

    /// <summary>Returns the revision of the key b, and a lease.</summary>
    private static async Task<(ulong Revision, LockToken Lease)> CreateDataAsync(Tenant tenant)
    {
        foreach (var name in "a b c d e f g".Split(' '))
        {
            await tenant.PutAsync(name, "1");
            await tenant.Hash("hash").PutAsync(name, "1");
            await tenant.Set("set").AddAsync(name);
            await tenant.SortedSet("sorted").IncrementAsync(name);
            await tenant.List("list").AddLastAsync(name);
            await tenant.Queue("queue").EnqueueAsync(name);
        }

        await tenant.GuardAsync("{g}k", "{g}");
        await tenant.AcquireLockAsync("lock", "me", new LockOptions { TimeToLive = Hour });
        return ((await tenant.GetAsync("b"))!.Value.Revision, await tenant.CreateLeaseAsync(Hour));
    }
}
