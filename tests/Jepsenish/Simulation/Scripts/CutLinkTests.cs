using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>
/// Two of three nodes cannot reach each other, for example because each refuses the other's certificate. Both reach the third one, so the
/// leader has a quorum and stays.
/// </summary>
public sealed class CutLinkTests
{
    /// <summary>
    /// The leader of an idle group sends no heartbeats. The node that is cut off from it hears no leader, and its pre-votes must not lead the
    /// third node to replace a leader that is alive.
    /// </summary>
    [Theory]
    [InlineData(0, 1)]
    [InlineData(0, 2)]
    [InlineData(1, 2)]
    public void An_idle_group_keeps_its_leader(int one, int other) => Stage.Play(Stage.Nodes(3) with { QuiesceAfter = 2 * Second }, stage =>
    {
        // One of the two nodes gets the leadership after they have lost each other. If it is not the preferred one, it returns it.
        Cut(stage, one, other);
        stage.LetLead(stage.Machines[3 - one - other]);
        stage.LetLead(stage.Machines[one]);
        stage.Pass(20 * Second);
        var term = TermOf(stage);
        stage.Pass(60 * Second);
        Stage.Assert(TermOf(stage) == term, $"the term went from {term} to {TermOf(stage)}");
    });

    /// <summary>Requests of a node that is cut off from the leader arrive through the third node, and count as that node's.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(1, 1, 1, 0)]
    [InlineData(1, 1, 2, 1, 2)]
    [InlineData(0, 1, 2)]
    [Trait(Tier.Name, Tier.Gate)]
    public void A_busy_group_settles_on_a_leader(params int[] callers) =>
    Stage.Play(Stage.Nodes(3) with { SteadyBeforeLeading = Second, UpgradedAt = 0 }, stage =>
    {
        stage.Until(() => stage.Machines[0].Process!.Leads(1), "the preferred node leads");
        Cut(stage, 0, 1);
        Ask(20 * Second);
        var term = TermOf(stage);
        Ask(60 * Second);
        Stage.Assert(TermOf(stage) == term, $"the term went from {term} to {TermOf(stage)}");

        stage.Heal();
        stage.Until(() => stage.Machines[0].Process!.Leads(1), "the preferred node leads again when the nodes reach each other", 90 * Second);

        void Ask(long time)
        {
            var i = 0;
            for (var until = stage.Now + time; stage.Now < until; stage.Pass(20 * Millisecond))
                Stage.Assert(stage.Ask(stage.Machines[callers[i++ % callers.Length]], "INCR", "counter") is { IsError: false }, "a request failed");
        }
    });

    private static void Cut(Stage stage, int one, int other)
    {
        stage.CutOneWay(stage.Machines[one], stage.Machines[other]);
        stage.CutOneWay(stage.Machines[other], stage.Machines[one]);
        stage.AwaitLost(stage.Machines[one], stage.Machines[other]);
        stage.AwaitLost(stage.Machines[other], stage.Machines[one]);
    }

    private static ulong TermOf(Stage stage) => stage.Machines.Max(m => Stage.Replica(m).Core.Term);
}
