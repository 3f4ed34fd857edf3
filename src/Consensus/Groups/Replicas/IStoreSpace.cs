using RaftKv.Consensus.Raft;
using RaftKv.Engine.Store;

namespace RaftKv.Consensus.Groups.Replicas;

/// <summary>Free space of a shard's store.</summary>
internal interface IStoreSpace
{
    /// <summary>
    /// True if the store has room for a committed entry. Otherwise the replica pauses
    /// (<see cref="Replica.IsWaitingForRoom"/>) until there is room.
    /// </summary>
    bool HasRoomFor(in LogEntry entry, Replica replica);

    /// <summary>True if a write of this many bytes may block the shard's thread.</summary>
    bool WouldBlock(long bytes);

    /// <inheritdoc cref="IStateStore.MeasureRoom"/>
    DiskRoom MeasureRoom();

    /// <summary>Runs an action when the store has room for this many bytes: at once, or in a later turn.</summary>
    void WhenRoomFor(long bytes, Action action);
}
