using RaftKv.Consensus.Groups;
using RaftKv.Redis.Scripts;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>Batches that are sent while their attempt runs further scripts.</summary>
public sealed partial class ScriptTests
{
    /// <summary>Its key is too long for a local copy, so the attempt stands still until the group has answered a query.</summary>
    private static readonly string Pause = Eval("return redis.call('STRLEN', 'long')");

    [Fact]
    public async Task A_script_gets_its_reply_before_the_last_script_of_its_attempt_is_committed()
    {
        await SendAheadAsync(Double, Double, Double, Pause, Double);
        await UntilAsync(() => Executor.Waiting == 3);
        Executor.Turn(3);
        await UntilAsync(() => Executor.Waiting == 2);
        var replies = "";
        await UntilAsync(() => (replies += _client.Received()).EndsWith(":4\r\n", StringComparison.Ordinal));
        Assert.Equal("+OK\r\n:2\r\n:4\r\n", replies);
        Assert.Equal(":8 :20000 :16 16", await RunAsync("GET k"));
    }

    [Theory]
    [InlineData(0, ":10 :20 :40 :20000 :80 80")]
    [InlineData(1, ":2 :10 :20 :20000 :40 40")]
    [InlineData(2, ":2 :4 :10 :20000 :20 20")]
    public async Task Only_the_scripts_from_a_conflict_on_run_again_when_batches_were_sent_ahead(int appliedBatches, string replies)
    {
        await SendAheadAsync(Double, Double, Double, Pause, Double);
        await UntilAsync(() => Executor.Waiting == 3);
        Executor.Turn(appliedBatches);
        _fixture.Connect().Send("SET k 5\r\n");
        Executor.TurnLast();
        Assert.Equal($"+OK {replies}", await RunAsync("GET k"));
    }

    [Theory]
    [InlineData(2, OperationStatus.OutcomeUnknown, @"^\+OK :2 -UNKNOWN .* :4 :20000 4$")]
    [InlineData(2, OperationStatus.Unavailable, @"^\+OK :2 :4 :8 :20000 8$")]
    [InlineData(3, OperationStatus.Unavailable, @"^\+OK :2 :4 :8 :20000 8$")]
    public async Task A_batch_that_fails_behind_returned_scripts_has_its_own_outcome(int batch, OperationStatus status, string replies)
    {
        await SendAheadAsync(Double, Double, Double, Pause);
        await UntilAsync(() => Executor.Waiting == 3);
        var writes = 0;
        Executor.Fault = operation => operation.Kind == OperationKind.Write && ++writes == batch ? (status, "lost") : null;
        Assert.Matches(replies, await RunAsync("GET k"));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(100)]
    public async Task A_script_that_reads_a_list_behind_sent_writes_causes_no_conflict(int elements)
    {
        var push = Eval("redis.call('LPUSH', 'list', 'x')");
        await RunAsync("RPUSH list" + string.Concat(Enumerable.Repeat(" x", elements)));
        await SendAheadAsync(push, push, push, Pause, Eval("return redis.call('LLEN', 'list')"), push);
        await UntilAsync(() => Executor.Waiting == 3);
        var writes = 0;
        Executor.Fault = operation =>
        {
            writes += operation.Kind == OperationKind.Write ? 1 : 0;
            return null;
        };
        Assert.Equal($"+OK $-1 $-1 $-1 :20000 :{elements + 3} $-1", await RunAsync(""));
        Assert.Equal(4, writes);
    }

    [Fact]
    public async Task A_script_with_another_database_does_not_join_the_rest_of_a_chain()
    {
        await SendAheadAsync(Double, Double, Double, Pause, Eval("redis.call('SELECT', 1) redis.call('SET', 'j', 'one')"));
        await UntilAsync(() => Executor.Waiting == 3);
        Assert.Equal("+OK :2 :4 :8 :20000 $-1", await RunAsync(""));
        Assert.Equal("*2 8 $-1 +OK *2 $-1 one", await RunAsync("MGET k j / SELECT 1 / MGET k j"));
    }

    [Fact]
    public async Task The_leader_predicts_without_a_query_while_it_has_no_lease()
    {
        (Executor.IsLeader, Executor.HasLease) = (true, false);
        await BeginAsync(Double);
        var before = Executor.Applied;
        Assert.Equal(":2", await RunAsync(""));
        Assert.Equal(before + 1, Executor.Applied);
    }

    /// <summary>Like <see cref="QueueAsync"/>, for an attempt that sends each batch as soon as it is complete.</summary>
    private async Task SendAheadAsync(params string[] commands)
    {
        await RunAsync("SETRANGE long 19999 x");
        ((ScriptService)_fixture.Server.Context.Scripts!).Lanes.CallsSentAhead = 1;
        await QueueAsync(commands);
    }
}
