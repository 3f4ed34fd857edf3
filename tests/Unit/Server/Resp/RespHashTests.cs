using System.Net;
using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.Caching.StackExchangeRedis;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.AspNetCore.Http;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Collections;
using RaftKv.Redis.Connections;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;
using RaftKv.Server.Listeners;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;
using StackExchange.Redis;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>The parts of hashes that cannot be compared with Redis, and clients that need hashes.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class RespHashTests : IDisposable
{
    private readonly RespFixture _fixture = new(limits: new RespLimits { MaxKeyBytes = 20 }, schedule: static item => item.Execute());
    private readonly RespFixture.Client _client;

    public RespHashTests()
    {
        _fixture.Executor.FeatureLevel = FeatureLevel.Current;
        _client = _fixture.Connect();
    }

    public void Dispose() => _fixture.Dispose();

    [Theory]
    [InlineData(2, "f", "-ERR collections need feature level 3, and the cluster has level 2: finish the upgrade of all nodes\r\n")]
    [InlineData(3, "a-field-with-21-bytes", "-ERR the field has 21 bytes; the limit is 20 bytes\r\n")]
    public void A_refusal_that_Redis_lacks_discards_the_transaction(int level, string field, string error)
    {
        using var fixture = new RespFixture(limits: new RespLimits { MaxKeyBytes = 20 });
        fixture.Executor.FeatureLevel = level;
        var client = fixture.Connect();
        Assert.Equal(error, client.Do("HSET", "h", "a", "1", field, "2"));
        Assert.StartsWith($"+OK\r\n+QUEUED\r\n{error}-EXECABORT", client.Send($"MULTI\r\nSET k v\r\nHINCRBY h {field} 1\r\nEXEC\r\n"),
            StringComparison.Ordinal);
    }

    [Fact]
    public void HSCAN_returns_each_field_once_and_its_cursors_are_valid_only_for_its_key()
    {
        Fill("h", 100);
        Fill("g", 100);
        var (cursor, seen) = ("0", new List<string>());
        do
        {
            var page = _client.Do("HSCAN", "h", cursor, "COUNT", "7", "MATCH", "f*").Split("\r\n");
            seen.AddRange(page.Where(line => line.StartsWith('f')));
            _client.Do("HDEL", "h", seen[^1]);
            cursor = page[2];
            if (cursor != "0")
                Assert.Equal(2, _client.Send($"HSCAN g {cursor}\r\nSCAN {cursor}\r\n").Split("-ERR the cursor is unknown").Length - 1);
        }
        while (cursor != "0");
        Assert.Equal(Enumerable.Range(0, 100).Select(i => $"f{i:d5}"), seen);
    }

    [Fact]
    public async Task A_hash_above_the_limits_of_a_copy_is_described_and_stays_in_its_place()
    {
        Fill("many", CommandLimits.CopiedElementsCeiling + 1);
        _client.Do("HSET", "long", "a", new string('a', CommandLimits.ValueCeiling));
        foreach (var (key, error) in new[] { ("many", "has more than 65536 elements"), ("long", "is longer than 16777216 bytes") })
        {
            Assert.Equal("$9\r\nhashtable\r\n", await _client.DoAsync("OBJECT", "ENCODING", key));
            Assert.StartsWith($"-ERR The collection {error}", await _client.DoAsync("COPY", key, "other"), StringComparison.Ordinal);
            Assert.StartsWith($"-ERR The collection {error}", await _client.DoAsync("MOVE", key, "1"), StringComparison.Ordinal);
        }

        Assert.Equal($":{4 + 25 + 1 + CommandLimits.ValueCeiling}\r\n", await _client.DoAsync("MEMORY", "USAGE", "long"));
    }

    [Fact]
    public async Task A_change_of_a_hash_is_announced_as_hset()
    {
        using var node = new RespFixture();
        node.Executor.FeatureLevel = FeatureLevel.Current;
        var (subscriber, writer) = (node.Connect(), node.Connect());
        Assert.NotEqual("", subscriber.Do("SUBSCRIBE", "__keyspace@0__:h"));
        writer.Do("HSET", "h", "f", "v");
        const string Message = "*3\r\n$7\r\nmessage\r\n$16\r\n__keyspace@0__:h\r\n$4\r\nhset\r\n";
        Assert.Equal(Message, await subscriber.ReceiveAsync(Message.Length - 1).WaitAsync(Wait.Patience));
    }

    [Fact]
    public async Task StackExchange_Redis_and_the_cache_of_ASP_NET_Core_work_unchanged()
    {
        using var node = new RespFixture(clock: TimeProvider.System);
        node.Executor.FeatureLevel = FeatureLevel.Current;
        var view = new NodeView(node.Server.Context.Describe, () => new("n1", true, null, []), (_, _, _) => Task.FromResult(false));
        await using var app = ServerHost.Build(node.Server, view, new IPEndPoint(IPAddress.Loopback, 0), new IPEndPoint(IPAddress.Loopback, 0));
        await app.StartAsync();
        var address = $"127.0.0.1:{new Uri(app.Urls.First()).Port},connectTimeout=60000,asyncTimeout=60000";
        using var cache = new RedisCache(new RedisCacheOptions { Configuration = address });
        await cache.SetAsync("session", new byte[2_000], new DistributedCacheEntryOptions { SlidingExpiration = TimeSpan.FromHours(1) });
        await cache.RefreshAsync("session");
        Assert.Equal(new byte[2_000], await cache.GetAsync("session"));

        await using var redis = await ConnectionMultiplexer.ConnectAsync(address);
        var database = redis.GetDatabase();
        Assert.InRange((await database.KeyTimeToLiveAsync("session"))!.Value.TotalMinutes, 50, 61);
        await cache.RemoveAsync("session");
        Assert.Null(await cache.GetAsync("session"));

        await database.HashSetAsync("cart", [.. Enumerable.Range(0, 100).Select(i => new HashEntry($"f{i}", i))]);
        Assert.Equal(7.5, await database.HashIncrementAsync("cart", "f7", 0.5));
        Assert.Equal(100, await database.HashScanAsync("cart", pageSize: 9).CountAsync());
        Assert.Equal(5, (await database.HashRandomFieldsWithValuesAsync("cart", 5)).Distinct().Count());
        Assert.Equal(100, (await database.HashGetAllAsync("cart")).Length);

        await database.ListRightPushAsync("jobs", ["a", "b", "c"]);
        Assert.Equal("c", await database.ListMoveAsync("jobs", "done", ListSide.Right, ListSide.Left));
        Assert.Equal("a b", string.Join(' ', (await database.ListLeftPopAsync(["none", "jobs"], 5)).Values));

        await database.SetAddAsync("tags", ["a", "b", "c"]);
        Assert.Equal("True False", string.Join(' ', await database.SetContainsAsync("tags", ["a", "x"])));
        Assert.Equal(3, await database.SetScanAsync("tags", pageSize: 2).CountAsync());

        await database.SortedSetAddAsync("scores", [new("a", 1.5), new("b", double.PositiveInfinity)]);
        Assert.Equal(1, await database.SortedSetRankAsync("scores", "a", Order.Descending));
        Assert.Equal(new SortedSetEntry("b", double.PositiveInfinity), await database.SortedSetPopAsync("scores", Order.Descending));

        await database.StreamCreateConsumerGroupAsync("events", "group");
        var id = await database.StreamAddAsync("events", "f", "v");
        Assert.Equal(id, Assert.Single(await database.StreamReadGroupAsync("events", "group", "me")).Id);
        Assert.Equal(1, Assert.Single(await database.StreamGroupInfoAsync("events")).PendingMessageCount);
        Assert.Equal(1, await database.StreamAcknowledgeAsync("events", "group", id));
    }

    /// <summary>The table has room for 4,096 cursors.</summary>
    [Theory]
    [InlineData("HSCAN h")]
    [InlineData("SCAN")]
    public void A_running_scan_survives_many_finished_ones(string scan)
    {
        Fill("h", 65);
        Fill("g", 1);
        var running = _client.Send("SCAN 0 COUNT 1\r\n").Split("\r\n")[2];
        var last = "";
        for (var i = 0; i < 4_100; i++)
        {
            last = $"{scan} {_client.Send($"{scan} 0 COUNT 1\r\n").Split("\r\n")[2]} COUNT 99\r\n";
            Assert.StartsWith("*2\r\n$1\r\n0\r\n", _client.Send(last), StringComparison.Ordinal);
        }

        Assert.StartsWith("*2\r\n", _client.Send(last), StringComparison.Ordinal);
        Assert.StartsWith("*2\r\n", _client.Do("SCAN", running), StringComparison.Ordinal);
    }

    /// <summary>The longest pattern takes 34 KB when it is compiled.</summary>
    [Theory]
    [InlineData("", "HSCAN h 0 MATCH", "")]
    [InlineData("", "SCAN 0 MATCH", "")]
    [InlineData("", "KEYS", "")]
    [InlineData("MULTI\r\n", "HSCAN h 0 MATCH", "EXEC\r\n")]
    [InlineData("MULTI\r\n", "SCAN 0 MATCH", "EXEC\r\n")]
    public void A_long_pattern_is_compiled_only_for_the_reply_and_not_on_a_thread_that_serves_sockets(string before, string scan, string after)
    {
        var work = new Queue<IThreadPoolWorkItem>();
        using var fixture = new RespFixture(schedule: work.Enqueue);
        fixture.Executor.FeatureLevel = FeatureLevel.Current;
        var client = fixture.Connect();
        client.Do("HSET", "h", "f", "v");
        var commands = before + string.Concat(Enumerable.Repeat($"{scan} {new string('?', GlobPattern.MaxBytes)}\r\n", 90)) + after;
        var allocated = GC.GetAllocatedBytesForCurrentThread();
        var replies = client.Send(commands);
        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - allocated, 0, 90 * 30_000);
        Assert.DoesNotContain("*0", replies, StringComparison.Ordinal);
        while (work.TryDequeue(out var item))
            item.Execute();
        Assert.Equal(90, client.Received().Split("*0\r\n").Length - 1);
    }

    /// <summary>BITOP repeats its steps as RENAME, COPY and MOVE do, and needs only one partition.</summary>
    [Fact]
    public void A_command_that_rewrites_a_large_busy_key_gives_up_at_its_timeout()
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual, schedule: static item => item.Execute());
        var (client, writer) = (fixture.Connect(), fixture.Connect());
        fixture.Executor.Fault = static operation =>
        {
            operation.Deadline = 0;
            return null;
        };
        writer.Do("SET", "long", new string('a', 3 << 20));
        fixture.Executor.Turn();
        var reply = client.Do("BITOP", "OR", "target", "long", "busy");
        for (var step = 0; step < 20 && reply == ""; step++)
        {
            writer.Do("INCR", "busy");
            fixture.Executor.Turn(2);
            reply = client.Received();
        }

        Assert.StartsWith("-TRYAGAIN other clients changed the keys during each of 3 attempts", reply, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Hashes_work_at_once_in_a_new_cluster_and_after_a_restart()
    {
        await using var cluster = new TestCluster(1);
        await RunAsync("MULTI\r\nHSET h f v\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n");
        await RunAsync("OBJECT ENCODING h\r\nHSET h g v\r\n", "$8\r\nlistpack\r\n:1\r\n");

        async Task RunAsync(string commands, string expected)
        {
            var node = await cluster.StartAsync(0);
            var context = new ServerContext(node.Executor, node.DefaultKeys, node.Describe, NullLogger.Instance)
            {
                Level = node.DefaultTenant.Client.Level,
                RequestTimeout = TimeSpan.FromSeconds(30),
            };
            using (var client = new RespFixture.Client(new RespServer(context), 64 << 10))
            {
                var page = node.DefaultTenant.Client.TryListElementsAsync("absent"u8.ToArray(), [], null, 1, static _ => true, default).AsTask();
                var replies = client.Send(commands);
                while (replies.Length < expected.Length)
                    replies += await client.ReceiveAsync(1).WaitAsync(TimeSpan.FromSeconds(60));
                Assert.Equal(expected, replies);
                Assert.True((await page).HadRoom);
            }

            await cluster.StopAsync(0);
        }
    }

    [Theory]
    [InlineData(false, "-CLUSTERDOWN collections need feature level 3, which the cluster does not have yet: node ")]
    [InlineData(true, "-ERR collections need feature level 3")]
    public async Task A_missing_level_is_a_lasting_error_only_if_an_operator_has_to_raise_it(bool isManual, string error)
    {
        await using var cluster = new TestCluster(3, options => options.KeepsFirstLevel = isManual);
        var node = await cluster.StartAsync(0);
        var context = new ServerContext(node.Executor, node.DefaultKeys, node.Describe, NullLogger.Instance)
        {
            Level = node.DefaultTenant.Client.Level,
            RequestTimeout = TimeSpan.FromMilliseconds(50),
        };
        using var client = new RespFixture.Client(new RespServer(context), 64 << 10);
        client.Write("LOCK.WITH lock 1 HSET h f v\r\n"u8);
        Assert.StartsWith(error, await client.ReceiveAsync(error.Length).WaitAsync(Wait.Patience), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("HSET h f v", 50, "-CLUSTERDOWN collections need feature level 3")]
    [InlineData("LOCK.WITH lock 1 HSET h f v", 50, "-CLUSTERDOWN collections need feature level 3")]
    [InlineData("MULTI\r\nSET k v\r\nHLEN h", 50, "+OK\r\n+QUEUED\r\n-CLUSTERDOWN collections need feature level 3")]
    [InlineData("HLEN h\r\nMULTI\r\nSET k 1\r\nOBJECT ENCODING k\r\nEXEC\r\nOBJECT ENCODING k\r\nRENAME k l\r\nMOVE l 1", 60_000,
        ":0\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n$3\r\nint\r\n$3\r\nint\r\n+OK\r\n:1\r\n")]
    public async Task A_level_that_is_only_recorded_delays_only_writes_with_hashes(string commands, int timeout, string expected)
    {
        await using var cluster = new TestCluster(1, static options => options.KeepsFirstLevel = true);
        await ExpectAtRecordedLevelAsync(await cluster.StartAsync(0), commands, timeout, expected);
    }

    [Fact]
    public async Task A_level_that_is_only_recorded_delays_reads_that_may_become_transactions()
    {
        const string Refusal = "-CLUSTERDOWN collections need feature level 3";
        await using var cluster = new TestCluster(1, static options => options.KeepsFirstLevel = true);
        var node = await cluster.StartAsync(0);
        await node.Tenants.CreateAsync("shop", new() { Partitions = 4 });
        var token = await node.Tenants.CreateTokenAsync("shop");
        await ExpectAtRecordedLevelAsync(node, "XREAD STREAMS {t}a {t}b 0 0\r\nSORT_RO l", 60_000, "*-1\r\n*0\r\n", token);
        await ExpectAtRecordedLevelAsync(node, "XREAD STREAMS a b c d e f g h 0 0 0 0 0 0 0 0", 500, Refusal, token);
        await ExpectAtRecordedLevelAsync(node, "SORT_RO l BY w*", 50, Refusal);
    }

    [Fact]
    public async Task A_hash_is_moved_by_a_node_that_has_only_recorded_the_level_of_its_groups()
    {
        await using var cluster = new TestCluster(1, static options => options.KeepsFirstLevel = true);
        var node = await cluster.StartAsync(0);
        node.Runtime.SetFeatureLevel(3);
        await Wait.UntilAsync(() => node.Runtime.Views.All(v => v.FeatureLevel == 3));
        await ExpectAtRecordedLevelAsync(node, "HSET h f v", 60_000, ":1\r\n");
        await cluster.StopAsync(0);
        await ExpectAtRecordedLevelAsync(await cluster.StartAsync(0), "OBJECT ENCODING h\r\nMOVE h 1\r\nSELECT 1\r\nHGET h f", 60_000,
            "$8\r\nlistpack\r\n:1\r\n+OK\r\n$1\r\nv\r\n");
    }

    private static async Task ExpectAtRecordedLevelAsync(RaftKvNode node, string commands, int timeout, string expected, string? tokenOfShop = null)
    {
        node.Runtime.Versions.ClusterLevel = 3;
        var context = new ServerContext(node.Executor, node.DefaultKeys, node.Describe, NullLogger.Instance)
        {
            Level = node.DefaultTenant.Client.Level,
            RoutesOf = node.RoutesOf,
            RoutesOfDatabase = node.Tenants.RoutesOfDatabase,
            RequestTimeout = TimeSpan.FromMilliseconds(timeout),
        };
        using var client = new RespFixture.Client(new RespServer(context), 64 << 10);
        // The timeout also limits the login.
        if (tokenOfShop is not null)
            await Wait.UntilAsync(async () => await client.DoAsync("AUTH", "shop", tokenOfShop) == "+OK\r\n");
        var replies = client.Send(commands + "\r\n");
        while (replies.Length < expected.Length)
            replies += await client.ReceiveAsync(1).WaitAsync(Wait.Patience);
        Assert.StartsWith(expected, replies, StringComparison.Ordinal);
    }

    private void Fill(string key, int count) =>
        Assert.Equal($":{count}\r\n", _client.Do(["HSET", key, .. Enumerable.Range(0, count).SelectMany(i => new[] { $"f{i:d5}", "v" })]));
}
