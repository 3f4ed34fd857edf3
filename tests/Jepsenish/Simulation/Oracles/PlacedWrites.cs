using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Shards;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Machines;

namespace RaftKv.Tests.Jepsenish.Simulation.Oracles;

/// <summary>
/// A write never waits for a node that cannot answer. After a connection breaks, its forwarded writes are routed again at the latest in the
/// turn that handles the event. Otherwise they would end with an unknown outcome at their deadline, which clients tolerate, so no other
/// check would notice.
/// </summary>
internal static class PlacedWrites
{
    /// <summary>Checks a shard after a turn.</summary>
    public static void Check(Process process, Shard shard)
    {
        foreach (var replica in shard.Context.Replicas)
        {
            foreach (var operation in replica.Writes.NotEnded)
            {
                if (operation.WriteState == WriteState.Forwarded && !shard.Context.IsConnected(operation.SentTo))
                    throw new SimulationViolationException(
                        $"node {process.Machine.Number} waits for node {operation.SentTo} to answer a write of group {replica.Group}, and the "
                        + $"connection to it is broken");
            }
        }
    }
}
