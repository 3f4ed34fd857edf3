using RaftKv.Consensus.Groups.Shards;
using RaftKv.Tests.Unit.State;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

public class CheckpointScheduleTests
{
    private const long Most = 256 << 20, Least = 32 << 20, Second = 1_000_000_000;

    [Theory]
    [InlineData(40, 2, 0, 50_000, 100_000)]
    [InlineData(9_000, 2_000, 0, 100, 200)]
    [InlineData(1 << 20, 1, 0, 32, 32)]
    [InlineData(1 << 20, 1, 3_200L << 20, 100, 100)]
    [InlineData(1 << 20, 1, 1L << 34, 256, 256)]
    public void The_interval_depends_on_entries_accesses_bytes_and_the_state(int bytes, int accesses, long state, int least, int most)
    {
        var schedule = new CheckpointSchedule(Most, Least);
        schedule.SetState(state, partitions: 0);
        var entries = 0;
        for (; schedule.DueAt > 0; entries++)
            schedule.OnApplied(bytes, accesses, duration: 0, now: 0);
        Assert.InRange(entries, least, most);
    }

    [Theory]
    [InlineData(1, Least)]
    [InlineData(5, Least)]
    [InlineData(15, Most)]
    [InlineData(100, Most)]
    public void Checkpoints_come_early_only_while_applying_takes_little_of_the_time(int percent, long interval)
    {
        const long Gap = Second / 100;
        var schedule = new CheckpointSchedule(Most, Least);
        schedule.SetState(0, 1);
        var entries = 0L;
        for (; schedule.DueAt > entries * Gap; entries++)
            schedule.OnApplied(1 << 20, 1, Gap * percent / 100, entries * Gap);
        Assert.Equal(interval, entries << 20);
    }

    [Theory]
    [InlineData(Most / 2, 2 * Second)]
    [InlineData(Most, long.MinValue)]
    public void One_more_checkpoint_follows_a_late_one_in_spare_time_or_at_once(long bytes, long dueAt)
    {
        var schedule = new CheckpointSchedule(Most, Most / 64);
        schedule.SetState(0, 1);
        schedule.OnApplied(bytes, 1, Second, Second);
        schedule.OnCheckpointBegun();
        Assert.Equal(dueAt, schedule.DueAt);
        schedule.OnCheckpointRefused();
        schedule.OnCheckpointBegun();
        Assert.Equal(dueAt, schedule.DueAt);
        schedule.OnCheckpointBegun();
        Assert.Equal(long.MaxValue, schedule.DueAt);
    }

    [Fact]
    public void A_late_checkpoint_at_the_limit_of_time_is_repeated_at_once()
    {
        var schedule = new CheckpointSchedule(Most, Most / 64);
        schedule.SetState(0, 1);
        schedule.OnApplied(Most / 2, 1, 4 * Second, 4 * Second);
        schedule.OnCheckpointBegun();
        Assert.Equal(long.MinValue, schedule.DueAt);
        schedule.OnCheckpointBegun();
        Assert.Equal(long.MaxValue, schedule.DueAt);
    }

    [Fact]
    public void A_checkpoint_follows_a_second_after_a_load_unless_the_replay_is_short()
    {
        var schedule = new CheckpointSchedule(Most, Least);
        schedule.SetState(0, 1);
        schedule.OnApplied(Least / 2, 1, Second, Second);
        Assert.Equal(long.MaxValue, schedule.DueAt);
        schedule.OnApplied(Least, 1, Second, 2 * Second);
        Assert.Equal(3 * Second, schedule.DueAt);
        Assert.False(schedule.IsNearlyDue(2 * Second));
        Assert.True(schedule.IsNearlyDue((3 * Second) - 1));
        schedule.OnCheckpointBegun();
        Assert.Equal(long.MaxValue, schedule.DueAt);
    }

    [Fact]
    public void The_time_of_an_entry_in_slices_delays_an_early_checkpoint()
    {
        using var node = new ShardFixture(minCheckpointCost: 64 << 10);
        node.Run(700);
        var checkpoints = node.Shard.Checkpoints;
        var before = checkpoints.Completed;
        node.Store.State!.OnAccess = (_, _, _) =>
        {
            if (!node.Replica.IsBusy)
                return;
            node.Store.State.OnAccess = null;
            node.Pass(50);
        };
        node.Answer(StreamDriver.Batch(LargestCommands.Puts(6_000)));
        node.Run(300);
        Assert.Equal(before, checkpoints.Completed);
        node.Run(1_000);
        Assert.True(checkpoints.Completed > before);
    }

    [Theory]
    [InlineData(10, 1)]
    [InlineData(3_000, 2)]
    public void A_stop_repeats_its_checkpoint_only_after_a_long_interval(int puts, int expected)
    {
        using var node = new ShardFixture(minCheckpointCost: 64 << 10);
        node.Run(700);
        var checkpoints = node.Shard.Checkpoints;
        var (before, atEnd) = (checkpoints.Completed, 0L);
        node.Answer(StreamDriver.Batch(LargestCommands.Puts(puts)));
        checkpoints.WhenSaved(_ => checkpoints.RepeatIfLong(() => atEnd = checkpoints.Completed));
        node.Run(300);
        Assert.Equal(expected, atEnd - before);
    }

    [Theory]
    [InlineData(Least)]
    [InlineData(null)]
    public void Slow_entries_get_a_checkpoint_every_few_seconds(long? minCost)
    {
        var (schedule, checkpoints) = (new CheckpointSchedule(Most, minCost), 0);
        for (var now = 0L; now < 20 * Second; now += Second / 100)
        {
            schedule.OnApplied(40, 1, Second / 100, now);
            if (schedule.DueAt > now)
                continue;
            schedule.OnCheckpointBegun();
            checkpoints++;
        }

        Assert.Equal(5, checkpoints);
    }

    [Fact]
    public void A_store_gets_the_checkpoints_that_it_requests_in_spare_time()
    {
        using var node = new ShardFixture();
        node.Run(700);
        var before = node.Shard.Checkpoints.Completed;
        node.Store.HasObsoleteFiles = true;
        node.Run(2_000);
        Assert.Equal(before + 1, node.Shard.Checkpoints.Completed);
    }

    [Fact]
    public void A_configured_interval_counts_no_accesses()
    {
        var schedule = new CheckpointSchedule(Most, null);
        schedule.SetState(0, 1);
        schedule.OnApplied(Most - 1, 1000, 0, 0);
        Assert.Equal(long.MaxValue, schedule.DueAt);
        schedule.OnApplied(1, 0, Second, 0);
        Assert.True(schedule.DueAt <= 0);
    }
}
