using RaftKv.Engine;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Scheduling;
using Xunit;

namespace RaftKv.Tests.Unit;

public sealed class SimulatorTests
{
    private static readonly TimeSpan Minute = TimeSpan.FromMinutes(1);

    [Fact]
    public async Task The_seed_decides_the_order_of_all_kinds_of_tasks()
    {
        Assert.Equal(await RaceAsync(1), await RaceAsync(1));
        Assert.NotEqual(await RaceAsync(1), await RaceAsync(2));
    }

    [Fact]
    [Trait(Timing.Name, Timing.Simulated)]
    public async Task A_test_with_the_trait_has_simulated_timers_also_while_it_blocks()
    {
        var began = Assert.IsType<Simulator>(Ambient.Simulator).Time.GetUtcNow();
        using var timer = new PeriodicTimer(Minute, Ambient.Time);
        await timer.WaitForNextTickAsync();
        Assert.True(timer.WaitForNextTickAsync().AsTask().ForBlocking().IsCompleted);
        Assert.Equal(2 * Minute, Ambient.Time.GetUtcNow() - began);
    }

    [Fact]
    [Trait(Timing.Name, Timing.Simulated)]
    public async Task A_wait_that_never_ends_names_its_condition()
    {
        var isDone = false;
        Assert.Equal("never true: () => isDone", (await Assert.ThrowsAsync<TimeoutException>(() => Wait.UntilAsync(() => isDone))).Message);
        Assert.Throws<TimeoutException>(() => Wait.Until(() => isDone));
    }

    [Fact]
    [Trait(Timing.Name, Timing.Simulated)]
    public void A_time_limit_ends_by_its_time_or_its_token_unless_it_is_disposed()
    {
        using var other = new CancellationTokenSource();
        using TimeLimit timed = new(Minute), stopped = new(Minute, other.Token), disposed = new(Minute, other.Token);
        stopped.Change(Timeout.InfiniteTimeSpan);
        disposed.Dispose();
        Ambient.Sleep(2 * Minute);
        Assert.Equal((true, false), (timed.IsCancellationRequested, stopped.IsCancellationRequested));
        other.Cancel();
        Assert.Equal((true, false), (stopped.IsCancellationRequested, disposed.IsCancellationRequested));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public Task Code_on_another_thread_fails_the_run(bool hasContext) => AssertFailsAsync(new(1), "another thread", () =>
    {
        var simulator = Ambient.Simulator!;
        var thread = new Thread(hasContext ? () => { } : () => simulator.Post(() => { }));
        (hasContext ? (Action)thread.Start : thread.UnsafeStart)();
        thread.Join();
        return Task.CompletedTask;
    });

    [Fact]
    public Task Code_that_never_ends_fails_the_run() => AssertFailsAsync(new(1), "has not ended", () => new TaskCompletionSource().Task);

    [Fact]
    public async Task Code_that_blocks_the_thread_fails_the_run()
    {
        var released = new ManualResetEventSlim();
        await AssertFailsAsync(
            new(1) { BlockedAfter = TimeSpan.FromMilliseconds(10) }, "blocks", () => Task.FromResult(released.Wait(Wait.Patience)));
        released.Set();
    }

    [Fact]
    public Task A_blocked_caller_cannot_hide_the_exception_of_another_event() => AssertFailsAsync(new(1), "defect", () =>
    {
        Ambient.Post(static text => throw new SimulationViolationException(text), "defect");
        return Task.FromResult(Record.Exception(() => Ambient.Sleep(Minute)));
    });

    private static async Task AssertFailsAsync(Simulator simulator, string words, Func<Task> code) => Assert.Contains(
        words, (await Assert.ThrowsAsync<SimulationViolationException>(() => simulator.RunAsync(code))).Message, StringComparison.Ordinal);

    /// <summary>Ends waits of each kind at the same moment, and returns the order in which their callers continue.</summary>
    private static async Task<List<int>> RaceAsync(ulong seed)
    {
        List<int> order = [];
        await new Simulator(seed).RunAsync(async () =>
        {
            using var semaphore = new SemaphoreSlim(0);
            using var stop = new CancellationTokenSource();
            var (shared, queued) = (new TaskCompletionSource(), new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously));
            var channel = Ambient.CreateChannel<int>(1);
            Task[] waits =
            [
                shared.Task, shared.Task, queued.Task, semaphore.WaitAsync(), Task.Run(async () => await Ambient.Yield()),
                channel.Reader.ReadAllAsync(stop.Token).ToListAsync().AsTask(), channel.Writer.WriteAsync(1).AsTask(),
                channel.Writer.WriteAsync(2).AsTask(), RaftKv.Hosting.Requests.ClientClock.Default.DelayAsync(Minute, stop.Token),
            ];
            var all = Task.WhenAll(waits.Select(async (wait, i) =>
            {
                await wait.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                order.Add(i);
            }));
            shared.SetResult();
            queued.SetResult();
            semaphore.Release();
            await Wait.PauseAsync();
            await Task.WhenAll(all, stop.CancelAsync());
        });
        return order;
    }
}
