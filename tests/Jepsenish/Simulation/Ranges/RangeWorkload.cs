using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Checkers.Ranges;
using RaftKv.Tests.Jepsenish.Histories;
using RaftKv.Tests.Jepsenish.Simulation.Clients;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Ranges;

/// <summary>
/// Transactions read ranges and then write, beside plain reads and writes, while <see cref="RangeTenant"/> changes their tenant.
/// <see cref="RangeChecker"/> finds phantoms and write skew in their history.
/// </summary>
internal sealed class RangeWorkload : IWorkload
{
    private readonly Cluster _cluster;
    private readonly List<RangeTransaction> _history = [];
    private readonly Dictionary<Process, Tenant> _handles = [];
    private readonly RangeTenant _tenant;
    private readonly int _setPerMille;
    private Task? _changing;
    private bool _isFinishing;

    public RangeWorkload(Cluster cluster)
    {
        _cluster = cluster;
        _tenant = new RangeTenant(cluster, _history);
        _setPerMille = Randomness.Fork(cluster.Options.Seed, "sorted set").Pick([0, 0, 300, 700]);
    }

    private bool AreGroupsAvailable => _cluster.Places.Groups.Prepend(NodeConfiguration.MetaGroup).All(g => Recovery.IsAvailable(_cluster, g));

    /// <inheritdoc/>
    public async Task StepAsync(Client client)
    {
        _changing ??= _tenant.RunAsync();
        if (!_tenant.Exists || CreateCall(client) is not { } call)
            return;
        var changes = _tenant.Changes.Count;
        if (client.Number == 1 && client.Random.Chance(500))
        {
            await new RangeDuel(_cluster, client.Random, node => CallAt(node, client)).RunAsync();
        }
        else if (client.Random.Chance(250))
        {
            var slot = client.Random.Below(RangeKeys.Keys);
            await (client.Random.Chance(400) ? call.GetManyAsync() : client.Random.Chance(600) ? call.PutAsync(slot) : call.DeleteAsync(slot));
        }
        else if (await call.TransactAsync(_setPerMille))
        {
            foreach (var change in _tenant.Changes.Skip(changes))
                _cluster.History.Count($"met {change}", EventType.Ok);
            if (call.Attempts > 1)
                _cluster.History.Count("met conflict", EventType.Ok);
        }
    }

    /// <inheritdoc/>
    public async Task FinishAsync(Client client)
    {
        if (_isFinishing)
            return;
        _isFinishing = true;
        for (var until = _cluster.Scheduler.Now + (60 * Second); AreGroupsAvailable; await client.Sleep(100 * Millisecond))
        {
            var isChanging = _changing is { IsCompleted: false };
            if (!isChanging && (!_tenant.Exists || (CreateCall(client) is { } call && await call.ReplaceAllAsync())))
                return;
            if (_cluster.Scheduler.Now > until)
                throw new SimulationViolationException($"ranges: {(isChanging ? "a change" : "a transaction")} does not succeed when all is mended");
        }
    }

    /// <inheritdoc/>
    public void Check()
    {
        if (_changing?.Exception is { } failure)
            throw new SimulationViolationException($"ranges: a change of the tenant fails: {failure.InnerException}");
        if (RangeChecker.Check(_history, RangeKeys.Slots) is { } finding)
            throw new SimulationViolationException($"ranges: {finding}");
    }

    private RangeCall? CreateCall(Client client)
    {
        if (_cluster.Remote.MachineOf(client.Number)?.Process is { } remote)
            return new(remote, remote.Open(RangeTenant.Name), new SeededRandom(client.Random.Next()), _history);
        return _cluster.Running.ToList() is [_, ..] running ? CallAt(client.Random.Pick(running), client) : null;
    }

    private RangeCall CallAt(Process node, Client client)
    {
        if (!_handles.TryGetValue(node, out var handle))
        {
            handle = new Tenant(new SimulatedExecutor(node), node.RouterOf(RangeTenant.Name), CommandLimits.Default, TimeSpan.FromSeconds(2));
            _handles.Add(node, handle);
        }

        return new(node, handle, new SeededRandom(client.Random.Next()), _history);
    }
}
