using RaftKv.Engine;
using RaftKv.Engine.Store;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>Followers whose disks are smaller than the leader's.</summary>
public sealed class SmallDiskTests
{
    private const int Capacity = 40_000, Keys = 100, KeptKeys = 10;

    private static readonly string Value = new('v', 1000);

    [Theory]
    [InlineData(false, false)]
    [InlineData(false, true)]
    [InlineData(true, false)]
    public void A_follower_keeps_its_state_until_enough_data_is_removed(bool isLogCut, bool restarts) => Stage.Play(Nodes(isLogCut), stage =>
    {
        var (leader, small) = Overfill(stage);
        if (restarts)
        {
            stage.Kill(small);
            stage.Start(small);
        }

        stage.Pass(12 * Second);
        Assert.InRange(StateSize.Of(Stage.Replica(small).Machine.State).DiskBytes, Capacity / 2, Capacity * 5 / 4);
        Assert.InRange(stage.Saw(Sometimes.SnapshotTooLarge), 1, 20);
        Assert.Equal(Value, stage.AskUntilDone(small, "GET", $"k{Keys - 1}").Text);
        for (var key = KeptKeys; key < Keys; key++)
            stage.AskUntilDone(small, "DEL", $"k{key}");
        AwaitKeys(stage, small, KeptKeys);
        Assert.Equal(1, stage.Saw(Sometimes.StateDropped));
        stage.Kill(leader);
        stage.AskUntilDone(small, "SET", "after", "1");
    });

    [Fact]
    public void A_follower_continues_with_entries_when_space_is_added() => Stage.Play(Nodes(isLogCut: false), stage =>
    {
        var (_, small) = Overfill(stage);
        stage.Until(() => stage.Saw(Sometimes.SnapshotTooLarge) > 0, "a snapshot is refused");
        small.Faults.StoreCapacity = null;
        AwaitKeys(stage, small, Keys);
        Assert.Equal(0, stage.Saw(Sometimes.SnapshotInstalled));
    });

    [Fact]
    public void A_write_that_no_follower_has_space_for_does_not_block_removals() => Stage.Play(Nodes(isLogCut: false), stage =>
    {
        var leader = stage.AwaitLeader();
        stage.Pass(Second);
        stage.AskUntilDone(leader, "SET", "a", "1");
        stage.Pass(20 * Millisecond);
        // The leader proposes the write before it hears of the shortage.
        foreach (var follower in stage.Others(leader))
        {
            stage.CutOneWay(follower, leader);
            follower.Faults.StoreCapacity = 0;
        }

        stage.Pass(120 * Millisecond);
        var write = stage.Begin(leader, "SET", "b", "2");
        stage.Pass(10 * Millisecond);
        stage.Heal();
        stage.Until(() => write.IsCompleted, "the write ends");
        Assert.NotEqual(0, stage.Saw(Sometimes.AppendedWithoutSpace));
        Assert.True(stage.Ask(leader, "SET", "c", "3") is { IsError: true });
        Assert.True(stage.Ask(leader, "DEL", "a") is { IsError: false });
    });

    private static SimulationOptions Nodes(bool isLogCut) =>
        (isLogCut ? Stage.NodesWithShortLogs(3) : Stage.Nodes(3) with { RetainedLogBytes = 16 << 20, ChunkBytes = 512 }) with { UpgradedAt = 0 };

    private static (Machine Leader, Machine Small) Overfill(Stage stage)
    {
        var leader = stage.AwaitLeader();
        var small = stage.Others(leader)[0];
        stage.Pass(Second);
        small.Faults.StoreCapacity = Capacity;
        for (var key = 0; key < Keys; key++)
        {
            stage.AskUntilDone(leader, "SET", $"k{key}", Value);
            stage.Pass(10 * Millisecond);
        }

        return (leader, small);
    }

    private static void AwaitKeys(Stage stage, Machine machine, int keys) =>
        stage.Until(() => Stage.Replica(machine).Machine.State.Count(Keyspace.User) == keys, "the follower catches up", 20 * Second);
}
