using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>The delays of a cloud, for scripts that check how long something takes.</summary>
internal static class Delays
{
    /// <summary>Round trips and syncs in milliseconds.</summary>
    public static TheoryData<int, int> All => new() { { 2, 5 }, { 2, 20 }, { 30, 5 }, { 30, 20 }, { 150, 5 }, { 150, 20 } };

    /// <summary>Returns options with the default timeouts and the current feature level. Leaderships stay where they are.</summary>
    public static SimulationOptions Nodes(int nodes, int roundTrip, int sync) =>
        Stage.Nodes(nodes).WithDelays(roundTrip * Millisecond, sync * Millisecond) with { UpgradedAt = 0, SteadyBeforeLeading = 600 * Second };
}
