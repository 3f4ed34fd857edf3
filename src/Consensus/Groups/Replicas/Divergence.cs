using RaftKv.Consensus.Raft;
using RaftKv.Engine;
using RaftKv.Engine.State;

namespace RaftKv.Consensus.Groups.Replicas;

/// <summary>
/// The error for a replica whose log contradicts the leader's. Raft excludes that unless a node has lost acknowledged
/// writes.
/// </summary>
internal static class Divergence
{
    private const string WayOut = $"Keep the data directory, which may hold writes that the other nodes lack; {Advice.Rejoin}";

    /// <summary>The leader's log contradicts entries that are committed on this node.</summary>
    public static DivergenceException Of(uint group, in LogContradiction found, Membership members)
    {
        var leader = members.NameOf(ReplicaId.NodeOf(found.Leader));
        return new DivergenceException(found.OwnTerm == 0
            ? $"group {group} halted on this node, which had acknowledged entry {found.Index} to the leader {leader} and no longer has it: "
                + $"its data directory was set back to an earlier copy, or its disk lost writes. {WayOut}"
            : $"group {group} halted on this node, because its committed entry {found.Index} of term {found.OwnTerm} "
                + $"is not in the log of the leader {leader}: "
                + $"the data directory of a node was set back to an earlier copy, or its disk lost writes. {WayOut}");
    }
}
