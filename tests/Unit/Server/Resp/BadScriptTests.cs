using RaftKv.Consensus.Groups;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.State;
using RaftKv.Redis.Scripts;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>The memory and the turns that bad scripts leave to other clients.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class BadScriptTests
{
    private const string Excessive = "string.rep('x', 1e9)", Long = "string.rep('x', 3e6) return redis.call('INCR', 'k')";
    private const string Large = "local s, a, b = ('x'):rep(1e6), ('x'):rep(4e6), ('x'):rep(4e6) ";

    private readonly RequestMemory _account = new(new MemoryBudget(static () => 40 << 20, shards: 1));

    [Fact]
    public void The_first_request_for_memory_of_a_tenant_needs_room_if_it_is_large()
    {
        using ScriptMemory first = new(_account, "a"), second = new(_account, "b");
        Assert.True(first.TryAdd(24 << 20));
        Assert.False(second.TryAdd(24 << 20));
    }

    [Fact]
    public void Growing_scripts_leave_room_for_a_small_one()
    {
        using ScriptMemory first = new(_account, "a"), second = new(_account, "b"), small = new(_account, "c");
        foreach (var growing in new[] { first, second })
        {
            while (growing.TryAdd(64 << 10))
                Assert.InRange(_account.Used, 0, 40 << 20);
        }

        Assert.True(small.TryAdd(64 << 10) && small.TryAdd(512 << 10));
    }

    [Theory]
    [InlineData(Large + Excessive, 0, 100, true)]
    [InlineData(Large + "for i = 1, 40 do redis.call('SET', 'k', s) end", 0, 100, true)]
    [InlineData("local s = ('x'):rep(3e6)", 0, 100, false)]
    [InlineData(")", 200_000, 100, true)]
    [InlineData(")", 200_000, 50, false)]
    [InlineData("local s = ('x'):rep(1e6)", 0, 100, false)]
    public async Task Much_garbage_in_a_full_heap_stays_reserved_until_it_is_collected(string source, int length, long heapMebibytes, bool waits)
    {
        using var fixture = new RespFixture();
        fixture.Executor.FeatureLevel = FeatureLevel.Current;
        var (client, reserved) = (fixture.Connect(), 0L);
        var service = ScriptService.Of(fixture.Server.Clients.Single().Session);
        service.Lanes.Garbage = service.Compiler.Garbage = new(192 << 20, collects =>
        {
            if (collects)
                reserved = service.Server.Memory.Used;
            return heapMebibytes << 20;
        })
        { LongestWait = Timeout.InfiniteTimeSpan };
        var reply = client.Do("EVAL", source.PadRight(length), "0");
        await Wait.UntilAsync(() => (reply += client.Received()).EndsWith('\n'));
        Assert.True(waits ? reserved > 5 << 20 : reserved == 0, $"{reserved} bytes were reserved");
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_long_script_passes_the_scripts_and_connections_that_have_exceeded_a_limit(bool isSameScript)
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual);
        fixture.Executor.FeatureLevel = FeatureLevel.Current;
        var suspect = fixture.Connect();
        var session = fixture.Server.Clients.Single().Session;
        var lanes = ScriptService.Of(session).Lanes;
        if (!isSameScript)
            Assert.StartsWith("-OOM", await ReceiveAsync(suspect, suspect.Do("EVAL", Excessive, "0")), StringComparison.Ordinal);
        // The first job holds the lane until its commit is applied.
        fixture.Connect().Do("EVAL", Long, "0");
        await Wait.UntilAsync(() => fixture.Executor.Waiting == 1);
        var (lane, honest) = (lanes.FindLongLane(session.ChannelScope)!, fixture.Connect());
        var script = $"if ARGV[1] == 'bad' then {Excessive} end {Long}";
        await EnqueueAsync(1, fixture.Connect(), script, "bad");
        await EnqueueAsync(2, suspect, isSameScript ? script : Long);
        await EnqueueAsync(3, honest, Long);
        Assert.Equal(":2\r\n", await ReceiveAsync(honest));
        Assert.Equal(":3\r\n", await ReceiveAsync(suspect));

        Task EnqueueAsync(int place, RespFixture.Client client, string source, string argument = "good")
        {
            client.Do("EVAL", source, "0", argument);
            return Wait.UntilAsync(() => lanes.Peek(lane, place) is not null);
        }

        async Task<string> ReceiveAsync(RespFixture.Client client, string reply = "")
        {
            await Wait.UntilAsync(() =>
            {
                fixture.Executor.Turn();
                return (reply += client.Received()).EndsWith('\n');
            });
            return reply;
        }
    }

}
