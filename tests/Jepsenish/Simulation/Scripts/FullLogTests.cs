using RaftKv.Consensus.Raft;
using RaftKv.Engine;
using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>A node whose log has no space for entries can still write other records.</summary>
public sealed class FullLogTests
{
    /// <summary>Votes must not wait behind refused entries, or there is no leader although two of three nodes run.</summary>
    [Fact]
    public void A_node_whose_log_is_full_votes() => Stage.Play(Stage.Nodes(3) with { CheckpointBytes = 1 << 30 }, stage =>
    {
        var leader = stage.AwaitLeader();
        var full = stage.Others(leader)[0];
        stage.Pass(Second);
        stage.FillDisk(full, 0);
        for (var i = 0; Stage.Replica(full).RefusalOfProposals is null; i++)
        {
            Stage.Assert(i < 500, "the log does not become full");
            stage.Ask(leader, "SET", $"fill {i % 10}", new string('x', 1000));
        }

        stage.Kill(leader);
        stage.AwaitLeader(otherThan: leader);
        stage.FreeDisk(full);
        stage.Start(leader);
    });

    /// <summary>The vote opens the reserved segment. The next leaders' entries must not fill it, or no later vote fits.</summary>
    [Fact]
    public void A_node_whose_log_stays_full_votes_for_one_leader_after_another() =>
    Stage.Play(Stage.Nodes(3) with { CheckpointBytes = 1 << 30, RetainedLogBytes = 1 << 30, SegmentBytes = 64 << 10, AppendBytes = 1 << 10 }, stage =>
    {
        var leader = stage.AwaitLeader();
        var full = stage.Others(leader)[0];
        stage.Pass(Second);
        stage.FillDisk(full, 0);
        for (var change = 0; change < 4; change++)
        {
            // More than the segments that are ready.
            for (var i = 0; i < 150; i++)
                Stage.Assert(stage.Ask(leader, "SET", $"fill {i % 10}", new string('x', 1000)) is { IsError: false }, "a write was refused");
            stage.Until(() => Stage.Replica(full).RefusalOfProposals is not null, "the log is full");
            var old = leader;
            stage.Kill(old);
            leader = stage.Others(old, full)[0];
            // It cannot commit, because the other node has no space for the entries before.
            stage.Until(() => Stage.Replica(leader).Core.Role == RaftRole.Leader, $"{leader.Name} leads");
            stage.Start(old);
            stage.AwaitLeader(otherThan: old);
            stage.Until(() => Stage.Replica(old).Core.LastIndex >= Stage.Replica(leader).Core.LastIndex, "the old leader has all entries");
        }

        stage.FreeDisk(full);
    });

    /// <summary>The log's new start must not wait behind entries that were refused for lack of the space that it frees.</summary>
    [Fact]
    public void A_log_that_is_full_shrinks_behind_a_checkpoint() =>
    Stage.Play(Stage.Nodes(1) with { CheckpointBytes = 1 << 30, RetainedLogBytes = 0, SegmentBytes = 256 << 10 }, stage =>
    {
        var node = stage.Machines[0];
        stage.Pass(Second);
        // Enough for checkpoints, but not for a segment.
        stage.FillDisk(node, 240 << 10);
        for (var i = 0; i < 1000; i++)
            stage.AskUntilDone(node, "SET", $"key {i % 10}", new string('x', 1000));
        Stage.Assert(stage.Saw(Sometimes.LogDiskFull) > 1, "the log was not full again and again");
    });
}
