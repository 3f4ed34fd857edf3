using RaftKv.Hosting;
using RaftKv.Hosting.Collections;
using Xunit;

namespace RaftKv.Tests.Unit.Collections;

/// <summary>The pauses of workers that the store refuses, and their reports.</summary>
public sealed class QueueBackoffTests
{
    private readonly SecondsClock _clock = new();

    [Fact]
    public void All_workers_pause_and_then_their_number_doubles_each_second()
    {
        var backoff = new QueueBackoff(_clock);
        Assert.Equal(10, CountWorking(backoff));
        backoff.NoteRefusal("a", Obstacle.Full);
        foreach (var working in new[] { 0, 1, 3, 7, 10 })
        {
            Assert.Equal(working, CountWorking(backoff));
            _clock.Seconds++;
        }
    }

    [Fact]
    public void A_message_that_is_refused_again_waits_longer_and_pauses_others_only_for_a_quota_of_operations()
    {
        var backoff = new QueueBackoff(_clock);
        foreach (var (second, delay, working) in new[] { (0, 1, 0), (60, 30, 10), (86_400, 300, 10) })
        {
            _clock.Seconds = second;
            Assert.Equal((TimeSpan.FromSeconds(delay), working), (backoff.NoteRefusal("a", Obstacle.NoTenant), CountWorking(backoff)));
        }

        backoff.NoteRefusal("a", Obstacle.Throttled);
        Assert.Equal(0, CountWorking(backoff));
    }

    [Fact]
    public void One_full_tenant_pauses_no_worker_while_as_many_other_messages_succeed()
    {
        var backoff = new QueueBackoff(_clock);
        for (var i = 0; i < 100; i++)
        {
            backoff.NoteSuccess();
            backoff.NoteRefusal($"{i}", Obstacle.Full);
        }

        Assert.Equal(10, CountWorking(backoff));
        backoff.NoteRefusal("one more", Obstacle.Full);
        Assert.Equal(0, CountWorking(backoff));
    }

    [Fact]
    public void Problems_end_by_themselves_are_logged_once_a_minute_and_take_bounded_memory()
    {
        var problems = new ServiceProblems(_clock);
        Assert.Equal(ServiceProblems.MaxServices, Enumerable.Range(0, 1_100).Count(i => problems.Report($"{i}", "full", TimeSpan.FromSeconds(5))));
        _clock.Seconds = 59;
        Assert.False(problems.Report("0", "dropped", TimeSpan.Zero));
        Assert.Equal([("0", "dropped")], problems.List());
        _clock.Seconds = 60;
        Assert.All(["0", "new"], service => Assert.True(problems.Report(service, "dropped", TimeSpan.Zero)));
    }

    private static int CountWorking(QueueBackoff backoff) => Enumerable.Range(0, 10).Count(worker => backoff.WaitOf(worker) <= TimeSpan.Zero);

    private sealed class SecondsClock : TimeProvider
    {
        public long Seconds { get; set; }

        public override long TimestampFrequency => 1;

        public override long GetTimestamp() => Seconds;
    }
}
