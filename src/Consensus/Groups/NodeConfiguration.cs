using RaftKv.Consensus.Raft;
using RaftKv.Engine;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Consensus.Groups;

/// <summary>The configuration of a node's runtime. The hosting layer creates it from the options.</summary>
public sealed record NodeConfiguration
{
    /// <summary>Number of the group that holds the catalogue of the cluster. It exists beside the data groups.</summary>
    public const uint MetaGroup = 0;

    public required ulong Self { get; init; }

    /// <summary>
    /// True if this node's replicas are the only voters of their groups, whatever the logs say. Used to recover a
    /// cluster that has lost its majority.
    /// </summary>
    public bool IsOnlyVoter { get; init; }

    /// <summary>
    /// Number of nodes that created the cluster. They have the numbers 1 to Founders and were the first voters of every
    /// group.
    /// </summary>
    public required int Founders { get; init; }

    /// <summary>Number of data groups. They have the numbers 1 to Groups.</summary>
    public required int Groups { get; init => field = Allowed.AtLeast(value, 1); }

    /// <summary>Number of shards, each with one thread.</summary>
    public required int Shards { get; init => field = Allowed.AtLeast(value, 1); }

    public required RaftOptions Raft { get; init; }

    /// <summary>Bytes that a shard applies between two checkpoints.</summary>
    public required long CheckpointBytes { get; init => field = Allowed.AtLeast(value, 1); }

    /// <summary>
    /// If set, checkpoints follow the cost of a replay, for which entries and accesses to records count as bytes too. While a shard has spare
    /// time, the interval grows with its state, from this value on. Otherwise it is <see cref="CheckpointBytes"/>.
    /// </summary>
    public long? MinCheckpointCost { get; init; }

    /// <summary>
    /// If set, a group keeps as much log as its state is large, from this value to <see cref="RetainedLogBytes"/>.
    /// A group without followers keeps the entries since the previous checkpoint, within the same upper limit.
    /// </summary>
    public long? MinRetainedLogBytes { get; init; }

    /// <summary>
    /// Bytes of entries that a group keeps in its log behind a checkpoint. A follower that was away for a moment then
    /// needs no snapshot.
    /// </summary>
    public required long RetainedLogBytes { get; init => field = Allowed.AtLeast(value, 0); }

    /// <summary>
    /// Maximum number of one tenant's writes that wait on this node for a partition, or for the transactions of a group. Further writes are
    /// refused. A session remembers twice as many results.
    /// </summary>
    public int MaxOutstandingWrites { get; init => field = Allowed.AtLeast(value, 1); } = 32_768;

    /// <summary>Limit of the outstanding writes of all tenants of a group. Room remains when one tenant has all its writes waiting.</summary>
    public int MaxGroupWrites => MaxOutstandingWrites + (MaxOutstandingWrites / 2);

    /// <summary>
    /// Nanoseconds of short commands that a tenant of default weight may have in a turn while other tenants are active.
    /// That is about sixty small requests, so requests of other tenants wait for a turn or two at
    /// each node. A smaller value would make each sync of the log serve only a few entries.
    /// </summary>
    public long MaxTenantTurnTime { get; init => field = Allowed.AtLeast(value, 1); } = 256 << 10;

    /// <summary>Nanoseconds from which a command is long: its tenant has to leave the other active tenants their time before the next one.</summary>
    public long LongCommandTime { get; init => field = Allowed.AtLeast(value, 2); } = 256 << 10;

    /// <summary>
    /// Bytes that a partition's unfinished writes may make each replica read and write; one write is always allowed.
    /// Nothing can overtake an entry in the log, so more would delay other partitions. The default equals the bytes
    /// that a leader sends to a follower before it needs an answer.
    /// </summary>
    public long MaxPartitionWriteBytes { get; init => field = Allowed.AtLeast(value, 1); } = 8 << 20;

    /// <summary>
    /// Bytes of large writes under way to one leader from which further partitions wait. By default it follows the budget, up to the disk
    /// reserve of a small store: these writes are applied even if the disk becomes full.
    /// </summary>
    public long MaxLargeWriteBytes { get => field > 0 ? field : Math.Clamp(Memory.Budget.Limit / 32 / Shards, 2 << 20, 16 << 20); init; }

    /// <summary>Memory that all groups together may add ahead of the oldest entry of a backlog. Follows the budget by default.</summary>
    public long MaxBacklogLeadBytes { get => field > 0 ? field : Memory.Budget.Limit / 8; init; }

    /// <summary>Memory of a shard's long commands from which all but one of them pause. Follows the budget by default.</summary>
    public long MaxLongCommandBytes { get => field > 0 ? field : Memory.Budget.Limit / 4 / Shards; init; }

    /// <summary>
    /// Bytes of one tenant's unanswered commands that this node may forward to the leader of one group; one command is always allowed. All
    /// tenants together get a third more. Further commands wait here. More than <see cref="MaxPartitionWriteBytes"/>, so that a partition
    /// whose writes wait at the leader leaves room for other partitions and for its mover.
    /// </summary>
    public long MaxForwardedBytes { get; init => field = Allowed.AtLeast(value, 1); } = 12 << 20;

    /// <summary>
    /// Returns the nanoseconds after which an answer of another node is overdue: the usual time, but at least the election timeout, which
    /// is several times what an answer takes.
    /// </summary>
    public long OverdueAfter(long usual) => Math.Max(usual, Raft.ElectionTimeout);

    /// <summary>Memory of a shard for the changes since earlier cuts. Beyond it, the next backup has all records of some groups.</summary>
    public long MaxKeptCutBytes { get; init; } = 1L << 30;

    /// <summary>Size at which a shard submits its log batch before the end of the turn.</summary>
    public int MaxBatchBytes { get; init => field = Allowed.AtLeast(value, 1); } = 64 << 20;

    /// <summary>
    /// Bytes of peers' frames that may wait for a shard. Further frames are dropped, so a slow shard does not fill the
    /// memory.
    /// </summary>
    public long MaxInboxBytes { get; init => field = Allowed.AtLeast(value, 1); } = 256 << 20;

    /// <summary>
    /// Bytes of memory for the change histories of all partitions, for watches. 64 MiB hold some seconds of a busy
    /// node, and most of a day of a quiet one.
    /// </summary>
    public long ChangeHistoryBytes { get; init => field = Allowed.AtLeast(value, 1); } = 64 << 20;

    /// <summary>Limit of <see cref="ChangeHistoryBytes"/> for a shard on which no watch has read changes.</summary>
    public long UnwatchedHistoryBytes { get; init; } = long.MaxValue;

    /// <summary>Memory for the pages of each store, while the budget has room for them.</summary>
    public long StorePageBytes { get; init; } = 256 << 20;

    /// <summary>The node's memory budget. Defaults to one that is never short.</summary>
    public NodeMemory Memory { get => field ??= new(new MemoryBudget(static () => long.MaxValue, Shards)); init; }

    /// <summary>True if the budget limits the buffer pools of the process. A simulated node leaves them alone.</summary>
    public bool LimitsPools { get; init; }

    /// <summary>
    /// Work of a command after which the shard's other groups go on. A lookup counts as 1, a write as 4, and each 512 bytes as 1 more.
    /// The default takes a few hundred microseconds.
    /// </summary>
    public int SliceWork { get; init => field = Allowed.AtLeast(value, 1); } = 1024;

    public int SnapshotChunkBytes { get; init => field = Allowed.AtLeast(value, 1); } = 256 << 10;

    /// <summary>
    /// Nanoseconds for which a node must be connected and willing to lead before others transfer leaderships to it. A
    /// node that has just started has a cold cache and may stop again.
    /// </summary>
    public long SteadyBeforeLeading { get; init => field = Allowed.AtLeast(value, 0); } = 5_000_000_000;

    /// <summary>Commands of the application that embeds the node, by name; null for none.</summary>
    public IReadOnlyDictionary<string, CustomCode>? CustomCommands { get; init; }

    /// <summary>The data groups that this node leads give only revisions above this one.</summary>
    public ulong RevisionFloor { get; init; }

    /// <summary>Seed of the node's random numbers, for election timeouts.</summary>
    public required ulong Seed { get; init; }

    /// <summary>Returns the shard that owns a group, whether the node has a replica of it or not.</summary>
    public static int ShardOf(uint group, int shards) => (int)(group % (uint)shards);
}
