using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Replicas;
using RaftKv.Consensus.Groups.Status;
using RaftKv.Consensus.Groups.Turns;
using RaftKv.Consensus.Raft;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;

namespace RaftKv.Consensus.Groups.Shards;

/// <summary>
/// Keeps the store of a shard from filling its disk. It reclaims space in small steps and requests the checkpoints that
/// this needs. While the store is nearly full, writes that need space wait, and are refused after a grace period. Used
/// by the shard's thread.
/// </summary>
/// <remarks>
/// Committed entries are applied also on a full disk, first from the store's reserve, then into free memory. So
/// linearizable reads continue (ShardDiskTests, FullDiskTests).
/// </remarks>
internal sealed partial class SpaceMonitor(ReplicaTable replicas, ShardTime time, DiskHealth health, ICheckpointer checkpoints, IStateStore store,
    IShardHost host, ILogger logger) : IStoreSpace
{
    /// <summary>
    /// Nanoseconds for which writes wait before they are refused. Reclaiming space takes less, unless the disk is full
    /// of live data.
    /// </summary>
    private const long Grace = 1_000_000_000;

    /// <summary>Nanoseconds between two steps of reclaiming space.</summary>
    private const long ReclaimInterval = 2_000_000;

    /// <summary>Nanoseconds between two checkpoints while writes are refused.</summary>
    private const long CheckpointInterval = 10_000_000_000;

    /// <summary>Nanoseconds between two checks of a full disk, and of one that is slower than the writes.</summary>
    private const long FullPollInterval = 50_000_000, SlowPollInterval = 2_000_000;

    /// <summary>
    /// Bytes that an entry may write beyond its <see cref="CommandCost"/>: the headers of some ten thousand records.
    /// </summary>
    private const long Overhead = 1 << 20;

    /// <summary>
    /// Most room that an entry needs to begin, unless it ends transactions: its records, and their headers. An entry that changes many runs
    /// writes more, and waits for that room between its slices (<see cref="LongCommands"/>).
    /// </summary>
    private const long LargestEntry = CommandLimits.WriteCeiling + (12 << 20);

    /// <summary>Actions that wait for room in the store, and the bytes that they need.</summary>
    private readonly List<(long Bytes, Action Action)> _waiting = [];
    private long _nextYield;
    private long _nextReclaim = long.MinValue;
    private long _nextCheckpoint = long.MinValue;
    private long _shortSince;
    private bool _isFull;
    private bool _isShort;
    private bool _isRefusing;
    private bool _isDamageReported;
    private IReadOnlyList<LostRecord>? _lostRecords;

    /// <summary>When <see cref="Update"/> must be called next.</summary>
    public long NextDeadline =>
        Math.Min(store.HasReclaimableSpace ? Math.Max(time.Now, _nextReclaim) : long.MaxValue,
            _isFull ? time.Now + FullPollInterval : _waiting.Count > 0 ? time.Now + SlowPollInterval : long.MaxValue);

    /// <summary><inheritdoc/></summary>
    /// <remarks>
    /// False only while the store's memory is used up, because the disk is full or slower than the writes. If the entry were
    /// applied, the store would block the shard's thread, and with it all groups.
    /// </remarks>
    public bool HasRoomFor(in LogEntry entry, Replica replica)
    {
        var ended = entry.Kind == EntryKind.Command ? replica.Machine.CostOfEndedTransactions(entry.Payload.Span) : 0;
        // Usually true, and saves the estimate.
        if (store.HasRoomFor(LargestEntry + ended))
            return true;
        var bytes = ended + Math.Min(LargestEntry, Overhead + MaxWrittenBytes(entry, replica));
        if (store.HasRoomFor(bytes))
            return true;
        Wait(replica, bytes);
        return false;
    }

    /// <summary>A linked read stores only its result, however long the records are that it names.</summary>
    private static long MaxWrittenBytes(in LogEntry entry, Replica replica) =>
        entry.Kind != EntryKind.Command ? entry.Payload.Length
        : CommandLink.Of(entry.Payload.Span) is { IsRead: true } link ? link.MaxResultBytes
        : CommandCost.Of(entry.Payload.Span, replica.Machine.State, isWorstCase: true);

    // A method of its own, so that no closure is created for entries that have room.
    private void Wait(Replica replica, long bytes)
    {
        replica.IsWaitingForRoom = true;
        _waiting.Add((bytes, Resume));

        void Resume()
        {
            replica.IsWaitingForRoom = false;
            replica.Schedule();
        }
    }

    public bool WouldBlock(long bytes) => store.WouldBlock(bytes);

    public DiskRoom MeasureRoom() => store.MeasureRoom();

    public void WhenRoomFor(long bytes, Action action)
    {
        if (store.HasRoomFor(bytes))
            action();
        else
            _waiting.Add((bytes, action));
    }

    /// <summary>Reads the state of the store and publishes changes.</summary>
    public void Update()
    {
        for (var i = _waiting.Count - 1; i >= 0; i--)
        {
            var (bytes, action) = _waiting[i];
            if (!store.HasRoomFor(bytes))
                continue;
            _waiting.RemoveAt(i);
            action();
        }

        ReportDamage();
        if (_isShort)
            UpdateShortage();
        var (wasFull, wasShort, refused) = (_isFull, _isShort, _isRefusing);
        (_isFull, _isShort) = (store.IsDiskFull, store.IsShortOfSpace);
        if (_isShort && !wasShort)
            _shortSince = time.Now;
        _isRefusing = _isShort && (refused || time.Now >= _shortSince + Grace);
        if ((_isFull, _isShort, _isRefusing) == (wasFull, wasShort, refused))
            return;
        health.SetStore(_isFull, _isShort, isGrace: _isShort && !_isRefusing);
        if (_isFull != wasFull)
            OnFullChanged();
        if (_isShort != wasShort)
            OnShortChanged();
        LogChange(wasFull, refused);
    }

    /// <summary>Reclaims some space, if a step is due.</summary>
    public void ReleaseGarbage()
    {
        if (time.Now >= _nextYield)
        {
            _nextYield = time.Now + Grace;
            store.YieldSpace();
        }

        if (time.Now < _nextReclaim || !store.HasReclaimableSpace)
            return;
        _nextReclaim = time.Now + ReclaimInterval;
        if (store.ReclaimSpace())
            checkpoints.Request();
    }

    /// <summary>Without compaction, the store fills the disk.</summary>
    private void ReportDamage()
    {
        if (!_isDamageReported && store.CompactionDamage is { } damage && replicas.Count > 0)
        {
            _isDamageReported = true;
            host.OnDamage(replicas[0].Group, damage);
        }

        if (ReferenceEquals(_lostRecords, store.LostRecords))
            return;
        _lostRecords = store.LostRecords;
        foreach (var record in _lostRecords.Where(IsString))
            LogLostKey(PrintableText.OfWholeKey(record.Key.Span), record.Space.Partition);
        foreach (var (place, count) in _lostRecords.Where(record => !IsString(record)).CountBy(record => (record.Group, record.Space.Partition)))
            LogLostRecords(count, place.Partition, place.Group);

        // A write of any other key may have to read it.
        static bool IsString(LostRecord record) =>
            record is { Group: not NodeConfiguration.MetaGroup, Space.Keyspace: Keyspace.User, Kind: ValueKind.Bytes };
    }

    private void UpdateShortage()
    {
        // Removals are entries too, and need space. Dropped data is still in the log, which only shrinks from its oldest end.
        var shouldShrinkLog = store.IsSpaceCritical || (store.IsShortOfSpace && store.HasDroppedData);
        // Only a checkpoint drops the entries that were kept for followers, and refused writes cause none.
        if ((_isRefusing && time.Now >= _nextCheckpoint) || (shouldShrinkLog && !health.ShouldShrinkLog))
        {
            _nextCheckpoint = time.Now + CheckpointInterval;
            checkpoints.Request();
        }

        if (health.IsCompactionBehind && !store.IsCompactionBehind)
            replicas.ScheduleAll();
        health.ShouldShrinkLog = shouldShrinkLog;
        health.IsSpaceCritical = store.IsSpaceCritical;
        health.IsCompactionBehind = store.IsCompactionBehind;
    }

    private void OnFullChanged()
    {
        if (_isFull)
            Sometimes.Reached(Sometimes.StoreDiskFull);
        replicas.ScheduleAll();
    }

    private void OnShortChanged()
    {
        // A move of the cluster's own is taken back only until its release.
        host.OnHealthChanged();
        if (_isShort)
        {
            Sometimes.Reached(Sometimes.StoreShortOfSpace);
            return;
        }

        // Writes have waited for space.
        replicas.ScheduleAll();
    }

    private void LogChange(bool wasFull, bool refused)
    {
        if (_isFull && !wasFull)
            LogFull();
        else if (_isRefusing && !refused)
            LogShort();
        else if ((wasFull && !_isFull) || (refused && !_isRefusing))
            LogHasSpaceAgain();
    }

    [LoggerMessage(40, LogLevel.Error, "the disk under the store is full: writes are refused until there is space")]
    private partial void LogFull();

    [LoggerMessage(41, LogLevel.Error,
        "the disk under the store is nearly full: only commands that remove data are accepted until there is space")]
    private partial void LogShort();

    [LoggerMessage(42, LogLevel.Information, "the store has space for writes again")]
    private partial void LogHasSpaceAgain();

    [LoggerMessage(43, LogLevel.Error, "the value of key '{key}' in partition {partition} is unreadable: "
        + "if it stays so, write the key again outside a transaction, or restore its tenant from a backup")]
    private partial void LogLostKey(string key, uint partition);

    [LoggerMessage(44, LogLevel.Error, "{count} records of collections, locks or the node in partition {partition} of group {group} are unreadable: "
        + "unless another node has them, restore a backup")]
    private partial void LogLostRecords(int count, uint partition, uint group);
}
