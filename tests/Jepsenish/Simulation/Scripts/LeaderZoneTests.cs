using RaftKv.Consensus.Groups;
using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>Leaderships in a cluster with a zone for leaders.</summary>
public sealed class LeaderZoneTests
{
    [Fact]
    public void The_zone_for_leaders_comes_before_the_origin_of_requests_and_after_a_named_leader() =>
    Stage.Play(Stage.Nodes(3) with { SteadyBeforeLeading = Second }, stage =>
    {
        var (busy, preferred, named) = (stage.Machines[0], stage.Machines[1], stage.Machines[2]);
        stage.LetLead(busy);
        stage.Pass(2 * Second);
        var map = GroupMap.CreateFirst(1, 3).WithZone(preferred.Number, "b", leads: true);
        foreach (var machine in stage.Machines)
            Stage.Tell(machine, map);
        for (var until = stage.Now + (20 * Second); stage.Now < until; stage.Pass(20 * Millisecond))
            Stage.Assert(stage.Ask(busy, "INCR", "counter") is { IsError: false }, "a request failed");
        Stage.Assert(preferred.Process!.Leads(0) && preferred.Process.Leads(1), "a group is led outside the zone");

        foreach (var machine in stage.Machines)
            Stage.Tell(machine, map.With(map.Groups[0] with { Leader = named.Number }));
        stage.Until(() => named.Process!.Leads(1), "the named node leads");
    });
}
