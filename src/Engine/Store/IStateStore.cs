namespace RaftKv.Engine.Store;

/// <summary>
/// The replicated state of all groups of a shard. Used by the shard's thread, except for members that are marked as thread-safe.
/// </summary>
/// <remarks>
/// Invariant: recovery returns each group's state after exactly the entry in <see cref="IGroupState.Applied"/>
/// (StoreEquivalenceProperties).
/// Invariant: a damaged checkpoint is refused and never served (FasterStateStoreTests).
/// </remarks>
public interface IStateStore : IDisposable
{
    /// <summary>The existing groups.</summary>
    IReadOnlyCollection<uint> Groups { get; }

    /// <summary>Returns the state of a group. Creates an empty one if the group does not exist.</summary>
    IGroupState Open(uint group);

    /// <summary>Removes a group and all its keys.</summary>
    void Drop(uint group);

    /// <summary>
    /// Starts a checkpoint of all groups, between two entries. Entries and reads continue meanwhile. False if another
    /// checkpoint is running.
    /// </summary>
    bool TryBeginCheckpoint();

    /// <summary>
    /// Continues the running checkpoint. Returns it once it is durable, else null. The shard calls this method in every turn.
    /// </summary>
    /// <exception cref="IOException">The disk failed.</exception>
    CompletedCheckpoint? PollCheckpoint();

    /// <summary>
    /// Reads the durable part of the stored data again from the disk, part by part, to find damage. Thread-safe. The store must stay open
    /// meanwhile.
    /// </summary>
    IEnumerable<RereadPart> Reread() => [];

    /// <summary>
    /// Maximum number of threads that read records from disk at the same time, and also of those that read snapshots.
    /// The other readers are for records in memory, above all for the shard's thread.
    /// </summary>
    int MaxDiskReaders => 2;

    /// <summary>
    /// True while the disk is full. Reads continue. The shard accepts no more commands, because the remaining memory
    /// is for accepted ones (<see cref="HasRoomFor"/>). Ends without a restart when there is space. Thread-safe.
    /// </summary>
    bool IsDiskFull => false;

    /// <summary>
    /// True if an entry that writes this many bytes can be applied now. It must fit into the free memory: otherwise the shard's
    /// thread would wait for a disk that is full, or slower than the writes.
    /// </summary>
    bool HasRoomFor(long bytes) => !IsDiskFull;

    /// <summary>
    /// True if a write of this many bytes may wait for the disk. Unlike <see cref="HasRoomFor"/>, it keeps no memory free for other writes.
    /// </summary>
    bool WouldBlock(long bytes) => false;

    /// <summary>Memory of the newest records, outside the managed heap. Thread-safe.</summary>
    long PageBytes => 0;

    /// <summary>
    /// Limit of <see cref="PageBytes"/>, kept within the range that the store supports. Older records are read from the disk. A lower limit
    /// takes effect with the next writes, or with <see cref="ReclaimSpace"/>. Thread-safe.
    /// </summary>
    long PageLimit
    {
        get => long.MaxValue;
        set { }
    }

    /// <summary>Approximate memory of the indexes of all keys, on the managed heap. Thread-safe.</summary>
    long IndexBytes => 0;

    /// <summary>Estimated memory that open snapshots and frozen states keep beside <see cref="IndexBytes"/>. It grows with writes.</summary>
    long FrozenIndexBytes => 0;

    /// <summary>Describes damage that compaction or the writing of key files has met; null if there is none. Thread-safe.</summary>
    string? CompactionDamage => null;

    /// <summary>The unreadable records for which compaction waits. It is another list when compaction has met further ones.</summary>
    IReadOnlyList<LostRecord> LostRecords => [];

    /// <summary>True while long writes should wait, because they have outrun compaction. That ends without further entries.</summary>
    bool IsCompactionOverdue => false;

    /// <summary>
    /// True if the disk is nearly full. The shard then accepts only commands that remove records. Accepted commands are
    /// applied. Thread-safe.
    /// </summary>
    bool IsShortOfSpace => IsDiskFull;

    /// <summary>True if a store that is short of space has used half of the rest. The shard then keeps its write-ahead log short.</summary>
    bool IsSpaceCritical => false;

    /// <summary>True if a store on the same disk has dropped a space with data since this one was last not short of space.</summary>
    bool HasDroppedData => false;

    /// <summary>
    /// True if space is critical, and further tombstones would take the room that compaction needs to free the earlier ones.
    /// </summary>
    bool IsCompactionBehind => false;

    /// <summary>Measures the disk's free space.</summary>
    DiskRoom MeasureRoom() => DiskRoom.Unlimited;

    /// <summary>
    /// True if there is garbage or memory to reclaim without waiting for entries. The shard then calls <see cref="ReclaimSpace"/>
    /// every few milliseconds.
    /// </summary>
    bool HasReclaimableSpace => false;

    /// <summary>Deletes optional files if the disk is nearly full. A store without entries does not notice that by itself.</summary>
    void YieldSpace()
    {
    }

    /// <summary>Notes that the shard has time for checkpoints that free space. It can set <see cref="HasReclaimableSpace"/>.</summary>
    void OnSpareTime()
    {
    }

    /// <summary>Reclaims garbage in one short step, between two entries. True if a checkpoint is needed to continue.</summary>
    bool ReclaimSpace() => false;
}
