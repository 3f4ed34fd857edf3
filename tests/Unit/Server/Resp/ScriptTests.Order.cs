using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Redis.Channels;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>The order of TIME and of messages, and the keys that a script reserves.</summary>
public sealed partial class ScriptTests
{
    private static readonly PartitionRoute DefaultRoute = new(1, 0);

    /// <summary>Another node's script commits first. The group's time stands still, and TIME returns it because it is far from this clock.</summary>
    [Theory]
    [InlineData("k", 500_000, 500_000)]
    [InlineData("other", 500_000, 0)]
    [InlineData("k", -1, 0)]
    [InlineData("k", 3_600_000_000, 0)]
    public async Task A_script_sees_no_earlier_time_than_the_last_writer_of_its_key_unless_that_clock_was_wrong(string key, long lead, long expected)
    {
        var now = Executor.Time * 1000;
        await BeginAsync(Eval("local t = redis.call('TIME') redis.call('RPUSH', 'k', 'x') return t[1] * 1000000 + t[2]"));
        _fixture.ApplyFirst(DefaultRoute, into =>
            new OrderTimeCommand { First = now + lead, Last = now + lead, Horizon = long.MaxValue, Key = System.Text.Encoding.ASCII.GetBytes(key) }
                .Encode(into));
        Assert.Equal($":{now + expected} :1", await RunAsync("LLEN k"));
    }

    [Theory]
    [InlineData("EVAL \"redis.call('INCR', 'k') redis.call('PUBLISH', 'news', 'second') return 1\" 0", ":1")]
    [InlineData("MULTI\r\nGET k\r\nINCR k\r\nPUBLISH news second\r\nEXEC", ":2")]
    [InlineData("MULTI\r\nMSET k 1 lock 2\r\nPUBLISH other x\r\nPUBLISH news second\r\nEXEC", ":2")]
    public async Task A_commit_s_message_waits_for_that_of_an_earlier_one_and_holds_up_its_connection_s_next_one(string commit, string lastReply)
    {
        using var fixture = new RespFixture(channels: new ChannelHub(static _ => { }) { Clock = new StoppedClock() });
        fixture.Executor.FeatureLevel = FeatureLevel.Current;
        var (subscriber, client) = (fixture.Connect(), fixture.Connect());
        subscriber.Do("SUBSCRIBE", "news");
        fixture.Connect().Do("PSUBSCRIBE", "n*");
        client.Do("LOCK.ACQUIRE", "lock", "me", "60000");
        var numbering = new RespFixture.Request { Kind = OperationKind.Write, Route = DefaultRoute };
        NumberMessagesCommand.Encode(numbering.Command, 1, "k"u8);
        fixture.Executor.Submit(numbering);
        var replies = client.Send($"{commit}\r\nPUBLISH news third\r\nECHO end\r\n");
        await Wait.UntilAsync(() => (replies += client.Received()).EndsWith("end\r\n", StringComparison.Ordinal));
        Assert.EndsWith($"{lastReply}\r\n:2\r\n$3\r\nend\r\n", replies, StringComparison.Ordinal);
        Assert.Equal("", subscriber.Received());
        fixture.Server.Context.Channels.Publish("default:0", "news"u8, "first"u8, new MessagePlace(2, 1UL << 32, 1));
        var received = "";
        await Wait.UntilAsync(() => (received += subscriber.Received()).Contains("third", StringComparison.Ordinal));
        Assert.Matches("(?s)first.*second.*third", received);
    }

    [Theory]
    [InlineData("SUBSCRIBE", "PUBLISH")]
    [InlineData("SSUBSCRIBE", "SPUBLISH")]
    public async Task A_numbered_message_and_the_next_one_of_its_connection_reach_other_nodes(string subscribe, string publish)
    {
        using var nodes = new RespNodes();
        nodes[0].Executor.FeatureLevel = FeatureLevel.Current;
        var subscriber = nodes[1].Connect();
        subscriber.Do(subscribe, "news");
        var script = Eval($"redis.call('INCR', 'k') redis.call('{publish}', 'news', 'first') return 7");
        Assert.Equal(":7 :1", await nodes.DoAsync(nodes[0].Connect(), script, $"{publish} news second"));
        Assert.Matches("(?s)first.*second", subscriber.Received());
    }

    [Fact]
    public async Task A_script_reserves_the_keys_of_a_database_that_it_has_selected()
    {
        var other = _fixture.Connect();
        await RunAsync("SELECT 1 / SET k 1", other);
        var (reserved, changed) = (new List<PartitionRoute>(), new List<PartitionRoute>());
        Executor.Fault = operation =>
        {
            var kind = CommandEnvelope.Kind(operation.Command.Span);
            (kind == CommandKind.ReserveKeys ? reserved : kind == CommandKind.Increment ? changed : []).Add(operation.Route);
            return null;
        };
        await RunAsync(Eval("redis.call('SELECT', 1) return redis.call('GET', 'k')"));
        await BeginAsync(Eval("redis.call('SELECT', 1) local v = redis.call('GET', 'k') redis.call('SET', 'copy', v) return v"));
        other.Send("INCR k\r\n");
        Executor.TurnLast();
        Assert.Equal("2", await RunAsync(""));
        Assert.Equal(changed, reserved);
    }

    /// <summary>The loop of a queue that removes its old jobs. As single calls, the keys would exceed the limits for calls and for records.</summary>
    [Fact]
    public async Task A_script_removes_thirty_thousand_jobs_with_six_keys_each()
    {
        Executor.CallerClock = new StoppedClock();
        await RunAsync("MSET 1 a 30000e b");
        Executor.Fault = static operation =>
            CommandCheck.IsWithinLimits(operation.Command.Span, out _) ? null : (OperationStatus.Unavailable, "a node would refuse it");
        const string Loop = "local n = 0 for i = 1, 30000 do redis.call('HGET', i .. 'a', 'parent') "
            + "n = n + redis.call('DEL', i, i .. 'a', i .. 'b', i .. 'c', i .. 'd', i .. 'e') end return n";
        Assert.Equal(":2 :0", await RunAsync($"{Eval(Loop)} / DBSIZE"));
    }
}
