using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <content>Sorted sets and streams.</content>
public sealed partial class BlockingTests
{
    [Fact]
    public void Clients_of_a_sorted_set_take_turns_and_ignore_a_list()
    {
        var (lowest, highest, several) = (Block("BZPOPMIN y z 0"), Block("BZPOPMAX z 0"), Block("BZMPOP 0 2 y z MAX COUNT 2"));
        var late = Block("BZPOPMIN z 1");
        Do("RPUSH z a");
        Do("DEL z\r\nZADD z 1 a 2 b 3 c 4 d");
        _clock.Tick();
        Assert.Equal((RespFixture.Client.Encode("z", "a", "1"), RespFixture.Client.Encode("z", "d", "4")), (lowest.Received(), highest.Received()));
        Assert.Equal(($"*2\r\n$1\r\nz\r\n*2\r\n{Pair("c", "3")}{Pair("b", "2")}", TimedOut), (several.Received(), Do("", late)));
    }

    [Fact]
    public void One_entry_serves_all_readers_whose_id_is_before_it()
    {
        Do("XADD s 1 f v");
        var (last, second, later) = (Block("XREAD BLOCK 0 STREAMS s $"), Block("XREAD BLOCK 0 STREAMS r s 9 1"), Block("XREAD BLOCK 0 STREAMS s 2"));
        var brief = Block("XREAD BLOCK 5 STREAMS r $");
        Do("XADD s 2 f v");
        _clock.Tick();
        Assert.Equal([Entry("s", 2), Entry("s", 2), "", TimedOut], new[] { last, second, later, brief }.Select(client => Do("", client)));
        Do("SET s text");
        Do("DEL s\r\nXADD s 3 f v");
        Assert.Equal(Entry("s", 3), later.Received());
    }

    [Fact]
    public void An_entry_between_the_first_attempt_and_the_watch_is_read()
    {
        var reader = _node.Connect();
        reader.Send("XREAD BLOCK 0 STREAMS s $\r\n");
        Do("XADD s 1 f v");
        Assert.Equal(Entry("s", 1), reader.Received());
    }

    [Fact]
    public void An_entry_goes_to_one_consumer_of_each_group()
    {
        Do("XGROUP CREATE s g $ MKSTREAM\r\nXGROUP CREATE s h $");
        var consumers = "g a,g b,g c,h a".Split(',').Select(name => Block($"XREADGROUP GROUP {name} BLOCK 0 STREAMS s >")).ToList();
        Do("XADD s 1 f v");
        Assert.Equal([Entry("s", 1), "", "", Entry("s", 1)], consumers.Select(c => c.Received()));
        Assert.InRange(_attempts, 4 + 3, 4 + 5);
        Assert.EndsWith($"*1\r\n{Pair("a", "1")}", Do("XPENDING s g"), StringComparison.Ordinal);
        Do("XGROUP SETID s g 0");
        Assert.Equal([Entry("s", 1), ""], consumers[1..3].Select(c => c.Received()));
        // A read of pending entries never waits.
        Assert.Equal("*1\r\n*2\r\n$1\r\ns\r\n*0\r\n", Do("XREADGROUP GROUP g d BLOCK 0 STREAMS s 0"));
    }

    [Theory]
    [InlineData("DEL s", "UNBLOCKED the stream key no longer exists")]
    [InlineData("SET s text", "UNBLOCKED the stream key no longer exists")]
    [InlineData("XGROUP DESTROY s g", "NOGROUP the consumer group this client was blocked on no longer exists")]
    public void The_end_of_a_group_ends_the_wait_of_all_its_consumers(string end, string error)
    {
        Do("XGROUP CREATE r g $ MKSTREAM\r\nXGROUP CREATE s g $ MKSTREAM");
        var (first, second) = (Block("XREADGROUP GROUP g a BLOCK 0 STREAMS r s > >"), Block("XREADGROUP GROUP g b BLOCK 0 STREAMS s >"));
        Do(end);
        Assert.Equal(($"-{error}\r\n", $"-{error}\r\n"), (first.Received(), second.Received()));
    }

    [Fact]
    public void A_delivery_after_a_wait_has_the_date_of_the_wall_clocks()
    {
        (_node.Executor.Time, _node.Executor.WallLead) = (5_000_000_000_000, 50_000);
        Do("XGROUP CREATE s g $ MKSTREAM");
        var consumer = Block("XREADGROUP GROUP g a BLOCK 0 STREAMS s >");
        _node.Executor.Time += 3_000;
        Do("XADD s 1 f v");
        Assert.Equal(Entry("s", 1), consumer.Received());
        Assert.Contains("seen-time\r\n:5000000053000\r\n", Do("XINFO STREAM s FULL"), StringComparison.Ordinal);
    }

    [Fact]
    public void Only_the_option_BLOCK_is_refused_behind_LOCK_WITH()
    {
        Do("XGROUP CREATE BLOCK BLOCK $ MKSTREAM");
        var read = $"LOCK.WITH L {Do("LOCK.ACQUIRE L me 60000")[1..^2]} XREADGROUP GROUP BLOCK BLOCK";
        Assert.Equal(TimedOut, Do($"{read} STREAMS BLOCK >"));
        Assert.StartsWith("-ERR LOCK.WITH cannot wait", Do($"{read} BLOCK 0 STREAMS BLOCK >"), StringComparison.Ordinal);
    }

    private static string Entry(string key, int id) => $"*1\r\n*2\r\n$1\r\n{key}\r\n*1\r\n*2\r\n$3\r\n{id}-0\r\n{Pair("f", "v")}";
}
