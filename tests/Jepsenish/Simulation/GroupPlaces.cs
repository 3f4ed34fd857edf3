using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Groups.Replicas;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Raft;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Requests;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Clients;
using RaftKv.Tests.Jepsenish.Simulation.Faults;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation;

/// <summary>
/// Machines that hold each group. This is a record of the catalogue in the meta group, which every node reads from its own replica. The
/// leader of a group adds and removes replicas accordingly. Uses the decisions of GroupKeeper and PlacementKeeper, but in simulated time
/// instead of with threads.
/// </summary>
internal sealed class GroupPlaces(Cluster cluster)
{
    private const long TendInterval = 100 * Millisecond;

    private readonly HashSet<(Process Process, uint Group)> _arriving = [];

    // Machines that vote in the meta group only if necessary.
    private readonly HashSet<ulong> _drained = [];

    // Latest record that any node has read.
    private GroupMap _latest = GroupMap.CreateFirst(cluster.Options.Groups, cluster.Options.Nodes);

    /// <summary>Numbers of the data groups.</summary>
    public IEnumerable<uint> Groups => _latest.Groups.Select(g => g.Number);

    /// <summary>Highest group number ever used.</summary>
    public uint HighestNumber => _latest.HighestNumber;

    /// <summary>A machine that puts off reading the record; null for none.</summary>
    public Machine? Uninformed { get; set; }

    /// <summary>True if replicas move in this run.</summary>
    public bool AreMoved { get; } = cluster.Options.Faults.Any(f => f.Kind == FaultKind.Membership);

    /// <summary>True if each group is on the machines of the record, as far as the machines run and the group can change.</summary>
    public bool IsAtRest => !AreMoved || !Recovery.IsAvailable(cluster, NodeConfiguration.MetaGroup)
        || _latest.Groups.All(g => !CanArrive(g) || (g.Former.Count == 0 && cluster.Running.All(p => p.Holds(g.Number) == g.IsOn(p.Machine.Number))));

    /// <summary>Lets a process read the record now and after each change of its meta group replica.</summary>
    public void Follow(Process process)
    {
        var random = Randomness.Fork(cluster.Options.Seed, "groups", (process.Machine.Number << 32) | (uint)process.Machine.Starts);
        var (isUnderWay, seen) = (false, 0UL);
        process.Node.Runtime.Owner = new CatalogueFollower(ReadSoon);
        ReadSoon();
        if (AreMoved)
            process.After(random.Time(0, TendInterval), () => TendAgain(process));

        void ReadSoon()
        {
            if (isUnderWay)
                return;
            isUnderWay = true;
            process.After(random.Time(0, random.Chance(800) ? 5 * Millisecond : 500 * Millisecond), () =>
            {
                isUnderWay = false;
                if (process.Machine == Uninformed)
                    ReadSoon();
                else
                    seen = Read(process, seen);
            });
        }
    }

    /// <summary>
    /// Changes the record through a process, like GroupCatalogue. Returns null if the record did not change or the outcome is unknown.
    /// </summary>
    public async Task<GroupMap?> ChangeAsync(Process process, Func<GroupMap, GroupMap> change)
    {
        if (await SimulatedOperation.AskAsync(cluster, process, PartitionRoute.Catalogue, OperationKind.Read,
            into => GetCommand.Encode(into, CatalogueKeys.Groups)) is not { } read)
            return null;
        var revision = new CommandResult(read).Revision;
        var map = new CommandResult(read).Status == ResultStatus.Ok
            ? GroupMap.Read(new CommandResult(read).Value) : GroupMap.CreateFirst(cluster.Options.Groups, cluster.Options.Nodes);
        var changed = change(map);
        if (ReferenceEquals(changed, map))
            return map;
        var written = await SimulatedOperation.AskAsync(cluster, process, PartitionRoute.Catalogue, OperationKind.Write,
            into => CompareAndSetCommand.Encode(into, CatalogueKeys.Groups, Expectation.OfRevision(revision), changed.Write()));
        if (written is null || new CommandResult(written).Status != ResultStatus.Ok)
            return null;
        Note(changed);
        return changed;
    }

    /// <summary>
    /// Assigns a group to other machines, as many as a valid replication factor and most of them undamaged. Sometimes excludes a machine
    /// from the meta group instead, or includes it again. Returns false without a change.
    /// </summary>
    public bool Move(Process process, uint group, SeededRandom random)
    {
        if (random.Chance(150))
        {
            var node = random.Pick(cluster.Machines).Number;
            if (!_drained.Remove(node))
                _drained.Add(node);
            cluster.Story.Tell($"to vote in the meta group only if they must: {string.Join(", ", _drained)}");
            return true;
        }

        var count = random.Pick(new[] { 1, 3, 3, 3, 5 }.Where(n => n <= cluster.Machines.Count).ToList());
        var left = cluster.Machines.Select(m => m.Number).ToList();
        var replicas = new List<ulong>();
        for (; replicas.Count < count; left.Remove(replicas[^1]))
            replicas.Add(random.Pick(left));
        // Only a majority of correct states shows which state is wrong.
        if (2 * replicas.Select(cluster.Machine).Count(m => !m.IsDamaged && !m.IsGivenUp && !m.WrongStates.Contains(group)) <= count)
            return false;
        cluster.Story.Tell($"group {group} is to be held by {string.Join(", ", replicas.Order())}");
        Begin(ChangeAsync(process,
            map => map.Find(group) is not { } found || found.Replicas.SequenceEqual(replicas.Order()) ? map : map.With(found.MoveTo(replicas))));
        return true;
    }

    /// <summary>Lets a process take the next step for each group that it leads.</summary>
    public void Tend(Process process)
    {
        var (runtime, self) = (process.Node.Runtime, process.Machine.Number);
        if (!runtime.Meta.IsLeaderReachable)
            return;
        foreach (var view in runtime.Views.Where(v => v.Leader == self && v.HasReplica).ToList())
        {
            var steps = view.Group == NodeConfiguration.MetaGroup
                ? ReplicaPlacement.NextChange(view.Group, view.Configuration,
                    [.. runtime.Members.Members.Select(m => new PlacementNode(m.Number, _drained.Contains(m.Number), runtime.IsConnected(m.Number)))],
                    PlacementKeeper.MetaVoters, runtime.Members.HighestNumber)
                : PlacementKeeper.NextChange(runtime, view, self);
            if (steps.Count > 0)
                Change(process, view.Group, steps);
            else if (view.Group != NodeConfiguration.MetaGroup && PlacementKeeper.FindCompletedMove(runtime, view) is { } group
                && _arriving.Add((process, view.Group)))
                Begin(ArriveAsync(process, group));
        }
    }

    /// <summary>Describes the groups whose machines change.</summary>
    public string Describe() =>
        string.Join(", ", _latest.Groups.Where(g => g.Former.Count > 0)
            .Select(g => $"group {g.Number} by {string.Join(' ', g.Replicas)}, formerly by {string.Join(' ', g.Former)}"));

    private bool CanArrive(DataGroup group) =>
        Recovery.IsAvailable(cluster, group.Number) && group.Replicas.All(n => cluster.Machine(n).Process is { IsAlive: true });

    private void TendAgain(Process process)
    {
        Tend(process);
        process.After(TendInterval, () => TendAgain(process));
    }

    private async Task ArriveAsync(Process process, DataGroup group)
    {
        if (await ChangeAsync(process, map => PlacementKeeper.WithCompletedMove(map, group)) is not null)
            cluster.Story.Tell(process.Machine, $"says that group {group.Number} has arrived at {string.Join(", ", group.Replicas)}");
        _arriving.Remove((process, group.Number));
    }

    private void Change(Process process, uint group, IReadOnlyList<(ConfigurationStep Step, ulong Node)> steps)
    {
        var change = new ReplicaChange(group, steps,
            result => cluster.Story.Tell(process.Machine, $"the change of group {group} has ended: {string.Join(", ", steps)}: {result}"));
        change.Begin();
        process.Node.Runtime.Shards[NodeConfiguration.ShardOf(group, process.Node.Runtime.Shards.Count)].Inbox.Post(change);
    }

    private ulong Read(Process process, ulong seen)
    {
        using var value = new PooledBuffer();
        if (!process.Replica(NodeConfiguration.MetaGroup).Machine.State.Read(Keyspace.User, CatalogueKeys.Groups, value, out var header)
            || header.Revision == seen)
            return seen;
        var map = GroupMap.Read(value.Span);
        Note(map);
        process.Learn(map);
        return header.Revision;
    }

    private void Note(GroupMap map) => _latest = map.Version > _latest.Version ? map : _latest;

    /// <summary>Runs a task whose failure ends the run.</summary>
    private async void Begin(Task task)
    {
        try
        {
            await task;
        }
#pragma warning disable CA1031 // it ends the run
        catch (Exception e)
#pragma warning restore CA1031
        {
            cluster.Problem ??= e;
        }
    }

    private sealed class CatalogueFollower(Action onChanged) : INodeOwner
    {
        public void OnCatalogueChanged() => onChanged();
    }
}
