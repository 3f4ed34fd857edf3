using System.Globalization;
using RaftKv.Engine;
using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

public sealed class CheckpointTests
{
    /// <summary>
    /// Reliability scenario 7, etcd#13766: the applied index is saved separately from the data, so a crash in between applies an entry
    /// twice or not at all. Here the node ends at every disk operation around a checkpoint, by a kill or a power cut.
    /// </summary>
    [Theory]
    [InlineData(false, false)]
    [InlineData(true, false)]
    [InlineData(false, true)]
    public void An_increment_counts_once_wherever_around_a_checkpoint_the_node_ends(bool powerCut, bool powerCutAfterRecovery) =>
    Stage.Play(Stage.Nodes(1) with { CheckpointBytes = 1, RetainedLogBytes = 0, SegmentBytes = 8 << 10 }, stage =>
    {
        var node = stage.Machines[0];
        long count = 0;
        for (var operation = 1; operation <= 60; operation++)
        {
            node.Faults.DieAt(operation, powerCut);
            var life = node.Process!;
            var unknown = 0;
            while (life.IsAlive && unknown == 0)
            {
                var reply = stage.Ask(node, "INCR", "n");
                if (reply is { IsError: false })
                    Stage.Assert(Number(reply.Text) == ++count, $"an increment made {reply.Text} of what should be {count}");
                else if (reply is not { ErrorCode: "CLUSTERDOWN" })
                    unknown++;
            }

            stage.Until(() => node.Process is { IsAlive: true } next && next != life, "the node is started again");
            var found = Number(stage.AskUntilDone(node, "GET", "n").Text);
            Stage.Assert(found >= count && found <= count + unknown,
                $"ended at operation {operation}: {count} increments were acknowledged, {unknown} may have been done, {found} were");
            if (powerCutAfterRecovery)
            {
                // A client has seen data that was read from the page cache.
                stage.CutPower(node);
                stage.Start(node);
                Stage.Assert(Number(stage.AskUntilDone(node, "GET", "n").Text) == found,
                    $"killed at operation {operation}: the power cut after the recovery took away what was recovered");
            }

            count = found;
        }

        Stage.Assert(count > 60, "too little was done between the ends");
        Stage.Assert(stage.Saw(Sometimes.SegmentDropped) > 0, "the log was never cut behind a checkpoint");
    });

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public void A_node_with_spare_time_keeps_log_entries_only_for_followers_or_for_its_previous_checkpoint(int nodes) =>
    Stage.Play(Stage.Nodes(nodes) with { FollowsData = true, CheckpointBytes = 1 << 20 }, stage =>
    {
        var leader = stage.AwaitLeader();
        var core = Stage.Replica(leader).Core;
        var checkpoints = leader.Process!.Node.Runtime.Shards[0].Checkpoints;
        var first = WriteUntilCheckpoint();
        var second = WriteUntilCheckpoint();
        stage.Until(() => core.FirstIndex > 1, "the node cuts its log");
        Stage.Assert(nodes == 1 ? core.FirstIndex > first - 20 && core.FirstIndex <= first + 1 : core.FirstIndex < second - 20,
            $"the log begins at {core.FirstIndex} after checkpoints at {first} and {second}");

        ulong WriteUntilCheckpoint()
        {
            var before = checkpoints.Completed;
            for (var i = 0; checkpoints.Completed == before; i++)
            {
                Stage.Assert(i < 500, "the node waits for the upper limit");
                stage.AskUntilDone(leader, "INCR", "n");
                stage.Pass(10 * Millisecond);
            }

            return core.LastIndex;
        }
    });

    [Fact]
    public void A_restarted_follower_catches_up_with_one_snapshot_while_checkpoints_cut_the_log() =>
    Stage.Play(Stage.Nodes(3) with { FollowsData = true, CheckpointBytes = 1 << 10, RetainedLogBytes = 16 << 10, ChunkBytes = 64 }, stage =>
    {
        var leader = stage.AwaitLeader();
        var away = stage.Others(leader)[0];
        stage.Kill(away);
        for (var i = 0; i < 200; i++)
            stage.AskUntilDone(leader, "SET", $"key {i % 50}", "value");
        var installed = stage.Saw(Sometimes.SnapshotInstalled);
        stage.Start(away);
        for (var i = 0; !Stage.Holds(away, 1) || Stage.Replica(away).Core.LastIndex + 5 < Stage.Replica(leader).Core.LastIndex; i++)
        {
            Stage.Assert(i < 2000, "the follower does not catch up");
            stage.AskUntilDone(leader, "INCR", "n");
        }

        Stage.Assert(stage.Saw(Sometimes.SnapshotInstalled) == installed + 1, "the follower did not get exactly one snapshot");
    });

    private static long Number(string? text) => long.Parse(text ?? "0", CultureInfo.InvariantCulture);
}
