using System.Globalization;
using System.Runtime.Versioning;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;
using Xunit.Abstractions;

namespace RaftKv.Tests.Jepsenish.Scenarios;

/// <summary>
/// Short runs of three real processes with clients on every node and one kind of fault each. Acknowledged writes exist at the end, and the
/// history is linearizable.
/// </summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Gate)]
[SupportedOSPlatform("linux")]
public class FaultsUnderLoadTests(ITestOutputHelper output)
{
    private static readonly int Seed = int.Parse(Environment.GetEnvironmentVariable("RAFTKV_SEED") ?? "1", CultureInfo.InvariantCulture);

    [SkippableFact]
    public Task The_leader_is_killed_twice() => RunAsync((Fault.KillLeader, TimeSpan.FromSeconds(2)), (Fault.KillLeader, TimeSpan.Zero));

    [SkippableFact]
    [Trait(Tier.Name, Tier.Wide.Faults)]
    public Task Any_node_is_killed_and_then_a_majority() =>
    RunAsync((Fault.KillAny, TimeSpan.FromSeconds(1)), (Fault.KillMajority, TimeSpan.FromSeconds(1)));

    [SkippableFact]
    [Trait(Tier.Name, Tier.Wide.Faults)]
    public Task All_nodes_are_killed_at_once() => RunAsync((Fault.KillAll, TimeSpan.FromMilliseconds(200)), (Fault.KillAll, TimeSpan.Zero));

    [SkippableFact]
    [Trait(Tier.Name, Tier.Wide.Faults)]
    public Task The_leader_is_frozen_for_five_seconds() => RunAsync((Fault.PauseLeader, TimeSpan.FromSeconds(5)));

    [SkippableFact]
    [Trait(Tier.Name, Tier.Wide.Faults)]
    public Task A_node_restarts_in_a_loop_and_another_is_stopped_for_maintenance() =>
    RunAsync((Fault.RestartLoop, TimeSpan.Zero), (Fault.Terminate, TimeSpan.FromSeconds(1)));

    [SkippableFact]
    [Trait(Tier.Name, Tier.Wide.Faults)]
    public async Task Clients_without_data_learn_each_outcome_while_nodes_are_killed_and_frozen()
    {
        var hold = TimeSpan.FromSeconds(2);
        var run = await RealRun.RunAsync(new RealRunOptions
        {
            Seed = Seed,
            Duration = TimeSpan.Zero,
            HasDotNetClients = true,
            Script = [(Fault.PauseLeader, hold), (Fault.KillLeader, hold), (Fault.PauseAny, hold), (Fault.KillAll, TimeSpan.Zero)],
        });
        output.WriteLine(run.ToString());
        Assert.True(run.Passed, run.ToString());
        Assert.True(run.Resolved > 0, "no outcome was unknown: the run proves little");
        Assert.All(["read ok", "write ok", "compareandset ok", "increment ok", "transfer ok"], kind => Assert.Contains(kind, run.Outcomes));
    }

    private async Task RunAsync(params (Fault Fault, TimeSpan Hold)[] script)
    {
        var run = await RealRun.RunAsync(
            new RealRunOptions { Seed = Seed + script.Length, Duration = TimeSpan.Zero, Script = script, ClientsPerNode = 2 });
        output.WriteLine(run.ToString());
        Assert.True(run.Passed, run.ToString());
        Assert.True(run.Acknowledged > RealRun.FewestWrites, $"only {run.Acknowledged} writes were acknowledged: the run proves little");
    }
}
