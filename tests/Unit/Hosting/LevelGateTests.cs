using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Requests;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Hosting;

public sealed class LevelGateTests
{
    private readonly Gate _gate = new();

    [Fact]
    public async Task A_signal_during_the_check_of_the_condition_is_not_lost()
    {
        var checks = 0;
        await _gate.WaitAsync(Check, TimeSpan.MaxValue, default).WaitAsync(Patience);
        Assert.Equal(2, checks);

        bool Check()
        {
            _gate.Signal();
            return ++checks == 2;
        }
    }

    [Fact]
    public async Task Writes_wait_until_the_level_is_signalled()
    {
        using var executor = new MemoryExecutor();
        var hash = Open(executor).Hash("h");
        Task[] writes = [hash.PutAsync("a", "1").AsTask(), hash.PutAsync("b", "2").AsTask()];
        Assert.Equal(0, executor.Applied);
        executor.FeatureLevel = 3;
        _gate.Level = 3;
        _gate.Signal();
        await Task.WhenAll(writes).WaitAsync(Patience);
        Assert.Equal(2, await hash.CountAsync());
    }

    [Fact]
    public async Task Writes_that_wait_for_the_level_keep_their_order_and_a_later_one_does_not_pass_them()
    {
        using var executor = new MemoryExecutor();
        var hash = Open(executor).Hash("h");
        var writes = Enumerable.Range(0, 50).Select(_ => hash.IncrementAsync("n").AsTask()).ToList();
        executor.FeatureLevel = 3;
        _gate.Level = 3;
        writes.Add(hash.IncrementAsync("n").AsTask());
        _gate.Signal();
        Assert.Equal(Enumerable.Range(1, 51).Select(n => (long)n), await Task.WhenAll(writes).WaitAsync(Patience));
    }

    [Fact]
    public async Task A_waiting_write_ends_without_effect_when_it_is_cancelled_or_an_operator_has_to_act()
    {
        using var executor = new MemoryExecutor();
        using var cancel = new CancellationTokenSource();
        var hash = Open(executor).Hash("h");
        var cancelled = hash.PutAsync("a", "1", cancellationToken: cancel.Token).AsTask();
        var refused = hash.PutAsync("b", "2").AsTask();
        await cancel.CancelAsync();
        Assert.Equal(cancel.Token, (await Assert.ThrowsAnyAsync<OperationCanceledException>(() => cancelled.WaitAsync(Patience))).CancellationToken);
        Assert.False(refused.IsCompleted);
        _gate.NeedsOperator = true;
        _gate.Signal();
        await Assert.ThrowsAsync<UnavailableException>(() => refused.WaitAsync(Patience));
        Assert.Equal(0, executor.Applied);
    }

    private Tenant Open(MemoryExecutor executor) => new(
        executor, new FixedRoute(PartitionRoute.Default), CommandLimits.Default, TimeSpan.FromHours(1),
        context: new ClientContext(ClientClock.Default) { Level = _gate });

    private sealed class Gate() : LevelGate(ClientClock.Default)
    {
        public int Level { get; set; }

        public bool NeedsOperator { get; set; }

        public override int Current => Level;

        public override bool IsReached(int level) => Level >= level;

        public override bool IsBlocked(int level) => NeedsOperator;

        public override string DescribeObstacle(int level) => "the test says so";
    }
}
