using System.Collections.Concurrent;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Testing;

/// <summary>The clock of a test cluster as the <see cref="TimeProvider"/> of a service.</summary>
[Trait(Tier.Name, Tier.Gate)]
public class TestClockTests
{
    private readonly TestClock _clock = new(static _ => Task.CompletedTask);

    [Fact]
    public async Task Dates_timestamps_and_delays_follow_the_test()
    {
        var (date, stamp) = (_clock.GetUtcNow(), _clock.GetTimestamp());
        using var late = new CancellationTokenSource(TimeSpan.FromHours(2), _clock);
        var isLate = new TaskCompletionSource();
        await using var registration = late.Token.Register(isLate.SetResult);
        await _clock.AdvanceAsync(TimeSpan.FromHours(1));
        Assert.InRange(_clock.GetUtcNow() - date, TimeSpan.FromMinutes(59), TimeSpan.FromMinutes(90));
        Assert.InRange(_clock.GetElapsedTime(stamp), TimeSpan.FromHours(1), TimeSpan.FromMinutes(90));
        Assert.False(late.IsCancellationRequested);
        await _clock.AdvanceAsync(TimeSpan.FromHours(1));
        await isLate.Task.WaitAsync(Patience);
    }

    [Fact]
    public async Task Due_timers_have_run_in_their_order_when_an_advance_ends()
    {
        var fired = new ConcurrentQueue<(int Hours, string? Context)>();
        var context = new AsyncLocal<string> { Value = "creator" };
        var timers = Enumerable.Range(1, 50).Reverse().Select(
            hours => _clock.CreateTimer(_ => fired.Enqueue((hours, context.Value)), null, TimeSpan.FromHours(hours), Timeout.InfiniteTimeSpan))
            .ToList();
        context.Value = "test";
        await _clock.AdvanceAsync(TimeSpan.FromHours(40));
        Assert.Equal(Enumerable.Range(1, 40).Select(hours => (hours, (string?)"creator")), fired.ToArray());
        timers.ForEach(timer => timer.Dispose());
    }

    [Fact]
    public async Task A_timer_with_the_longest_time_is_never_due()
    {
        var hasFired = false;
        await using var timer = _clock.CreateTimer(_ => hasFired = true, null, TimeSpan.MaxValue, Timeout.InfiniteTimeSpan);
        await _clock.AdvanceAsync(TimeSpan.FromHours(1));
        Assert.False(hasFired);
    }

    [Fact]
    public async Task An_advance_waits_for_a_callback_that_has_begun_by_itself()
    {
        using var mayEnd = new ManualResetEventSlim();
        var begun = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var hasEnded = false;
        await using var early = _clock.CreateTimer(_ => Run(), null, TimeSpan.Zero, Timeout.InfiniteTimeSpan);
        await using var late = _clock.CreateTimer(_ => mayEnd.Set(), null, TimeSpan.FromHours(1), Timeout.InfiniteTimeSpan);
        await begun.Task.WaitAsync(Patience);
        await _clock.AdvanceAsync(TimeSpan.FromHours(1));
        Assert.True(hasEnded);

        void Run()
        {
            begun.SetResult();
            hasEnded = mayEnd.Wait(Patience);
        }
    }

    [Fact]
    public async Task A_timer_fires_after_each_period_until_it_is_disposed()
    {
        using var fired = new SemaphoreSlim(0);
        var timer = _clock.CreateTimer(_ => fired.Release(), null, TimeSpan.FromDays(3), TimeSpan.FromDays(50));
        foreach (var days in new[] { 3, 50, 50 })
        {
            Assert.Equal(0, fired.CurrentCount);
            await _clock.AdvanceAsync(TimeSpan.FromDays(days));
            Assert.True(await fired.WaitAsync(Patience));
        }

        Assert.True(timer.Change(Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan));
        await _clock.AdvanceAsync(TimeSpan.FromDays(50));
        Assert.True(timer.Change(TimeSpan.Zero, Timeout.InfiniteTimeSpan));
        Assert.True(await fired.WaitAsync(Patience));
        await timer.DisposeAsync();
        Assert.False(timer.Change(TimeSpan.Zero, Timeout.InfiniteTimeSpan));
        Assert.Equal(0, fired.CurrentCount);
    }
}
