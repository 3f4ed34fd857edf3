using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>Streams with long requests, many refusals, delays and wrong clocks.</summary>
public sealed class RespStreamLimitTests : IDisposable
{
    private readonly RespFixture _fixture = new(schedule: static item => item.Execute());
    private readonly RespFixture.Client _client;

    public RespStreamLimitTests()
    {
        (_fixture.Executor.FeatureLevel, _fixture.Executor.Time) = (FeatureLevel.Current, 1_000_000);
        _client = _fixture.Connect();
    }

    public void Dispose() => _fixture.Dispose();

    [Fact]
    public async Task Entries_of_a_handle_have_the_date_of_the_wall_clocks_too()
    {
        _fixture.Executor.WallLead = 50_000;
        var tenant = new Tenant(_fixture.Executor, new FixedRoute(new PartitionRoute(1, 0)), CommandLimits.Default, TimeSpan.FromMinutes(1));
        var stream = tenant.Stream("s");
        await tenant.TransactAsync(async tx => await stream.In(tx).AppendAsync("in a transaction"));
        _fixture.Executor.Time++;
        await stream.AppendAsync("alone");
        Assert.Equal(["1050000-0", "1050001-0"], await stream.ScanAsync().Select(entry => entry.Id).ToListAsync());
    }

    [Theory]
    [InlineData("XREAD")]
    [InlineData("XREADGROUP GROUP g c")]
    public void A_read_has_a_limited_number_of_streams(string command)
    {
        const string Refusal = "-ERR the command would read 1025 streams; the limit is 1024 streams\r\n";
        Assert.DoesNotContain("limit", Do(Read(command, 1_024)), StringComparison.Ordinal);
        Assert.Equal(Refusal, Do(Read(command, 1_025)));
        Do("MULTI");
        Assert.Equal(Refusal, Do(Read(command, 1_025)));
        Assert.StartsWith("-EXECABORT", Do("EXEC"), StringComparison.Ordinal);
    }

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public async Task Streams_whose_next_entries_do_not_fit_into_one_reply_are_left_for_the_next_read()
    {
        string[] keys = ["a", "b", "c", "d"];
        var value = new string('v', 8 << 20);
        foreach (var key in keys)
        {
            _client.Do("XADD", key, "1", "f", value);
            Do($"XGROUP CREATE {key} g 0");
        }

        Assert.Equal("ab", await ListAsync("XREAD COUNT 1 BLOCK 0 STREAMS a b c d 0 0 0 0"));
        Assert.Equal("ab", await ListAsync("XREADGROUP GROUP g me STREAMS a b c d > > > >"));
        Assert.Equal("cd", await ListAsync("XREADGROUP GROUP g me STREAMS a b c d > > > >"));
        // An empty list would say that nothing is pending.
        Assert.Equal("ab", await ListAsync("XREADGROUP GROUP g me STREAMS a b c d 0 0 0 0"));

        // An EXEC must not report an empty stream because its earlier commands have filled the result.
        _client.Send("MULTI\r\nXREAD STREAMS a b 0 0\r\nXREAD STREAMS c d 0 0\r\n");
        Assert.Equal($"-ERR {CommandLimits.Describe(CeilingKind.Result)}\r\n", Do("EXEC"));

        async Task<string> ListAsync(string command)
        {
            var reply = _client.Send($"{command}\r\nPING\r\n");
            while (!reply.EndsWith("+PONG\r\n", StringComparison.Ordinal))
                reply += await _client.ReceiveAsync(1);
            return string.Concat(keys.Where(key => reply.Contains($"$1\r\n{key}\r\n", StringComparison.Ordinal)));
        }
    }

    [Fact]
    public void A_transaction_that_outgrows_a_command_is_not_submitted()
    {
        var name = new string('n', 1_024);
        Do("MULTI");
        Do("SET a 1");
        for (var i = 0; i < 16; i++)
            Do(Read($"XREADGROUP GROUP {name} {name}", 1_024));
        var applied = _fixture.Executor.Applied;
        Assert.Equal($"-ERR {CommandLimits.Describe(CeilingKind.Command)}\r\n", Do("EXEC"));
        Assert.Equal(applied, _fixture.Executor.Applied);
        Do("MULTI");
        Do("GET a");
        Assert.Equal("*1\r\n$-1\r\n", Do("EXEC"));
    }

    [Theory]
    [InlineData("XREADGROUP GROUP g c STREAMS a a > >", "-NOGROUP No such key 'a' or consumer group 'g' in XREADGROUP with GROUP option\r\n")]
    [InlineData("MSET a 1 b 2 c 3", "-QUOTA The tenant's partition would hold more than 2 keys, its share of the quota. Nothing was changed.\r\n")]
    public async Task A_transaction_with_too_many_refused_commands_names_the_last_refusal(string command, string refusal)
    {
        Do($"AUTH shop {await _fixture.CreateTenantAsync("shop", new TenantSettings { MaxKeys = 2 })}");
        Do("MULTI");
        for (var i = 0; i < 17; i++)
            Do(command);
        Assert.Equal(refusal, Do("EXEC"));
    }

    [Theory]
    [InlineData("XREADGROUP GROUP g d STREAMS s >", 3)]
    [InlineData("XREADGROUP GROUP g c STREAMS s 0", 3)]
    [InlineData("XCLAIM s g d 3000 1", 3)]
    [InlineData("XAUTOCLAIM s g d 3000 0", 3)]
    [InlineData("XGROUP CREATECONSUMER s g d", 1)]
    [InlineData("XADD s * f v", 2)]
    public void A_command_has_the_date_at_which_it_is_applied(string command, int dates)
    {
        _fixture.Executor.WallLead = 50_000;
        foreach (var setup in new[] { "XADD s 1 f v", "XADD s 2 f v", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c COUNT 1 STREAMS s >" })
            Do(setup);
        _fixture.Executor.Fault = _ =>
        {
            _fixture.Executor.Time = 1_003_000;
            return null;
        };
        Do(command);
        Assert.Equal(dates, Do("XINFO STREAM s FULL").Split("\r\n").Count(static line => line is ":1053000" or "1053000-0"));
    }

    private static string Read(string command, int streams) =>
        $"{command} STREAMS{string.Concat(Enumerable.Repeat(" k", streams))}{string.Concat(Enumerable.Repeat(" 0", streams))}";

    private string Do(string command) => _client.Do(command.Split(' '));
}
