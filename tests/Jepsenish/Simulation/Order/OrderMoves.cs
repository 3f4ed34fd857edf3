using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Clients;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Order;

/// <summary>Moves and splits the partitions of an <see cref="OrderScenario"/>, often while the node of one caller learns of it late.</summary>
internal sealed class OrderMoves(Cluster cluster, OrderScenario scenario)
{
    private readonly SeededRandom _random = Randomness.Fork(cluster.Options.Seed, "ordered moves");
    private readonly Rebalancer _rebalancer = new(cluster);
    private uint _nextPartition = 1000;

    // Writes that waited for the partition at the latest hand-over.
    private List<Increment> _waiting = [];

    /// <summary>Runs a step with the partition of any caller's key.</summary>
    public async Task RunAsync(Transition step)
    {
        var caller = _random.Pick(scenario.Callers);
        var record = await _rebalancer.RenewRecordAsync(scenario.Tenant);
        var partition = record.Partitions[new TenantMap(record).IndexOf(HashOf(_random.Pick(caller.Keys)))];
        var to = step is Transition.UnknownGroup or Transition.RemoteGroup ? await AddGroupAsync(step, caller.Machine) : AnyGroup(partition.Group);
        var move = new PartitionMoveRecord(scenario.Tenant, record.Id, partition.Number, 0, partition.Group, to);
        if (step == Transition.Split)
            move = move with { Halves = [Half(to), Half(AnyGroup())] };
        // A caller without answers goes on writing to the first group, while the partition is away and when it is back.
        var holdsAnswers = step == Transition.MoveBack && _random.Chance(600);
        if ((holdsAnswers || _random.Chance(400)) && caller.Machine.Process?.Leads(NodeConfiguration.MetaGroup) is false)
            cluster.Wire.CatalogueLag.Begin(caller.Machine, holdsAnswers);
        _waiting = [];
        await MoveAsync(move, caller);
        if (step is Transition.MoveBack or Transition.SecondMove)
            await MoveAsync(move with { From = to, To = step == Transition.MoveBack ? move.From : AnyGroup(move.From, to) }, caller);
        if (step is Transition.Split or Transition.MoveBack or Transition.SecondMove)
            scenario.Count(step, _waiting.Count > 0);
        if (cluster.Wire.CatalogueLag.Machine is not null || cluster.Places.Uninformed is not null)
            await cluster.Scheduler.SleepAsync(_random.Time(0, 100 * Millisecond));
        cluster.Wire.CatalogueLag.End();
        cluster.Places.Uninformed = null;

        TenantPartition Half(uint group) => new(_nextPartition++, group, partition.Divisions + 1);
    }

    private static ulong HashOf(string key) => KeyPartitioner.HashOf(Encoding.UTF8.GetBytes(key));

    private uint AnyGroup(params uint[] except) => _random.Pick([.. cluster.Places.Groups.Except(except)]);

    /// <summary>Adds a group that a machine does not learn of, or has no replica of.</summary>
    private async Task<uint> AddGroupAsync(Transition step, Machine machine)
    {
        var others = cluster.Machines.Where(m => m != machine).Select(m => m.Number).ToList();
        List<ulong> voters = others.Count == 3 ? others : [_random.Pick(others)];
        if (step == Transition.UnknownGroup)
        {
            cluster.Places.Uninformed = machine;
            if (_random.Chance(500))
                voters = [.. others.Take(2).Append(machine.Number).Order()];
        }

        var number = cluster.Places.HighestNumber + 1;
        await _rebalancer.UntilGroupsAsync(map => map.Find(number) is null ? map.With(DataGroup.New(number, 1, voters)) : map);
        return number;
    }

    private async Task MoveAsync(PartitionMoveRecord move, OrderCaller caller)
    {
        var earlier = _waiting;
        cluster.Story.Tell($"order: {move.Source} is to go to {string.Join(" and ", move.Targets)}");
        await _rebalancer.MoveAsync(move.Tenant, _ => move, record => OnHandOver(move, new TenantMap(record)));
        scenario.Count(Transition.WaitThroughTwoMoves, _waiting.Intersect(earlier).Any());
        if (caller.Machine.Process is not { IsAlive: true } process || !_waiting.Exists(w => caller.Keys.Contains(w.Keys[0])))
            return;
        var isKnown = process.Node.Runtime.Groups.Find(move.To) is not null;
        scenario.Count(Transition.UnknownGroup, !isKnown);
        scenario.Count(Transition.RemoteGroup, isKnown && !process.Holds(move.To));
        using var local = new PooledBuffer();
        scenario.Count(Transition.LaggingCatalogue, cluster.Wire.CatalogueLag.Machine == caller.Machine
            && process.Replica(NodeConfiguration.MetaGroup).Machine.State.Read(Keyspace.User, TenantRecord.KeyOf(move.Tenant), local, out _)
            && TenantRecord.Read(local.Span).Partitions.Any(p => p.Route == move.Source));
    }

    private void OnHandOver(PartitionMoveRecord move, TenantMap next)
    {
        _waiting = [.. scenario.Callers.SelectMany(c => c.Pending).Where(w => move.Targets.Contains(next.RouteOf(HashOf(w.Keys[0]))))];
        cluster.Story.Tell($"order: the new record is written while {_waiting.Count} writes wait");
        scenario.Count(Transition.SlowHandOver, _waiting.Exists(w => cluster.Scheduler.Now - w.SubmittedAt > 100 * Millisecond));
        scenario.Count(Transition.SeparatedBatch, _waiting.Exists(w => next.IndexOf(HashOf(w.Keys[0])) != next.IndexOf(HashOf(w.Keys[^1]))));
    }
}
