using System.Runtime.CompilerServices;
using System.Runtime.Intrinsics.X86;
using FASTER.core;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store.Checkpoints;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Store.Keys;

namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// The replicated state of a shard's groups, in one FasterKV. The <see cref="KeyIndex"/> of each space has the addresses of its
/// records, and an <see cref="AddressCache"/> repeats those in memory. The design is described in docs/inside/store.md.
/// </summary>
/// <remarks>
/// All groups share one writing session. A session per group would take 19 KiB, with weaker checks.
/// Invariant: only the shard's thread writes. The serial number counts the writes of its session, and must be that of the manifest after
/// recovery (StoreEquivalenceProperties).
/// Invariant: a <see cref="KeyIndex"/> has the address of the newest record of each key (StoreEquivalenceProperties).
/// Invariant: after a failed write or sync, every call throws <see cref="HybridLogDevice.Failure"/> (FasterStateStoreTests).
/// Invariant: half of the memory is written or being written. On a full disk, that half is free for accepted entries
/// (FasterStateStoreTests).
/// </remarks>
public sealed class FasterStateStore : IStateStore
{
    private const string SessionName = "apply";

    /// <summary>A longer buffer for the record that is being written returns to its pool.</summary>
    private const int MaxScratchBytes = 2 << 20;

    /// <summary>Bytes that <see cref="Reread"/> reads at once.</summary>
    private const long RereadBytes = 1L << 20;

    /// <summary>FASTER's addresses have 47 bits, and FASTER does not check for an overflow.</summary>
    private const long LastAddress = (1L << 47) - (1L << 40);

    /// <summary>
    /// Share of the memory that may hold unwritten records. With FASTER's default of 0.9, a page would be written
    /// only when its memory is needed, and a full disk would leave no memory for accepted entries.
    /// </summary>
    private const double MutableShare = 0.5;

    /// <summary>Number of records that are requested ahead after one that the page cache lacked.</summary>
    private const int RequestsAfterMiss = 1024;

    /// <summary>The system reads the rest of a longer record ahead by itself.</summary>
    private const int MaxRequestedBytes = 16 << 10;

    /// <summary>First address of FASTER's log.</summary>
    private const long FirstAddress = 64;

    private readonly SortedDictionary<uint, FasterGroupState> _groups = [];
    private readonly Dictionary<Incarnation, StoreSpace> _spaces = [];
    private readonly LogUsage _usage;
    private readonly WorkerThread? _writer;
    private readonly WorkerThread? _maintenance;
    private readonly HybridLogDevice _device;
    private readonly CheckpointMetadata _metadata = new();
    private readonly FasterKV<SpanByte, SpanByte> _kv;
    private readonly ClientSession<SpanByte, SpanByte, Empty, Empty, Empty, StoreFunctions> _session;
    private readonly WrittenLog _written;
    private readonly StoreFunctions _functions = new();
    private readonly EvictedRecords _evicted;
    private readonly ColdRequests _requests;
    private readonly RecordPrefetcher? _prefetcher;
    private readonly LogMemory _memory;
    private readonly LogWindow _window;
    private readonly RecordAppender _appender;
    private readonly RecordChains _chains;
    private readonly KeyFiles _keyFiles;
    private readonly SnapshotTickets _tickets = new();
    private readonly StoreCheckpointer _checkpointer;
    private readonly HybridLogCompactor _compactor;
    private readonly DiskReserve _reserve;
    private readonly DiskSpaceMonitor _diskSpace;
    private readonly string _directory;

    // ReclaimedEnd is 0 until the first checkpoint.
    private readonly long _beginAtStart;
    private readonly PooledBuffer _scratch = new();
    private readonly FrozenIndexes _frozen = new();
    private uint _nextIncarnation;
    private long _serial;
    private long _measuredTail;
    private bool _hasSkippedValues;

    // Further records to request. Threads that read the disk set it too; a lost update does no harm.
    private int _coldRequests;
    private bool _disposed;

    private FasterStateStore(IFileSystem files, string directory, FasterStoreOptions options, StoreManifest manifest)
    {
        Options = options;
        _directory = directory;
        _usage = new LogUsage(options.PageBytes);
        _writer = options.IsSynchronous ? null : new WorkerThread("raftkv-store-writer");
        _maintenance = options.IsSynchronous ? null : new WorkerThread("raftkv-store-maintenance");
        _reserve = new DiskReserve(files, directory, options.ReserveBytes);
        _device = new HybridLogDevice(files, directory, options.SegmentBytes, _writer, _reserve, options.Keys, options.KeptFreeBytes);
        // A failure ends the store and its node, but not the application that embeds the node.
        foreach (var worker in new[] { _writer, _maintenance }.OfType<WorkerThread>())
            worker.OnFailure = e => _device.Fail(e);
        _diskSpace = new DiskSpaceMonitor(files, directory, _reserve, options.LogHeadroomBytes, options.Drops);
        _keyFiles = new KeyFiles(files, directory, options, _device);
        _device.OnDamage = _keyFiles.OnDamage;
        _chains = new RecordChains(options, manifest);
        using var slot = EpochSlot.Hold();
        _kv = CreateKv();
        _written = new WrittenLog(_kv, options);
        _memory = new LogMemory(_kv, _device, options);
        _window = new LogWindow(_kv.Log, _memory, _written, _device, options, _maintenance);
        try
        {
            if (_chains.AreKept)
                _chains.Begin(_kv);
            else
                _chains.End(_kv);
            _session = manifest.Tail > 0 ? Recover(manifest) : _kv.For(_functions).NewSession<StoreFunctions>(SessionName);
        }
        catch
        {
            // Running workers would keep the store's memory in the application that tries again.
            _maintenance?.Dispose();
            _writer?.Dispose();
            _kv.Dispose();
            _device.Dispose();
            throw;
        }

        _serial = manifest.Serial;
        _beginAtStart = StoreRecovery.BlockStart(manifest.Begin);
        _nextIncarnation = manifest.NextIncarnation;
        _evicted = new EvictedRecords(_device);
        _requests = new ColdRequests(_device, options.IsSynchronous);
        foreach (var group in manifest.Groups)
        {
            var spaces = group.Spaces.Select(space => AddSpace(
                new StoreSpace(new Incarnation(space.Incarnation), group.Group, space.Name, _usage) { Removed = new(space.Removed) }));
            _groups.Add(group.Group, new FasterGroupState(this, group.Group, group.Applied, spaces));
        }

        if (_chains.AreKept)
            Sweeper = new HashSweeper(this, new HashIndex(_kv, manifest.Keys));
        _appender = new RecordAppender(_kv, _memory, options.PageBytes);
        Resident = new ResidentRecords(_kv.Log, _window.Addresses, _memory, _functions);
        KeySearch = new KeySearch(_kv.Log, _memory, _window.Addresses, _functions, _evicted);
        Copier = new RecordCopier(_kv.Log, _memory, _device, options.SegmentBytes);
        _prefetcher = Sse.IsSupported ? new RecordPrefetcher(_window.Addresses, _memory) : null;
        _compactor = new HybridLogCompactor(this, _kv.Log, _window, _tickets, _maintenance);
        _checkpointer = new StoreCheckpointer(
            files, directory, manifest, _kv, _session, _metadata, _device, _written, options.Keys, _reserve, _writer, _maintenance)
        {
            FreedUnitBytes = options.StepBytes,
        };
    }

    public IReadOnlyCollection<uint> Groups => _groups.Keys;

    /// <summary>Bytes of the log, garbage included.</summary>
    public long LogBytes => _kv.Log.TailAddress - _kv.Log.BeginAddress;

    /// <summary>Bytes of live records.</summary>
    public long LiveBytes => _usage.LiveBytes;

    /// <summary>Bytes of the log's files.</summary>
    public long DiskBytes => _device.DiskBytes;

    public long PageBytes => _window.Bytes;

    public long PageLimit { get => _window.Limit; set => _window.Limit = value; }

    public long IndexBytes => (_spaces.Count * StoreSpace.OwnBytes) + _usage.IndexBytes
        + (_chains.AreKept ? _chains.TableBytes + (_kv.OverflowBucketCount * RecordChains.BucketBytes) : 0);

    public long FrozenIndexBytes => _frozen.Bytes;

    /// <summary>Returns the feature level of the data directory. No version below that level opens the store again. Null for level 0.</summary>
    public Func<int>? DirectoryLevel { get; set; }

    public int MaxDiskReaders => Math.Max(1, Options.Readers / 3);

    public bool IsDiskFull => _device.IsDiskFull;

    public bool IsShortOfSpace => _device.IsDiskFull || _diskSpace.IsShortOfSpace;

    public bool IsSpaceCritical => _diskSpace.IsCritical;

    public bool HasDroppedData => _diskSpace.HasDroppedData;

    public bool IsCompactionBehind => _diskSpace.IsCritical && _compactor.IsBehind;

    public bool HasReclaimableSpace =>
        _diskSpace.IsShortOfSpace || _compactor.HasWork || (_diskSpace.IsTight && _diskSpace.UnwrittenBytes >= Options.PageBytes)
        || _window.ShouldTrim || _window.Addresses.ShouldShrink || CanEndChains;

    /// <remarks>A store that was opened with its damage has nothing new to report.</remarks>
    public string? CompactionDamage => Options.KeepsDamage ? null : ScanDamage?.Message ?? _keyFiles.Damage;

    public IReadOnlyList<LostRecord> LostRecords => _compactor.Lost;

    /// <remarks>Compaction stands still on a full disk, and during some commands.</remarks>
    public bool IsCompactionOverdue => _compactor.IsOverdue && CompactionHolds == 0 && !_device.IsDiskFull;

    internal FasterStoreOptions Options { get; }

    internal KeySearch KeySearch { get; }

    /// <summary>Null without <see cref="RecordChains"/>.</summary>
    internal HashSweeper? Sweeper { get; private set; }

    private bool CanEndChains => _chains.AreKept && DirectoryLevel?.Invoke() >= RecordChains.EndLevel;

    internal RecordCopier Copier { get; }

    /// <summary>Counts the keys of all spaces.</summary>
    internal long LiveKeys => _spaces.Values.Sum(space => space.Keys.Count);

    internal ResidentRecords Resident
    {
        get
        {
            ObjectDisposedException.ThrowIf(_disposed, typeof(IStateStore));
            return field;
        }
    }

    /// <summary>Searches for records, written records, and descents of the present spaces' indexes so far.</summary>
    internal (long Reads, long Writes, long Descents) Steps =>
        (Resident.Searches, _serial + Resident.Overwrites + _appender.Appended,
            _spaces.Values.Sum(space => space.Keys.Descents + space.Expiries.Descents));

    /// <summary>
    /// True while an earlier version may open the store. It frees the disk up to the log's begin, but reads whole pages. So it would lose the
    /// records of a page that has the begin in its middle.
    /// </summary>
    internal bool MustBeginAtPage => DirectoryLevel?.Invoke() is not >= 4;

    /// <summary>Live bytes of each page of the log.</summary>
    internal LogUsage Usage => _usage;

    /// <summary>True if space should be reclaimed although that costs more work.</summary>
    internal bool IsDiskTight => _diskSpace.IsTight;

    /// <inheritdoc cref="DiskSpaceMonitor.FreeBytes"/>
    internal long FreeBytes => _diskSpace.FreeBytes;

    /// <inheritdoc cref="DiskSpaceMonitor.BytesForWrites"/>
    internal long BytesForWrites => _diskSpace.BytesForWrites;

    /// <summary>Bytes of the log that are in memory only, as last measured.</summary>
    internal long UnwrittenBytes => _diskSpace.UnwrittenBytes;

    /// <inheritdoc cref="WrittenLog.End"/>
    internal long WrittenEnd => _written.End;

    /// <summary>End of the part of the log that takes no disk space any more.</summary>
    internal long ReclaimedEnd => _device.ReclaimedEnd;

    /// <summary>True if compacting less than a page gives disk space back.</summary>
    internal bool CanFreeSteps => !MustBeginAtPage && _device.CanFreeParts;

    /// <summary>Number of commands for which compaction waits: see <see cref="FasterOpenCommand"/>.</summary>
    internal int CompactionHolds { get; set; }

    internal bool IsCheckpointRunning => _checkpointer.IsRunning;

    /// <summary>All spaces whose records are live, including those of snapshots that are being received.</summary>
    internal IReadOnlyDictionary<Incarnation, StoreSpace> Spaces => _spaces;

    public static FileFormat Format => StoreManifest.Format;

    /// <summary>Format of the files of an encrypted store's log.</summary>
    public static FileFormat LogFormat => HybridLogSegment.Format;

    /// <summary>Format of the files from which a start reads the keys.</summary>
    public static FileFormat KeyFileFormat => KeyFile.Format;

    /// <summary>
    /// Opens the store in a directory from its newest intact checkpoint. Creates the store if the directory is empty.
    /// </summary>
    /// <exception cref="StoreDamagedException">There is no intact checkpoint.</exception>
    /// <exception cref="UnsupportedFormatException">The store has a later format.</exception>
    public static FasterStateStore Open(IFileSystem files, string directory, FasterStoreOptions options)
    {
        options.Validate();
        try
        {
            return StoreRecovery.OpenNewest(
                files, directory, options,
                create: manifest => new FasterStateStore(files, directory, options, manifest),
                load: (store, manifest) => store.Load(files, manifest),
                start: (store, manifest) => store.Start(manifest));
        }
        catch (WrongKeyFilesException)
        {
            var store = Open(files, directory, options with { TrustsKeyFiles = false });
            options.OnRepaired?.Invoke($"the key files in {directory} did not have the keys of the store");
            return store;
        }
    }

    /// <remarks>On a full disk, accepted entries may exceed <see cref="PageLimit"/>, because a waiting entry would block reads for long.</remarks>
    public bool HasRoomFor(long bytes) =>
        _device.IsDiskFull ? _written.HasRoomFor(bytes, 0)
        : _written.HasRoomFor(bytes, Options.MemoryBytes / 8) && !_written.IsBehindBy(_window.WriteLimit);

    public bool WouldBlock(long bytes) => !_written.HasRoomFor(bytes, 0);

    /// <summary>
    /// True if compaction can copy a record. While the disk is slower than the writes, compaction may use more of the memory than
    /// entries, which would otherwise leave it nothing. The rest is for parts of snapshots that are on their way.
    /// </summary>
    internal bool HasRoomForCopy(long bytes) =>
        !_device.IsDiskFull && _written.HasRoomFor(bytes, Options.MemoryBytes / 16) && !_written.IsBehindBy(_window.WriteLimit * 9 / 8);

    /// <summary>True if the disk has space for the copy of a record, and for the rest of a page into which it does not fit.</summary>
    internal bool HasDiskSpaceForCopy(long bytes)
    {
        MeasureSpaceIfGrown();
        var restOfPage = -TailAddress & (Options.PageBytes - 1);
        return TailAddress - _measuredTail + bytes + (bytes > restOfPage ? restOfPage : 0) <= _diskSpace.BytesForCopies;
    }

    public IGroupState Open(uint group)
    {
        ThrowIfFailed();
        if (!_groups.TryGetValue(group, out var state))
        {
            state = new FasterGroupState(this, group, default, []);
            _groups.Add(group, state);
        }
        return state;
    }

    public void Drop(uint group)
    {
        ThrowIfFailed();
        if (!_groups.Remove(group, out var state))
            return;
        foreach (var space in state.Spaces)
            DropSpace(space);
        state.Dispose();
    }

    public bool TryBeginCheckpoint()
    {
        ThrowIfFailed();
        if (_checkpointer.IsRunning)
            return false;
        TryEndChains();
        _compactor.TruncateIfCopied();
        var groups = _groups.Values
            .Select(state => new ManifestGroup(
                state.Group,
                state.Applied,
                [.. state.Spaces.Select(space => new ManifestSpace(space.Name, space.Incarnation.Number)
                {
                    Removed = space.Removed.KeepFrom(_kv.Log.BeginAddress),
                })]))
            .ToList();
        _checkpointer.Begin(groups, _serial, LiveKeys, _chains.TableBytes, _nextIncarnation);
        return true;
    }

    public CompletedCheckpoint? PollCheckpoint()
    {
        ThrowIfFailed();
        var completed = _checkpointer.Poll();
        if (completed is not null)
            _keyFiles.Follow(_checkpointer.Last);
        return completed;
    }

    public IEnumerable<RereadPart> Reread()
    {
        // Blocks below the last checkpoint's end never change.
        var (begin, end) = _checkpointer.DurableLog;
        // A node that restarts before the end of a pass must not always verify the same values.
        var first = _hasSkippedValues ? begin + ((end - begin) / 1000 * new SeededRandom(_checkpointer.Last.Sequence).Below(1000)) : begin;
        first = Math.Max(begin, first - (first % RereadBytes));
        return Reread(first, end).Concat(Reread(begin, first));
    }

    private IEnumerable<RereadPart> Reread(long position, long end)
    {
        while (position < end)
        {
            position = Math.Max(position, StoreRecovery.BlockStart(_device.ReclaimedEnd));
            var next = Math.Min(end, position - (position % RereadBytes) + RereadBytes);
            if (next <= position)
                yield break;
            var damage = _device.FindDamage(position, next, out var isRestored);
            yield return new RereadPart(next - position, damage) { IsRestored = isRestored };
            position = next;
        }
    }

    public DiskRoom MeasureRoom()
    {
        MeasureSpace();
        // Garbage that compaction leaves on a nearly full disk cannot be freed, for example the unused ends of pages.
        var garbage = IsShortOfSpace && !_compactor.IsReclaiming ? 0 : TailAddress - Math.Max(ReclaimedEnd, _beginAtStart) - LiveBytes;
        return _diskSpace.GetRoom(garbage + _keyFiles.Bytes, _compactor.IsReclaiming);
    }

    public void YieldSpace() => _keyFiles.YieldSpace();

    public void OnSpareTime() => _compactor.OnSpareTime();

    public bool ReclaimSpace()
    {
        ThrowIfFailed();
        MeasureSpace();
        _window.Addresses.Shrink();
        _window.Trim();
        // Without a checkpoint, the next start would build the hash index again.
        return (TryEndChains() && _checkpointer.Last.Tail > 0) || (CompactionHolds == 0 && _compactor.StepWithoutEntries());
    }

    public void Dispose()
    {
        if (_disposed)
            return;
        _disposed = true;
        Options.UnwrittenBytesByStore?.TryRemove(_directory, out _);
        _device.StopRetrying();
        _maintenance?.Dispose();
        _keyFiles.Dispose();
        _requests.Dispose();
        // Before everything that readers use: other threads may still be reading, and none may read afterwards.
        KeySearch.Close();
        _evicted.Close();
        Copier.Close();
        _window.Addresses.Close();
        _chains.Close();
        using var slot = EpochSlot.Hold();
        _session.Dispose();
        _compactor.Dispose();
        _scratch.Dispose();
        foreach (var group in _groups.Values)
            group.Dispose();
        _writer?.Dispose();
        _kv.Dispose();
        _device.Dispose();
    }

    /// <inheritdoc cref="HybridLogDevice.ScanDamage"/>
    internal StoreDamagedException? ScanDamage => _device.ScanDamage;

    /// <inheritdoc cref="HybridLogDevice.DamagedEnd"/>
    internal long DamagedEnd => _device.DamagedEnd;

    /// <summary>Throws the failure that ended the store, if any.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    internal void ThrowIfFailed() => _device.ThrowIfFailed();

    /// <summary>Creates a space with an unused incarnation.</summary>
    internal StoreSpace CreateSpace(uint group, Space name) => AddSpace(new StoreSpace(new Incarnation(_nextIncarnation++), group, name, _usage));

    /// <summary>Makes all records of a space garbage.</summary>
    internal void DropSpace(StoreSpace space)
    {
        var liveBefore = LiveBytes;
        _spaces.Remove(space.Incarnation);
        _usage.Remove(space.Usage);
        if (LiveBytes < liveBefore)
            _diskSpace.OnDropped();
        space.Usage.CopiedIndexBytes += space.Usage.IndexBytes;
        space.Keys.OnDropped();
    }

    /// <summary>Measures the free disk space.</summary>
    internal void MeasureSpace()
    {
        var others = Options.UnwrittenBytesByStore?.Sum(store => store.Key == _directory ? 0 : store.Value()) ?? 0;
        _diskSpace.Measure(CountUnwritten(), others, LiveBytes);
        _measuredTail = TailAddress;
        if (_diskSpace.IsTight)
            YieldSpace();
    }

    /// <summary>Measures the free disk space if the log has grown by a step since the last measurement.</summary>
    internal void MeasureSpaceIfGrown()
    {
        if (TailAddress - _measuredTail >= Options.StepBytes)
            MeasureSpace();
    }

    /// <summary>Undoes <see cref="DropSpace"/> within the same entry.</summary>
    internal void RestoreSpace(StoreSpace space)
    {
        _spaces.Add(space.Incarnation, space);
        _usage.Add(space.Usage);
        Sweeper?.KeepSpace(space);
    }

    /// <summary>True if no read needs the disk. This is the usual case, and two loads determine it.</summary>
    internal bool IsWholeInMemory => _kv.Log.HeadAddress <= _kv.Log.BeginAddress;

    /// <summary>All present records are below this address, and later ones are not.</summary>
    internal long TailAddress => _kv.Log.TailAddress;

    /// <summary>True if the record at an address cannot change any more.</summary>
    internal bool IsImmutable(long address) => address < _kv.Log.SafeReadOnlyAddress;

    /// <summary>Makes all records immutable, except those in the last step of the log.</summary>
    internal void MakeImmutable() => _window.MakeImmutable(TailAddress);

    /// <summary>
    /// Writes a record and updates the indexes of its space. An earlier expiry time of the key must be removed
    /// already; <paramref name="hadExpiry"/> tells whether there was one.
    /// </summary>
    /// <param name="replaced">Address of the key's record, if the write may take its place.</param>
    internal void PutRecord(
        StoreSpace space, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value, bool hadExpiry, long replaced = 0)
    {
        ThrowIfFailed();
        var address = Upsert(space.Incarnation, key, header, value, out var inPlace, replaced);
        // The indexes stay valid: key, address, length and kind are the same, and neither the old nor the new record expires. No
        // record of the space expires now, so the old one did only if hadExpiry is set. The entry of a run also counts its elements.
        if (inPlace && header.ExpireAt == 0 && !hadExpiry && space.Expiries.Count == 0 && header.Kind != ValueKind.Run)
            return;
        var former = space.Set(key, IndexEntry.Of(address, header, value, value.Length));
        if (former == 0)
            Sweeper?.OnKeyAdded();
        else if (former < address)
            _compactor.Replaced.Add(former);
        if (header.ExpireAt != 0)
            space.AddExpiry(header.ExpireAt, key, value.Length, header.Kind);
    }

    /// <summary>Like <see cref="IGroupState.Add"/>. False, without a change, if the records need single writes.</summary>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    internal bool TryAddRecords(StoreSpace space, in NewRecords records)
    {
        ThrowIfFailed();
        // A checkpoint takes a session without writes for an empty store.
        if (_chains.AreKept || _serial == 0)
            return false;
        Span<long> addresses = stackalloc long[NewRecords.MaxCount];
        for (var i = 0; i < records.Count; i++)
            _window.Addresses.Prefetch(AddressCache.HashOf(space.Incarnation, records.KeyAt(i)));
        using var change = ChangeCount.Begin(ref space.Keys.Changes);
        if (_appender.TryAppend(space.Incarnation, records, addresses) is not (> 0 and var bytes))
            return false;
        for (var i = 0; i < records.Count; i++)
            Resident.OnMoved(space.Incarnation, records.KeyAt(i), addresses[i]);
        space.Add(records, addresses, bytes);
        _window.OnWritten();
        return true;
    }

    /// <inheritdoc cref="IGroupState.PrepareWrite"/>
    internal void PrepareWrite(int bytes) => _memory.PopulateForRecord(StoreSpace.RecordSize(0, bytes));

    /// <summary>Allocates the buffer in which <see cref="Upsert"/> encodes a stored key and value. False if the heap is full.</summary>
    internal bool TryPrepareCopy(int bytes)
    {
        try
        {
            _scratch.GetSpan(bytes);
            return true;
        }
        catch (OutOfMemoryException)
        {
            return false;
        }
    }

    /// <inheritdoc cref="IGroupState.QueuePrefetch"/>
    internal void QueuePrefetch(Incarnation space, ReadOnlySpan<byte> key, int valueLength) => _prefetcher?.QueuePrefetch(space, key, valueLength);

    /// <inheritdoc cref="IGroupState.PrefetchQueued"/>
    internal void PrefetchQueued() => _prefetcher?.PrefetchQueued();

    /// <summary>Begins to read an immutable range of the log.</summary>
    internal LogScan Scan(long from, long to) => new(_memory, Options, from, to);

    /// <summary>Removes an existing record.</summary>
    internal unsafe void Delete(StoreSpace space, ReadOnlySpan<byte> key, long address)
    {
        ThrowIfFailed();
        _chains.LeadTo(address);
        using var slot = EpochSlot.Hold();
        fixed (byte* record = EncodeRecord(space.Incarnation, key, default, default))
        {
            var stored = SpanByte.FromPointer(record, Incarnation.Size + key.Length);
            var status = _session.Delete(ref stored, default, ++_serial);
            Invariant.That(status.Record.Created || status.Record.InPlaceUpdated, $"a delete ended with {status}");
        }

        Resident.OnMoved(space.Incarnation, key, 0);
        _window.OnWritten();
        space.Remove(key);
    }

    /// <summary>
    /// Writes a record and returns its address. <paramref name="inPlace"/> is true if it replaced a record of the same length.
    /// </summary>
    internal unsafe long Upsert(
        Incarnation space, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value, out bool inPlace, long replaced = 0)
    {
        Invariant.That(
            StoreSpace.RecordSize(key.Length, value.Length) <= Options.PageBytes - FirstAddress,
            $"a record of {key.Length} and {value.Length} bytes is too long for pages of {Options.PageBytes}");
        var nothing = default(Empty);
        _functions.Replaced = replaced;
        _chains.LeadTo(replaced);
        using var slot = EpochSlot.Hold();
        fixed (byte* record = EncodeRecord(space, key, header, value))
        {
            var storedKey = SpanByte.FromPointer(record, Incarnation.Size + key.Length);
            var storedValue = SpanByte.FromPointer(record + storedKey.Length, RecordHeader.Size + value.Length);
            var status = _session.Upsert(ref storedKey, ref nothing, ref storedValue, ref nothing, out var metadata, default, ++_serial);
            Invariant.That(!status.IsPending && !status.IsFaulted && metadata.Address > 0, $"an upsert ended with {status} at {metadata.Address}");
            inPlace = status.Record.InPlaceUpdated;
            Resident.OnMoved(space, key, metadata.Address);
            if (_scratch.Capacity > MaxScratchBytes)
                _scratch.Dispose();
            _window.OnWritten();
            return metadata.Address;
        }
    }

    /// <summary>Reads a record. Any thread.</summary>
    internal bool Read(StoreSpace space, ReadOnlySpan<byte> key, PooledBuffer? value, out RecordHeader header)
    {
        ThrowIfFailed();
        return KeySearch.Read(space, key, value, out header);
    }

    /// <summary>True if a read of this key needs no disk at the moment. Any thread.</summary>
    internal bool IsInMemory(StoreSpace space, ReadOnlySpan<byte> key)
    {
        ThrowIfFailed();
        return KeySearch.IsInMemory(space, key);
    }

    /// <summary>Keeps the records that the key indexes name now, for reads on other threads.</summary>
    internal PinnedRecords PinRecords() => new(this, _tickets.Open());

    /// <inheritdoc cref="EvictedRecords.TryRead"/>
    /// <returns>Also false for a record that is in the store's memory.</returns>
    internal bool TryReadEvicted(long address, bool canWait, PooledBuffer? value, out RecordHeader header)
    {
        header = default;
        if (address >= _kv.Log.HeadAddress)
            return false;
        var isRead = _evicted.TryRead(address, canWait, value, out header);
        if (canWait || !isRead)
            _coldRequests = RequestsAfterMiss;
        return isRead;
    }

    /// <inheritdoc cref="IGroupState.IsCold"/>
    internal bool IsCold => _coldRequests > 0;

    /// <inheritdoc cref="IGroupState.RequestFromDisk"/>
    internal void RequestFromDisk(StoreSpace space, ReadOnlySpan<byte> key)
    {
        _coldRequests = Math.Max(0, _coldRequests - 1);
        if (space.Keys.TryGet(key, out var entry) && entry.Address < _kv.Log.HeadAddress)
            _requests.Add(entry.Address, (int)Math.Min(MaxRequestedBytes, StoreSpace.RecordSize(key.Length, entry.ValueLength)));
    }

    /// <summary>Reads the record at an address from a key index. Any thread.</summary>
    internal RecordHeader ReadAt(long address, PooledBuffer? value)
    {
        ThrowIfFailed();
        return KeySearch.ReadAt(address, value);
    }

    /// <inheritdoc cref="KeySearch.ReadWithKeyAt"/>
    internal RecordHeader ReadWithKeyAt(long address, PooledBuffer into, out int keyLength)
    {
        ThrowIfFailed();
        return KeySearch.ReadWithKeyAt(address, into, out keyLength);
    }

    /// <summary>Runs a step of compaction between two entries.</summary>
    internal void OnEntryApplied()
    {
        var tail = _kv.Log.TailAddress;
        if (tail > LastAddress)
        {
            throw _device.Fail(new StoreFailedException(
                $"{tail >> 40} TiB were written to the store's log, which has no addresses for more; {Advice.Rejoin}"));
        }

        Sweeper?.OnEntryApplied();
        if (CompactionHolds == 0)
            _compactor.StepAfterEntry();
        else
            MeasureSpaceIfGrown();
    }

    /// <summary>Opens a snapshot of the current state of some spaces.</summary>
    internal FasterSnapshotReader OpenSnapshot(AppliedPosition position, int level, IEnumerable<StoreSpace> spaces)
    {
        ThrowIfFailed();

        using var slot = EpochSlot.Hold();
        // From now on, no record below the tail is overwritten in place.
        // This starts a flush but does not wait for it.
        _kv.Log.ShiftReadOnlyAddress(_kv.Log.TailAddress, wait: false);
        var found = spaces.Select(space => (space.Name, Addresses: space.Keys.FreezeAddresses())).ToList();
        var ticket = _tickets.Open();
        _frozen.Add(ticket, found.ConvertAll(space => space.Addresses));
        return new FasterSnapshotReader(position, level, this, ticket, found);
    }

    /// <summary>Returns the current state of some spaces, which never changes.</summary>
    internal FasterFrozenState Freeze(AppliedPosition position, IEnumerable<StoreSpace> spaces, Func<Space, StoreSpace?> findSpace)
    {
        ThrowIfFailed();
        using var slot = EpochSlot.Hold();
        _kv.Log.ShiftReadOnlyAddress(_kv.Log.TailAddress, wait: false);
        var found = spaces.Where(space => space.Keys.Count > 0).ToList();
        var incarnations = found.ToDictionary(space => space.Name, space => space.Incarnation);
        return new FasterFrozenState(position, this, OpenTicket(found),
            [.. found.Select(s => new FrozenSpace(s.Name, s.Keys.Count, s.DataBytes) { IndexBytes = s.Usage.IndexBytes })],
            found.ToDictionary(space => space.Name, space => space.Keys.FreezeRoot()),
            found.Where(space => space.Expiries.Count > 0).ToDictionary(space => space.Name, space => space.Expiries.FreezeRoot()),
            name => findSpace(name) is { } present && present.Incarnation == incarnations[name] ? present.Keys : null);
    }

    /// <summary>Allows compaction to truncate the log below this snapshot. Any thread.</summary>
    internal void CloseSnapshot(long ticket)
    {
        _frozen.Remove(ticket);
        _tickets.Close(ticket);
    }

    private long OpenTicket(List<StoreSpace> frozen)
    {
        var ticket = _tickets.Open();
        _frozen.Add(ticket, frozen);
        return ticket;
    }

    /// <summary>Bytes of the log that are in memory only. Any thread.</summary>
    private long CountUnwritten() => Math.Max(0, _kv.Log.TailAddress - Math.Max(_written.End, _kv.Log.BeginAddress));

    /// <summary>Fills the indexes and the pages from a checkpoint.</summary>
    private void Load(IFileSystem files, StoreManifest manifest)
    {
        if (manifest.Tail == 0)
            return;
        // An earlier version writes no copy, and no redundancy. It may have left that of blocks which it has replaced.
        if (!manifest.HasCopy(files, _directory) && !Options.KeepsDamage)
            _device.Verify(StoreRecovery.BlockStart(manifest.Begin), StoreRecovery.BlockStart(manifest.Tail), protects: true);
        var entries = CheckpointLoader.LoadRecords(
            _kv, manifest, _device, _keyFiles, _memory, _window, _spaces, Options.KeepsDamage, Options.OpeningBytes - _chains.TableBytes,
            _maintenance);
        Sweeper?.Entries = entries;
        _hasSkippedValues = _keyFiles.Bytes > 0;
        if (_hasSkippedValues)
            VerifyRecordsOfGroups();
        foreach (var group in _groups.Values)
            group.UpdateEarliestExpiries();
    }

    /// <summary>No group starts without these records. Their damage must be found while the node can still replace the store.</summary>
    private void VerifyRecordsOfGroups()
    {
        foreach (var space in _spaces.Values.Where(space => space.Name.Keyspace
            is not (Keyspace.User or Keyspace.Elements or Keyspace.Changes or Keyspace.ChangedElements or Keyspace.Collections)))
        {
            for (var cursor = space.Keys.First(); cursor.IsValid; cursor.Next())
            {
                var (address, size) = (cursor.Entry.Address, StoreSpace.RecordSize(cursor.Key.Length, cursor.Entry.ValueLength));
                if (address < _kv.Log.HeadAddress)
                    _device.Verify(StoreRecovery.BlockStart(address), StoreRecovery.BlockStart(address + size + HybridLogDevice.BlockSize - 1));
            }
        }
    }

    /// <summary>Makes a loaded store ready for writes.</summary>
    private void Start(StoreManifest manifest)
    {
        _keyFiles.CutAt(manifest.Tail);
        StoreRecovery.RestoreLog(_device, manifest);
        _keyFiles.Follow(manifest);
        _window.Trim();
        if (Options.UnwrittenBytesByStore is { } neighbours)
            neighbours[_directory] = CountUnwritten;
        MeasureSpace();
    }

    /// <summary>True if this call has ended the <see cref="RecordChains"/>.</summary>
    internal bool TryEndChains()
    {
        if (!CanEndChains)
            return false;
        _chains.End(_kv);
        Sweeper = null;
        return true;
    }

    /// <summary>Lets FASTER continue at the manifest's tail, and verifies the result.</summary>
    private ClientSession<SpanByte, SpanByte, Empty, Empty, Empty, StoreFunctions> Recover(StoreManifest manifest)
    {
        CheckpointLoader.RecoverMetadata(_kv, _metadata, manifest);
        var session = _kv.For(_functions).ResumeSession<StoreFunctions>(SessionName, out var commit);
        if (commit.UntilSerialNo != manifest.Serial || _kv.Log.TailAddress != manifest.Tail)
        {
            session.Dispose();
            throw new StoreDamagedException(
                $"FASTER recovered {commit.UntilSerialNo} writes up to {_kv.Log.TailAddress}, "
                + $"the manifest says {manifest.Serial} up to {manifest.Tail}");
        }
        return session;
    }

    private StoreSpace AddSpace(StoreSpace space)
    {
        _spaces.Add(space.Incarnation, space);
        return space;
    }

    private FasterKV<SpanByte, SpanByte> CreateKv() =>
        new(new FasterKVSettings<SpanByte, SpanByte>
        {
            // The least that FASTER accepts. RecordChains replaces the table.
            IndexSize = 8 * RecordChains.BucketBytes,
            EqualityComparer = _chains,
            LogDevice = _device,
            PageSize = LogMemory.InitialPageBytes,
            MemorySize = Options.RingBytes / Options.PageBytes * LogMemory.InitialPageBytes,
            MutableFraction = MutableShare,
            SegmentSize = Options.SegmentBytes,
            CheckpointManager = _metadata,
            RemoveOutdatedCheckpoints = false,
            ConcurrencyControlMode = ConcurrencyControlMode.None,
        });

    /// <summary>Returns the stored key, followed by the stored value. Valid until the next call.</summary>
    private Span<byte> EncodeRecord(Incarnation space, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value)
    {
        var keyLength = Incarnation.Size + key.Length;
        var record = _scratch.GetSpan(keyLength + RecordHeader.Size + value.Length);
        space.Write(record);
        key.CopyTo(record[Incarnation.Size..]);
        header.Write(record[keyLength..]);
        value.CopyTo(record[(keyLength + RecordHeader.Size)..]);
        return record;
    }
}
