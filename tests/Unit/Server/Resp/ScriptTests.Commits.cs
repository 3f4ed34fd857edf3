using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Watches;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>Scripts that commit together.</summary>
public sealed partial class ScriptTests
{
    [Fact]
    public async Task A_watch_sees_each_script_of_a_commit_with_a_revision_of_its_own()
    {
        var changes = await WatchUntilAsync("14", async () =>
        {
            await BeginChainAsync(batches: 5, Double, Double, Eval("redis.call('DEL', 'k')"), "SET k 7", Double);
            Assert.Equal("+OK :2 :4 $-1 +OK :14", await RunAsync(""));
        });
        Assert.Equal(["2", "4", null, "7", "14"], changes.Select(change => change.Entry?.Text));
        Assert.Distinct(changes.Select(change => change.Entry?.Revision));
    }

    [Theory]
    [InlineData("'k', 3, 'old', 3")]
    [InlineData("'k', 3, 'new', 3")]
    [InlineData("'old', 3, 'k', 3")]
    public async Task A_watch_sees_the_value_that_a_script_with_several_keys_overwrites(string pairs)
    {
        var changes = await WatchUntilAsync("3", async () =>
        {
            await QueueAsync("SET old 1", "SET k 1", "SET k 2", Eval($"redis.call('MSET', {pairs})"));
            Assert.Equal("+OK +OK +OK +OK $-1", await RunAsync(""));
        });
        Assert.Equal(["1", "2", "3"], changes.Select(change => change.Entry?.Text));
    }

    [Fact]
    public async Task A_script_writes_to_both_its_databases_when_the_next_script_uses_only_one()
    {
        await RunAsync("SELECT 1 / SET k old / SELECT 0");
        await QueueAsync(
            Eval("redis.call('SET', 'k', 'zero') redis.call('SELECT', 1) redis.call('SET', 'k', 'one')"), Eval("redis.call('SET', 'j', 'next')"));
        Assert.Equal("+OK $-1 $-1", await RunAsync(""));
        Assert.Equal("*2 zero next +OK *2 one $-1", await RunAsync("MGET k j / SELECT 1 / MGET k j"));
    }

    [Fact]
    public async Task Scripts_that_write_different_keys_share_a_batch()
    {
        await BeginChainAsync(batches: 2, "SET a 1", "SET b 1", "GET a", "SET a 2", "SET b 2");
        var before = Executor.Applied;
        Assert.Equal("+OK +OK +OK 1 +OK +OK", await RunAsync(""));
        Assert.Equal(before + 2, Executor.Applied);
    }

    [Theory]
    [InlineData(0, ":10 :20")]
    [InlineData(1, ":2 :10")]
    public async Task No_script_overtakes_one_that_runs_again(int appliedBatches, string replies)
    {
        await BeginChainAsync(batches: 3, Double, Double, Eval("redis.call('SET', 'k', 100)"));
        Executor.Turn(appliedBatches);
        _fixture.Connect().Send("SET k 5\r\n");
        Executor.TurnLast();
        Assert.Equal($"+OK {replies} $-1 100", await RunAsync("GET k"));
    }

    [Fact]
    public async Task Each_batch_checks_the_reads_that_its_scripts_repeat()
    {
        var script = Eval("local v = redis.call('GET', 'j') redis.call('APPEND', 'k', v)");
        await RunAsync("SET j a");
        await BeginChainAsync(batches: 4, script, script, script, script);
        Executor.Turn(2);
        _fixture.Connect().Send("SET j b\r\n");
        Executor.TurnLast();
        Assert.EndsWith(" aabb", await RunAsync("GET k"), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(OperationStatus.OutcomeUnknown, @"^\+OK :2 -UNKNOWN .* :4 4$")]
    [InlineData(OperationStatus.Unavailable, @"^\+OK :2 :4 :8 8$")]
    public async Task Each_batch_of_a_commit_has_its_own_outcome(OperationStatus second, string replies)
    {
        await BeginChainAsync(batches: 3, Double, Double, Double);
        var writes = 0;
        Executor.Fault = operation => operation.Kind == OperationKind.Write && ++writes == 2 ? (second, "lost") : null;
        Assert.Matches(replies, await RunAsync("GET k"));
    }

    [Fact]
    public async Task A_read_does_not_share_the_unknown_outcome_of_a_write()
    {
        await BeginChainAsync(batches: 1, "GET k", Double);
        Executor.Fault = _ => (OperationStatus.OutcomeUnknown, "lost");
        Assert.StartsWith("+OK -TRYAGAIN lost -UNKNOWN", await RunAsync(""), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_time_to_live_that_no_script_reads_breaks_no_chain()
    {
        var renew = Eval("local v = redis.call('GET', 'k') redis.call('SET', 'k', 'me', 'PX', 1000) return v");
        await BeginChainAsync(batches: 3, renew, renew, renew);
        var before = Executor.Applied;
        LetEachOperationTakeAMillisecond();
        Assert.Equal("+OK $-1 me me", await RunAsync(""));
        Assert.Equal(before + 3, Executor.Applied);
    }

    [Fact]
    public async Task A_read_of_the_time_to_live_is_checked_behind_another_read_of_its_key()
    {
        var script = Eval("local n, t = redis.call('EXISTS', 'k'), redis.call('TYPE', 'k') return redis.call('TTL', 'k')");
        await RunAsync("SET k 1 EX 9");
        await BeginChainAsync(batches: 1, script, script, script, script);
        _fixture.Connect().Send("EXPIRE k 20\r\n");
        Executor.TurnLast();
        Assert.Equal("+OK :20 :20 :20 :20", await RunAsync(""));
    }

    [Fact]
    public async Task A_script_that_extends_a_time_to_live_loses_no_renewal_before_its_commit()
    {
        await RunAsync("SET k me PX 100");
        await BeginChainAsync(batches: 1, Eval("redis.call('PEXPIRE', 'k', redis.call('PTTL', 'k') + 10)"));
        _fixture.Connect().Send("PEXPIRE k 5000\r\n");
        Executor.TurnLast();
        Assert.Equal("+OK $-1 :5010", await RunAsync("PTTL k"));
    }

    [Fact]
    public async Task Chains_that_keep_breaking_become_short()
    {
        var script = Eval("local t = redis.call('PTTL', 'k') redis.call('SET', 'k', 1, 'PX', 100000)");
        await BeginChainAsync(batches: 100, [.. Enumerable.Repeat(script, 100)]);
        var before = Executor.Applied;
        LetEachOperationTakeAMillisecond();
        Assert.DoesNotContain(" -", await RunAsync(""), StringComparison.Ordinal);
        Assert.InRange(Executor.Applied - before, 100, 1500);
    }

    private void LetEachOperationTakeAMillisecond() => Executor.Fault = _ =>
    {
        Executor.Time++;
        return null;
    };

    /// <summary>Returns the changes that a watch reports for the key k, up to a value.</summary>
    private async Task<List<Change>> WatchUntilAsync(string lastValue, Func<Task> write)
    {
        var tenant = new TenantClient(Executor, new FixedRoute(PartitionRoute.Default), CommandLimits.Default, TimeSpan.FromMinutes(1));
        await using var watch = tenant.WatchAsync("k"u8.ToArray(), default, null, default).GetAsyncEnumerator();
        await TurnAsync(watch.MoveNextAsync().AsTask());
        await write();
        var changes = new List<Change>();
        while (!changes.Exists(change => change.Entry?.Text == lastValue) && await TurnAsync(watch.MoveNextAsync().AsTask()))
            changes.AddRange(watch.Current.Changes);
        return changes;
    }

    /// <summary>Lets commands queue behind a script that replies OK, and runs them until their commit waits at the group.</summary>
    private async Task BeginChainAsync(int batches, params string[] commands)
    {
        await QueueAsync(commands);
        await Wait.UntilAsync(() => Executor.Waiting == batches);
    }

    /// <summary>Lets commands queue behind a script that replies OK, so that one attempt finds them all.</summary>
    private async Task QueueAsync(params string[] commands)
    {
        Executor.CallerClock = new StoppedClock();
        foreach (var script in commands.Where(command => command.StartsWith("EVAL", StringComparison.Ordinal)))
            await RunAsync($"SCRIPT LOAD \"{script.Split('"')[1]}\"");
        await BeginAsync(Eval("return redis.call('SET', 'first', 1)"));
        _client.Send(string.Join("\r\n", commands) + "\r\n");
        Executor.Turn(1);
    }
}
