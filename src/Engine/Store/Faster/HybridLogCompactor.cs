using System.Buffers.Binary;
using FASTER.core;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store.Checkpoints;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Store.Keys;

namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// Reclaims the garbage of the store's log: copies the live records of its oldest piece to the tail, then moves the log's begin
/// behind that piece. This frees the piece's memory at once, and its disk space two checkpoints later.
/// Compaction runs while the garbage exceeds <see cref="AllowedGarbage"/>, however it arose, or the log has damage. Writes only add to the speed.
/// The maintenance thread reads the piece and skips pages without live records. Between entries, the shard's thread copies live
/// records at the <see cref="CompactionPace"/>.
/// FASTER's own compaction would move records without updating the key indexes.
/// </summary>
/// <remarks>
/// Invariant: a record is copied only if the key index still has its address. So a newer value is never overwritten
/// (StoreEquivalenceProperties).
/// Invariant: the log's begin moves only if all live records below are copied and no older snapshot is open. A running checkpoint
/// keeps its earlier begin. The next one contains the copies and the new begin (FasterStateStoreTests, FullStoreTests).
/// Invariant: the log's begin moves only over written records. Otherwise FASTER would block the shard's thread until they are
/// written (FullStoreTests).
/// Invariant: copies never fill the disk, however many live records lie before the garbage (FullStoreTests).
/// Invariant: a full heap only delays compaction, and no record is skipped (FullHeapStoreTests).
/// Invariant: without entries, compaction and its checkpoints end (CompactionRuleTests).
/// Older versions of a key, and versions hidden by a tombstone, have lower addresses.
/// They are dropped before the newest version or with it.
/// </remarks>
internal sealed class HybridLogCompactor(
    FasterStateStore store, LogAccessor<SpanByte, SpanByte> log, LogWindow window, SnapshotTickets tickets, WorkerThread? maintenance)
    : IDisposable
{
    private const int RecordHead = 16;

    /// <summary>Limits the buffer.</summary>
    private const long MaxReadBytes = 4 << 20;

    /// <summary>Share of garbage from which compaction is worth its cost on a tight disk, if writes do not need the space earlier.</summary>
    private const double MinGarbageOnTightDisk = 0.25;

    /// <summary>Steps without entries that compaction skips after a failed allocation. Each attempt can cost a full garbage collection.</summary>
    private const int MemoryPauseSteps = 250;

    private readonly PooledBuffer _records = new();
    private readonly CompactionPace _pace = new(allowedDebt: store.Options.PageBytes / 8);
    private readonly CompactionPass _pass = new(store, log.BeginAddress);
    private readonly long _pageBytes = store.Options.PageBytes;
    private readonly long _stepBytes = store.Options.StepBytes;

    // Bytes of records that are read at once. Few enough for the processor's cache and for reused buffers.
    private readonly int _readBytes = (int)Math.Min(512 << 10, store.Options.PageBytes / 4);

    /// <summary>The entries that a start replays usually end below this address; 0 once the shard has had spare time.</summary>
    private long _replayEnd = log.TailAddress + (store.Options.CompactionFloor / 4);

    private long _lastTail = log.TailAddress;
    private long _lastLive = store.LiveBytes;
    private long _sinceCheck;

    /// <summary>Checkpoints are requested until the disk is freed up to this address.</summary>
    private long _freeUntil;

    // The piece has the records that begin below _end; 0 if there is none. _next is a boundary between records, so it can pass _end.
    private long _next;
    private long _end;
    private long _truncateAt;
    private long _truncateTicket;
    private int _nextRecord;
    private volatile bool _isReading;
    private volatile int _stepsToSkip;

    // True if no scan can read the record at _next. The reading thread then finds the gap.
    private bool _isAtDamage;
    private DamagedGap? _gap;
    private long _tailAtGap;

    // Scans consecutive pages that contain live records. Null between two scans. Used by the reading thread during a read.
    private LogScan? _scan;
    private HashSet<Incarnation> _spaces = [];
    private bool _hasSeenEntry;
    private bool _isWaitingForSpace;
    private Exception? _error;

    public ReplacedRecords Replaced { get; } = new(Math.Min(store.Options.MemoryBytes, 128 << 20), log.BeginAddress);

    /// <summary>The unreadable records for which compaction waits. They stay where they are, and with them the log behind.</summary>
    public IReadOnlyList<LostRecord> Lost { get; private set; } = [];

    /// <summary>True if <see cref="StepWithoutEntries"/> should be called.</summary>
    public bool HasWork => Lost.Count == 0 && (IsCompacting || AwaitsCheckpoint);

    /// <inheritdoc cref="IStateStore.IsCompactionOverdue"/>
    public bool IsOverdue => _pace.IsOverdue && _stepsToSkip == 0;

    /// <summary>True if compaction has work, and does not wait for space that only others can free.</summary>
    public bool IsReclaiming =>
        HasWork && (!_isWaitingForSpace || (Math.Max(_truncateAt, log.BeginAddress) & -_stepBytes) > store.ReclaimedEnd);

    /// <summary>True if compaction has work, and entries have already written enough for the next pass over the log.</summary>
    public bool IsBehind => _pass.WrittenBytes >= _pageBytes / 4 && HasWork;

    /// <summary>The unit in which a tight disk gets space back. A shortage can depend on less than a page, such as a small move's copy.</summary>
    private long TightUnit => store.IsShortOfSpace && store.CanFreeSteps ? _stepBytes : _pageBytes;

    /// <summary>Less garbage is not worth a pass over the log, even on a full disk.</summary>
    private long MinGarbageBytes => Math.Clamp(store.LogBytes / 16, TightUnit / 4, _pageBytes / 4);

    /// <summary>
    /// True if pages below the log's begin still take disk space. Compares whole units, because the log begins behind the
    /// first bytes of page 0.
    /// </summary>
    private bool HasUnreclaimedPages => log.BeginAddress / TightUnit > store.ReclaimedEnd / TightUnit;

    private bool IsCompacting => _end != 0 || _truncateAt != 0 || (IsWorthCopying && GetPieceEnd(log.TailAddress) > log.BeginAddress);

    private bool AwaitsCheckpoint => store.ReclaimedEnd < _freeUntil || (store.IsDiskTight && HasUnreclaimedPages);

    /// <summary>Bytes of the log that copying would free. After a whole pass, only later entries can have left any.</summary>
    private long Garbage =>
        Math.Min(store.LogBytes - store.LiveBytes - store.Usage.PaddingBytes, log.BeginAddress < _pass.End ? long.MaxValue : _pass.NewGarbage);

    /// <summary>A replay, for which clients wait, is allowed a fixed amount more. Frequent starts do not add up.</summary>
    private long AllowedGarbage =>
        Math.Max(store.Options.CompactionFloor / 4, (long)(store.LiveBytes * store.Options.MaxGarbage / (1 - store.Options.MaxGarbage)))
        + (log.TailAddress < _replayEnd ? store.Options.CompactionFloor / 2 : 0);

    /// <summary>Damage can reach further than it is known, so its whole page goes.</summary>
    private bool HasDamage => log.BeginAddress < ((store.DamagedEnd + _pageBytes - 1) & -_pageBytes);

    private bool IsWorthCopying => Garbage > AllowedGarbage || HasDamage || (store.IsDiskTight && HasGarbageForTightDisk());

    /// <summary>Continues compaction after an entry, or starts it if necessary.</summary>
    public void StepAfterEntry()
    {
        var grown = log.TailAddress - _lastTail;
        _lastTail = log.TailAddress;
        // Removals create garbage too, and no write may follow them.
        var removed = Math.Max(0, _lastLive - store.LiveBytes);
        _lastLive = store.LiveBytes;
        _sinceCheck += grown + removed;
        var isDue = _sinceCheck >= _stepBytes;
        _hasSeenEntry = true;
        if (isDue)
        {
            _sinceCheck = 0;
            store.MeasureSpace();
        }

        if (_end == 0)
        {
            TruncateIfCopied();
            if (!isDue || !TryBegin())
                return;
        }

        _pace.BeginStepAfterEntry(grown, isFarBehind: Garbage > AllowedGarbage + store.Options.MemoryBytes);
        ContinueCopying();
    }

    /// <summary>Requests checkpoints if compaction has ended, and the files still have too much garbage.</summary>
    public void OnSpareTime()
    {
        // A shard also has spare time before its replay begins.
        if (!_hasSeenEntry)
            return;
        _replayEnd = 0;
        var freed = log.BeginAddress - store.ReclaimedEnd;
        if (freed >= store.Options.CompactionFloor / 4 && Garbage + freed > AllowedGarbage && !IsCompacting)
            _freeUntil = log.BeginAddress & -_stepBytes;
    }

    /// <summary>
    /// Runs a step without waiting for entries. True if a checkpoint is needed to continue: to make records
    /// immutable, to free the space below the log's begin, or to let the write-ahead log shrink.
    /// </summary>
    public bool StepWithoutEntries()
    {
        if (_stepsToSkip > 0)
            _stepsToSkip--;
        if (_end == 0)
        {
            TruncateIfCopied();
            if (!TryBegin())
            {
                var mustWrite = store.IsDiskTight && ((_truncateAt == 0 && HasWork) || store.UnwrittenBytes >= _pageBytes);
                return !store.IsCheckpointRunning && (mustWrite || store.ReclaimedEnd < _freeUntil);
            }
        }

        _pace.BeginStepWithoutEntry(store.IsDiskTight, doEntriesWait: !store.HasRoomFor(0));
        ContinueCopying();
        return !store.IsCheckpointRunning && store.ReclaimedEnd < (_isWaitingForSpace ? log.BeginAddress & -_stepBytes : _freeUntil);
    }

    private void ContinueCopying()
    {
        if (_isReading || _stepsToSkip > 0)
            return;
        if (Volatile.Read(ref _error) is { } error)
            throw new StoreFailedException("the store's log could not be read for compaction", error);
        var tail = log.TailAddress;
        CopyLive();
        _lastTail = log.TailAddress;
        _pass.OnCopied(_lastTail - tail);
    }

    private bool HasGarbageForTightDisk()
    {
        var length = store.LogBytes;
        var enough = Math.Min(length * MinGarbageOnTightDisk, Math.Max(MinGarbageBytes, store.IsShortOfSpace ? 0 : store.BytesForWrites));
        return length >= 2 * TightUnit && length - store.LiveBytes >= enough
            && (log.BeginAddress < _pass.End || _pass.NewGarbage >= MinGarbageBytes);
    }

    /// <summary>
    /// Returns the end of the next piece to compact, at most <paramref name="limit"/>. The piece covers all of the log that exceeds twice the
    /// live records. On a tight disk, the copies should fit before the piece is freed, and less than a page may free nothing.
    /// </summary>
    private long GetPieceEnd(long limit)
    {
        var begin = log.BeginAddress;
        var length = log.TailAddress - begin;
        var piece = Math.Max(length - (2 * store.LiveBytes), store.IsDiskTight ? Math.Min(length, store.FreeBytes) / 4 : length / 16);
        var unit = store.IsDiskTight || store.MustBeginAtPage ? TightUnit : _stepBytes;
        return Math.Min(Math.Min(limit, window.FarthestHead), begin + Math.Max(unit, piece)) & -unit;
    }

    /// <summary>
    /// Moves the log's begin if all live records below are copied. The files stay until two further checkpoints are
    /// durable. FASTER would wait until the pages below are written, so this method returns if they are not.
    /// </summary>
    public void TruncateIfCopied()
    {
        var isUnwritten = _truncateAt > store.WrittenEnd;
        // After a pause, the piece can continue before the begin has moved. Its reads use the marks of replaced records.
        if (_isReading)
            return;
        if (_truncateAt == 0 || isUnwritten || store.IsDiskFull || tickets.HasOpenBefore(_truncateTicket))
            return;
        Sometimes.Reached(Sometimes.StoreLogCut);
        using var slot = EpochSlot.Hold();
        // A start reads the log that its checkpoint names.
        if (HasDamage)
            _freeUntil = _truncateAt & -_stepBytes;
        log.ShiftBeginAddress(_truncateAt);
        Replaced.MoveBegin(_truncateAt);
        _truncateAt = 0;
        // Files below the size of the memory wait for spare time: their records are overwritten in place, which each checkpoint interrupts.
        if (log.TailAddress - store.ReclaimedEnd >= store.Options.MemoryBytes
            && log.BeginAddress - store.ReclaimedEnd >= Math.Max(store.Options.CompactionFloor, store.LiveBytes / 8))
            _freeUntil = log.BeginAddress & -_stepBytes;
    }

    public void Dispose()
    {
        _scan?.Dispose();
        _records.Dispose();
    }

    private bool TryBegin()
    {
        var begin = log.BeginAddress;
        if (_truncateAt != 0 || !IsWorthCopying)
            return false;
        // On a tight disk, checkpoints do this, and they also let the write-ahead log shrink.
        if (!store.IsDiskTight)
            window.MakeImmutable(GetPieceEnd(log.TailAddress));
        var end = GetPieceEnd(log.SafeReadOnlyAddress);
        if (end <= begin)
            return false;
        if (begin >= _pass.End)
            _pass.Begin();
        _next = begin;
        _end = end;
        ReadNextRecords();
        return true;
    }

    private void ReadNextRecords()
    {
        _records.Clear();
        _nextRecord = 0;
        if (_isAtDamage)
        {
            FindGap();
            return;
        }

        if (_scan is null)
        {
            while (_next < _end && store.Usage.IsGarbage(_next))
                _next = GetImmutablePageEnd(_next);
            if (_next >= _end)
                return;
            var to = _next;
            while (to < _end && !store.Usage.IsGarbage(to))
                to = GetImmutablePageEnd(to);
            _scan = store.Scan(_next, to);
            _spaces = store.Spaces.Values.Where(space => space.Keys.Count > 0).Select(space => space.Incarnation).ToHashSet();
        }

        var scan = _scan;
        // No second read may come before the next entry.
        var enough = Math.Clamp(_pace.EntryDebt, _readBytes, MaxReadBytes);
        BeginReading(() => ReadRecords(scan, enough));
    }

    private void FindGap()
    {
        var indexes = store.Spaces.Values.Select(space => (space, space.Keys.FreezeRoot())).ToList();
        var limit = GetImmutablePageEnd(_next);
        _tailAtGap = log.TailAddress;
        BeginReading(() => _gap = new DamagedGap(store, indexes, _next, limit, (key, value) => Buffer(_next, key, value)));
    }

    private void BeginReading(Action read)
    {
        _isReading = true;
        if (maintenance is null)
            Read();
        else
            maintenance.Post(Read);

        void Read()
        {
            try
            {
                read();
            }
            catch (IOException exception)
            {
                Volatile.Write(ref _error, exception);
            }
            catch (OutOfMemoryException)
            {
                RetryLaterFrom(_next);
            }

            _isReading = false;
        }
    }

    private long GetImmutablePageEnd(long address) => Math.Min(log.SafeReadOnlyAddress, address - address % _pageBytes + _pageBytes);

    /// <summary>
    /// Reads the next records of the pages, except replaced ones and those of dropped spaces, in the format <c>address (8) key length
    /// (4) value length (4) key value</c>.
    /// The shard's thread checks later which records are live. Frozen key indexes could tell it here, but then every
    /// changed leaf would be copied, which loads the garbage collector.
    /// </summary>
    private void ReadRecords(LogScan scan, long enough)
    {
        for (_next = scan.NextAddress; _records.Length < enough; _next = scan.NextAddress)
        {
            if (_next >= _end || !scan.MoveNext(out var info))
            {
                _next = scan.NextAddress;
                _isAtDamage = scan.IsBlocked && _next < _end;
                scan.Dispose();
                _scan = null;
                break;
            }

            if (!info.Tombstone && !Replaced.Contains(scan.Address) && _spaces.Contains(Incarnation.Read(scan.Key)))
                Buffer(scan.Address, scan.Key, scan.Value);
        }

        // A failed read ends the scan.
        store.ThrowIfFailed();
    }

    private void Buffer(long address, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        if (value.Length >= MaxReadBytes)
            store.PrepareWrite(key.Length + value.Length);
        // One allocation, so that a failure leaves no part of a record.
        var head = _records.GetSpan(RecordHead + key.Length + value.Length);
        BinaryPrimitives.WriteInt64LittleEndian(head, address);
        BinaryPrimitives.WriteInt32LittleEndian(head[8..], key.Length);
        BinaryPrimitives.WriteInt32LittleEndian(head[12..], value.Length);
        _records.Advance(RecordHead);
        _records.Write(key);
        _records.Write(value);
    }

    /// <summary>Ends the scan. After a pause, another one begins at an address below which all live records are copied or buffered.</summary>
    private void RetryLaterFrom(long address)
    {
        _scan?.Dispose();
        (_scan, _next, _gap, _isAtDamage) = (null, address, null, false);
        _stepsToSkip = MemoryPauseSteps;
    }

    private void CopyLive()
    {
        while (true)
        {
            while (_nextRecord < _records.Length)
            {
                if (!_pace.CanContinue || !TryCopyNext())
                    return;
            }
            if (_gap is not null && !TryPass(_gap))
                return;
            if (_next >= _end && _scan is null)
                break;
            ReadNextRecords();
            // The read may have ended already, and failed: the log's begin must stay before it.
            if (_isReading || _stepsToSkip > 0 || Volatile.Read(ref _error) is not null)
                return;
        }
        _truncateAt = _next;
        _truncateTicket = tickets.Next;
        _end = 0;
        _pace.ClearDebt();
        // Releases the buffer that large values needed.
        if (_records.Capacity > 4 * _readBytes)
            _records.Dispose();
    }

    private bool TryPass(DamagedGap gap)
    {
        var isLive = gap.HasLiveRecords(store);
        // The disk may have failed only for a moment, so the scan tries again when the wait has cost some space.
        if (isLive && log.TailAddress - _tailAtGap < store.Options.MemoryBytes)
        {
            Lost = gap.Lost;
            PauseAt(_next);
            return false;
        }

        (_next, _gap, _isAtDamage, Lost) = (isLive ? _next : gap.End, null, false, []);
        return true;
    }

    /// <summary>Copies the next record if it is live. False if there is no room for the copy.</summary>
    private bool TryCopyNext()
    {
        var record = _records.Span[_nextRecord..];
        var address = BinaryPrimitives.ReadInt64LittleEndian(record);
        var keyLength = BinaryPrimitives.ReadInt32LittleEndian(record[8..]);
        var valueLength = BinaryPrimitives.ReadInt32LittleEndian(record[12..]);
        var key = record.Slice(RecordHead, keyLength);
        var value = record.Slice(RecordHead + keyLength, valueLength);
        // On a full disk, copies would free nothing, and the remaining memory is for entries.
        if (!store.HasRoomForCopy(StoreSpace.RecordSize(keyLength, valueLength)))
            return false;
        var entry = default(IndexEntry);
        var isLive = StoreRecovery.TryGetSpace(store.Spaces, key, out var space)
            && space.Keys.TryGet(key[Incarnation.Size..], out entry) && entry.Address == address;
        _isWaitingForSpace = isLive && MustWaitForSpace(address, StoreSpace.RecordSize(keyLength, valueLength));
        if (_isWaitingForSpace)
        {
            PauseAt(address);
            return false;
        }

        if (isLive && !store.TryPrepareCopy(keyLength + valueLength))
        {
            _records.Dispose();
            RetryLaterFrom(address);
            return false;
        }

        _nextRecord += RecordHead + keyLength + valueLength;
        _pace.OnRecord(RecordHead + keyLength + (isLive ? valueLength : 0));
        if (!isLive)
            return true;
        Sometimes.Reached(Sometimes.StoreCompactionCopied);
        var copy = store.Upsert(space.Incarnation, key[Incarnation.Size..], RecordHeader.Read(value), value[RecordHeader.Size..], out _);
        Invariant.That(copy > address, $"a record at {address} was copied to {copy}");
        space.Set(key[Incarnation.Size..], entry with { Address = copy });
        return true;
    }

    /// <summary>
    /// True if the copy of a record does not fit on the disk, or if checkpoints should first free the log before that record. Until they
    /// have, each copied record takes its space twice.
    /// </summary>
    private bool MustWaitForSpace(long address, long bytes) =>
        !store.HasDiskSpaceForCopy(bytes)
        || (store.IsDiskTight && (BeginBefore(address) & -_stepBytes) - store.ReclaimedEnd > Math.Max(0, store.FreeBytes / 4));

    /// <summary>Gives up the log before the next live record, although the piece has not ended.</summary>
    private void PauseAt(long address)
    {
        _pace.ClearDebt();
        if (BeginBefore(address) > Math.Max(_truncateAt, log.BeginAddress))
        {
            _truncateAt = BeginBefore(address);
            _truncateTicket = tickets.Next;
        }

        TruncateIfCopied();
    }

    /// <summary>Returns the highest begin of the log that keeps the record at an address.</summary>
    private long BeginBefore(long address) => store.MustBeginAtPage ? address & -_pageBytes : address;
}
