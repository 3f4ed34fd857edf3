using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>A node does not need log entries that its state contains.</summary>
public sealed class DamagedLogTests
{
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void A_leader_that_cannot_read_an_entry_sends_a_snapshot_and_its_log_recovers(int shards) =>
    Stage.Play(Stage.Nodes(3) with { Shards = shards, CachedBytes = 0, CheckpointBytes = 1 << 20, RetainedLogBytes = 1 << 20 }, stage =>
    {
        var leader = stage.AwaitLeader();
        var life = leader.Process!;
        var away = stage.Others(leader)[0];
        stage.Kill(away);
        for (var i = 0; i < 100; i++)
            Stage.Assert(stage.Ask(leader, "SET", $"key {i % 10}", new string('x', 1000)) is { IsError: false }, "a write was refused");
        stage.LoseLogSectors(leader);
        stage.Start(away);
        stage.Until(() => Stage.Replica(away).Machine.Applied.Index >= Stage.Replica(leader).Core.CommitIndex, "the follower has the state");
        // The scrubber finds the rest.
        Stage.Assert(life.Node.Runtime.RereadLog().ToList().Exists(part => part.Damage is not null), "the log has no damage left");
        stage.Until(() => !life.Node.Runtime.IsLogDamaged, "the damaged segments leave the log");
        Stage.Assert(life.IsAlive, "the leader has stopped");
        stage.Kill(leader);
        stage.Start(leader);
        Stage.Assert(leader.Process is { IsAlive: true }, "the node does not start again");
    });
}
