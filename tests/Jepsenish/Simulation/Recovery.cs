using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Clients;
using RaftKv.Tests.Jepsenish.Simulation.Faults;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using RaftKv.Tests.Jepsenish.Simulation.Oracles;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation;

/// <summary>
/// Conditions after the end of all faults except those of a minority (reliability property 13): connections return, every group has a
/// leader within 5 election timeouts, and replicas become equal.
/// </summary>
internal sealed class Recovery(Cluster cluster, Action<long> runUntil)
{
    private long ConnectTime => Math.Max(4 * Second, 8 * ElectionTimeout);

    // A node that could not take over a leadership is avoided for a while, and the leader is moved last.
    private const long TimeToMove = 400 * Second;

    private long ElectionTimeout => cluster.Options.ElectionTimeout;

    /// <summary>Time until a mended disk has ended the sync that it began while it was slow. Its fault lasts until then.</summary>
    private long RestOfSlowSyncs => Math.Max(0,
        cluster.Machines.Max(machine => machine.Faults.Slowness == 1 ? machine.Faults.SlowSyncEnd : 0) - cluster.Scheduler.Now);

    /// <summary>A leader commits after a quorum has its entries. With small messages this takes many round trips.</summary>
    private long TimeToCatchUp => cluster.Options.AppendBytes < 1 << 20 || cluster.Options.InflightMessages < 16 ? 20 * Second : 0;

    /// <summary>
    /// Older groups do not announce the size of a snapshot. A follower whose disk was too small for one can miss that room has returned,
    /// and wait out its pause of 30 s. The leader's next repetition follows within another 30 s.
    /// </summary>
    private long PauseOfSnapshots => cluster.Options.Faults.Any(fault => fault.Kind == FaultKind.SmallDisk)
        && cluster.Running.SelectMany(p => p.Replicas).All(r => r.Machine.Level < HeartbeatAcknowledged.SpaceLevel) ? 60 * Second : 0;

    /// <summary>
    /// True if a quorum of the group's newest configuration runs. A node without its replica counts only while the meta group is available,
    /// because only the catalogue creates replicas.
    /// </summary>
    public static bool IsAvailable(Cluster cluster, uint group)
    {
        var newest = Newest(cluster, group);
        return newest is not null && Quorums.HighestReached(newest.Configuration, v => CanVote(cluster.MachineOf(v).Process) ? 1 : 0) >= 1;

        bool CanVote(Process? process) => process is { IsAlive: true }
            && (group == NodeConfiguration.MetaGroup || process.Holds(group) || IsAvailable(cluster, NodeConfiguration.MetaGroup));
    }

    /// <summary>Waits for connections and leaders.</summary>
    public void AwaitLeaders()
    {
        Await(AreConnected, ConnectTime, () => "not all nodes that run are connected to each other");
        Await(() => Groups().All(HasLeader), RestOfSlowSyncs + (6 * ElectionTimeout) + TimeToCatchUp,
            () => $"no leader in groups {string.Join(", ", Groups().Where(g => !HasLeader(g)))} in time: "
                + $"{string.Join("; ", Groups().Where(g => !HasLeader(g)).Select(Describe))}");
    }

    /// <summary>With small messages, a group needs seconds to commit the writes that its callers have given up. Waits for that.</summary>
    public void AwaitBacklog()
    {
        for (var until = cluster.Scheduler.Now + TimeToCatchUp; cluster.Scheduler.Now < until && Groups().Any(HasBacklog);)
        {
            // No group may stand still for longer than the last write would have waited.
            var before = Groups().Where(HasBacklog).ToDictionary(group => group, CommitIndex);
            bool IsStalled(uint group) => HasBacklog(group) && CommitIndex(group) == before[group];
            Await(() => !before.Keys.Any(IsStalled), 2 * Second, () => $"entries stay uncommitted: {Describe(before.Keys.First(IsStalled))}");
        }
    }

    /// <summary>Waits until the groups are on the machines of the catalogue.</summary>
    public void AwaitPlacement() =>
        Await(() => cluster.Places.IsAtRest, TimeToMove,
            () => $"groups do not come to where they are to be: {cluster.Places.Describe()}: {string.Join("; ", Groups().Select(Describe))}");

    /// <summary>Waits until the elements of deleted collections are removed.</summary>
    public void AwaitNoGarbage() =>
        Await(() => !Groups().Any(HasGarbage), 10 * Second, () => $"garbage stays: {string.Join("; ", Groups().Where(HasGarbage).Select(Describe))}");

    /// <summary>Waits until the replicas of each group are equal.</summary>
    public void AwaitEqualReplicas()
    {
        AwaitComparison();
        Await(() => Groups().All(AreLevel), (10 * Second) + TimeToCatchUp + PauseOfSnapshots,
            () => $"replicas do not catch up: {string.Join("; ", Groups().Where(g => !AreLevel(g)).Select(Describe))}");
        foreach (var group in Groups())
        {
            var hashes = Members(group).Select(p =>
            {
                var machine = p.Replica(group).Machine;
                machine.Save();
                return (p.Machine.Name, Hash: machine.State.ComputeHash(), machine.Applied);
            }).ToList();
            if (hashes.Select(h => (h.Hash, h.Applied)).Distinct().Count() > 1)
                throw new SimulationViolationException(
                    $"group {group}: replicas differ at the same entry: "
                    + $"{string.Join(", ", hashes.Select(h => $"{h.Name} {h.Hash:x16} at {h.Applied.Index}"))}");
        }
    }

    /// <summary>
    /// Waits until the nodes have found and replaced all wrong states. Groups compare their states after changes only, so each gets one.
    /// </summary>
    private void AwaitComparison()
    {
        for (var attempts = 0; attempts < 30 && Groups().Any(HasWrongState); attempts++)
        {
            foreach (var group in Groups().Where(HasWrongState))
            {
                _ = SimulatedOperation.AskAsync(cluster, Members(group).First(), new PartitionRoute(group, 0), OperationKind.Write,
                    command => PutCommand.Encode(command, "compare"u8, "x"u8));
            }

            runUntil(cluster.Scheduler.Now + Second);
        }

        if (Groups().Where(HasWrongState).ToList() is { Count: > 0 } wrong)
            throw new SimulationViolationException($"a wrong state is not replaced in groups {string.Join(", ", wrong)}: {Describe(wrong[0])}");
    }

    private bool HasBacklog(uint group) =>
        cluster.Running.Any(p => p.Leads(group) && p.Replica(group).Core.CommitIndex < p.Replica(group).Core.LastIndex);

    private ulong CommitIndex(uint group) => cluster.Running.Where(p => p.Leads(group)).Max(p => p.Replica(group).Core.CommitIndex);

    private bool HasGarbage(uint group) => Members(group).Any(p => CollectionSafety.HasGarbage(p.Replica(group).Machine.State));

    private bool HasWrongState(uint group) => Members(group).Any(p => p.Machine.WrongStates.Contains(group));

    private IEnumerable<Process> Members(uint group) => Members(cluster, group);

    private IEnumerable<uint> Groups() =>
        (cluster.Options.MovesPartitions || cluster.Places.AreMoved
            ? cluster.Places.Groups.Prepend(0u) : cluster.Places.Groups).Where(g => IsAvailable(cluster, g));

    private bool AreConnected()
    {
        var running = cluster.Running.ToList();
        return cluster.Machines.All(m => m.IsGivenUp || m.Process is { IsAlive: true })
            && running.TrueForAll(p => running.TrueForAll(q => p == q || p.Transport.IsConnected(q.Machine.Number)));
    }

    private bool HasLeader(uint group) =>
        cluster.Running.Any(p => p.Leads(group) && p.Replica(group).Core.CommitIndex >= p.Replica(group).Core.State.Leadership!.FirstIndex
            && cluster.Running.All(q => !q.Holds(group) || q.Replica(group).Core.Term <= p.Replica(group).Core.Term || !Members(group).Contains(q)));

    /// <summary>Returns the running processes in a group's newest configuration.</summary>
    public static IEnumerable<Process> Members(Cluster cluster, uint group)
    {
        var newest = Newest(cluster, group)!;
        return cluster.Running.Where(p => newest.Configuration.MemberOn(p.Machine.Number) != 0 && p.Holds(group));
    }

    /// <summary>
    /// Returns the replica with the most complete log, the only one certain to win an election. New replicas without contact know nothing
    /// about their group and are ignored.
    /// </summary>
    public static RaftCore? Newest(Cluster cluster, uint group) =>
        cluster.Running.Where(p => p.Holds(group)).Select(p => p.Replica(group).Core)
        .Where(c => c.LastIndex > 0 || c.Configuration.Members().Contains(c.Self)).MaxBy(c => (c.TermOf(c.LastIndex), c.LastIndex));

    // Without further writes, a joint configuration that still exists would remain.
    private bool AreLevel(uint group) =>
        Newest(cluster, group)!.Configuration.Members().All(r => cluster.MachineOf(r).Process is not { IsAlive: true } p || p.Holds(group)
            || !IsAvailable(cluster, NodeConfiguration.MetaGroup))
        && Members(group).All(p => !p.Replica(group).Core.Configuration.IsJoint) && Members(group).Select(p => p.Replica(group).Machine.Applied)
        .Distinct().Count() == 1 && Members(group).All(p => p.Replica(group).Core.LastIndex == p.Replica(group).Machine.Applied.Index);

    private string Describe(uint group) => $"group {group}: {string.Join(", ", cluster.Running.Select(p => Describe(p, group)))}";

    private static string Describe(Process process, uint group)
    {
        if (!process.Holds(group))
            return $"{process.Machine.Name} has no replica";
        var replica = process.Replica(group);
        return $"{process.Machine.Name} {replica.Core.Role} term {replica.Core.Term} leader {replica.Core.LeaderId} log "
            + $"{replica.Core.FirstIndex}-{replica.Core.LastIndex} commit {replica.Core.CommitIndex} applied {replica.Machine.Applied.Index} "
            + $"{replica.Core.Configuration}";
    }

    private void Await(Func<bool> condition, long atMost, Func<string> otherwise)
    {
        for (var until = cluster.Scheduler.Now + atMost; !condition();)
        {
            if (cluster.Scheduler.Now >= until)
                throw new SimulationViolationException(otherwise());
            runUntil(Math.Min(until, cluster.Scheduler.Now + (10 * Millisecond)));
        }
    }
}
