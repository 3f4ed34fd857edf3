using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;

namespace RaftKv.Consensus.Groups;

/// <summary>Entry point of a node for encoded commands: the embedding API and the Redis host use it. Thread-safe.</summary>
public interface IOperationExecutor
{
    /// <summary>
    /// Submits an operation to its group, or runs it as a transaction (<see cref="Operation.IsTransaction"/>). Completes it once.
    /// </summary>
    void Submit(Operation operation);

    /// <summary>
    /// Reads a user key on the calling thread, linearizably and without waiting for a disk. False if this node does not
    /// lead the group, does not hold the partition, has no valid lease, or would have to wait for the record: submit a
    /// read then. <paramref name="found"/> is false for an absent or expired key. The value is appended to
    /// <paramref name="value"/>.
    /// </summary>
    bool TryReadLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header);

    /// <summary>Like <see cref="TryReadLocal"/>, but at any replica and without any promise. The caller must have the result checked.</summary>
    bool TryGuessLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header) =>
        TryReadLocal(route, key, value, out found, out header);

    /// <summary>
    /// Like <see cref="TryReadLocal"/>, for an encoded scan. It can take milliseconds, so a shard's thread must not call it. After false, the
    /// result is undefined.
    /// </summary>
    bool TryScanLocal(PartitionRoute route, ReadOnlySpan<byte> command, PooledBuffer result) => false;

    /// <summary>
    /// Returns a number that changes with the state of a group; 0 during a change, and without the leader's lease. All results of
    /// <see cref="TryReadLocal"/> between two equal stamps are current for that whole time.
    /// </summary>
    ulong ReadLocalStamp(uint group) => 0;

    /// <summary>Returns the log time of a group as this node knows it.</summary>
    GroupTime TimeOf(uint group);

    /// <summary>True if this node leads a group, or is connected to its leader.</summary>
    bool IsLeaderReachable(uint group);

    /// <summary>True if two groups are known to run on the same nodes, so that they lose their majorities together.</summary>
    bool HaveSameNodes(uint group, uint other) => false;

    /// <summary>True if a group is not expected to answer: <see cref="DataGroup.IsGivenUp"/>. A client without data does not know that.</summary>
    bool IsGivenUp(uint group) => false;

    /// <summary>
    /// True if a group is given up and stays so, as a step that cannot be undone requires. While the replicas of a group move,
    /// <see cref="IsGivenUp"/> can end with an election, so only <see cref="DataGroup.IsLost"/> counts.
    /// </summary>
    bool IsLostForGood(uint group) => false;

    /// <inheritdoc cref="GroupMap.DefaultRoute"/>
    PartitionRoute DefaultRoute => PartitionRoute.Default;

    /// <summary>Returns the reason for a request that was never sent, because a group has not answered before its deadline.</summary>
    Refusal DescribeSilence(uint group) =>
        new(RefusalKind.NoLeader, $"the deadline of the request passed, and no leader of group {group} had accepted it");

    /// <summary>Monotonic nanoseconds, the clock of deadlines.</summary>
    long Now { get; }

    /// <summary>The clock by which callers wait, if the executor runs in simulated time; otherwise null.</summary>
    TimeProvider? CallerClock => null;

    /// <summary>Feature level of the cluster. Its groups accept commands of this level, at once or after a moment.</summary>
    int FeatureLevel => Engine.State.FeatureLevel.First;

    /// <summary>True if a request of a level is worth sending. A client without data leaves the answer to a node if it cannot know it.</summary>
    bool MayHaveLevel(int level) => FeatureLevel >= level;

    /// <summary>True if operations may be in an <see cref="OperationChain"/>.</summary>
    bool SupportsChains => false;

    /// <summary>The calls that wait for a node of this process; null for other executors.</summary>
    OpenCalls? OpenCalls => null;

    /// <summary>True if the application has disposed the node. False for a node that has only stopped.</summary>
    bool IsDisposed => false;
}
