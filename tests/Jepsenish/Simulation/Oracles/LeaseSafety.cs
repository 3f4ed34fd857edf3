using RaftKv.Consensus.Groups.Replicas;
using RaftKv.Consensus.Groups.Status;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Machines;

namespace RaftKv.Tests.Jepsenish.Simulation.Oracles;

/// <summary>
/// A replica that may serve lease reads has applied everything that any replica has applied, because a client may have seen it. Clocks
/// drift within the stated bound.
/// </summary>
internal sealed class LeaseSafety(Cluster cluster)
{
    private readonly Dictionary<uint, ulong> _checked = [];

    /// <summary>Number of valid leases checked.</summary>
    public long Checks { get; private set; }

    /// <summary>Checks a replica after a turn.</summary>
    public void Check(Process process, Replica replica)
    {
        CheckHolder(process, replica.View);
        var applied = cluster.Chains.LastApplied(replica.Group);
        if (_checked.GetValueOrDefault(replica.Group) == applied)
            return;
        _checked[replica.Group] = applied;
        foreach (var machine in cluster.Machines)
        {
            if (machine.Process is { IsAlive: true } other && other != process && other.Holds(replica.Group))
                CheckHolder(other, other.Replica(replica.Group).View);
        }
    }

    private void CheckHolder(Process holder, GroupView view)
    {
        if (view.LeaseUntil <= holder.Machine.Clock.Now)
            return;
        Checks++;
        var applied = cluster.Chains.LastApplied(view.Group);
        if (view.AppliedIndex < applied)
            throw new SimulationViolationException(
                $"lease: node {holder.Machine.Number} may serve reads of group {view.Group} with entry {view.AppliedIndex} applied in term "
                + $"{view.Term}, another node has applied {applied}");
    }
}
