using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Redis.Commands;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>Databases 0 to 15 of a tenant.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class DatabaseTests : IDisposable
{
    private readonly RespFixture _fixture = new();

    public void Dispose() => _fixture.Dispose();

    /// <summary>
    /// Commands on the left, replies on the right. The tenant has two partitions, so most keys of a database are in
    /// different ones.
    /// </summary>
    [Theory]
    [InlineData("SET k 0 / SELECT 1 / GET k / SET k 1 / SELECT 0 / GET k / SELECT 1 / GET k", "+OK +OK $-1 +OK +OK 0 +OK 1")]
    [InlineData("SELECT 15 / SET a 1 / SET b 1 / DBSIZE / SELECT 0 / DBSIZE / SELECT 15 / FLUSHDB / DBSIZE", "+OK +OK +OK :2 +OK :0 +OK +OK :0")]
    [InlineData("SET a 1 / SELECT 3 / SET b 1 / FLUSHDB / SELECT 0 / DBSIZE", "+OK +OK +OK +OK +OK :1")]
    [InlineData("SET a 1 / SELECT 3 / SET b 1 / SELECT 4 / SET c 1 / FLUSHALL / DBSIZE / SELECT 3 / DBSIZE / SELECT 0 / DBSIZE",
        "+OK +OK +OK +OK +OK +OK :0 +OK :0 +OK :0")]
    [InlineData("SELECT 2 / SET b 1 / RANDOMKEY / RENAME b c / KEYS * / EXISTS b", "+OK +OK b +OK *1|c :0")]
    [InlineData("SELECT 16 / SELECT -1 / SELECT x",
        "-ERR|DB|index|is|out|of|range -ERR|DB|index|is|out|of|range -ERR|value|is|not|an|integer|or|out|of|range")]
    [InlineData("SELECT 5 / SET k 1 / RESET", "+OK +OK +RESET")]
    public async Task Each_database_has_keys_of_its_own(string commands, string replies) =>
        Assert.Equal(replies, await RunAsync(await ConnectAsync(), commands));

    [Theory]
    [InlineData("SET k v / MOVE k 1 / EXISTS k / SELECT 1 / GET k", "+OK :1 :0 +OK v")]
    [InlineData("MOVE k 1 / SET k 0 / SELECT 1 / SET k 1 / SELECT 0 / MOVE k 1 / GET k / SELECT 1 / GET k", ":0 +OK +OK +OK +OK :0 0 +OK 1")]
    [InlineData("SET k v / MOVE k 0 / MOVE k 16 / MOVE k x / GET k",
        "+OK -ERR|source|and|destination|objects|are|the|same -ERR|DB|index|is|out|of|range -ERR|value|is|not|an|integer|or|out|of|range v")]
    [InlineData("SET k v EX 100 / MOVE k 1 / SELECT 1 / TTL k", "+OK :1 +OK :100")]
    [InlineData("SET k v / COPY k c DB 1 / COPY k c DB 1 / SET k w / COPY k c DB 1 REPLACE / GET k / SELECT 1 / GET c", "+OK :1 :0 +OK :1 w +OK w")]
    [InlineData("SET k v / COPY k k DB 1 / COPY k k DB 0 / COPY none k DB 1", "+OK :1 -ERR|source|and|destination|objects|are|the|same :0")]
    public async Task MOVE_and_COPY_transfer_value_and_expiry_to_another_database(string commands, string replies) =>
        Assert.Equal(replies, await RunAsync(await ConnectAsync(), commands));

    [Theory]
    [InlineData("MULTI / SET a 0 / SELECT 1 / SET a 1 / GET a / EXEC / GET a / SELECT 0 / GET a",
        "+OK +QUEUED +QUEUED +QUEUED +QUEUED *4|+OK|+OK|+OK|$1|1 1 +OK 0")]
    [InlineData("MULTI / SELECT 1 / DISCARD / SET a 0 / SELECT 0 / GET a", "+OK +QUEUED +OK +OK +OK 0")]
    [InlineData("MULTI / SELECT 16 / SET a 0 / EXEC / GET a", "+OK +QUEUED +QUEUED *2|-ERR|DB|index|is|out|of|range|+OK 0")]
    [InlineData("MULTI / SET a 0 / SELECT 1 / SET a 1 / DBSIZE / EXEC / GET a", "+OK +QUEUED +QUEUED +QUEUED +QUEUED "
        + "-ERR|A|transaction|over|several|databases|cannot|have|commands|without|keys,|such|as|DBSIZE|or|FLUSHDB;|nothing|was|changed $-1")]
    public async Task SELECT_inside_MULTI_takes_effect_with_the_transaction(string commands, string replies) =>
        Assert.Equal(replies, await RunAsync(await ConnectAsync(), commands));

    [Theory]
    [InlineData("SELECT 3 / MULTI / FLUSHDB / SET a 1 / DBSIZE / EXEC", "+OK +OK +QUEUED +QUEUED +QUEUED *3|+OK|+OK|:1")]
    [InlineData("SELECT 3 / MULTI / SET a 1 / RENAME a b / EXEC", "+OK +OK +QUEUED +QUEUED *2|+OK|+OK")]
    public async Task A_transaction_can_be_the_first_request_of_a_database(string commands, string replies) =>
        Assert.Equal(replies, await RunAsync(await ConnectAsync("narrow", 1), commands));

    /// <summary>The client may rely on the copy.</summary>
    [Theory]
    [InlineData("SET k v / MULTI / COPY k k DB 1 / DEL k / EXEC / GET k", "-ERR|Inside|MULTI|a|key|cannot|be|copied|to|another|database")]
    [InlineData("SET k v / MULTI / SELECT 1 / COPY k c DB 0 / DEL k / EXEC / GET k", "-ERR|Inside|MULTI|a|key|cannot|be|copied|to|another|database")]
    [InlineData("SET k v / MULTI / SELECT 1 / FLUSHALL / DEL k / EXEC / GET k",
        "-ERR|Inside|MULTI,|FLUSHALL|cannot|empty|several|databases;|FLUSHDB|empties|one")]
    public async Task A_command_that_MULTI_does_not_support_discards_the_transaction(string commands, string refusal)
    {
        var replies = await RunAsync(await ConnectAsync("narrow", 1), commands);
        Assert.Contains(refusal, replies, StringComparison.Ordinal);
        Assert.EndsWith("-EXECABORT|Transaction|discarded|because|of|previous|errors. v", replies, StringComparison.Ordinal);
    }

    /// <summary>Another client creates the database: its record is there, and its partition comes between the two writes.</summary>
    [Fact]
    public async Task A_pipeline_keeps_its_order_while_its_database_is_created()
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual, schedule: item => item.Execute());
        var executor = fixture.Executor;
        var partition = new TenantPartition(77, 1);
        var record = new TenantRecord { Id = 77, InitialPartitionCount = 1, Partitions = [partition] };
        var key = TenantRecord.KeyOf(TenantDatabase.NameOf(TenantRecord.Default, 0, 3));
        fixture.ApplyFirst(PartitionRoute.Catalogue, into => PutCommand.Encode(into, key, record.Write()));
        var hasArrived = false;
        executor.Fault = operation =>
        {
            hasArrived |= operation.Route == partition.Route;
            return null;
        };

        var client = fixture.Connect();
        var replies = client.Send("SELECT 3\r\nSET k 1\r\nSET k 2\r\nGET k\r\n");
        await Wait.UntilAsync(() => Turn() && hasArrived);
        fixture.ApplyFirst(partition.Route, into => SetPartitionCommand.Encode(into, default));
        await Wait.UntilAsync(() => Turn() && (replies += client.Received()).Contains('$', StringComparison.Ordinal));
        Assert.Equal("+OK\r\n+OK\r\n+OK\r\n$1\r\n2\r\n", replies);

        bool Turn()
        {
            executor.Turn(1);
            return true;
        }
    }

    [Fact]
    public async Task FLUSHALL_inside_MULTI_needs_a_tenant_with_one_database()
    {
        var client = await ConnectAsync("narrow", 1);
        Assert.Equal("+OK +OK +QUEUED *1|+OK :0", await RunAsync(client, "SET k v / MULTI / FLUSHALL / EXEC / DBSIZE"));
        await RunAsync(client, "SELECT 2 / SET k v / SELECT 0");
        await _fixture.Tenants.Parts.Databases.ReadLocalWeightsAsync(default);
        Assert.Contains("-EXECABORT", await RunAsync(client, "MULTI / FLUSHALL / EXEC"), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(0, "*-1")]
    [InlineData(1, "*1|+OK")]
    public async Task A_watched_key_belongs_to_the_database_of_its_WATCH(int changed, string reply)
    {
        var (client, other) = (await ConnectAsync(), await ConnectAsync());
        await RunAsync(client, "SET k 0 / WATCH k / SELECT 1 / MULTI / SET k 2");
        await RunAsync(other, $"SELECT {changed} / SET k 3");
        Assert.Equal(reply, await RunAsync(client, "EXEC"));
        Assert.Equal(changed == 0 ? "$-1" : "2", await RunAsync(client, "GET k"));
    }

    [Fact]
    public async Task A_transaction_that_fails_selects_nothing()
    {
        var (client, other) = (await ConnectAsync(), await ConnectAsync());
        await RunAsync(client, "SET k 0 / WATCH k / MULTI / SELECT 1 / SET k 1");
        await RunAsync(other, "SET k 3");
        Assert.Equal("*-1 3", await RunAsync(client, "EXEC / GET k"));
    }

    /// <summary>Databases of two tenants are different, also if the second tenant has the name of a dropped one.</summary>
    [Fact]
    public async Task Databases_belong_to_a_tenant_and_are_dropped_with_it()
    {
        var (first, second) = (await ConnectAsync("first"), await ConnectAsync("second"));
        await RunAsync(first, "SELECT 1 / SET k first");
        Assert.Equal("+OK $-1", await RunAsync(second, "SELECT 1 / GET k"));
        var description = await _fixture.Tenants.DescribeAsync("first");
        Assert.Equal((1, 6), (description.Keys, description.Bytes));
        Assert.Equal(["default", "first", "second"], await _fixture.Tenants.ListAsync().Select(t => t.Name).ToListAsync());
        Assert.True(await _fixture.Tenants.DropAsync("first"));
        Assert.Equal("+OK $-1", await RunAsync(await ConnectAsync("first"), "SELECT 1 / GET k"));
        Assert.StartsWith("-ERR", await RunAsync(first, "GET k"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_database_has_the_limits_of_its_tenant()
    {
        var client = await ConnectAsync();
        await RunAsync(client, "SELECT 1 / SET k 123456");
        await _fixture.Tenants.AlterAsync("wide", s => s with { MaxValueBytes = 5 });
        Assert.Contains("quota", await RunAsync(client, "SET k 1234567"), StringComparison.Ordinal);
        Assert.Contains("quota", await RunAsync(client, "SELECT 2 / SET k 123456"), StringComparison.Ordinal);
        await _fixture.Tenants.AlterAsync("wide", s => s with { MaxValueBytes = 0 });
        Assert.Equal("+OK", await RunAsync(client, "SET k 1234567"));
    }

    /// <summary>A database can use what the others leave free, and this changes in both directions.</summary>
    [Fact]
    public async Task All_databases_of_a_tenant_share_its_quota()
    {
        var client = await ConnectAsync("small", 1);
        await _fixture.Tenants.AlterAsync("small", s => s with { MaxKeys = 5 });
        var quotas = new DatabaseQuotas(_fixture.Tenants.Parts.Databases);
        await RunAsync(client, "SET a v / SET b v / SET c v / SELECT 1 / SET a v");
        await quotas.ReconcileAsync(default, default);
        Assert.Equal("+OK", await RunAsync(client, "SET b v"));
        Assert.Contains("quota", await RunAsync(client, "SET c v"), StringComparison.Ordinal);
        Assert.Contains("quota", await RunAsync(client, "SELECT 0 / SET d v / SET e v"), StringComparison.Ordinal);
        // A new database begins with the remaining quota.
        Assert.Contains("quota", await RunAsync(client, "SELECT 2 / SET a v / SET b v"), StringComparison.Ordinal);
        await RunAsync(client, "DEL a / SELECT 0 / DEL a b");
        await quotas.ReconcileAsync(default, default);
        Assert.Equal("+OK +OK", await RunAsync(client, "SELECT 1 / SET c v"));
    }

    [Fact]
    public async Task All_databases_of_a_tenant_share_its_quota_of_elements()
    {
        var client = await ConnectAsync("small", 1);
        await Assert.ThrowsAsync<UnavailableException>(() => _fixture.Tenants.AlterAsync("small", s => s with { MaxElements = 1 }));
        _fixture.Executor.FeatureLevel = 4;
        await _fixture.Tenants.AlterAsync("small", s => s with { MaxElements = 140 });
        var add = $"SADD s {string.Join(' ', Enumerable.Range(0, 70))}";
        Assert.Equal(":70 +OK :70", await RunAsync(client, $"{add} / SELECT 1 / {add}"));
        await new DatabaseQuotas(_fixture.Tenants.Parts.Databases).ReconcileAsync(default, default);
        Assert.Contains("70|elements", await RunAsync(client, "SADD s x"), StringComparison.Ordinal);
        Assert.Contains("70|elements", await RunAsync(client, "SELECT 0 / SADD s x"), StringComparison.Ordinal);
        var described = await _fixture.Tenants.DescribeAsync("small");
        Assert.Equal((140, 140), (described.Elements, described.Settings.MaxElements));
    }

    [Theory]
    [InlineData("__keyspace@1__:k", false, 1)]
    [InlineData("__keyevent@15__:set", false, 15)]
    [InlineData("__keyevent@16__:set", false, null)]
    [InlineData("__keyspace@1__:*", true, 1)]
    [InlineData("__keyspace@1*__:*", true, null)]
    [InlineData("__keyspace@*__:*", true, null)]
    [InlineData("__key*", true, null)]
    public void A_subscription_names_the_database_of_its_keys(string name, bool isPattern, int? database) =>
        Assert.Equal(database, KeyEventCommands.DatabaseOf(Encoding.ASCII.GetBytes(name), isPattern));

    /// <summary>Events of two databases, and of one that gets its first key later.</summary>
    [Theory]
    [InlineData("PSUBSCRIBE", "__keyspace@*__:*", "0 1 2")]
    [InlineData("PSUBSCRIBE", "__keyspace@1__:*", "1")]
    [InlineData("SUBSCRIBE", "__keyspace@2__:k", "2")]
    [InlineData("SUBSCRIBE", "__keyspace@0__:k", "0")]
    public async Task Subscribers_receive_events_of_the_databases_in_their_channels(string command, string channel, string databases)
    {
        var (listener, writer) = (await ConnectAsync(), await ConnectAsync());
        await RunAsync(writer, "SELECT 1 / SET before v");
        Assert.Contains("subscribe", await RunAsync(listener, $"{command} {channel}"), StringComparison.Ordinal);
        await RunAsync(writer, "SELECT 0 / SET k v / SELECT 1 / SET k v / SELECT 2 / SET k v");
        var told = "";
        var expected = databases.Split(' ').Select(d => $"__keyspace@{d}__:k").ToList();
        while (!expected.TrueForAll(e => told.Contains(e, StringComparison.Ordinal)))
            told += await listener.ReceiveAsync(1).WaitAsync(TimeSpan.FromSeconds(20));
        Assert.Equal(expected.Count, told.Split("message").Length - 1);
        // The change feeds of a node in memory never become idle.
        listener.Do("RESET");
    }

    private async Task<RespFixture.Client> ConnectAsync(string tenant = "wide", int partitions = 2)
    {
        try
        {
            await _fixture.Tenants.CreateAsync(tenant, new TenantSettings { Partitions = partitions });
        }
        catch (TenantExistsException)
        {
            // Another connection of the test was first.
        }

        var client = _fixture.Connect();
        Assert.Equal("+OK\r\n", client.Do("AUTH", tenant, await _fixture.Tenants.CreateTokenAsync(tenant)));
        return client;
    }

    /// <summary>
    /// Sends commands one by one. Replies are joined by spaces, and the lines and words of a reply by bars. Only the
    /// content of bulk strings is returned. The first request for a database is answered when it has been created.
    /// </summary>
    private static async Task<string> RunAsync(RespFixture.Client client, string commands)
    {
        var replies = new List<string>();
        foreach (var command in commands.Split(" / "))
        {
            var reply = (await client.DoAsync(command.Split(' '))).TrimEnd('\r', '\n')
                .Replace("\r\n", "|", StringComparison.Ordinal).Replace(' ', '|');
            replies.Add(reply.StartsWith('$') && reply != "$-1" ? reply[(reply.IndexOf('|', StringComparison.Ordinal) + 1)..]
                : reply.Replace("|$1|c", "|c", StringComparison.Ordinal));
        }

        return string.Join(' ', replies);
    }
}
