using RaftKv.Consensus.Groups;
using RaftKv.Redis.Scripts;
using RaftKv.Tests.Harness;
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
        await Wait.UntilAsync(() => Executor.Waiting == 3);
        Executor.Turn(3);
        await Wait.UntilAsync(() => Executor.Waiting == 2);
        var replies = "";
        await Wait.UntilAsync(() => (replies += _client.Received()).EndsWith(":4\r\n", StringComparison.Ordinal));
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
        await Wait.UntilAsync(() => Executor.Waiting == 3);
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
        await Wait.UntilAsync(() => Executor.Waiting == 3);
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
        await Wait.UntilAsync(() => Executor.Waiting == 3);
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
        await Wait.UntilAsync(() => Executor.Waiting == 3);
        var links = 0;
        Executor.Fault = operation =>
        {
            links += operation.Place.Chain is null ? 0 : 1;
            return null;
        };
        Assert.Equal("+OK :2 :4 :8 :20000 $-1", await RunAsync(""));
        Assert.Equal(3, links);
        Assert.Equal("*2 8 $-1 +OK *2 $-1 one", await RunAsync("MGET k j / SELECT 1 / MGET k j"));
    }

    [Fact]
    public async Task A_conflict_behind_returned_scripts_begins_a_round_with_a_new_timeout()
    {
        await SendAheadAsync(Double, Double, Double, Pause);
        await Wait.UntilAsync(() => Executor.Waiting == 3);
        Executor.Turn(1);
        _fixture.Connect().Send("SET k 5\r\n");
        Executor.TurnLast();
        Executor.SkippedTime += _fixture.Server.Context.RequestTimeoutNanoseconds - 1_000_000;
        Assert.Equal("+OK :2 :10 :20 :20000 20", await RunAsync("GET k"));
    }

    [Fact]
    public async Task Scripts_whose_batches_are_sent_are_not_refused_for_lack_of_time()
    {
        await SendAheadAsync(Double, Double, Double, Pause);
        await Wait.UntilAsync(() => Executor.Waiting == 3);
        Executor.SkippedTime += _fixture.Server.Context.RequestTimeoutNanoseconds - 1_000_000;
        Executor.TurnLast();
        var replies = "";
        await Wait.UntilAsync(() => (replies += _client.Received()).Contains('-', StringComparison.Ordinal) || Executor.Waiting == 3);
        Assert.Equal("+OK\r\n", replies);
        Assert.Equal(":2 :4 :8 :20000 8", await RunAsync("GET k"));
    }

    [Fact]
    public async Task The_leader_predicts_without_a_query_while_it_has_no_lease()
    {
        (Executor.GuessedAtLeader, Executor.HasLease) = (Executor, false);
        await BeginAsync(Double);
        var before = Executor.Applied;
        Assert.Equal(":2", await RunAsync(""));
        Assert.Equal(before + 1, Executor.Applied);
    }

    [Theory]
    [InlineData("SET k 1000000000000", "SET k 1", "for i = 1, redis.call('GET', 'k') do end return 1")]
    [InlineData("SET k x", "XGROUP CREATE k g 0 MKSTREAM", "redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', 'k', 'k', '>', '>') return 1")]
    [InlineData("SETRANGE k 16000 x", "SET k x", "local t = {} for i = 1, 5000 do t[i] = 'k' end return #redis.call('MGET', unpack(t)) / 5000")]
    public async Task A_replaced_leader_returns_no_error_of_its_old_state(string old, string current, string script)
    {
        using var replaced = new RespFixture();
        replaced.Executor.FeatureLevel = Executor.FeatureLevel;
        replaced.Connect().Send(old + "\r\n");
        await RunAsync(current);
        (Executor.GuessedAtLeader, Executor.HasLease) = (replaced.Executor, false);
        _client.Send(Eval(script) + "\r\n");
        Assert.Equal(":1", await RunAsync(""));
    }

    [Fact]
    public async Task A_leader_without_a_majority_reports_its_outage_after_a_guess()
    {
        await RunAsync("SETRANGE long 19999 x");
        (Executor.GuessedAtLeader, Executor.HasLease) = (Executor, false);
        Executor.Fault = _ =>
        {
            Executor.SkippedTime += _fixture.Server.Context.RequestTimeoutNanoseconds;
            return (OperationStatus.Unavailable, "no majority");
        };
        Assert.Equal("-CLUSTERDOWN no majority", await RunAsync(Pause));
    }

    [Fact]
    public async Task Scripts_that_read_each_others_times_to_live_are_not_sent_ahead()
    {
        var renew = Eval("redis.call('SET', 'k', 1, 'PX', 1000) return redis.call('PTTL', 'k')");
        await SendAheadAsync(renew, renew, renew, Pause);
        await Wait.UntilAsync(() => Executor.Waiting > 0);
        var kinds = new List<OperationKind>();
        Executor.Fault = operation =>
        {
            kinds.Add(operation.Kind);
            return null;
        };
        Assert.Equal("+OK :1000 :1000 :1000 :20000", await RunAsync(""));
        Assert.Equal(OperationKind.Read, kinds[0]);
    }

    [Fact]
    public async Task A_request_behind_sent_batches_has_a_short_deadline_and_its_failure_concerns_no_other_script()
    {
        await SendAheadAsync(Double, Double, Double, Pause);
        await Wait.UntilAsync(() => Executor.Waiting == 3);
        long? wait = null;
        Executor.Fault = operation =>
        {
            if (operation.Kind == OperationKind.Write || wait is not null)
                return null;
            wait = operation.Deadline - Executor.Now;
            return (OperationStatus.Unavailable, "late");
        };
        Assert.Equal("+OK :2 :4 :8 :20000", await RunAsync(""));
        Assert.Equal(250_000_000, wait);
    }

    [Fact]
    public async Task A_connection_whose_chain_breaks_behind_its_returned_scripts_lets_others_go_first()
    {
        var other = _fixture.Connect();
        await SendAheadAsync(Double, Double, Double, Pause, Double);
        await Wait.UntilAsync(() => Executor.Waiting == 3);
        other.Send(Double + "\r\n");
        Executor.Turn(1);
        _fixture.Connect().Send("SET k 5\r\n");
        Executor.TurnLast();
        Assert.Equal("+OK :2 :20 :40 :20000 :80", await RunAsync(""));
        Assert.Equal(":10", await RunAsync("", other));
    }

    /// <summary>Like <see cref="QueueAsync"/>, for an attempt that sends each batch as soon as it is complete.</summary>
    private async Task SendAheadAsync(params string[] commands)
    {
        await RunAsync("SETRANGE long 19999 x");
        ((ScriptService)_fixture.Server.Context.Scripts!).Lanes.CallsSentAhead = 1;
        await QueueAsync(commands);
    }
}
