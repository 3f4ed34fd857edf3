using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Checkers.Ranges;
using RaftKv.Tests.Jepsenish.Histories;
using RaftKv.Tests.Jepsenish.Simulation.Clients;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Ranges;

/// <summary>Restores the tenant of <see cref="RangeWorkload"/>, and then moves and splits its partitions and rolls it back.</summary>
internal sealed class RangeTenant(Cluster cluster, List<RangeTransaction> history)
{
    public const string Name = "ranges";

    private const int MostPartitions = 5;

    private readonly SeededRandom _random = Randomness.Fork(cluster.Options.Seed, "tenant of ranges");
    private readonly Rebalancer _rebalancer = new(cluster);
    private readonly Dictionary<Process, TenantNode> _nodes = [];
    private uint _nextPartition = 5000;

    public bool Exists => Changes.Count > 0;

    /// <summary>The kinds of the completed changes, in their order.</summary>
    public List<string> Changes { get; } = [];

    /// <summary>Makes one change after the other while the faults last.</summary>
    public async Task RunAsync()
    {
        StartKeepers();
        // After a failed restore, the cluster may still work on it, and would begin no move.
        for (var isSettled = false; cluster.Scheduler.Now < cluster.Options.Duration;)
        {
            if (!isSettled || _random.Chance(250))
                isSettled = await RestoreAsync();
            else
                await MoveAsync();
            await cluster.Scheduler.SleepAsync(_random.Time(1, 300 * Millisecond));
        }
    }

    private async Task MoveAsync()
    {
        var record = await _rebalancer.RenewRecordAsync(Name);
        var partition = _random.Pick(record.Partitions);
        var move = new PartitionMoveRecord(Name, record.Id, partition.Number, 0, partition.Group, AnyGroup());
        if (record.Partitions.Count < MostPartitions && _random.Chance(400))
            move = move with { Halves = [Half(move.To), Half(AnyGroup())] };
        else if (move.To == move.From)
            return;
        await _rebalancer.MoveAsync(Name, _ => move);
        Changes.Add(move.Halves.Count > 0 ? "split" : "move");

        TenantPartition Half(uint group) => new(_nextPartition++, group, partition.Divisions + 1);
    }

    private uint AnyGroup() => (uint)_random.Between(1, cluster.Options.Groups);

    private async Task<bool> RestoreAsync()
    {
        if (_nodes.Values.Where(n => n.Process.IsAlive).ToList() is not [_, ..] running)
            return false;
        var (node, invoked, outcome) = (_random.Pick(running), cluster.History.Position(), EventType.Fail);
        var (backup, steps) = DrawBackup();
        try
        {
            // The restore would draw a number that does not depend on the seed.
            if (await node.RunAsync(async () => await node.Catalogue.PutAsync(CatalogueKeys.BackupCluster, "1"u8.ToArray())))
            {
                outcome = EventType.Info;
                if (await node.RestoreAsync(await backup.WriteAsync(), new RestoreOptions { Replace = true, Tenants = [Name] }))
                    outcome = EventType.Ok;
            }
        }
        catch (RaftKvException e)
        {
            cluster.Story.Tell($"ranges: the restore fails: {e.Message}");
            outcome = e is OutcomeUnknownException ? outcome : EventType.Fail;
        }

        cluster.History.Count("rollback", outcome);
        if (outcome == EventType.Fail)
            return false;
        history.Add(new(steps, invoked, outcome == EventType.Ok ? cluster.History.Position() : null));
        cluster.Story.Tell($"ranges: restore, {history[^1]}");
        if (outcome == EventType.Ok)
            Changes.Add("rollback");
        return outcome == EventType.Ok;
    }

    private (MemoryBackup Backup, List<RangeStep> Steps) DrawBackup()
    {
        var backup = new MemoryBackup();
        var partitions = Enumerable.Range(1, _random.Between(1, 3)).Select(p => new TenantPartition((uint)p, 1)).ToList();
        var tenant = backup.Add(Name, new TenantRecord { Id = 1, InitialPartitionCount = partitions.Count, Partitions = partitions });
        List<RangeStep> steps = [new RangeStep.Delete(new(0, RangeKeys.Slots))];
        foreach (var slot in Enumerable.Range(0, RangeKeys.Keys).Where(_ => _random.Chance(500)))
        {
            var content = RangeKeys.DrawContent(_random, slot);
            backup.Put(tenant, RangeKeys.NameOf(slot), RangeKeys.TextOf(content), content.CanExpire ? _random.Between(1, 300) : 0);
            steps.Add(new RangeStep.Put(slot, content));
        }

        return (backup, steps);
    }

    /// <summary>Any process can come to lead the meta group, and must then end abandoned restores.</summary>
    private void StartKeepers()
    {
        foreach (var process in cluster.Running.Where(p => !_nodes.ContainsKey(p)))
            _nodes.Add(process, new TenantNode(process));
        cluster.Scheduler.After(100 * Millisecond, StartKeepers);
    }
}
