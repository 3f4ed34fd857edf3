using System.Diagnostics.Metrics;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using Xunit;
using Xunit.Abstractions;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>The warm-up, and its effect on a node.</summary>
public sealed class WarmUpTests(ITestOutputHelper output)
{
    [Fact]
    public void The_logger_of_the_warm_up_ignores_a_provider()
    {
        using var loggers = new WarmUpLogger();
        loggers.AddProvider(NullLoggerProvider.Instance);
        Assert.Same(loggers, loggers.CreateLogger("any"));
    }

    /// <summary>A node ignores a failure of the warm-up, so only this test shows one.</summary>
    [Fact]
    public void The_warm_up_runs_to_its_end_with_little_memory_and_no_metrics()
    {
        var thread = Thread.CurrentThread;
        var instruments = 0;
        using var listener = new MeterListener();
        listener.Start();
        listener.InstrumentPublished = (instrument, _) =>
        {
            if (Thread.CurrentThread == thread && instrument.Name.StartsWith("raftkv", StringComparison.Ordinal))
                instruments++;
        };
        var before = GC.GetAllocatedBytesForCurrentThread();
        WarmUp.Run(CancellationToken.None);
        var bytes = GC.GetAllocatedBytesForCurrentThread() - before;
        output.WriteLine($"{bytes} bytes");
        Assert.InRange(bytes, 0, WarmUp.MaxHeapBytes);
        Assert.Equal(0, instruments);
    }

    /// <summary>A server ignores a failure of this warm-up too.</summary>
    [Fact]
    public void The_warm_up_of_a_start_recovers_its_keys() => Assert.Equal(12, RecoveryWarmUp.Run());

    [Fact]
    public async Task A_node_warms_up_once_when_it_is_ready_and_outlives_a_failure()
    {
        using var node = OpenNode(members: 2);
        var ready = new TaskCompletionSource();
        var warmUp = new Lazy<Task>(() => Task.FromException(new InvalidOperationException("planted")));
        var keeper = new WarmUpKeeper(node.Runtime, _ => warmUp.Value, ready.Task, TimeProvider.System, NullLogger.Instance)
        {
            MaxWait = TimeSpan.FromDays(1),
        };
        Assert.True(keeper.IsDue(default));
        var run = keeper.ReconcileAsync(default, CancellationToken.None);
        Assert.True(IsWarmingUp(node));
        Assert.False(warmUp.IsValueCreated);

        ready.SetResult();
        await run;
        Assert.True(warmUp.IsValueCreated);
        Assert.False(IsWarmingUp(node));
        Assert.False(keeper.IsDue(default));
    }

    [Fact]
    public void A_node_that_is_never_ready_and_whose_warm_up_hangs_can_lead_in_the_end()
    {
        using var node = OpenNode(members: 2);
        var never = new TaskCompletionSource().Task;
        var keeper = new WarmUpKeeper(node.Runtime, _ => never, never, TimeProvider.System, NullLogger.Instance) { MaxWait = TimeSpan.Zero };
        Assert.False(keeper.ReconcileAsync(default, CancellationToken.None).IsCompleted);
        Assert.False(IsWarmingUp(node));
    }

    [Fact]
    public async Task A_node_that_stops_ends_its_warm_up()
    {
        using var node = OpenNode(members: 2);
        using var stop = new CancellationTokenSource();
        var keeper = new WarmUpKeeper(node.Runtime, StopAndRunAsync, Task.CompletedTask, TimeProvider.System, NullLogger.Instance);
        await Assert.ThrowsAsync<OperationCanceledException>(() => keeper.ReconcileAsync(default, stop.Token));

        async Task StopAndRunAsync(CancellationToken cancellationToken)
        {
            await stop.CancelAsync();
            WarmUp.Run(cancellationToken);
        }
    }

    [Fact]
    public void A_single_node_does_not_warm_up()
    {
        using var node = OpenNode(members: 1);
        var keeper = new WarmUpKeeper(node.Runtime, _ => Task.CompletedTask, Task.CompletedTask, TimeProvider.System, NullLogger.Instance);
        Assert.False(keeper.IsDue(default));
    }

    private static WarmUpNode OpenNode(int members) =>
        new(1, [.. Enumerable.Range(1, members).Select(i => new RaftKvMember($"n{i}", $"n{i}:1"))], new MemoryNetwork(), new WarmUpCluster());

    private static bool IsWarmingUp(WarmUpNode node)
    {
        node.RunTurn();
        return Assert.Single(node.Runtime.Shards[0].Context.Replicas.Select(replica => replica.Core.Owner.IsWarmingUp).Distinct());
    }
}
