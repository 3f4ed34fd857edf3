using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Changes;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// What a running command knows and may do. Each state machine has one context and reuses it for every entry. Most commands need the entry's
/// <see cref="Time"/>, and three parts: <see cref="Keys"/> for records, <see cref="Meter"/> for ceilings, and <see cref="Reply"/>.
/// </summary>
/// <remarks>
/// Invariant: only a command of a log entry (<see cref="MayWrite"/>) changes records, and only through <see cref="Records"/>
/// (<c>ReadCommandTests</c>). A preview changes <see cref="Staged"/> alone.
/// </remarks>
internal sealed class CommandContext : IDisposable
{
    private readonly PartitionTable _partitions;
    private readonly CommandRunner _runPart;

    public CommandContext(IGroupState stored, PartitionTable partitions, ChangeHistory history, CommandRunner runPart)
    {
        _runPart = runPart;
        _partitions = partitions;
        var state = new SlicedState(stored, CanUndo);
        Work = state;
        Meter = new CommandMeter(state);
        Staged = new StagedState(state);
        Keys = new UserKeys(this, Staged, Meter);
        Reply = new CommandReply(this);
        LargeCollections = new LargeCollections(this, Staged);
        Garbage = new CollectionGarbage(this, Staged, partitions);
        Collection = new CollectionReader(this, Staged, Meter);
        CollectionWriter = new CollectionWriter(this, Collection, Meter);
        Records = new RecordWriter(Staged, partitions, history, LargeCollections);
        GroupLevel = new GroupLevel(this, state);
        Hash = new StateHash(state);
        Cuts = new GroupCuts(this, state, partitions);
        Locks = new LockRecords(this, Staged);
        Guards = new GuardedKeys(state, Records);
        Transfer = new RecordTransfer(state, Records, Meter, Locks);
        Prepared = new PreparedTransactions(this, state, partitions);
        Tracker = new KeyTracker(Holds);
        Quota = new QuotaCheck(Staged, Holds, LargeCollections, Garbage);
        TransactionQuota = new TransactionQuota(this);
        PartitionWriter = new PartitionWriter(this, Staged, partitions);
        Expired = new ExpiredRecords(this, Staged, partitions);
        CustomCall = new CustomCall(this);
    }

    public UserKeys Keys { get; }

    /// <summary>The collection that the command has opened.</summary>
    public CollectionReader Collection { get; }

    public CollectionWriter CollectionWriter { get; }

    public LargeCollections LargeCollections { get; }

    public CollectionGarbage Garbage { get; }

    public CommandMeter Meter { get; }

    /// <summary>Limits the work that the command does at once.</summary>
    public SlicedState Work { get; }

    public QuotaCheck Quota { get; }

    public TransactionQuota TransactionQuota { get; }

    public CommandReply Reply { get; }

    /// <summary>Commands of the application that embeds the node, by name.</summary>
    public required IReadOnlyDictionary<string, CustomCode> CustomCommands { get; init; }

    /// <summary>True if the entry has come to the code of a custom command.</summary>
    public bool HasReachedHandler { get; set; }

    public CustomCall CustomCall { get; }

    public RecordWriter Records { get; }

    /// <summary>Names the command's changes for keyspace notifications.</summary>
    public ChangeCause Cause => Records.Cause;

    public LockRecords Locks { get; }

    /// <summary>Keys that only the holder of a lock may change.</summary>
    public GuardedKeys Guards { get; }

    public PartitionWriter PartitionWriter { get; }

    public ExpiredRecords Expired { get; }

    /// <summary>Transactions that this group has prepared and that have not ended here.</summary>
    public PreparedTransactions Prepared { get; }

    public KeyHolds Holds { get; } = new();

    /// <summary>The state with the writes of the transaction that is being prepared.</summary>
    public StagedState Staged { get; }

    /// <summary>Records which keys a transaction reads and writes while it is prepared.</summary>
    public KeyTracker Tracker { get; }

    /// <summary>Identity of the entry's request: group, session and sequence number.</summary>
    public VoteId Request { get; set; }

    /// <summary>The client has received the results of all requests of its session below this sequence number.</summary>
    public ulong AcknowledgedBelow { get; set; }

    /// <summary>The vote whose outcome the entry requests, if only the session table knows the outcome.</summary>
    public VoteId VoteToResolve { get; set; }

    /// <summary>
    /// Feature level of the group. A command whose effect depends on the level reads it here, so that all replicas switch at the same
    /// entry. A preview has the current level: it changes nothing, and its commit waits until the group has that level.
    /// </summary>
    public int Level => MayWrite || !Staged.IsActive ? GroupLevel.Value : FeatureLevel.Current;

    public StateHash Hash { get; }

    public GroupCuts Cuts { get; }

    public GroupLevel GroupLevel { get; }

    public MemoryCeiling MemoryCeiling { get; } = new();

    public WallLead WallLead { get; } = new();

    public ulong Term { get; set; }

    /// <summary>Index of the latest entry whose application has begun. Any thread reads it. It lies apart from the fields of a local get.</summary>
    public ulong BegunIndex { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    /// <summary>
    /// True if a query that would read many records from disk only lists their keys. The caller then reads the records on another thread.
    /// </summary>
    public bool DefersDiskReads { get; set; }

    /// <summary>Reads and writes records in their stored form, for partitions that move between groups.</summary>
    public RecordTransfer Transfer { get; }

    public uint Group => Staged.Group;

    /// <summary>Number of the partition whose keys the command sees.</summary>
    public uint PartitionNumber => Partition.Number;

    /// <summary>The group's settings for this partition. Only the revision offset is valid unless <see cref="IsPartitionKnown"/>.</summary>
    public Partition Partition { get; private set; } = Partition.Own;

    /// <summary>False if the group has no record of the partition, for example before it receives it.</summary>
    public bool IsPartitionKnown { get; private set; }

    /// <summary>Log index of the entry; for a query, the applied index.</summary>
    public ulong Index { get; private set; }

    /// <summary>Revision of the records that the entry writes: <see cref="Index"/> plus the partition's revision offset.</summary>
    public ulong Revision => Index + Partition.Offset;

    /// <summary>Returns true if the group has the first feature level, and no session, partition or key.</summary>
    public Func<bool> IsGroupUnused { get; init; } = static () => false;

    /// <summary>Log time, in milliseconds since the Unix epoch.</summary>
    public long Time { get; private set; }

    /// <summary>The log time at which a script has rehearsed the command; 0 for other commands.</summary>
    public long ScriptTime { get; set; }

    /// <summary>
    /// True for a command of a script. It does all its work or is refused, because no prediction knows the room that quotas and ceilings leave.
    /// </summary>
    public bool IsInScript => ScriptTime != 0;

    /// <summary>The log time from which streams take their ids and idle times.</summary>
    public long StreamTime => IsInScript ? ScriptTime : Time;

    /// <summary>False for a query.</summary>
    public bool MayWrite { get; private set; }

    /// <summary>Buffer in which commands build values. Its content lasts until the command ends.</summary>
    public PooledBuffer Scratch { get; } = new();

    public PooledBuffer KeyScratch { get; } = new();

    /// <summary>Buffer for the key that follows the one in <see cref="KeyScratch"/>.</summary>
    public PooledBuffer NextKey { get; } = new();

    /// <summary>Buffer for a second value.</summary>
    public PooledBuffer ValueScratch { get; } = new();

    /// <summary>
    /// Prepares the context for the next entry or query. Commands see partition 0 until <see cref="SelectPartition"/> is called.
    /// </summary>
    public void Begin(ulong index, long time, bool mayWrite, PooledBuffer result)
    {
        (Index, Time, ScriptTime, MayWrite, VoteToResolve) = (index, time, 0, mayWrite, default);
        Reply.Begin(result);
        // A query that ran for a transaction may have thrown and left the tracker active.
        Tracker.End();
        Expired.Reset();
        Meter.Reset();
        Records.Begin(index, time);
        Cause.IsRecorded = GroupLevel.Value >= 3;
        LargeCollections.Begin();
        Garbage.Begin();
        Guards.Begin();
        Prepared.Begin();
        TransactionQuota.Begin();
        SelectPartition(Partition.Own);
    }

    /// <summary>Selects the partition whose keys the following commands read and write.</summary>
    public void SelectPartition(Partition partition, bool isKnown = true)
    {
        (Partition, IsPartitionKnown) = (partition, isKnown);
        Keys.SelectPartition(partition.Number);
        Guards.SelectPartition(partition.Number);
    }

    /// <summary>Selects a partition by number. Returns false if the group does not serve it.</summary>
    public bool TrySelectPartition(uint number)
    {
        if (_partitions.FindServed(number) is not { } partition)
            return false;
        SelectPartition(partition);
        return true;
    }

    /// <summary>Lets a query write to the staged state, at a log time and without guards and quota.</summary>
    public void BeginPreview(long time)
    {
        Time = time;
        SelectPartition(Partition with { Quota = default });
        Guards.IgnoreAll();
        // With a tracker, the commands may write a key that a prepared transaction has read.
        Tracker.Begin();
        Staged.Begin();
    }

    /// <summary>Forgets the writes. Call it also after an exception: a command can throw at the placeholder of a record on disk.</summary>
    public void EndPreview()
    {
        Staged.End();
        Tracker.End();
    }

    public void RunInBatch(CommandKind kind, ReadOnlySpan<byte> body) => _runPart(this, kind, body);

    /// <summary>Returns large scratch buffers to the pool.</summary>
    public void Trim()
    {
        Scratch.ClearAndTrim();
        ValueScratch.ClearAndTrim();
        KeyScratch.ClearAndTrim();
        NextKey.ClearAndTrim();
        Tracker.Trim();
        Locks.Trim();
        Prepared.Trim();
        Collection.Trim();
        CollectionWriter.Trim();
    }

    public void Dispose()
    {
        Collection.Dispose();
        CollectionWriter.Dispose();
        LargeCollections.Dispose();
        Garbage.Dispose();
        Locks.Dispose();
        Expired.Dispose();
        Prepared.Dispose();
        Scratch.Dispose();
        KeyScratch.Dispose();
        NextKey.Dispose();
        ValueScratch.Dispose();
    }

    // An estimate has fetched records, and runs without a call of Begin.
    private bool CanUndo() => !MayWrite || Staged.Fetched is not null || !Records.HasIrreversibleChange;
}
