using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Redis.Protocol;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>The parts of sets and HyperLogLogs that cannot be compared with Redis.</summary>
public sealed class RespSetTests : IDisposable
{
    private readonly RespFixture _fixture = new(limits: new RespLimits { MaxKeyBytes = 20 }, schedule: static item => item.Execute());
    private readonly RespFixture.Client _client;

    public RespSetTests()
    {
        _fixture.Executor.FeatureLevel = FeatureLevel.Current;
        _client = _fixture.Connect();
    }

    public void Dispose() => _fixture.Dispose();

    [Fact]
    public void A_member_is_as_long_as_a_key_at_most() =>
        Assert.Equal("-ERR the member has 21 bytes; the limit is 20 bytes\r\n", _client.Do("SADD", "s", "a", new string('m', 21)));

    [Fact]
    public async Task A_scan_of_keys_reports_a_set_and_does_not_list_it_as_a_value()
    {
        _client.Do("SADD", "s", "a");
        var tenant = new Tenant(_fixture.Executor, new FixedRoute(new PartitionRoute(1, 0)), CommandLimits.Default, TimeSpan.FromMinutes(1));
        Assert.Equal(KeyKind.Set, (await tenant.ScanAsync("s", new ScanOptions { KeysOnly = true }).SingleAsync()).Entry.Kind);
        Assert.Empty(await tenant.ScanAsync("s").ToListAsync());
    }

    [Fact]
    public void SSCAN_returns_each_member_once()
    {
        var members = Enumerable.Range(100, 100).Select(i => $"m{i}").ToList();
        _client.Do(["SADD", "s", "other", .. members]);
        var (cursor, seen, pages) = ("0", new List<string>(), 0);
        do
        {
            var page = _client.Do("SSCAN", "s", cursor, "COUNT", "10", "MATCH", "m*").Split("\r\n");
            seen.AddRange(page[4..^1].Where(line => line[0] != '$'));
            (cursor, pages) = (page[2], pages + 1);
        }
        while (cursor != "0");
        Assert.Equal(members, seen);
        Assert.Equal(10, pages);
    }

    [Fact]
    public void Each_SPOP_has_another_seed()
    {
        var replies = Enumerable.Range(0, 100).Select(_ => _client.Send("SADD s a b\r\nSPOP s\r\n")[^3]);
        Assert.Equal("ab", string.Concat(replies.Distinct().Order()));
    }

    [Fact]
    public async Task Only_PFCOUNT_combines_keys_of_several_partitions()
    {
        await DoAsync($"AUTH shop {await _fixture.CreateTenantAsync("shop", new TenantSettings { Partitions = 4 })}");
        const string Apart = "a b c d e f g h";
        foreach (var key in Apart.Split(' '))
            Assert.Equal(":1\r\n", await DoAsync($"PFADD {key} {key}"));
        Assert.Equal(":8\r\n", await DoAsync($"PFCOUNT {Apart}"));
        foreach (var command in new[] { "SUNION", "SDIFFSTORE", "SINTERCARD 8", "PFMERGE" })
            Assert.StartsWith("-CROSSSLOT The keys of this command ", await DoAsync($"{command} {Apart}"), StringComparison.Ordinal);

        // The options of SINTERCARD are no keys, and a transaction may have other keys anywhere.
        foreach (var command in new[] { "MULTI", "SADD {t}a 1 2", "SMOVE {t}a {t}b 1", $"DEL {Apart}", "SINTERCARD 2 {t}a {t}a LIMIT 5" })
            await DoAsync(command);
        Assert.Equal("*4\r\n:2\r\n:1\r\n:8\r\n:1\r\n", await DoAsync("EXEC"));
        await DoAsync("MULTI");
        Assert.StartsWith("-CROSSSLOT", await DoAsync($"SUNIONSTORE {Apart}"), StringComparison.Ordinal);
        Assert.StartsWith("-EXECABORT", await DoAsync("EXEC"), StringComparison.Ordinal);
    }

    [Fact]
    public void PFCOUNT_changes_nothing_and_needs_no_feature_level()
    {
        using var earlier = new RespFixture();
        earlier.Executor.FeatureLevel = 2;
        var client = earlier.Connect();
        const string OneElement = "HYLL\u0001\0\0\0\0\0\0\0\0\0\0\u0080\u0080\u007f\u00fe";
        client.Do("SET", "h", OneElement);
        Assert.Equal(":1\r\n", client.Do("PFCOUNT", "h"));
        Assert.Equal($"$19\r\n{OneElement}\r\n", client.Do("GET", "h"));
        Assert.StartsWith("-ERR collections need feature level 3", client.Do("PFADD", "h", "a"), StringComparison.Ordinal);
    }

    private Task<string> DoAsync(string command) => _client.DoAsync(command.Split(' '));
}
