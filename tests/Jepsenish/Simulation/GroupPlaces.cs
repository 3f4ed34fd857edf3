using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Clients;
using RaftKv.Tests.Jepsenish.Simulation.Faults;
using RaftKv.Tests.Jepsenish.Simulation.Machines;

namespace RaftKv.Tests.Jepsenish.Simulation;

/// <summary>
/// The test's view of the catalogue's record of groups, and the fault that assigns a group to other machines. The nodes follow the record
/// with their <see cref="ProcessKeepers"/>.
/// </summary>
internal sealed class GroupPlaces(Cluster cluster)
{
    // Latest record that any node has applied.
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

    /// <summary>Reads the record from the state of a process's replica, so that the view does not depend on the keepers.</summary>
    public void Observe(Process process)
    {
        using var value = new PooledBuffer();
        if (process.Replica(NodeConfiguration.MetaGroup).Machine.State.Read(Keyspace.User, CatalogueKeys.Groups, value, out _))
            Note(GroupMap.Read(value.Span));
    }

    /// <summary>Changes the record through a process. Returns false if the request has failed or its outcome is unknown.</summary>
    public Task<bool> TryChangeAsync(Process process, Func<GroupMap, GroupMap> change) =>
        TryRunAsync(process, async () => Note(await process.Keepers.Groups.ChangeAsync(change, CancellationToken.None)));

    /// <summary>
    /// Assigns a group to other machines, as many as a valid replication factor and most of them undamaged. Sometimes excludes a machine
    /// from the meta group instead, or includes it again. Returns false without a change.
    /// </summary>
    public bool Move(Process process, uint group, SeededRandom random)
    {
        if (random.Chance(150))
        {
            var node = random.Pick(cluster.Machines).Number;
            cluster.Story.Tell($"node {node} is to begin or end draining");
            Begin(TryRunAsync(process, () => process.Keepers.Members.Records.ChangeAsync(
                record => record with { Members = [.. record.Members.Select(m => m.Number == node ? m with { Drains = !m.Drains } : m)] },
                CancellationToken.None)));
            return true;
        }

        var count = random.Pick(new[] { 1, 3, 3, 3, 5 }.Where(n => n <= cluster.Machines.Count).ToList());
        var left = cluster.Machines.Select(m => m.Number).ToList();
        var replicas = new List<ulong>();
        for (; replicas.Count < count; left.Remove(replicas[^1]))
            replicas.Add(random.Pick(left));
        // Only a majority of correct states shows which state is wrong. On its way to a single replica, a group has two.
        if (2 * replicas.Select(cluster.Machine).Count(m => !m.IsDamaged && !m.IsGivenUp && !m.WrongStates.Contains(group)) <= count
            || (count == 1 && cluster.Machines.Any(m => m.WrongStates.Contains(group))))
            return false;
        cluster.Story.Tell($"group {group} is to be held by {string.Join(", ", replicas.Order())}");
        Begin(TryChangeAsync(process,
            map => map.Find(group) is not { } found || found.Replicas.SequenceEqual(replicas.Order()) ? map : map.With(found.MoveTo(replicas))));
        return true;
    }

    /// <summary>True if a group has a single replica, or is on its way to that.</summary>
    public bool EndsWithOneReplica(uint group) => _latest.Find(group) is { Replicas.Count: 1 };

    /// <summary>Describes the groups whose machines change.</summary>
    public string Describe() =>
        string.Join(", ", _latest.Groups.Where(g => g.Former.Count > 0)
            .Select(g => $"group {g.Number} by {string.Join(' ', g.Replicas)}, formerly by {string.Join(' ', g.Former)}"));

    private bool CanArrive(DataGroup group) =>
        Recovery.IsAvailable(cluster, group.Number) && group.Replicas.All(n => cluster.Machine(n).Process is { IsAlive: true });

    private static async Task<bool> TryRunAsync(Process process, Func<Task> request)
    {
        try
        {
            return await new SimulatedExecutor(process).RunAsync(request);
        }
        catch (RaftKvException e) when (e is not (GroupChangeException or MembershipException))
        {
            return false;
        }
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
}
