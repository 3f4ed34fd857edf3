using System.Globalization;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Clients;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Order;

/// <summary>Creates and restores the tenant of an <see cref="OrderScenario"/> with the real code, whose last commands leave late.</summary>
internal sealed class OrderTenant
{
    private readonly Cluster _cluster;
    private readonly OrderScenario _scenario;
    private readonly SeededRandom _random;
    private readonly Dictionary<Process, TenantNode> _nodes = [];
    private int _restores;

    public OrderTenant(Cluster cluster, OrderScenario scenario)
    {
        _cluster = cluster;
        _scenario = scenario;
        _random = Randomness.Fork(cluster.Options.Seed, "ordered tenant");
        StartKeepers();
    }

    /// <summary>Tries until the tenant exists, and returns true.</summary>
    public async Task<bool> CreateAsync()
    {
        var settings = new TenantSettings { Partitions = _random.Between(1, 2) };
        // The callers start when the record exists.
        SetReady();
        while (!await TryAsync(node => node.RunAsync(() => CreateOnAsync(node))))
            await _cluster.Scheduler.SleepAsync(10 * Millisecond);
        return true;

        async Task CreateOnAsync(TenantNode node)
        {
            try
            {
                await node.Tenants.CreateAsync(_scenario.Tenant, settings);
            }
            catch (TenantExistsException)
            {
                // This attempt has completed an earlier one.
            }
        }
    }

    /// <summary>Restores a backup in which all counters have the next multiple of a million. Returns false if a fault prevents that.</summary>
    public async Task<bool> RestoreAsync(Transition kind)
    {
        var backup = await WriteBackupAsync(++_restores * CounterModel.RestoreStep);
        // The restore would draw a number that does not depend on the seed.
        var isRestored = await TryAsync(async node =>
            await SimulatedOperation.AskAsync(_cluster, node.Process, PartitionRoute.Catalogue, OperationKind.Write,
                into => PutCommand.Encode(into, CatalogueKeys.BackupCluster, "1"u8)) is not null
            && await node.RestoreAsync(backup, new RestoreOptions { Replace = kind == Transition.Rollback }));
        if (isRestored)
            SetReady();
        _cluster.Story.Tell($"order: restore {_restores} {(isRestored ? "has succeeded" : "may have failed")}");
        return isRestored;
    }

    private Task<byte[]> WriteBackupAsync(long value)
    {
        var backup = new MemoryBackup();
        var partitions = Enumerable.Range(1, _random.Between(1, 2)).Select(p => new TenantPartition((uint)p, 1)).ToList();
        var record = new TenantRecord { Id = 1, InitialPartitionCount = partitions.Count, Partitions = partitions };
        var tenant = backup.Add(_scenario.Tenant, _scenario.Tenant == TenantRecord.Default ? null : record);
        foreach (var key in _scenario.Callers.SelectMany(c => c.Keys))
            backup.Put(tenant, key, value.ToString(CultureInfo.InvariantCulture));
        return backup.WriteAsync();
    }

    private void SetReady()
    {
        foreach (var caller in _scenario.Callers)
        {
            caller.IsTenantReady = true;
            caller.Restore = _restores;
        }
    }

    private async Task<bool> TryAsync(Func<TenantNode, Task<bool>> action)
    {
        try
        {
            return _nodes.Values.Where(n => n.Process.IsAlive).ToList() is [_, ..] running && await action(_random.Pick(running));
        }
        catch (RaftKvException e) when (_cluster.Options.Faults.Count > 0)
        {
            _cluster.Story.Tell($"order: the step fails: {e.Message}");
            return false;
        }
    }

    /// <summary>Delays the commands with which a group begins to serve. The first one starts the callers, so a restore finds no keys.</summary>
    private long DelayOf(Operation operation)
    {
        if (CommandEnvelope.Kind(operation.Command.Span) is not (CommandKind.SetPartition or CommandKind.Activate or CommandKind.Replace))
            return 0;
        _scenario.StartCallers();
        var step = _scenario.Steps[^1];
        var since = _cluster.Scheduler.Now;
        var delay = _random.Time(0, _random.Pick([20, 20, 150]) * Millisecond);
        if (step is Transition.Creation or Transition.RestoreOfDefault or Transition.RestoreOfNew or Transition.Rollback)
            _cluster.Scheduler.After(delay, () => _scenario.Count(step, _scenario.Callers.Any(c => c.HasUnacknowledgedSince(since))));
        return delay;
    }

    /// <summary>Any process can come to lead the meta group, and must then end abandoned restores.</summary>
    private void StartKeepers()
    {
        foreach (var process in _cluster.Running.Where(p => !_nodes.ContainsKey(p)))
            _nodes.Add(process, new TenantNode(process, DelayOf));
        _cluster.Scheduler.After(100 * Millisecond, StartKeepers);
    }
}
