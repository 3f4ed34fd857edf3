using RaftKv.Consensus.Groups;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.Store;

namespace RaftKv.Hosting.Cluster;

/// <summary>One group's state of a partition. The groups of a survivor are of different moments, so several can serve it, or none.</summary>
/// <param name="Route">The group and the partition.</param>
/// <param name="Transfer">The latest move or restore that the group has seen.</param>
/// <param name="Keys">Number of stored keys.</param>
/// <param name="Level">Feature level of the group.</param>
internal sealed record PartitionCopy(PartitionRoute Route, PartitionTransfer Transfer, long Keys, int Level)
{
    /// <summary>
    /// True if the group has all keys of one moment, and can serve them. A released partition without keys looks like one whose keys the group
    /// has removed after the move.
    /// </summary>
    public bool IsWhole =>
        Transfer.IsServed || (Transfer is { Phase: PartitionPhase.Released, Number: not 0 } && Keys > 0 && Level >= DataGroup.LossLevel);

    /// <summary>Greater for a later state. Both groups of a move have its order, and the receiver is at rest.</summary>
    public (ulong Order, bool IsAtRest) Recency => (Transfer.Order, Transfer.Phase == PartitionPhase.Held);

    public static IEnumerable<PartitionCopy> ListOf(StateMachine machine) => machine.KnownPartitions.OrderBy(p => p.Number).Select(p =>
        new PartitionCopy(new(machine.State.Group, p.Number), p.Transfer, machine.State.Count(new Space(p.Number, Keyspace.User)), machine.Level));
}
