using RaftKv.Tests.Jepsenish.Simulation.Machines;
using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>Locks beside a client that repeats a command which takes longer than a short lock lives.</summary>
public sealed class LockLoadTests
{
    private const int Members = 600;

    private static SimulationOptions Options =>
        Stage.Nodes(3) with { UpgradedAt = 0, SliceWork = 24, CheckpointBytes = 1 << 30, SegmentBytes = 1 << 20 };

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_renewed_lock_stays_and_another_one_ends_in_time(bool isAtLeader) => Stage.Play(Options, stage =>
    {
        var leader = Prepare(stage);
        var home = isAtLeader ? leader : stage.Others(leader)[0];
        var token = stage.AskUntilDone(home, "LOCK.ACQUIRE", "living", "a", "600").Text;
        stage.AskUntilDone(home, "LOCK.ACQUIRE", "dead", "a", "4000");
        var end = stage.Now + (4 * Second);
        var holder = new RepeatedRequest(stage, home, 200 * Millisecond, "LOCK.RENEW", "living", "a", "600");
        var next = new RepeatedRequest(stage, leader, 50 * Millisecond, "LOCK.ACQUIRE", "dead", "b", "4000");
        var load = BeginLoad(stage, leader);
        stage.Until(() => next.Replies.Exists(static reply => reply is not null), "the lock of the dead holder ends");
        // The first request after the end follows one that has waited for a command, and waits for a command itself.
        Stage.Assert(stage.Now >= end && stage.Now < end + (2 * load.LongestWait), $"the lock has ended {Show(stage.Now - end)} late");
        next.Stop();
        load.Stop();
        holder.Stop();
        Stage.Assert(holder.LongestWait > 600 * Millisecond, $"the longest renewal took only {Show(holder.LongestWait)}");
        Stage.Assert(stage.AskUntilDone(home, "LOCK.RENEW", "living", "a", "600").Text == token, "the living holder has lost its lock");
    });

    [Fact]
    public void A_waiter_gets_a_lock_that_is_shorter_than_the_commands() => Stage.Play(Options, stage =>
    {
        var leader = Prepare(stage);
        stage.AskUntilDone(leader, "LOCK.ACQUIRE", "lock", "dead", "200");
        var waiter = stage.Begin(leader, "LOCK.ACQUIRE", "lock", "b", "600", "WAIT", "10000");
        stage.Pass(10 * Millisecond);
        var load = BeginLoad(stage, leader);
        var grant = stage.Await(waiter);
        Stage.Assert(grant is { IsNil: false, IsError: false }, "the waiter has not got the lock");
        Stage.Assert(stage.AskUntilDone(leader, "LOCK.RENEW", "lock", "b", "600").Text == grant?.Text, "the lock had ended before its answer");
        load.Stop();
    });

    private static Machine Prepare(Stage stage)
    {
        var leader = stage.AwaitLeader();
        foreach (var members in Enumerable.Range(0, Members).Chunk(50))
            stage.AskUntilDone(leader, ["ZADD", "scores", .. members.SelectMany(static i => new[] { "1", $"m{i}" })]);
        return leader;
    }

    private static RepeatedRequest BeginLoad(Stage stage, Machine leader)
    {
        foreach (var machine in stage.Machines)
            machine.SliceTime = 5 * Millisecond;
        return new RepeatedRequest(stage, leader, 0, "ZUNIONSTORE", "ranking", "1", "scores");
    }
}
