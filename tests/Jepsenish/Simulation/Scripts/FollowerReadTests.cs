using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>Reads on a follower whose leader ends before it has answered the request for a read index.</summary>
public sealed class FollowerReadTests
{
    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public void A_waiting_read_is_answered_as_soon_as_a_later_write(int follower) => Stage.Play(Stage.Nodes(3), stage =>
    {
        var leader = stage.AwaitLeader();
        var machine = stage.Others(leader)[follower];
        stage.AskUntilDone(machine, "SET", "k", "1");
        var (reader, writer) = (stage.Connect(machine), stage.Connect(machine));
        stage.Ask(reader, "GET", "k");
        stage.Pause(leader, Second);
        var read = stage.Begin(reader, "GET", "k");
        stage.Pass(2 * Millisecond);
        Stage.Assert(!read.IsCompleted, "the read did not need the leader");
        stage.Kill(leader);
        stage.Ask(writer, "SET", "other", "1");
        stage.Until(() => read.IsCompleted, "the read is answered", atMost: 3 * Millisecond);
        Stage.Assert(stage.Await(read)?.Text == "1", "the read has a wrong result");
    });
}
