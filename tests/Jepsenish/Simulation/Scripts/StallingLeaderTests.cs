using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>A leader whose shard stands still for less than the busy timeout, while its connections continue.</summary>
public sealed class StallingLeaderTests
{
    [Theory]
    [InlineData(2, 2000, 50, 3, true)]
    [InlineData(30, 2000, 50, 3, true)]
    [InlineData(30, 500, 50, 10, true)]
    [InlineData(2, 2800, 50, 1, false)]
    [InlineData(2, 500, 1000, 10, false)]
    public void A_leader_gives_way_if_it_stands_still_for_most_of_the_time(int roundTrip, int stall, int run, int times, bool givesWay) =>
    Stage.Play(Delays.Nodes(3, roundTrip, 5), stage =>
    {
        stage.Pass(3 * Second);
        var leader = stage.AwaitLeader();
        var caller = stage.Others(leader)[0];
        stage.AskUntilDone(caller, "SET", "k", "v");
        for (var i = 0; i < times; i++)
        {
            Stage.StallTurn(leader, stall * Millisecond);
            _ = stage.Write(caller, "load", "v");
            stage.Pass(stall * Millisecond);
            stage.Pass(run * Millisecond);
        }

        Assert.Equal(givesWay, stage.AwaitLeader() != leader);
        var problem = leader.Process!.Node.Runtime.ProblemOf(leader.Number) ?? "";
        Assert.Equal(givesWay, problem.Contains("keeps stalling", StringComparison.Ordinal));
        stage.Until(() => Stage.Replica(leader).Core.Owner.CanLead, "the node may lead again", 7 * Second);
    });
}
