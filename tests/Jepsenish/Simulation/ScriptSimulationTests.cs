using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Scenarios;
using RaftKv.Tests.Jepsenish.Simulation.Clients;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Simulation;

/// <summary>Histories stay strictly serializable under faults when scripts compete with commands. <c>sim --scripts</c> runs more seeds.</summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Gate)]
public sealed class ScriptSimulationTests
{
    [Theory]
    [InlineData(nameof(WorkloadKinds.Lists), true)]
    [InlineData(nameof(WorkloadKinds.Bank), true)]
    [InlineData(nameof(WorkloadKinds.Registers), false)]
    [InlineData(nameof(WorkloadKinds.Expiry), false)]
    [InlineData(nameof(WorkloadKinds.Collections), false)]
    [InlineData(nameof(WorkloadKinds.Pipelines), false)]
    public void Every_promise_holds_for_scripts(string workload, bool needsMoves) => Check(
        SeedRun.Range(1, 100_000).Select(SimulationOptions.DrawScripts).First(options => options is { Nodes: >= 3, Faults.Count: > 0 }
            && (options.MovesPartitions || !needsMoves) && options.Workloads.HasFlag(Enum.Parse<WorkloadKinds>(workload))));

    [Theory]
    [InlineData(213)]
    [InlineData(483)]
    [InlineData(601)]
    public void Watches_see_each_of_the_scripts_that_commit_together(ulong seed) => Check(SimulationOptions.DrawScripts(seed));

    private static void Check(SimulationOptions options)
    {
        var run = Simulation.Run(options);
        Assert.True(run.Failure is null, $"sim {SimCommand.ArgumentsOf(options)}: {run.Failure}");
        Assert.True(run.Outcomes.ContainsKey("script ok"));
    }
}
