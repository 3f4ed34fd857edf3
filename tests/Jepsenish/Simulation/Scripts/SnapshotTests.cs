using RaftKv.Engine;
using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>A follower that lags behind the start of the log receives a snapshot.</summary>
public sealed class SnapshotTests
{
    /// <summary>
    /// Reliability scenario 16, jgroups-raft#301: a snapshot is merged into the existing state, and deleted keys reappear.
    /// </summary>
    [Fact]
    public void What_was_deleted_while_a_follower_was_away_is_gone_after_its_snapshot() => Stage.Play(Stage.NodesWithShortLogs(3), stage =>
    {
        var leader = stage.AwaitLeader();
        var away = stage.Others(leader)[0];
        stage.Ask(leader, "SET", "deleted", "1");
        stage.Ask(leader, "SET", "kept", "1");
        stage.Ask(leader, "SET", "expires", "1", "PX", "700");
        Stage.Assert(stage.AskUntilDone(away, "GET", "deleted").Text == "1", "the follower does not hold what will be deleted");
        stage.Isolate(away);
        stage.Ask(leader, "DEL", "deleted");
        stage.FillBeyond(leader, away);
        stage.Pass(Second);
        stage.Heal();
        stage.Until(() => Stage.Replica(away).Machine.Applied.Index >= Stage.Replica(leader).Machine.Applied.Index, "the follower catches up");
        Stage.Assert(stage.Saw(Sometimes.SnapshotInstalled) > 0, "the follower caught up without a snapshot");
        Stage.Assert(stage.AskUntilDone(away, "GET", "deleted").IsNil, "a deleted key came back to life");
        Stage.Assert(stage.AskUntilDone(away, "GET", "expires").IsNil, "an expired key came back to life");
        Stage.Assert(stage.AskUntilDone(away, "GET", "kept").Text == "1", "a key is lost");
        Stage.Assert(stage.AskUntilDone(away, "DBSIZE").Text == stage.AskUntilDone(leader, "DBSIZE").Text, "the number of keys differs");
    });

    /// <summary>Snapshot data changes before the frame's checksum is computed, as by a memory error.</summary>
    [Fact]
    public void A_snapshot_that_was_spoilt_on_its_way_is_not_installed() => Stage.Play(Stage.NodesWithShortLogs(3), stage =>
    {
        var leader = stage.AwaitLeader();
        var away = stage.Others(leader)[0];
        // Most bits belong to values, where only the chunk's checksum reveals a change.
        for (var i = 0; i < 8; i++)
            stage.Ask(leader, "SET", $"long {i}", new string('x', 1000));
        stage.Isolate(away);
        stage.AwaitLost(away, leader);
        stage.FillBeyond(leader, away);
        stage.Heal();
        stage.SpoilSnapshots(1000);
        // The other follower may have needed a snapshot at the start.
        var installed = stage.Saw(Sometimes.SnapshotInstalled);
        stage.Pass(3 * Second);
        Stage.Assert(stage.Saw(Sometimes.SnapshotInstalled) == installed, "a spoilt snapshot was installed");
        stage.SpoilSnapshots(0);
        stage.Until(() => Stage.Replica(away).Machine.Applied == Stage.Replica(leader).Machine.Applied, "the follower catches up");
        Stage.Assert(stage.Saw(Sometimes.SnapshotInstalled) > installed, "the follower caught up without a snapshot");
    });

    /// <summary>
    /// The state of a snapshot was checkpointed in the snapshot's term while the log's disk hung. After a kill, the store is ahead of the
    /// log, in a term that the log does not contain, and the node must still start.
    /// </summary>
    [Fact]
    public void A_snapshot_is_not_checkpointed_before_the_log_durably_knows_its_term() =>
    Stage.Play(Stage.NodesWithShortLogs(3) with { Shards = 2 }, stage =>
    {
        var leader = stage.AwaitLeader();
        var away = stage.Others(leader)[0];
        stage.Isolate(away);
        leader = stage.AwaitLeader(otherThan: away);
        stage.LetLead(stage.Others(leader, away)[0]);
        leader = stage.AwaitLeader(otherThan: away);
        stage.AwaitLost(away, leader);
        stage.FillBeyond(leader, away);
        var term = Stage.Replica(leader).Core.Term;
        Stage.Assert(away.Ledger.Group(1).Term < term, "the node that was away knows the term");
        stage.HangDisk(away, 4 * Second);
        stage.Heal();
        stage.Until(() => Stage.Replica(away).Core.Term == term, "the node hears of the term", 2 * Second);
        stage.Pass(Second);
        Stage.Assert(away.Ledger.Group(1).Term < term, "its disk does not hang");
        stage.Kill(away);
        stage.Start(away);
        Stage.Assert(away.Process is { IsAlive: true }, "the node does not start");
        Stage.Assert(stage.AskUntilDone(away, "GET", "fill 0").Text is not null, "the node holds nothing");
        // The leader serves the read while the disk hangs.
        stage.Until(() => stage.Saw(Sometimes.SnapshotInstalled) > 0, "a snapshot is installed");
    });

    /// <summary>
    /// Committed entries become durable on a follower while a snapshot that covers them is being installed, and are then handed out for
    /// applying. The core's applied index must not come from the state, which is ahead of these entries.
    /// </summary>
    [Fact]
    public void Entries_that_become_durable_while_a_snapshot_is_installed_break_nothing() =>
    Stage.Play(Stage.NodesWithShortLogs(3) with { Shards = 2 }, stage =>
    {
        var leader = stage.AwaitLeader();
        var away = stage.Others(leader)[0];
        stage.HangDisk(away, 5 * Second);
        for (var i = 0; i < 10; i++)
            stage.Ask(leader, "SET", "x", $"{i}");
        var core = Stage.Replica(away).Core;
        stage.Until(() => core.CommitIndex >= core.AppliedIndex + 5, "the follower knows entries to be committed that its disk has not confirmed",
            200 * Millisecond);
        stage.Isolate(away);
        stage.AwaitLost(away, leader);
        stage.FillBeyond(leader, away);
        var applied = core.AppliedIndex;
        stage.Heal();
        var before = 0UL;
        stage.Until(() => stage.Saw(Sometimes.SnapshotInstalled) > 0 || (before = core.AppliedIndex) == ulong.MaxValue, "a snapshot is installed");
        Stage.Assert(before == applied && core.AppliedIndex > applied && core.AppliedIndex < Stage.Replica(away).Machine.Applied.Index,
            "entries were not handed out in the turn that installed the snapshot");
        stage.Until(() => Stage.Replica(away).Machine.Applied == Stage.Replica(leader).Machine.Applied, "the follower catches up");
    });
}
