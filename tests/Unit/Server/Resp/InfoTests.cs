using RaftKv.Consensus.Groups;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>INFO and CONFIG for monitors and test suites.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class InfoTests : IDisposable
{
    private readonly RespFixture _fixture = new(schedule: static item => item.Execute());

    public void Dispose() => _fixture.Dispose();

    /// <summary>redis-cli --stat reads numbers with these names, and prints nonsense if one is missing.</summary>
    [Theory]
    [InlineData("db0:keys=3,expires=0,avg_ttl=0")]
    [InlineData("used_memory:[0-9]+")]
    [InlineData("connected_clients:1")]
    [InlineData("blocked_clients:0")]
    [InlineData("total_commands_processed:[0-9]+")]
    [InlineData("total_connections_received:1")]
    [InlineData("rdb_bgsave_in_progress:0")]
    [InlineData("aof_rewrite_in_progress:0")]
    [InlineData("loading:0")]
    [InlineData("total_net_input_bytes:[1-9][0-9]*")]
    [InlineData("total_net_output_bytes:[1-9][0-9]*")]
    [InlineData("tcp_port:1")]
    [InlineData("run_id:[0-9a-f]{40}")]
    public void INFO_has_the_fields_that_monitors_read(string line)
    {
        var client = _fixture.Connect();
        client.Do("MSET", "a", "1", "b", "1", "c", "1");
        Assert.Matches($"\r\n{line}\r\n", client.Do("INFO"));
    }

    [Fact]
    public async Task The_number_of_keys_includes_all_partitions()
    {
        await _fixture.Tenants.CreateAsync("wide", new TenantSettings { Partitions = 8 });
        var client = _fixture.Connect();
        client.Do("SET", "of the default tenant", "v");
        client.Do("AUTH", "wide", await _fixture.Tenants.CreateTokenAsync("wide"));
        Assert.Equal("$12\r\n# Keyspace\r\n\r\n", client.Do("INFO", "keyspace"));
        for (var i = 0; i < 50; i++)
            client.Do("SET", $"k{i}", "v");
        Assert.Contains("\r\ndb0:keys=50,", client.Do("INFO", "Keyspace"), StringComparison.Ordinal);
        client.Do("MULTI");
        client.Do("INFO", "keyspace");
        client.Do("SET", "k", "v");
        Assert.Equal("*2\r\n$12\r\n# Keyspace\r\n\r\n+OK\r\n", client.Do("EXEC"));
    }

    [Fact]
    public async Task Keyspace_has_a_line_for_each_database_with_keys()
    {
        await _fixture.Tenants.CreateAsync("orders");
        var token = await _fixture.Tenants.CreateTokenAsync("orders");
        var (client, other) = (_fixture.Connect(), _fixture.Connect());
        client.Do("AUTH", "orders", token);
        other.Do("AUTH", "orders", token);
        await client.DoAsync("SELECT", "5");
        await client.DoAsync("MSET", "a", "1", "b", "1");
        await client.DoAsync("SELECT", "2");
        await client.DoAsync("SET", "a", "1");
        const string Lines = "# Keyspace\r\ndb2:keys=1,expires=0,avg_ttl=0\r\ndb5:keys=2,expires=0,avg_ttl=0\r\n";
        foreach (var each in new[] { client, other })
            Assert.Equal($"${Lines.Length}\r\n{Lines}\r\n", await each.DoAsync("INFO", "keyspace"));
        Assert.Contains(" db=2 ", await client.DoAsync("CLIENT", "INFO"), StringComparison.Ordinal);
    }

    /// <summary>Client libraries call INFO before they use a connection, and operators call it during failures.</summary>
    [Fact]
    public void Without_a_leader_INFO_omits_the_number_of_keys()
    {
        var client = _fixture.Connect();
        client.Do("SET", "k", "v");
        _fixture.Executor.Fault = static _ => (OperationStatus.Unavailable, "nobody leads group 1");
        Assert.Matches("^\\$[0-9]+\r\n# Server\r\n(.|\n)*\r\nloading:0\r\n(.|\n)*# Keyspace\r\n\r\n$", client.Do("INFO"));
    }

    [Fact]
    public void Commands_per_second_are_measured()
    {
        var client = _fixture.Connect();
        _fixture.Server.MeasureCommands(0);
        for (var i = 0; i < 30; i++)
            client.Do("PING");
        _fixture.Server.MeasureCommands(2 * TimeProvider.System.TimestampFrequency);
        Assert.Equal(15, _fixture.Server.CommandsPerSecond);
    }

    [Theory]
    [InlineData("maxmemory 0")]
    [InlineData("MaxMemory 0gb")]
    [InlineData("tcp-keepalive 60")]
    [InlineData("tcp-keepalive 0")]
    [InlineData("appendonly yes maxmemory-policy noeviction timeout 0")]
    [InlineData("proto-max-bulk-len 64mb")]
    [InlineData("list-max-ziplist-size -5 list-compress-depth 1 set-max-intset-entries 0 zset-max-listpack-value 8")]
    [InlineData("hash-max-ziplist-entries 1 stream-node-max-bytes 1kb hll-sparse-max-bytes 30")]
    [InlineData("notify-keyspace-events KEA")]
    [InlineData("notify-keyspace-events Ex")]
    [InlineData("notify-keyspace-events Kg$lshzxetd")]
    public void CONFIG_SET_accepts_the_present_value(string settings)
    {
        using var fixture = new RespFixture(limits: new() { MaxValueBytes = 64 << 20 });
        Assert.Equal("+OK\r\n", fixture.Connect().Do(["CONFIG", "SET", .. settings.Split(' ')]));
    }

    [Theory]
    [InlineData("maxmemory 100mb", "'maxmemory') - the value is '0', and clients cannot change it")]
    [InlineData("maxmemory bla", "'maxmemory') - the value is '0', and clients cannot change it")]
    [InlineData("appendonly yes appendfsync everysec timeout 5", "'appendfsync') - the value is 'always', and clients cannot change it")]
    [InlineData("maxmemory 0 MAXMEMORY 0", "'maxmemory') - duplicate parameter")]
    [InlineData("zset-max-ziplist-entries -1", "'zset-max-ziplist-entries') - argument couldn't be parsed into an integer")]
    [InlineData("save 60", "'save') - the value is '', and clients cannot change it")]
    [InlineData("notify-keyspace-events KEm", "'notify-keyspace-events') - allowed event classes are KEAg$lshzxetd")]
    public void CONFIG_SET_refuses_other_values_with_the_name(string settings, string problem) =>
        Assert.Equal($"-ERR CONFIG SET failed (possibly related to argument {problem}\r\n",
        _fixture.Connect().Do(["CONFIG", "SET", .. settings.Split(' ')]));

    /// <summary>Test suites read a setting, change it, and restore it.</summary>
    [Fact]
    public void CONFIG_SET_accepts_the_output_of_CONFIG_GET()
    {
        var client = _fixture.Connect();
        var settings = client.Do("CONFIG", "GET", "*").Split("\r\n")[1..^1].Where((_, i) => i % 2 == 1).ToArray();
        Assert.True(settings.Length > 20);
        Assert.Equal("+OK\r\n", client.Do(["CONFIG", "SET", .. settings]));
    }
}
