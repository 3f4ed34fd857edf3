using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Clients;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Order;

/// <summary>Each client is an <see cref="OrderCaller"/> of a tenant whose partitions <see cref="Rebalancer"/> moves and splits.</summary>
internal sealed class OrderWorkload(Cluster cluster) : IWorkload
{
    /// <summary>A group with the smallest messages commits only a few writes a second.</summary>
    private const int MostPending = 40;

    private readonly SortedDictionary<int, OrderCaller> _callers = [];

    /// <summary>
    /// True if writes are late although no fault lasts. Some seeds allow one entry for each round trip, which is less than the callers can send.
    /// </summary>
    private bool IsOverloaded => (cluster.Options.Faults.Count == 0 || cluster.Scheduler.Now > cluster.Options.Duration)
        && _callers.Values.Any(caller => caller.Pending.Any(write => cluster.Scheduler.Now - write.SubmittedAt > Second / 2));

    /// <inheritdoc/>
    public async Task StepAsync(Client client)
    {
        if (!_callers.TryGetValue(client.Number, out var caller))
        {
            var remote = cluster.Remote.MachineOf(client.Number);
            var machine = remote?.Home ?? client.Random.Pick(cluster.Machines);
            caller = new OrderCaller(cluster, machine, Rebalancer.TenantOf(client.Group), client.Number) { Remote = remote };
            _callers.Add(client.Number, caller);
        }

        caller.IsTenantReady = caller.HasAnswer;
        for (var left = client.Random.Between(1, 10); left > 0 && caller.Pending.Count() < MostPending && !IsOverloaded; left--)
        {
            caller.Send();
            await client.Sleep(client.Random.Time(1, (10 * Millisecond) + (4 * cluster.Options.MaxDelay)));
        }
    }

    /// <inheritdoc/>
    public async Task FinishAsync(Client client)
    {
        foreach (var caller in _callers.Values.Where(c => c.Machine.Number == client.Home && c.Tenant == Rebalancer.TenantOf(client.Group)))
            await caller.FinishAsync(20 * Second);
    }

    /// <inheritdoc/>
    public void Check() => OrderCaller.Check(_callers.Values);
}
