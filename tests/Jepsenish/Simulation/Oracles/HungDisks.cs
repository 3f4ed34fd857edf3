using RaftKv.Consensus.Groups.Replicas;
using RaftKv.Consensus.Raft;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Oracles;

/// <summary>
/// A leader whose disk hangs loses its leadership within two election timeouts, although its turns and heartbeats continue
/// (hashicorp/raft#503). This holds for idle groups too, because the log belongs to the node and the next write would wait. Checked only
/// without other faults, so that another node can take over.
/// </summary>
internal sealed class HungDisks(Cluster cluster)
{
    // Two election timeouts, the duration of a transfer, and the same again if the first target could not take over.
    private long Limit => 4 * cluster.Options.ElectionTimeout;

    private readonly Dictionary<Process, long> _alone = [];

    /// <summary>Checks a node after a turn.</summary>
    public void Check(Process process)
    {
        var now = cluster.Scheduler.Now;
        if (process.WritingSince is not { } since || now - since < Limit / 4 || !OthersAreWell(process))
        {
            _alone.Remove(process);
            return;
        }

        if (!_alone.TryAdd(process, now) && now - _alone[process] > Limit && process.Replicas.FirstOrDefault(MustHaveGone) is { } led)
            throw new SimulationViolationException(
                $"node {process.Machine.Number} leads group {led.Group} {Show(now - since)} after its disk began to hang, and the others are well");
    }

    private bool MustHaveGone(Replica replica) =>
        replica.Core.Role == RaftRole.Leader && replica.Core.Configuration is { IsJoint: false } configuration
        && configuration.Voters.Count == cluster.Machines.Count && configuration.Voters.Count > 2;

    /// <summary>True if a majority of the nodes works and is connected to each other and to this node.</summary>
    private bool OthersAreWell(Process process)
    {
        if (!cluster.Wire.IsReliable || cluster.Options.MaxDelay > 2 * Millisecond)
            return false;
        var well = cluster.Machines.Where(m => m != process.Machine && IsWell(m)).ToList();
        return well.Count > cluster.Machines.Count / 2
            && well.TrueForAll(m => AreConnected(m, process.Machine) && well.TrueForAll(n => m == n || AreConnected(m, n)));
    }

    private bool IsWell(Machine machine) =>
        machine is { Process: { IsAlive: true, IsInTurn: false, WritingSince: var since }, Faults: { Slowness: 1, StoreCapacity: null } }
        && machine.PausedUntil <= cluster.Scheduler.Now
        && machine.Disk.Capacity == long.MaxValue && !(cluster.Scheduler.Now - since > 20 * Millisecond);

    private bool AreConnected(Machine one, Machine other) =>
        cluster.Wire.IsQuick(one.Number, other.Number) && one.Process!.Transport.IsConnected(other.Number)
        && other.Process!.Transport.IsConnected(one.Number);
}
