using RaftKv.Engine.State;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>Streams where a comparison with Redis says nothing: dates, limits, locks and trimming with ~.</summary>
public sealed class RespStreamTests : IDisposable
{
    private readonly RespFixture _fixture = new(schedule: static item => item.Execute());
    private readonly RespFixture.Client _client;

    public RespStreamTests()
    {
        (_fixture.Executor.FeatureLevel, _fixture.Executor.Time) = (FeatureLevel.Current, 1_000_000);
        _client = _fixture.Connect();
    }

    public void Dispose() => _fixture.Dispose();

    [Fact]
    public void Ids_and_idle_times_follow_the_date()
    {
        Assert.Equal("$9\r\n1000000-0\r\n", Do("XADD s * f v"));
        Do("XGROUP CREATE s g 0");
        Do("XREADGROUP GROUP g c STREAMS s >");
        _fixture.Executor.Time += 250;
        Assert.Equal("*1\r\n*4\r\n$9\r\n1000000-0\r\n$1\r\nc\r\n:250\r\n:1\r\n", Do("XPENDING s g IDLE 250 - + 1"));
        Assert.EndsWith("idle\r\n:250\r\n", Do("XINFO CONSUMERS s g"), StringComparison.Ordinal);
        Assert.Equal("*0\r\n", Do("XCLAIM s g d 251 1000000 JUSTID"));
        Assert.Equal("*1\r\n$9\r\n1000000-0\r\n", Do("XCLAIM s g d 250 1000000 JUSTID"));
    }

    [Fact]
    public void A_sequence_number_does_not_overflow()
    {
        Do($"XADD s 2000000-{ulong.MaxValue} f v");
        Assert.StartsWith("-ERR The ID specified in XADD is equal or smaller", Do("XADD s 2000000-* f v"), StringComparison.Ordinal);
        Assert.Equal("$9\r\n2000001-0\r\n", Do("XADD s * f v"));
    }

    [Fact]
    public void Approximate_trimming_is_exact_up_to_its_limit()
    {
        for (var i = 0; i < 10; i++)
            Do("XADD s * f v");
        Assert.Equal(":3\r\n", Do("XTRIM s MAXLEN ~ 2 LIMIT 3"));
        Assert.Equal(":5\r\n", Do("XTRIM s MAXLEN ~ 2"));
        Assert.Equal(":2\r\n", Do("XTRIM s MINID ~ 2000000 LIMIT 0"));
    }

    [Fact]
    public void A_name_that_is_too_long_discards_a_transaction()
    {
        const string Refusal = "-ERR the name of the group or consumer has 1025 bytes; the limit is 1024 bytes\r\n";
        var name = new string('n', 1_024);
        Assert.Equal("+OK\r\n", Do($"XGROUP CREATE {name}key {name} $ MKSTREAM"));
        Assert.Equal("*-1\r\n", Do($"XREADGROUP GROUP {name} {name} STREAMS {name}key >"));
        Assert.Equal(Refusal, Do($"XREADGROUP GROUP g {name}n STREAMS s >"));
        Do("MULTI");
        Assert.Equal(Refusal, Do($"XGROUP CREATE s {name}n $ MKSTREAM"));
        Assert.StartsWith("-EXECABORT", Do("EXEC"), StringComparison.Ordinal);
    }

    [Fact]
    public void The_holder_of_a_lock_can_use_the_groups_of_a_guarded_stream()
    {
        Do("XADD s 1 f v");
        var token = Do("LOCK.ACQUIRE L me 60000")[1..^2];
        Do("LOCK.GUARD s L");
        Assert.StartsWith("-STALETOKEN", Do("XGROUP CREATE s g 0"), StringComparison.Ordinal);
        Assert.Equal("+OK\r\n", Do($"LOCK.WITH L {token} XGROUP CREATE s g 0"));
        Assert.StartsWith("-STALETOKEN", Do("XREADGROUP GROUP g c STREAMS s >"), StringComparison.Ordinal);
        Assert.Contains("1-0", Do($"LOCK.WITH L {token} XREADGROUP GROUP g c STREAMS s >"), StringComparison.Ordinal);
        Assert.StartsWith("-NOGROUP", Do($"LOCK.WITH L {token} XREADGROUP GROUP h c STREAMS s >"), StringComparison.Ordinal);
    }

    private string Do(string command) => _client.Do(command.Split(' '));
}
