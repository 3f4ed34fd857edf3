using RaftKv.Engine;
using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>A store whose memory is used up gets no records, because it would block the shard's thread until the disk has written.</summary>
public sealed class StoreRoomTests
{
    /// <summary>The disk is not full for a moment, and the store still has no room.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void The_others_continue_while_a_full_disk_gets_little_space_at_a_time(bool leads) => Stage.Play(Stage.Nodes(3), stage =>
    {
        var leader = stage.AwaitLeader();
        var full = leads ? leader : stage.Others(leader)[0];
        var other = stage.Others(full)[0];
        full.Faults.IsStoreMemoryUsedUp = true;
        for (var i = 0; i < 5; i++)
        {
            full.Faults.IsFullForStores = true;
            stage.Pass(200 * Millisecond);
            full.Faults.IsFullForStores = false;
            stage.AskUntilDone(other, "SET", "k", $"{i}");
            stage.Pass(100 * Millisecond);
        }

        Stage.Assert(stage.Saw(Sometimes.StoreDiskFull) == 5, "the disk was not full again and again");
        Stage.Assert(Stage.Replica(full).IsWaitingForRoom, "no entry waits for room");
        full.Faults.FreeStores();
        Stage.Assert(stage.AskUntilDone(full, "GET", "k").Text == "4", "a write is lost");
    });

    /// <summary>Without a reserve the follower drops the chunks, so it has to wait until the leader repeats them.</summary>
    [Theory]
    [InlineData(true, 1)]
    [InlineData(false, 4)]
    public void A_snapshot_arrives_no_faster_than_the_disk_writes(bool hasReserve, int seconds) => Stage.Play(Stage.NodesWithShortLogs(3), stage =>
    {
        var leader = stage.AwaitLeader();
        var slow = stage.Others(leader)[0];
        stage.Isolate(slow);
        stage.AwaitLost(leader, slow);
        for (var i = 0; i < 20; i++)
            stage.AskUntilDone(leader, "SET", $"key {i}", new string('x', 1000));
        stage.FillBeyond(leader, slow);
        slow.Faults.HasStoreReserve = hasReserve;
        slow.Faults.IsStoreMemoryUsedUp = true;
        stage.Heal();
        stage.Pass(5 * Second);
        Stage.Assert(stage.Saw(Sometimes.SnapshotInstalled) == 0, "a store without room has got a whole snapshot");
        slow.Faults.FreeStores();
        stage.Until(() => stage.Saw(Sometimes.SnapshotInstalled) > 0, "the snapshot arrives", seconds * Second);
    });
}
