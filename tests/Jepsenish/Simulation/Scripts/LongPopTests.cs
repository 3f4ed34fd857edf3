using RaftKv.Engine.State.Commands.Lists;
using Xunit;
using static RaftKv.Tests.Jepsenish.Simulation.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>Pops without a limit for their results, as the .NET API sends them.</summary>
public sealed class LongPopTests
{
    private static SimulationOptions Three => Stage.Nodes(3) with { UpgradedAt = 0 };

    [Theory]
    [InlineData(0)]
    [InlineData(100)]
    public void More_results_than_a_session_retains_arrive_when_the_leader_is_lost(int shortElements) => Stage.Play(Three, stage =>
    {
        var leader = stage.AwaitLeader();
        var home = stage.Others(leader)[0];
        var value = new byte[512 << 10];
        for (var i = 0; i < 40 + shortElements; i++)
            stage.Execute(home, new(1, 0), into => ListPushCommand.Encode(into, "jobs"u8, ListEnd.Last, i < 40 ? value : "short"u8));
        stage.Pass(100 * Millisecond);
        stage.CutOneWay(leader, home);
        var pops = Enumerable.Range(0, 40)
            .Select(_ => stage.Submit(home, new(1, 0), into => ListPopCommand.Encode(into, "jobs"u8, ListEnd.First))).ToList();
        stage.Pass(100 * Millisecond);
        stage.Kill(leader);
        stage.Until(() => pops.TrueForAll(pop => pop.IsCompleted), "all pops end");
        Assert.Equal(40, pops.Count(pop => pop.Result?.Length > value.Length));
    });
}
