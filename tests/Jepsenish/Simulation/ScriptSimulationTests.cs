using System.Globalization;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Scenarios;
using RaftKv.Tests.Jepsenish.Simulation.Clients;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Simulation;

/// <summary>Histories stay strictly serializable under faults when scripts compete with commands. RAFTKV_SCRIPT_SEEDS runs more seeds.</summary>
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
    public void Every_promise_holds_for_scripts(string workload, bool needsMoves)
    {
        var runs = SeedRun.Range(1, 100_000)
            .Select(seed => workload == nameof(WorkloadKinds.Pipelines) ? SimulationOptions.DrawPipelines(seed) : SimulationOptions.Draw(seed))
            .Where(options => options is { UpgradedAt: 0, Nodes: >= 3, Faults.Count: > 0 } && (options.MovesPartitions || !needsMoves))
            .Where(options => options.Workloads.HasFlag(Enum.Parse<WorkloadKinds>(workload)) && !options.Workloads.HasFlag(WorkloadKinds.Remote))
            .Take(int.Parse(Environment.GetEnvironmentVariable("RAFTKV_SCRIPT_SEEDS") ?? "1", CultureInfo.InvariantCulture))
            .Select(options => Simulation.Run(options with { Workloads = options.Workloads | WorkloadKinds.Scripts }))
            .ToList();
        Assert.True(runs.TrueForAll(run => run.Failure is null), string.Join('\n', runs.Select(run => $"seed {run.Options.Seed}: {run.Failure}")));
        Assert.Contains(runs, run => run.Outcomes.ContainsKey("script ok"));
    }
}
