using RaftKv.Consensus.Groups.Shards;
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
            schedule.OnApplied(bytes, accesses, now: 0);
        Assert.InRange(entries, least, most);
    }

    [Fact]
    public void A_nearly_idle_shard_takes_a_checkpoint_unless_the_replay_is_short()
    {
        var schedule = new CheckpointSchedule(Most, Least);
        schedule.SetState(0, 1);
        schedule.OnApplied(1 << 20, 1, Second);
        Assert.Equal(long.MaxValue, schedule.DueAt);
        schedule.OnApplied(4 << 20, 1, 2 * Second);
        schedule.OnApplied(100, 1, 3 * Second);
        Assert.Equal(3 * Second, schedule.DueAt);
        schedule.OnCheckpointBegun();
        Assert.Equal(long.MaxValue, schedule.DueAt);
    }

    [Fact]
    public void Stand_ins_lengthen_the_interval_and_the_time_until_a_shard_is_idle()
    {
        var schedule = new CheckpointSchedule(Most, Least);
        schedule.SetState(0, 1, hasStandIns: true);
        schedule.OnApplied(4 << 20, 1, Second);
        Assert.Equal(61 * Second, schedule.DueAt);
        schedule.OnApplied(Most - Least, 1, 2 * Second);
        Assert.Equal(62 * Second, schedule.DueAt);
        schedule.OnApplied(Least, 1, 2 * Second);
        Assert.True(schedule.DueAt <= 0);
    }

    [Fact]
    public void A_configured_interval_counts_bytes_only()
    {
        var schedule = new CheckpointSchedule(Most, null);
        schedule.SetState(0, 1);
        schedule.OnApplied(Most - 1, 1000, 0);
        Assert.Equal(long.MaxValue, schedule.DueAt);
        schedule.OnApplied(1, 0, 0);
        Assert.True(schedule.DueAt <= 0);
    }
}
