using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;
using static RaftKv.Tests.Jepsenish.Simulation.Disasters.Pacing;

namespace RaftKv.Tests.Jepsenish.Simulation.Members;

/// <summary>One caller on each machine. It writes and reads at the process that runs there, whether that is ready or not.</summary>
internal sealed class Visitors(Fleet fleet, SecondClusters secondClusters, IReadOnlyList<TenantHistory> tenants)
{
    /// <summary>Sends requests until a task has ended, and waits for their answers.</summary>
    public Task RunDuringAsync(Task step) =>
        Task.WhenAll([step, CallAsync(step, () => fleet.Twin), .. fleet.Computers.Select(computer => CallAsync(step, () => computer))]);

    private async Task CallAsync(Task until, Func<Computer?> find)
    {
        for (; !until.IsCompleted; await SleepAsync(1, Ambient.Random.Pick([50, 1_000])))
        {
            // A request at a starting node waits for as long as the start.
            if (find() is { Node: { } node } computer)
                await TryAsync(() => fleet.IsInCluster(computer) ? CallAsync(computer, node) : ProbeAsync(computer, node));
        }
    }

    private Task ProbeAsync(Computer computer, RaftKvNode node) => secondClusters.ProbeAsync(computer, node, writes: Ambient.Random.OneIn(2));

    private Task CallAsync(Computer computer, RaftKvNode node)
    {
        var history = Ambient.Random.Pick(tenants);
        var tenant = node.Tenants.Open(history.Name);
        return Ambient.Random.OneIn(2)
            ? history.ReadAsync(tenant, computer.Label)
            : history.WriteAsync(tenant, computer.Label, keys: Ambient.Random.Pick([1, 3]));
    }
}
